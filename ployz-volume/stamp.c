/* Computes the stamp of a volume: a digest of its inodes and their ctimes. A volume that has the
 * same stamp at two times has not changed between them. */
#include <sodium.h>
#include <time.h>

#include "ployz-volume/ployz-volume.h"

struct stamping {
	crypto_generichash_state hash;
	time_t begun_s;
};

static int visit(const struct scan_entry *entry, void *userdata, struct failure *)
{
	struct stamping *stamping = userdata;
	const struct stat *st = &entry->st;
	const int64_t numbers[] = { (int64_t)st->st_ino, st->st_ctim.tv_sec, st->st_ctim.tv_nsec };

	if (st->st_ctim.tv_sec >= stamping->begun_s - YOUNG_S)
		return -EBUSY;
	crypto_generichash_update(&stamping->hash, (const unsigned char *)numbers, sizeof(numbers));
	return 0;
}

/* A write to a mapped page that is already dirty changes no ctime. So the volume is written back
 * before a new stamp is reported, and every later write then shows. */
int stamp_run(const struct work *work, struct failure *failure)
{
	const char *boot = work->job->name;
	struct stamping stamping = { .begun_s = time(nullptr) };
	unsigned char digest[DIGEST_BYTES];
	char text[DIGEST_TEXT_SIZE];
	int r = 0;

	crypto_prepare();
	crypto_generichash_init(&stamping.hash, nullptr, 0, sizeof(digest));
	crypto_generichash_update(&stamping.hash, (const unsigned char *)boot, strlen(boot));
	r = work_refuse_memory(failure) ?: scan_tree(SANDBOX_VOLUME, visit, &stamping, failure);
	if (r < 0)
		return failure_is_set(failure) ? r : 0;
	crypto_generichash_final(&stamping.hash, digest, sizeof(digest));
	sodium_bin2hex(text, sizeof(text), digest, sizeof(digest));
	r = streq(text, work->job->stamp) ? 0 : work_sync_volume(failure);
	memcpy(work->report->digest, text, sizeof(text));
	return r;
}
