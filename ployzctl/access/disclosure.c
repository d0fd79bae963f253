/* Finds the secrets whose values are on the disk of a removed machine, with the key for them. */
#include "lib/model/alert.h"
#include "lib/model/offsite.h"
#include "lib/model/support.h"
#include "ployzctl/access/access.h"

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

/* A service uses the version that its deploy has pinned; the daemons use the last one. */
static bool is_disclosed(const struct secret *secret, const struct release *release,
			 const char *machine)
{
	for (size_t i = 0; i < secret->n_versions; i++) {
		const struct secret_version *version = &secret->versions[i];
		size_t users = 0;

		if (!secret_is_known_to(version, machine))
			continue;
		if (use_of(secret) != USE_SERVICE && i + 1 == secret->n_versions)
			return true;
		if (release)
			free(secrets_references(release->manifest, secret->name, version->version,
						&users));
		if (users)
			return true;
	}
	return false;
}

static char *label_of(const struct secret *secret)
{
	if (use_of(secret) == USE_GATEWAY)
		return xstrdup("the keys of the certificates");
	return xasprintf("%s/%s", secret->ns, registry_host(secret->name) ?: secret->name);
}

void disclosure_note(const struct keyring *keyring, const struct map *releases, const char *machine,
		     struct problem_list *notes)
{
	_cleanup_(strv_freep) char **labels = NULL, **steps = NULL;
	_cleanup_free_ char *list = NULL, *step = NULL;

	for (struct map_item *i = NULL; (i = map_next(&keyring->secrets, i));) {
		const struct secret *secret = i->value;

		if (!is_disclosed(secret, map_get(releases, secret->ns), machine))
			continue;
		strv_push(&labels, label_of(secret));
		strv_push_unique(&steps, xstrdup(renewals[use_of(secret)]));
	}
	if (!labels)
		return;
	strv_sort(labels);
	list = strv_join(labels, ", ");
	step = strv_join(steps, "; ");
	problem_add(
		notes, PROBLEM_SECRETS_DISCLOSED, OBJECT_OF(machine),
		next_step_new(
			"if its disk was wiped, run `ployzctl machine rm %s --wiped`; otherwise %s",
			machine, step),
		"the removed machine %s could decrypt secrets that are in use: %s", machine, list);
}

/* --- new versions with an old value */

static char **knowing(const struct ployzctl *ctl, const struct secret_version *version)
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

/* An older leased would refuse the request. */
void disclosure_inherit(struct ployzctl *ctl, const struct secret_version *original,
			char ***known_to)
{
	_cleanup_(strv_freep) char **machines = knowing(ctl, original);
	_cleanup_json_ json_t *status = NULL;
	_cleanup_(support_clear) struct support support = { NULL, 0 };
	_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };

	if (!machines || await_status(ctl, ctl->machine, "leased", REQUEST_USEC, &status) < 0)
		return;
	pairs_add(&needs, feature_name(FEATURE_REVOCATION), "it");
	support_add_status(&support, ctl->machine, status, NULL);
	if (support_check(&support, &needs, NULL) != 0)
		return;
	for (char **machine = machines; *machine; machine++)
		strv_push_unique(known_to, xstrdup(*machine));
}

void disclosure_compare(struct ployzctl *ctl, const struct secret *secret, struct secret_set *set)
{
	for (size_t i = 0; secret && i < secret->n_versions; i++) {
		_cleanup_(strv_freep) char **machines = knowing(ctl, &secret->versions[i]);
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
