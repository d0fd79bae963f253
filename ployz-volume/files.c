/* Counts and digests the files of a directory, so that agentd can tell whether one was written. */
#include <sodium.h>

#include "ployz-volume/ployz-volume.h"

struct counting {
	const struct volume_job *job;
	int64_t files;
	crypto_generichash_state hash;
};

/* A change of the owner is no write: many entrypoints make one at each start. */
static int visit(const struct scan_entry *entry, void *userdata, _unused_ struct failure *failure)
{
	struct counting *counting = userdata;
	const struct stat *st = &entry->st;
	const int64_t numbers[] = { st->st_size, st->st_mtim.tv_sec, st->st_mtim.tv_nsec };

	if ((!S_ISREG(st->st_mode) && !S_ISLNK(st->st_mode)) ||
	    strv_contains(counting->job->skip, entry->path))
		return 0;
	crypto_generichash_update(&counting->hash, (const unsigned char *)entry->path,
				  strlen(entry->path) + 1);
	crypto_generichash_update(&counting->hash, (const unsigned char *)numbers, sizeof(numbers));
	return ++counting->files == counting->job->most ? -ECANCELED : 0;
}

int files_count(const struct work *work, struct failure *failure)
{
	struct counting counting = { .job = work->job };
	unsigned char digest[DIGEST_BYTES];
	int r = 0;

	crypto_prepare();
	crypto_generichash_init(&counting.hash, NULL, 0, sizeof(digest));
	r = scan_tree(SANDBOX_VOLUME, visit, &counting, failure);
	crypto_generichash_final(&counting.hash, digest, sizeof(digest));
	sodium_bin2hex(work->report->digest, sizeof(work->report->digest), digest, sizeof(digest));
	work->report->files = counting.files;
	return r == -ECANCELED ? 0 : r;
}
