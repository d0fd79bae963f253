/* Finds the secrets whose values are on the disk of a removed machine, with the key for them. */
#include "lib/model/cluster/alert.h"
#include "lib/model/recovery/offsite.h"
#include "ployzctl/client/secrets/secrets.h"

enum use { USE_SERVICE, USE_REGISTRY, USE_ALERT, USE_OFFSITE, USE_GATEWAY, USE_COUNT };
static const char *const renewals[USE_COUNT] = {
	[USE_SERVICE] = ("store new values with `ployzctl secret set NS/NAME`, or in the files of "
			 "a Compose project, and deploy"),
	[USE_REGISTRY] = "give `ployzctl registry login NS/HOST` new credentials",
	[USE_ALERT] = "give `ployzctl alert add NAME` new URLs",
	[USE_OFFSITE] =
		"give `ployzctl offsite set REPOSITORY` an empty location with new credentials",
	[USE_GATEWAY] = "run `ployzctl cert rotate`",
};

static enum use use_of(const struct secret *secret)
{
	if (streq(secret->ns, TLS_NAMESPACE))
		return USE_GATEWAY;
	if (registry_host(secret->name))
		return USE_REGISTRY;
	if (streq(secret->ns, SYSTEM_NAMESPACE) && streq(secret->name, OFFSITE_SECRET))
		return USE_OFFSITE;
	if (streq(secret->ns, SYSTEM_NAMESPACE) && str_starts(secret->name, ALERT_SECRET))
		return USE_ALERT;
	return USE_SERVICE;
}

char **disclosure_parts(const struct secret_version *version, const char *machine)
{
	char **parts = NULL;

	for (char **item = version->known_to; item && *item; item++)
		if (str_starts(*item, machine) && (*item)[strlen(machine)] == ' ')
			strv_push(&parts, xstrdup(*item + strlen(machine) + 1));
	return parts;
}

/* Returns whether the release uses the version, and adds the variables that the machine knows. */
static bool add_variables(const struct secret *secret, const struct secret_version *version,
			  const struct release *release, const char *machine, char ***variables)
{
	size_t count = 0;
	_cleanup_free_ struct setting **users =
		secrets_references(release->manifest, secret->name, version->version, &count);
	_cleanup_(strv_freep) char **parts = count ? disclosure_parts(version, machine) : NULL;

	for (char **part = parts; part && *part; part++)
		strv_push_unique(variables, xstrdup(*part));
	for (size_t i = 0; !parts && i < count; i++)
		if (users[i]->field)
			strv_push_unique(variables, xstrdup(users[i]->field));
	return count > 0;
}

/* A service uses the version that its deploy has pinned; the daemons use the last one. */
static bool is_disclosed(const struct secret *secret, const struct release *release,
			 const char *machine, char ***variables)
{
	bool disclosed = false;

	for (size_t i = 0; i < secret->n_versions; i++) {
		const struct secret_version *version = &secret->versions[i];

		if (!secret_is_known_to(version, machine))
			continue;
		disclosed |= use_of(secret) != USE_SERVICE && i + 1 == secret->n_versions;
		disclosed |= release && add_variables(secret, version, release, machine, variables);
	}
	return disclosed;
}

static char *label_of(const struct secret *secret, char *const *variables)
{
	_cleanup_free_ char *names = strv_join(variables, ", ");

	if (use_of(secret) == USE_GATEWAY)
		return xstrdup("the keys of the certificates");
	if (variables)
		return xasprintf("%s/%s (%s)", secret->ns, secret->name, names);
	return xasprintf("%s/%s", secret->ns, registry_host(secret->name) ?: secret->name);
}

void disclosure_note(const struct keyring *keyring, const struct map *releases, const char *machine,
		     struct problem_list *notes)
{
	const struct problem_cause cause = { (char *)problem_kind_name(PROBLEM_SECRETS_DISCLOSED),
					     (char *)machine };

	for (struct map_item *i = NULL; (i = map_next(&keyring->secrets, i));) {
		const struct secret *secret = i->value;
		_cleanup_(strv_freep) char **variables = NULL;
		_cleanup_free_ char *label = NULL;
		struct problem *effect = NULL;

		if (!is_disclosed(secret, map_get(releases, secret->ns), machine, &variables))
			continue;
		problem_add(
			notes, PROBLEM_SECRETS_DISCLOSED, OBJECT_OF(machine),
			next_step_new("if its disk was wiped, run `ployzctl machine rm %s "
				      "--wiped`; otherwise replace them as `ployzctl doctor -v` "
				      "states, or end this note with `ployzctl machine rm %s "
				      "--dismiss`",
				      machine, machine),
			"the removed machine %s could decrypt secrets that are in use", machine);
		label = label_of(secret, variables);
		effect = problem_add(notes, PROBLEM_SECRETS_DISCLOSED,
				     OBJECT_OF(machine, secret->ns, secret->name),
				     next_step_new("%s", renewals[use_of(secret)]),
				     "machine %s could decrypt %s", machine, label);
		effect->cause = effect->cause ?: codec_copy(&problem_cause_schema, &cause);
	}
}

/* --- new versions with an old value */

char **disclosure_machines(const struct ployzctl *ctl, const struct secret_version *version)
{
	char **machines = NULL;

	for (size_t i = 0; i < ctl->names.n_members; i++) {
		const struct member *member = ctl->names.members[i];

		if (member->life_cycle == MACHINE_REMOVED && !member->wiped &&
		    secret_is_known_to(version, member->id))
			strv_push(&machines, xstrdup(member->id));
	}
	return machines;
}

void disclosure_inherit(struct ployzctl *ctl, const struct secret_version *original,
			char ***known_to)
{
	_cleanup_(strv_freep) char **machines = disclosure_machines(ctl, original);

	for (char **machine = machines; machine && *machine; machine++) {
		_cleanup_(strv_freep) char **parts = disclosure_parts(original, *machine);

		if (strv_contains(*known_to, *machine))
			continue;
		strv_push(known_to, xstrdup(*machine));
		for (char **part = parts; part && *part; part++)
			strv_push(known_to, xasprintf("%s %s", *machine, *part));
	}
}

void disclosure_compare(struct ployzctl *ctl, const struct secret *secret, struct secret_set *set)
{
	for (size_t i = 0; secret && i < secret->n_versions; i++) {
		_cleanup_(strv_freep) char **machines =
			disclosure_machines(ctl, &secret->versions[i]);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		const int r =
			machines ? secrets_compare(ctl, &secret->versions[i], set, &failure) : 0;

		if (r > 0)
			disclosure_inherit(ctl, &secret->versions[i], &set->known_to);
		if (r >= 0)
			continue;
		terminal_line(stderr, "warning: cannot check that the value of %s/%s is new: %s",
			      set->ns, set->name, failure.message ?: "interrupted");
		break;
	}
	if (set->known_to)
		terminal_line(stderr,
			      "note: the removed machine %s could decrypt this value of %s/%s too",
			      set->known_to[0], set->ns, set->name);
}
