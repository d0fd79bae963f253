/* Refuses a key, a verb or an option that is new since the last release while a member runs an
 * older version. */
#include "ployzctl/core/core.h"

/* A lost machine cannot be upgraded, so its version must not prevent a recovery or its removal. */
static char *const never_refused[] = {
	"failover",	  "heal",	"rollback",	"restore",     "recover", "offsite restore",
	"volume restore", "machine rm", "upgrade plan", "upgrade run", nullptr,
};

/* Without an apt source for Ployz, `upgrade run` needs a package. */
int novelty_check_members(struct ployzctl *ctl, const char *action, struct failure *failure)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(strv_freep) char **older = nullptr;
	_cleanup_free_ char *machines = nullptr;
	const int r = await_keyring(ctl, KEYRING_MACHINES, &keyring, failure);

	older = keyring_older_members(&keyring);
	if (r < 0 || !older)
		return r;
	machines = machines_phrase(older);
	return failure_set(
		failure, FAILURE_REFUSED,
		"run `ployzctl upgrade run`; first start a machine that is down, or if it "
		"is lost, remove it with `ployzctl machine rm --force MACHINE`",
		"cannot %s: it is new in version %s, and an older version is on %s", action,
		version_current, machines);
}

static int check_members(struct ployzctl *ctl, const char *action, struct failure *failure)
{
	if (ctl->verb && strv_contains(never_refused, ctl->verb->name))
		return 0;
	return novelty_check_members(ctl, action, failure);
}

int novelty_check_manifest(struct ployzctl *ctl, const struct manifest *manifest,
			   struct failure *failure)
{
	_cleanup_free_ char *key = codec_new_key(&manifest_schema, manifest);
	_cleanup_free_ char *action = key ? xasprintf("use key %s", key) : nullptr;

	return action ? check_members(ctl, action, failure) : 0;
}

int novelty_check_command(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *action = nullptr;
	const struct new_command *row = ctl->novelty;

	if (!row)
		return 0;
	if (row->option)
		action = xasprintf("run `%s --%s`", row->name, row->option);
	else
		action = xasprintf("run `%s`", row->name);
	return check_members(ctl, action, &failure) < 0 ? await_report(ctl, &failure) : 0;
}
