/* Finds the operator keys and the secrets that depend on too few machines (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

#define NAMED_MAX 3 /* secrets that one problem lists by name */

/* Returns `machine a` or `machines a, b`; the caller owns it. */
static char *machines_text(char *const *machines)
{
	_cleanup_free_ char *list = strv_join(machines, ", ");

	return xasprintf("machine%s %s", machines[1] ? "s" : "", list);
}

/* --- operators */

/* The members, divided by whether root there has the scopes of one operator. */
struct coverage {
	char **holders;
	char **candidates; /* they can be granted these scopes */
};

static void coverage_clear(struct coverage *coverage)
{
	strv_free(coverage->holders);
	strv_free(coverage->candidates);
}

static void find_coverage(const struct keyring *keyring, const struct operator_record *record,
			  struct coverage *ret)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));) {
		const struct operator_record *own = keyring_operator_on(keyring, i->key);
		_cleanup_(operator_record_freep) struct operator_record *grant =
			keyring_grant(keyring, i->key, record, NULL);

		if (own && scope_covers(own, record))
			strv_push(&ret->holders, xstrdup(i->key));
		else if (grant)
			strv_push(&ret->candidates, xstrdup(i->key));
	}
}

static char *next_step(const struct coverage *coverage)
{
	_cleanup_free_ char *machines = NULL;

	if (coverage->candidates) {
		machines = strv_join(coverage->candidates, " ");
		return xasprintf("on machine %s, run `ployzctl operator grant %s`",
				 coverage->holders[0], machines);
	}
	return xstrdup("on another machine, remove the lines `operator` and `signing-key` "
		       "from operator.conf, restart ployz.target, and run `ployzctl doctor`");
}

/* Returns true if it has added a problem. */
static bool check_operator(const struct keyring *keyring, const struct operator_record *record,
			   size_t losses, struct problem_list *list)
{
	_cleanup_(coverage_clear) struct coverage coverage = { NULL, NULL };
	_cleanup_free_ char *holders = NULL;
	_cleanup_free_ char *next = NULL;

	find_coverage(keyring, record, &coverage);
	if (!coverage.holders || strv_count(coverage.holders) > losses)
		return false;
	holders = machines_text(coverage.holders);
	next = next_step(&coverage);
	problem_add(list, PROBLEM_OPERATOR_KEY_SCARCE, OBJECT_OF(record->name),
		    next_step_new("%s", next),
		    "the cluster depends on the operator key of %s: root on the other machines "
		    "lacks its scopes",
		    holders);
	return true;
}

static void check_operators(const struct keyring *keyring, size_t losses, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));) {
		const struct operator_record *record = keyring_operator_on(keyring, i->key);

		if (record && record->cluster && check_operator(keyring, record, losses, list))
			return;
	}
}

/* --- secrets */

/* Adds the holders of each version that has at most `losses` to `all`. Returns true if there is
 * such a version. */
static bool add_scarce(const struct keyring *keyring, const struct secret *secret, size_t losses,
		       char ***all)
{
	bool found = false;

	for (size_t i = 0; i < secret->n_versions; i++) {
		_cleanup_(strv_freep) char **holders =
			keyring_holders(keyring, &secret->versions[i]);

		if (!holders || strv_count(holders) > losses)
			continue;
		found = true;
		for (char **holder = holders; *holder; holder++)
			strv_push_unique(all, xstrdup(*holder));
	}
	return found;
}

/* Returns `on machine ID, ` if the command would be refused on some member, or else an empty
 * string. The caller owns the result. */
static char *where_to_run(const struct keyring *keyring, const char *fallback)
{
	const char *machine = NULL;
	bool everywhere = true;

	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));) {
		if (!keyring_operator_on(keyring, i->key))
			everywhere = false;
		else if (!machine)
			machine = i->key;
	}
	return everywhere ? xstrdup("")
			  : xasprintf("on machine %s, ", machine ? machine : fallback);
}

static void check_secrets(const struct keyring *keyring, size_t losses, struct problem_list *list)
{
	_cleanup_(strv_freep) char **holders = NULL;
	_cleanup_(strbuf_clear) struct strbuf names = STRBUF_INIT;
	_cleanup_free_ char *machines = NULL;
	_cleanup_free_ char *where = NULL;
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&keyring->secrets, i));) {
		const struct secret *secret = i->value;

		if (add_scarce(keyring, secret, losses, &holders) && count++ < NAMED_MAX)
			strbuf_printf(&names, "%s%s/%s", names.size ? ", " : "", secret->ns,
				      secret->name);
	}
	if (!holders)
		return;
	if (count > NAMED_MAX)
		strbuf_printf(&names, " and %zu more", count - NAMED_MAX);
	machines = machines_text(holders);
	where = where_to_run(keyring, holders[0]);
	problem_add(list, PROBLEM_SECRETS_SCARCE, NULL,
		    next_step_new("%srun `ployzctl secret seal`", where),
		    "only %s can decrypt secret%s %s", machines, count == 1 ? "" : "s", names.text);
}

static void check_lost(const struct keyring *keyring, const struct secret *secret,
		       struct problem_list *list)
{
	const struct secret_version *last = secret_version(secret, 0);
	_cleanup_(strv_freep) char **holders = last ? keyring_holders(keyring, last) : NULL;
	_cleanup_free_ char *set = secret_set_command(secret->ns, secret->name);

	if (last && !holders)
		problem_add(list, PROBLEM_SECRET_LOST, OBJECT_OF(secret->ns, secret->name),
			    next_step_new("store the value again with `%s`", set),
			    "no member can decrypt secret %s/%s", secret->ns, secret->name);
}

/* --- all checks */

void key_holders_dependence(const struct keyring *keyring, size_t losses, struct problem_list *list)
{
	if (keyring->members.count <= losses)
		return;
	check_operators(keyring, losses, list);
	check_secrets(keyring, losses, list);
}

void key_holders_problems(const struct keyring *keyring, struct problem_list *list)
{
	key_holders_dependence(keyring, 1, list);
	for (struct map_item *i = NULL; (i = map_next(&keyring->secrets, i));)
		check_lost(keyring, i->value, list);
	for (struct map_item *i = NULL; (i = map_next(&keyring->removed, i));) {
		const struct operator_record *record = keyring_operator_of(keyring, i->key);

		if (record && keyring_can_spare(keyring, record))
			problem_add(list, PROBLEM_OPERATOR_LEFT, OBJECT_OF(i->key),
				    next_step_new("run `ployzctl operator prune`"),
				    "machine %s was removed, but its operator was not", i->key);
	}
}
