/* `ployzctl diff`: compares two revisions of a namespace. */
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
	differences_print(stdout, differences);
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
