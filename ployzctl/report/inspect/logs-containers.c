/* Prints a feed of containers' output until it ends. */
#include "ployzctl/report/inspect/logs.h"

#define LOGS_FLUSH_USEC 1000000ULL

struct printing {
	struct logs_query *query;
	bool complete; /* every stream has ended */
	int code;
};

static void on_line(const struct progress *line, void *userdata)
{
	const struct printing *printing = userdata;

	logs_print(printing->query, line);
}

static void on_notice(enum logs_notice notice, const char *machine, const char *text,
		      _unused_ void *userdata)
{
	if (notice == LOGS_GAP)
		terminal_line(stderr, "ployzctl: %s", text);
	if (notice == LOGS_REACHABLE)
		terminal_line(stderr, "ployzctl: machine %s is reachable again", machine);
	if (notice == LOGS_RESUMED)
		terminal_line(stderr,
			      "ployzctl: the stream from machine %s was interrupted; continuing "
			      "after the time of its last line",
			      machine);
}

static void on_failure(const struct failure *failure, void *userdata)
{
	struct printing *printing = userdata;

	session_report(failure);
	printing->code = EXIT_NO;
}

static bool wants_more(bool ended, void *userdata)
{
	struct printing *printing = userdata;
	struct ployzctl *ctl = printing->query->ctl;

	printing->complete = ended;
	/* main() reports a write error, unless the reader of the output has exited. */
	if (fflush(stdout) != 0 || terminal_error(stdout) < 0)
		session_end(ctl, EXIT_DONE);
	else if (ended)
		session_end(ctl, printing->code);
	return !ctl->ended;
}

static void on_interrupt(void *userdata)
{
	const struct logs_query *query = userdata;

	session_end(query->ctl, query->options.follow ? EXIT_DONE : EXIT_NO);
}

int logs_containers(struct logs_query *query)
{
	static const struct logs_reader reader = { on_line, on_notice, on_failure, wants_more };
	_cleanup_(strv_freep) char **machines = snapshot_machines(query->snapshot);
	struct printing printing = { .query = query };
	struct ployzctl *ctl = query->ctl;
	struct logs_feed *feed = NULL;
	int code = 0;

	for (size_t i = 0; i < query->n_outputs; i++) {
		const struct snapshot_head *at =
			snapshot_head(query->snapshot, query->outputs[i].target.ns);

		query->outputs[i].removal = at ? agent_logs_removal(at->head) : 0;
	}
	feed = logs_feed_new(query, machines, &reader, &printing);
	ctl->interrupted = on_interrupt;
	ctl->interrupted_data = query;
	code = await_end(ctl);
	ctl->interrupted = NULL;
	ctl->interrupted_data = NULL;
	logs_feed_free(feed);
	if (!printing.complete)
		bus_flush(ctl->bus, LOGS_FLUSH_USEC);
	return code;
}
