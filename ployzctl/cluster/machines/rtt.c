/* `ployzctl machine rtt`: lists the round-trip times that each machine measures to the others. */
#include "ployzctl/cluster/machines/machines.h"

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

/* `machines` has the ids of all members, in the order of their names. */
static void add_links(struct table *table, char *const *machines, const char *machine,
		      const struct peer_list *list)
{
	for (char *const *to = machines; list && to && *to; to++)
		for (size_t i = 0; i < list->n_peers; i++)
			if (streq(list->peers[i].machine, *to))
				add_link(table, machine, &list->peers[i]);
}

static void print_table(char *const *machines, const struct answers *answers)
{
	static const char *const heading[] = { "FROM", "TO", "RTT", "ENDPOINT", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "ENDPOINT";
	for (size_t i = 0; i < answers->count; i++)
		if (strv_contains(machines, answers->items[i].machine))
			add_links(&table, machines, answers->items[i].machine,
				  answers->items[i].value);
	table_print(&table);
}

/* Prints a failure, or the JSON of an answer. Returns whether the machine reaches all others. */
static bool report(const struct ployzctl *ctl, const struct machine_answer *answer)
{
	const struct peer_list *list = answer->value;

	if (!list) {
		session_report(&answer->failure);
		return false;
	}
	if (ctl->options.json)
		session_json_from(answer->machine, &peer_list_schema, list);
	for (size_t i = 0; i < list->n_peers; i++)
		if (!list->peers[i].reachable)
			return false;
	return true;
}

int verb_machine_rtt(struct ployzctl *ctl, const struct command *command)
{
	static const struct peers_request all = { .machine = NULL };
	const char *machine = command->words[0];
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	_cleanup_(strv_freep) char **machines = NULL;
	const struct member *member;
	int code = session_open(ctl);

	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	member = machine ? snapshot_member(snapshot, machine) : NULL;
	if (machine && !member)
		return machine_unknown(machine);
	machines = snapshot_machines(snapshot);
	if (member)
		answers_ask(ctl, &answers, SUBJECT_PEERS, member->id, &all, REQUEST_USEC);
	else
		answers_ask_each(ctl, &answers, SUBJECT_PEERS, machines, &all, REQUEST_USEC);
	if (await_answers(ctl, &answers) < 0)
		return await_report(ctl, NULL);
	for (size_t i = 0; i < answers.count; i++)
		if (!report(ctl, &answers.items[i]))
			code = EXIT_NO;
	if (!ctl->options.json)
		print_table(machines, &answers);
	return code;
}
