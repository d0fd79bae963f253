/* Has stored secrets sealed to every member. */
#include "ployzctl/cluster/access/access.h"

/* Returns 1 if the version is sealed to every member, 0 if this operator cannot decrypt it, or a
 * negative errno. */
static int seal_with_own_key(struct ployzctl *ctl, const struct keyring *keyring,
			     const struct secret *secret, const struct secret_version *version,
			     struct failure *failure)
{
	_cleanup_(secret_set_freep) struct secret_set *set = codec_new(&secret_set_schema);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	int r = 0;

	set->recipients = keyring_missing(keyring, version, &set->n_recipients);
	if (set->n_recipients && !version_open(version, ctl->context.key, &key))
		return 0;
	set->ns = xstrdup(secret->ns);
	set->name = xstrdup(secret->name);
	set->version = version->version;
	set->n_recipients = recipients_seal(set->recipients, set->n_recipients, &key);
	if (set->n_recipients)
		r = await_answer(ctl, SUBJECT_SECRET_SET, set, CHANGE_USEC, NULL, failure);
	return r < 0 ? r : 1;
}

/* The operator's own key is tried first, because that works with daemons of every version, and also
 * if an agentd's key was replaced. It is refused without a scope for the namespace. */
int reseal_secret(struct ployzctl *ctl, const struct keyring *keyring, const struct secret *secret,
		  struct failure *failure)
{
	for (size_t i = secret->n_versions; i-- > 0;) {
		const struct secret_version *version = &secret->versions[i];
		const struct secret_seal request = { secret->ns, secret->name, version->version };
		_cleanup_(strv_freep) char **holders = keyring_holders(keyring, version);
		int r = holders ? seal_with_own_key(ctl, keyring, secret, version, failure) : 1;

		if (r == 0 || failure->code == FAILURE_REFUSED) {
			failure_clear(failure);
			r = await_answer(ctl, SUBJECT_SECRET_SEAL, &request, SEAL_USEC, NULL,
					 failure);
		}
		if (r < 0)
			return r;
	}
	return 0;
}

int reseal_all(struct ployzctl *ctl, const struct keyring *keyring, const char *ns,
	       const char *name)
{
	int code = EXIT_DONE;

	for (struct map_item *i = NULL; (i = map_next(&keyring->secrets, i));) {
		const struct secret *secret = i->value;
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		int r = 0;

		if ((ns && !streq(ns, secret->ns)) || (name && !streq(name, secret->name)) ||
		    !keyring_can_share(keyring, secret))
			continue;
		r = reseal_secret(ctl, keyring, secret, &failure);
		if (r == -EINTR)
			return await_report(ctl, &failure);
		if (r < 0)
			code = session_report(&failure);
		else if (ctl->options.json)
			session_json(&secret_seal_schema,
				     &(struct secret_seal){ secret->ns, secret->name, 0 });
		else
			terminal_line(stdout, "secret %s/%s: sealed to every machine", secret->ns,
				      secret->name);
	}
	return code;
}

const char *reseal_member(const struct keyring *keyring, const char *machine)
{
	const struct map_item *found = NULL;

	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));) {
		const struct member *member = i->value;

		if (streq(i->key, machine))
			return i->key;
		if (streq(member->name, machine))
			found = i;
	}
	return found ? found->key : NULL;
}

bool reseal_is_sole_holder(const struct keyring *keyring, const struct secret *secret,
			   const char *machine)
{
	for (size_t i = 0; i < secret->n_versions; i++) {
		_cleanup_(strv_freep) char **holders =
			keyring_holders(keyring, &secret->versions[i]);

		if (strv_count(holders) == 1 && streq(holders[0], machine))
			return true;
	}
	return false;
}
