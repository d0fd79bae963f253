/* Asks the machines that can decrypt a secret to seal it to the members that cannot.
 *
 * leased has no key. It asks one agentd at a time, its own first, until every version has been
 * opened or no machine is left. */
#include "leased/sharing.h"

#define ASK_USEC (3 * 1000000ull)
/* No further machine is asked after this time, which leaves time for the write. */
#define SHARING_USEC (7 * 1000000ull)

struct sharing {
	const struct leased *leased;
	struct secret *secret;
	int64_t wanted;
	bool opened[SECRET_VERSIONS_MAX]; /* by index into the secret's versions */
	bool changed;
	char **asked;
	char *silent;	      /* the first machine that did not answer, or NULL */
	struct failure error; /* why it did not */
	uint64_t deadline_usec;
	struct bus_request *request;
	struct deferred *step;
	sharing_fn fn;
	void *userdata;
};

void sharing_free(struct sharing *sharing)
{
	if (!sharing)
		return;
	bus_request_cancel(sharing->request);
	deferred_free(sharing->step);
	secret_free(sharing->secret);
	strv_free(sharing->asked);
	free(sharing->silent);
	failure_clear(&sharing->error);
	free(sharing);
}

static size_t count_versions(const struct sharing *sharing)
{
	return MIN2(sharing->secret->n_versions, (size_t)SECRET_VERSIONS_MAX);
}

/* Whether the machine is a recipient of a version that has not been opened, and was not asked. */
static bool can_help(const struct sharing *sharing, const char *machine)
{
	for (size_t i = 0; i < count_versions(sharing); i++)
		if (!sharing->opened[i] && secret_recipient(&sharing->secret->versions[i], machine))
			return !strv_contains(sharing->asked, machine);
	return false;
}

/* Returns the next machine to ask (borrowed), or NULL. Unreachable machines are asked last. */
static const char *next_machine(const struct sharing *sharing)
{
	const struct leased *leased = sharing->leased;
	const char *unreachable = NULL;

	if (can_help(sharing, leased->machine))
		return leased->machine;
	for (struct map_item *i = NULL; (i = map_next(&leased->members, i));) {
		if (!can_help(sharing, i->key))
			continue;
		if (observation_of(observer_observation(leased->observer), i->key) !=
		    OBSERVED_UNREACHABLE)
			return i->key;
		unreachable = i->key;
	}
	return unreachable;
}

static void explain(const struct sharing *sharing, const struct secret_version *version,
		    struct failure *ret)
{
	const struct secret *secret = sharing->secret;
	_cleanup_free_ char *set = secret_set_command(secret->ns, secret->name);
	_cleanup_free_ char *hint = NULL;

	if (!sharing->silent) {
		hint = xasprintf("store the value again with `%s`", set);
		failure_set(ret, FAILURE_NOT_FOUND, hint,
			    "cannot seal version %lld of secret %s/%s: no member can decrypt it",
			    (long long)version->version, secret->ns, secret->name);
		return;
	}
	hint = xasprintf("start machine %s, and run `ployzctl secret seal %s/%s` there, or store "
			 "the value again with `%s`",
			 sharing->silent, secret->ns, secret->name, set);
	failure_set(ret, FAILURE_NOT_READY, hint,
		    "cannot seal version %lld of secret %s/%s: no machine that can decrypt it "
		    "answers (%s)",
		    (long long)version->version, secret->ns, secret->name, sharing->error.message);
}

static bool is_wanted(const struct sharing *sharing, const struct secret_version *version)
{
	if (sharing->wanted)
		return version->version == sharing->wanted;
	for (size_t i = 0; sharing->silent && i < version->n_recipients; i++)
		if (map_get(&sharing->leased->members, version->recipients[i].to))
			return true;
	return false;
}

static void finish(struct sharing *sharing)
{
	_cleanup_(failure_clear) struct failure unsealed = FAILURE_INIT;

	for (size_t i = 0; i < count_versions(sharing); i++)
		if (!sharing->opened[i] && is_wanted(sharing, &sharing->secret->versions[i]))
			explain(sharing, &sharing->secret->versions[i], &unsealed);
	sharing->fn(sharing->changed ? steal(sharing->secret) : NULL,
		    failure_is_set(&unsealed) ? &unsealed : NULL, sharing->userdata);
}

static void take(struct sharing *sharing, const struct secret_set *set)
{
	for (size_t i = 0; i < count_versions(sharing); i++) {
		struct secret_version *version = &sharing->secret->versions[i];

		if (version->version != set->version)
			continue;
		sharing->opened[i] = true;
		sharing->changed |= set->n_recipients > 0;
		for (size_t j = 0; j < set->n_recipients; j++)
			secret_add_recipient(version, &set->recipients[j]);
	}
}

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct sharing *sharing = userdata;
	const struct secret_additions *additions = answer;

	sharing->request = NULL;
	if (failure && !sharing->silent) {
		sharing->silent = xstrdup(sharing->asked[strv_count(sharing->asked) - 1]);
		failure_copy(&sharing->error, failure);
	}
	for (size_t i = 0; !failure && i < additions->n_versions; i++)
		take(sharing, &additions->versions[i]);
	deferred_schedule(sharing->step);
}

static void step(void *userdata)
{
	struct sharing *sharing = userdata;
	const char *machine = next_machine(sharing);

	if (!machine || (sharing->silent && boot_now_usec() >= sharing->deadline_usec)) {
		finish(sharing);
		return;
	}
	strv_push(&sharing->asked, xstrdup(machine));
	bus_ask(sharing->leased->daemon->bus, SUBJECT_AGENT_RESEAL, machine, sharing->secret,
		ASK_USEC, on_answer, sharing, &sharing->request);
}

struct sharing *sharing_start(const struct leased *leased, const struct secret *secret,
			      int64_t wanted, sharing_fn fn, void *userdata)
{
	struct sharing *sharing = xcalloc(1, sizeof(*sharing));

	sharing->leased = leased;
	sharing->secret = codec_copy(&secret_schema, secret);
	sharing->wanted = wanted;
	sharing->deadline_usec = boot_now_usec() + SHARING_USEC;
	sharing->fn = fn;
	sharing->userdata = userdata;
	sharing->step = deferred_new(leased->daemon->loop, step, sharing);
	deferred_schedule(sharing->step);
	return sharing;
}
