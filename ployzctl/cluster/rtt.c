/* `ployzctl machine rtt`: lists the round-trip times that each machine measures to the others. */
#include "ployzctl/cluster/cluster.h"

struct rtt_task {
	struct ployzctl *ctl;
	const char *machine; /* id or name; NULL: all machines */
	char **machines;     /* ids of all members, in the order of their names */
	struct map answers;  /* maps a machine id to its struct peer_list */
	int code;
	struct bus_scatter *scatter;
};

static char *rtt_text(const struct peer_view *peer)
{
	_cleanup_free_ char *silent = duration_human((uint64_t)peer->silent_usec);

	return peer->reachable ? xasprintf("%.1f ms", (double)peer->rtt_usec / 1000)
			       : xasprintf("no answer for %s", silent);
}

static void add_link(struct table *table, const char *machine, const struct peer_view *peer)
{
	_cleanup_free_ char *rtt = rtt_text(peer);

	table_row(table, machine, peer->machine, rtt, peer->endpoint);
}

static void add_links(struct table *table, const struct rtt_task *task, const char *machine)
{
	const struct peer_list *list = map_get(&task->answers, machine);

	for (char **to = task->machines; list && *to; to++)
		for (size_t i = 0; i < list->n_peers; i++)
			if (streq(list->peers[i].machine, *to))
				add_link(table, machine, &list->peers[i]);
}

static void print_table(const struct rtt_task *task)
{
	static const char *const heading[] = { "FROM", "TO", "RTT", "ENDPOINT", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "ENDPOINT";
	for (char **from = task->machines; from && *from; from++)
		add_links(&table, task, *from);
	table_print(&table);
}

static void on_peers(const char *machine, const struct failure *failure, void *answer,
		     void *userdata)
{
	struct rtt_task *task = userdata;
	const struct peer_list *list = answer;

	if (!machine) {
		task->scatter = NULL;
		if (!task->ctl->options.json)
			print_table(task);
		session_end(task->ctl, task->code);
		return;
	}
	if (failure) {
		session_report(failure);
		task->code = EXIT_NO;
		return;
	}
	for (size_t i = 0; i < list->n_peers; i++)
		if (!list->peers[i].reachable)
			task->code = EXIT_NO;
	if (task->ctl->options.json)
		session_json_from(machine, &peer_list_schema, list);
	else
		map_put(&task->answers, machine, codec_copy(&peer_list_schema, list));
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	static const struct peers_request all = { .machine = NULL };
	struct rtt_task *task = userdata;
	const struct member *member =
		task->machine ? snapshot_member(snapshot, task->machine) : NULL;
	char *one[] = { member ? member->id : NULL, NULL };

	if (task->machine && !member) {
		session_end(task->ctl, machine_unknown(task->machine));
		return;
	}
	task->machines = snapshot_machines(snapshot);
	bus_scatter(task->ctl->bus, SUBJECT_PEERS, member ? one : task->machines, &all,
		    REQUEST_USEC, on_peers, task, &task->scatter);
}

static void free_answer(void *list)
{
	peer_list_free(list);
}

static void rtt_task_clear(struct rtt_task *task)
{
	bus_scatter_cancel(task->scatter);
	map_clear(&task->answers, free_answer);
	strv_free(task->machines);
}

int verb_machine_rtt(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(rtt_task_clear) struct rtt_task task = { .ctl = ctl };
	int code = session_begin(ctl, "machine rtt", argc, argv, 0, 1, NULL, &words);

	if (code)
		return MAX2(code, 0);
	task.machine = words ? words[0] : NULL;
	snapshot_read(ctl, on_snapshot, &task);
	return session_run(ctl);
}
