/* Keeps `ployzctl machine rm` from making a secret unreadable without saying so. */
#include "ployzctl/cluster/access/access.h"

/* The store elects new leaders within this time after the loss of a machine. */
#define ELECTION_USEC (15 * 1000000ull)
#define RETRY_USEC 500000ull

/* A machine is often removed just after its loss, so the read is repeated during an election. */
static int read_keyring(struct ployzctl *ctl, struct keyring *keyring, struct failure *failure)
{
	uint64_t deadline = boot_now_usec() + ELECTION_USEC;
	int r = await_keyring(ctl, KEYRING_ALL, keyring, failure);

	while (r == -EREMOTEIO && failure_is_transient(failure) && boot_now_usec() < deadline) {
		keyring_clear(keyring);
		failure_clear(failure);
		if (await_pause(ctl, RETRY_USEC) < 0)
			return -EINTR;
		r = await_keyring(ctl, KEYRING_ALL, keyring, failure);
	}
	return r;
}

static char *operator_note(const struct keyring *keyring, const char *machine)
{
	const struct operator_record *removed = keyring_operator_of(keyring, machine);
	const struct operator_record *used = keyring_operator_on(keyring, machine);

	if (removed && !keyring_can_spare(keyring, removed))
		return xasprintf("operator %s is kept, because no other operator has all its "
				 "scopes; its key was generated on that machine",
				 removed->name);
	if (used && used != removed)
		return xasprintf("it still has the key of operator %s, which others use too; run "
				 "`ployzctl operator rm %s` if you no longer trust that key",
				 used->name, used->name);
	return NULL;
}

/* Returns 0, or an exit code after printing an error. */
static int release(struct ployzctl *ctl, const struct keyring *keyring, const struct secret *secret,
		   const char *machine, bool force)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *set = secret_set_command(secret->ns, secret->name);
	_cleanup_free_ char *hint = NULL;
	int r = reseal_secret(ctl, keyring, secret, &failure);

	if (r == -EINTR)
		return await_report(ctl, &failure);
	if (r >= 0)
		return 0;
	if (force) {
		terminal_line(stderr,
			      "ployzctl: secret %s/%s will be lost: only machine %s can decrypt a "
			      "version of it (%s); store the value again with `%s`",
			      secret->ns, secret->name, machine, failure.message, set);
		return 0;
	}
	hint = xasprintf("start machine %s and repeat the command, or add --force and then store "
			 "the value again with `%s`",
			 machine, set);
	return session_refuse(FAILURE_REFUSED, hint,
			      "cannot remove machine %s: only it can decrypt a version of secret "
			      "%s/%s (%s)",
			      machine, secret->ns, secret->name, failure.message);
}

int machine_keys_release(struct ployzctl *ctl, const char *machine, bool force, char **ret_note)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = read_keyring(ctl, &keyring, &failure);
	const char *id = reseal_member(&keyring, machine);
	int code = EXIT_DONE;

	if (r == -EINTR || (r < 0 && !force))
		return await_report(ctl, &failure);
	/* A hostile machine must not prevent its removal by making the store slow. */
	if (r < 0)
		terminal_line(
			stderr,
			"ployzctl: cannot check whether a secret depends on machine %s: %s; run "
			"`ployzctl doctor` after the removal",
			machine, failure.message);
	/* meshd reports a machine that is unknown, or the only one. */
	if (r < 0 || !id || keyring.members.count < 2)
		return 0;
	for (struct map_item *i = NULL; !code && (i = map_next(&keyring.secrets, i));)
		if (reseal_is_sole_holder(&keyring, i->value, id))
			code = release(ctl, &keyring, i->value, id, force);
	if (!code)
		*ret_note = operator_note(&keyring, id);
	return code;
}
