/* Removes snapshots from a repository, and checks that they are gone. */
#include "ployzctl/data/offsite/save.h"

/* Fails if the repository still has one of the snapshots, because restic 0.18 exits with 0 even if
 * the repository refuses a deletion. */
static int check_gone(const struct repository *repository, char *const *snapshots,
		      struct failure *failure)
{
	static const char *const arguments[] = { "list", "--no-lock", "snapshots", NULL };
	_cleanup_free_ char *text = NULL;
	const int r = restic_run(repository, arguments, RESTIC_QUICK_USEC, &text, failure);
	_cleanup_(strv_freep) char **left = strv_split(text ?: "", "\n");

	for (char **id = left; id && *id; id++)
		for (char *const *expired = snapshots; *expired; expired++)
			if (str_starts(*id, *expired))
				return failure_set(
					failure, FAILURE_FAILED,
					"if it permits no deletion, run `ployzctl offsite "
					"set REPOSITORY --keep all`",
					"the repository still has snapshot %.*s", SHORT_ID_LENGTH,
					*id);
	return r;
}

int forget_snapshots(const struct repository *repository, char *const *snapshots, uint64_t usec,
		     struct failure *failure)
{
	_cleanup_(strv_freep) char **arguments = NULL;
	size_t count = 0;
	int r = 0;

	strv_add(&arguments, &count, xstrdup("forget"));
	for (char *const *id = snapshots; *id; id++)
		strv_add(&arguments, &count, xstrdup(*id));
	r = restic_run(repository, (const char *const *)arguments, usec, NULL, failure);
	return r < 0 ? r : check_gone(repository, snapshots, failure);
}
