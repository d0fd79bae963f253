/* `ployzctl store dismiss`: lists the changes that the machines report as lost, and ends their
 * reports. */
#include "ployzctl/cluster/cluster.h"

struct dismiss_task {
	struct ployzctl *ctl;
	char **machines;
	struct lost_report *all;
	int code;
	struct bus_scatter *scatter;
};

static void print(const struct dismiss_task *task)
{
	static const char *const heading[] = { "LOST CHANGE", "TIME", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	for (size_t i = 0; i < task->all->n_changes; i++)
		table_row(&table, task->all->changes[i].what, task->all->changes[i].at);
	if (task->ctl->options.json)
		session_json(&lost_report_schema, task->all);
	else if (task->all->n_changes)
		table_print(&table);
	else if (task->code == EXIT_DONE)
		terminal_line(stdout, "no machine reports lost changes");
}

static void on_report(const char *machine, const struct failure *failure, void *answer,
		      void *userdata)
{
	struct dismiss_task *task = userdata;
	const struct lost_report *report = answer;

	if (!machine) {
		task->scatter = NULL;
		print(task);
		session_end(task->ctl, task->code);
	} else if (failure) {
		task->code = session_report(failure);
	} else {
		for (size_t i = 0; i < report->n_changes; i++)
			lost_report_add(task->all, report->changes[i].what, report->changes[i].at);
	}
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	struct dismiss_task *task = userdata;

	task->machines = snapshot_machines(snapshot);
	bus_scatter(task->ctl->bus, SUBJECT_STORE_DISMISS, task->machines, NULL, REQUEST_USEC,
		    on_report, task, &task->scatter);
}

static void dismiss_task_clear(struct dismiss_task *task)
{
	bus_scatter_cancel(task->scatter);
	lost_report_free(task->all);
	strv_free(task->machines);
}

int verb_store_dismiss(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(dismiss_task_clear) struct dismiss_task task = { .ctl = ctl };
	int code = session_begin(ctl, "store dismiss", argc, argv, 0, 0, NULL, NULL);

	if (code)
		return MAX2(code, 0);
	task.all = codec_new(&lost_report_schema);
	snapshot_read(ctl, on_snapshot, &task);
	return session_run(ctl);
}
