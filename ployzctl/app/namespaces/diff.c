/* `ployzctl diff`: compares two revisions of a namespace, or a failed deploy with its revision. */
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/client/deploy/deploy.h"

static void print_json(const char *ns, const struct differences *differences)
{
	for (size_t i = 0; i < differences->count; i++) {
		const struct difference *d = &differences->items[i];

		session_json_value(json_pack("{s:s, s:s, s:s*, s:s*, s:s*}", "namespace", ns,
					     "part", d->part, "field", d->field, "from", d->from,
					     "to", d->to));
	}
}

static void print_text(const char *ns, const struct revision *revisions,
		       const struct differences *differences)
{
	terminal_line(
		stdout, "namespace %s: revision %lld (deploy %s) to revision %lld (deploy %s)", ns,
		(long long)revisions[0].number, revisions[0].deploy ? revisions[0].deploy : "-",
		(long long)revisions[1].number, revisions[1].deploy ? revisions[1].deploy : "-");
	differences_print(stdout, differences, DIFF_VALUES);
}

static int check_record(const struct records *records, const char *ns, const char *deploy)
{
	const struct deploy *record = records->count ? records->items[0] : nullptr;
	_cleanup_free_ char *list =
		xasprintf("name a revision by its number, or run `ployzctl deploy ls %s`", ns);
	_cleanup_free_ char *history =
		xasprintf("choose two revisions from `ployzctl ns history %s`", ns);

	if (!record)
		return session_refuse(FAILURE_INVALID, list,
				      "cannot compare deploy %s: namespace %s has no record of it",
				      deploy, ns);
	if (record->changed)
		return session_refuse(FAILURE_INVALID, history,
				      "cannot compare deploy %s: it has committed revision %lld",
				      deploy, (long long)record->revision);
	if (!record->changes)
		return session_refuse(FAILURE_NOT_FOUND, history,
				      "cannot compare deploy %s: its record has no changes",
				      deploy);
	if (!record->changes->revision)
		return session_refuse(
			FAILURE_NOT_FOUND, "run `ployzctl plan` for what it would create",
			"cannot compare deploy %s: namespace %s was empty before it", deploy, ns);
	return 0;
}

static void print_changes(const struct deploy *record)
{
	const struct deploy_changes *changes = record->changes;

	terminal_line(stdout, "namespace %s: revision %lld to deploy %s, which has not committed",
		      record->ns, (long long)changes->revision, record->deploy);
	differences_print(stdout, &changes->differences, DIFF_PLAN);
}

static int diff_deploy(struct ployzctl *ctl, const char *ns, const char *deploy)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(records_clear) struct records records = {};
	const struct deploy_changes *changes = nullptr;
	int code = session_open(ctl);

	if (!code && records_read(ctl, ns, deploy, &records, &failure) < 0)
		return await_report(ctl, &failure);
	code = code ?: check_record(&records, ns, deploy);
	if (code)
		return code;
	changes = records.items[0]->changes;
	if (ctl->options.json)
		print_json(ns, &changes->differences);
	else
		print_changes(records.items[0]);
	fflush(stdout);
	if (changes->omitted)
		terminal_line(stderr, "the record omits %lld further differences",
			      (long long)changes->omitted);
	return changes->differences.count ? EXIT_NO : EXIT_DONE;
}

int verb_diff(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	_cleanup_(differences_clear) struct differences differences = { NULL, 0 };
	const char *ns = command->words[0];
	int64_t wanted[2] = { 0, REVISION_CURRENT };
	int code = 0;

	if (!command->words[2] && name_valid(command->words[1]))
		return diff_deploy(ctl, ns, command->words[1]);
	for (size_t i = 1; !code && command->words[i]; i++)
		code = revision_argument(command->words[i], &wanted[i - 1]);
	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if (revisions_diff(ctl, ns, wanted, &revisions, &differences, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		print_json(ns, &differences);
	else
		print_text(ns, revisions.items, &differences);
	return differences.count ? EXIT_NO : EXIT_DONE;
}
