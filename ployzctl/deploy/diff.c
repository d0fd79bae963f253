/* `ployzctl diff`: compares two revisions of a namespace. */
#include "ployzctl/deploy/deploy.h"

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
	differences_print(stdout, differences);
}

/* A revision that never had a manifest is treated as empty. A revision whose manifest was dropped
 * from the store cannot be compared. */
int revisions_diff(struct ployzctl *ctl, const char *ns, const int64_t wanted[2],
		   struct revisions *ret_revisions, struct differences *ret,
		   struct failure *failure)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl ns history %s`", ns);
	const struct revision *both = ret_revisions->items;
	_cleanup_(reader_clear) struct secret_reader reader = { .ctl = ctl, .ns = ns };
	const int r = revisions_read(ctl, ns, wanted, 2, ret_revisions, failure);

	if (r < 0)
		return r;
	for (size_t i = 0; i < 2; i++)
		if (!both[i].content && both[i].release)
			return failure_set(
				failure, FAILURE_NOT_FOUND, hint,
				"cannot compare revision %lld of namespace %s: its manifest is "
				"no longer kept",
				(long long)both[i].number, ns);
	release_diff(both[0].content, both[1].content, DIFF_VALUES, ret);
	if (both[0].content && both[1].content)
		compare_drop_unchanged(&(struct values){ .manifest = both[1].content->manifest,
							 .reader = &reader,
							 .committed = both[0].content->manifest },
				       ret);
	return 0;
}

int verb_diff(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	_cleanup_(differences_clear) struct differences differences = { NULL, 0 };
	const char *ns = command->words[0];
	int64_t wanted[2] = { 0, REVISION_CURRENT };
	int code = 0;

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
