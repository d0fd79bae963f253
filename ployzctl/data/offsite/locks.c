/* Removes the locks that restic leaves when it is killed.
 *
 * restic itself removes a lock whose process on this host has ended, or that was not refreshed for
 * 30 minutes. Otherwise it can only remove all locks, so that is done only if each is from a host
 * and a time at which a command of this cluster has run it. That command has lost its turn.
 * A command that finds another lock records no hosts, since that lock may be from one of them. */
#include "ployzctl/data/offsite/offsite.h"

#define SKEW_S 60 /* between the clocks of two machines */

static int list(const struct repository *repository, char ***ret, struct failure *failure)
{
	static const char *const arguments[] = { "list", "--no-lock", "--quiet", "locks", NULL };
	_cleanup_free_ char *output = NULL;
	const int r = restic_run(repository, arguments, RESTIC_QUICK_USEC, &output, failure);

	strv_free(*ret);
	*ret = strv_split(output ?: "", "\n");
	return r;
}

/* Whether an earlier command of this cluster has left the lock. The time of such a lock ends with
 * Z, because Ployz runs restic with TZ=UTC. Excludes a lock of `restic_host`, because restic would
 * have removed that lock if its process had ended. */
static bool is_own(const json_t *lock, const char *restic_host, const struct offsite_state *state)
{
	const char *host = json_string_value(json_object_get(lock, "hostname"));
	const char *time = json_string_value(json_object_get(lock, "time")) ?: "";
	_cleanup_free_ char *from = offsite_time(state->hosts_from_s - SKEW_S);
	_cleanup_free_ char *until = offsite_time(state->hosts_until_s + SKEW_S);

	return host && strv_contains(state->hosts, host) && !streq(host, restic_host) &&
	       strchr(time, 'Z') && strcmp(time, from) >= 0 && strcmp(time, until) <= 0;
}

/* Whether all locks are from earlier commands of this cluster. An unreadable lock counts as
 * foreign, because a running owner may just have removed it. */
static bool are_own(const struct repository *repository, char *const *ids,
		    const struct offsite_state *state)
{
	for (; *ids; ids++) {
		const char *const arguments[] = {
			"cat", "--no-lock", "--quiet", "lock", *ids, NULL
		};
		_cleanup_free_ char *output = NULL;
		_cleanup_json_ json_t *lock = NULL;

		if (restic_run(repository, arguments, RESTIC_QUICK_USEC, &output, NULL) < 0)
			return false;
		lock = json_bounded(output, strlen(output), 0, NULL);
		if (!is_own(lock, repository->host, state))
			return false;
	}
	return true;
}

int locks_remove(const struct repository *repository, struct turn *turn, struct failure *failure)
{
	static const char *const stale[] = { "unlock", NULL };
	static const char *const all[] = { "unlock", "--remove-all", NULL };
	_cleanup_(strv_freep) char **ids = NULL;
	int r = list(repository, &ids, failure);

	if (r == 0 && ids)
		r = restic_run(repository, stale, RESTIC_QUICK_USEC, NULL, failure)
			    ?: list(repository, &ids, failure);
	turn->beside_lock =
		r == 0 && ids && !(turn->state->hosts && are_own(repository, ids, turn->state));
	if (turn->beside_lock)
		return 0;
	if (r == 0 && ids)
		r = restic_run(repository, all, RESTIC_QUICK_USEC, NULL, failure);
	if (r < 0)
		return offsite_cannot(r, failure, "use repository %s",
				      repository->recovery->repository);
	turn_forget_hosts(turn);
	return ids != NULL;
}
