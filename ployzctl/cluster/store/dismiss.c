/* `ployzctl store dismiss`: lists the changes that the machines report as lost, and ends their
 * reports. */
#include "lib/model/cluster/lost.h"
#include "ployzctl/cluster/store/store.h"

static void print(const struct ployzctl *ctl, const struct lost_report *all, bool complete)
{
	static const char *const heading[] = { "LOST CHANGE", "TIME", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	for (size_t i = 0; i < all->n_changes; i++)
		table_row(&table, all->changes[i].what, all->changes[i].at);
	if (ctl->options.json)
		session_json(&lost_report_schema, all);
	else if (all->n_changes)
		table_print(&table);
	else if (complete)
		terminal_line(stdout, "no machine reports lost changes");
}

int verb_store_dismiss(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(lost_report_freep) struct lost_report *all = codec_new(&lost_report_schema);
	int code = session_open(ctl);

	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	machines = snapshot_machines(snapshot);
	if (await_machines(ctl, SUBJECT_STORE_DISMISS, machines, NULL, REQUEST_USEC, &answers) < 0)
		return await_report(ctl, NULL);
	for (size_t i = 0; i < answers.count; i++) {
		const struct lost_report *report = answers.items[i].value;

		if (!report)
			code = session_report(&answers.items[i].failure);
		for (size_t j = 0; report && j < report->n_changes; j++)
			lost_report_add(all, report->changes[j].what, report->changes[j].at);
	}
	print(ctl, all, code == EXIT_DONE);
	return code;
}
