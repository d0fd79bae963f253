/* Computes the size of a tree, and digests of its contents and of the metadata that rsync copies.
 * They leave out what depends on the file system: inode numbers, link counts, blocks and sizes of
 * directories.
 */
#include <endian.h>
#include <fnmatch.h>
#include <sodium.h>
#include <sys/xattr.h>
#include <time.h>

#include "ployz-volume/blocks.h"

#define BUSY_S 60 /* a file that has changed this recently will probably change again */

/* Patterns of extended attributes. rsync.c has the same selection as filter rules. */
static const char *const copied[] = { "user.*", "security.capability", "system.posix_acl_*", NULL };
/* These belong to the machine's security policy or to the file system. */
static const char *const local[] = { "security.selinux", "security.SMACK64*", "security.apparmor",
				     "security.ima",	 "security.evm",      "system.*",
				     "btrfs.*",		 "trusted.SGI_*",     NULL };

struct surveying {
	crypto_generichash_state hash, contents;
	struct sums *sums; /* NULL: the contents are left out */
	time_t begun;
	dev_t device; /* of the top directory if that is a subvolume, otherwise 0 */
	int64_t largest_busy_bytes;
	struct survey *survey;
	struct inodes *linked; /* each with the position of its first name */
	int64_t position;
};

static bool matches(const char *const *patterns, const char *name)
{
	while (*patterns && fnmatch(*patterns, name, 0) != 0)
		patterns++;
	return *patterns;
}

bool survey_is_local(const char *attribute)
{
	return matches(local, attribute);
}

bool survey_is_copied(const char *attribute)
{
	return matches(copied, attribute);
}

static void hash_number(struct surveying *s, int64_t number)
{
	uint64_t bytes = htole64((uint64_t)number);

	crypto_generichash_update(&s->hash, (const unsigned char *)&bytes, sizeof(bytes));
}

static void hash_bytes(struct surveying *s, const char *bytes, size_t size)
{
	hash_number(s, (int64_t)size);
	crypto_generichash_update(&s->hash, (const unsigned char *)bytes, size);
}

static int by_name(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static void add_number(struct strbuf *extras, size_t number)
{
	strbuf_add(extras, &(uint64_t){ htole64(number) }, sizeof(uint64_t));
}

static void add_bytes(struct strbuf *extras, const char *bytes, size_t size)
{
	add_number(extras, size);
	strbuf_add(extras, bytes, size);
}

static char buffer[XATTR_SIZE_MAX];

/* Returns 0 or a negative errno. */
static int add_attributes(const char *path, struct strbuf *extras, struct failure *obstacle)
{
	_cleanup_(strv_freep) char **names = NULL;
	/* Asking for the size first spares the kernel a large buffer for most files. */
	ssize_t size = llistxattr(path, NULL, 0);
	size_t count = 0;

	if (size > 0)
		size = llistxattr(path, buffer, sizeof(buffer));
	if (size < 0 && errno != EOPNOTSUPP)
		return -errno;
	for (const char *name = buffer; name - buffer < size; name += strlen(name) + 1)
		if (matches(copied, name))
			strv_add(&names, &count, xstrdup(name));
		else if (!matches(local, name) && !failure_is_set(obstacle))
			failure_set(obstacle, FAILURE_REFUSED,
				    "remove the attribute with `setfattr -x`",
				    "cannot copy %s: its extended attribute %s needs CAP_SYS_ADMIN",
				    path, name);
	if (count)
		qsort(names, count, sizeof(*names), by_name);
	add_number(extras, count);
	for (size_t i = 0; i < count; i++) {
		size = lgetxattr(path, names[i], buffer, sizeof(buffer));
		if (size < 0)
			return -errno;
		add_bytes(extras, names[i], strlen(names[i]));
		add_bytes(extras, buffer, (size_t)size);
	}
	return 0;
}

int survey_describe(const char *path, const struct stat *st, struct strbuf *extras,
		    struct failure *obstacle)
{
	if (S_ISLNK(st->st_mode)) {
		ssize_t size = readlink(path, buffer, sizeof(buffer));

		if (size < 0)
			return errno == EINVAL ? -ENOENT : -errno; /* EINVAL: it was replaced */
		add_bytes(extras, buffer, (size_t)size);
	}
	return add_attributes(path, extras, obstacle);
}

/* Returns 0 or a negative errno. */
static int hash_entry(struct surveying *s, const struct scan_entry *entry, int64_t first_name)
{
	_cleanup_(strbuf_clear) struct strbuf extras = STRBUF_INIT;
	const struct stat *st = &entry->st;
	int r = 0;

	hash_bytes(s, entry->path, strlen(entry->path));
	hash_number(s, st->st_mode);
	hash_number(s, st->st_uid);
	hash_number(s, st->st_gid);
	hash_number(s, st->st_mtim.tv_sec);
	hash_number(s, st->st_mtim.tv_nsec);
	hash_number(s, first_name);
	if (S_ISREG(st->st_mode))
		hash_number(s, st->st_size);
	if (S_ISCHR(st->st_mode) || S_ISBLK(st->st_mode))
		hash_number(s, (int64_t)st->st_rdev);
	if (entry->extras)
		strbuf_add(&extras, entry->extras, entry->extras_size);
	else
		r = survey_describe(entry->path, st, &extras, &s->survey->obstacle);
	if (r == 0)
		crypto_generichash_update(&s->hash, (const unsigned char *)extras.text,
					  extras.size);
	return r;
}

/* The sizes and names of the files are in the other digest. Returns 0 or a negative errno. */
static int hash_contents(struct surveying *s, const struct scan_entry *entry)
{
	struct summary summary;
	int r = entry->extras ? sums_get(s->sums, entry->st.st_dev, entry->st.st_ino, &summary)
			      : sums_refresh(s->sums, entry->path, &entry->st, &summary);

	if (r < 0)
		return r;
	if (entry->extras && !sums_are_current(&summary, &entry->st))
		return -ESTALE;
	crypto_generichash_update(&s->contents, summary.digest.bytes, sizeof(summary.digest));
	if (!s->survey->suspect && !hash_equal(&summary.digest, &summary.expected))
		s->survey->suspect = xstrdup(entry->path);
	return 0;
}

static void note_busy(struct surveying *s, const struct scan_entry *entry)
{
	const int64_t bytes = entry->st.st_blocks * S_BLKSIZE;

	if (entry->st.st_ctim.tv_sec < s->begun - BUSY_S)
		return;
	s->survey->busy_bytes += bytes;
	if (bytes <= s->largest_busy_bytes)
		return;
	s->largest_busy_bytes = bytes;
	free(s->survey->largest_busy);
	s->survey->largest_busy = xstrdup(entry->path);
}

static void note_subvolume(struct surveying *s, const struct scan_entry *entry, bool top)
{
	if (!subvolume_is_root(&entry->st))
		return;
	if (top)
		s->device = entry->st.st_dev;
	else if (s->device && s->device != entry->st.st_dev &&
		 !failure_is_set(&s->survey->obstacle))
		subvolume_refuse_nested(entry->path, &s->survey->obstacle);
}

static int visit(const struct scan_entry *entry, void *userdata, struct failure *failure)
{
	struct surveying *s = userdata;
	const struct stat *st = &entry->st;
	int64_t position = s->position++, first_name = position;
	int r;

	if (!S_ISDIR(st->st_mode) && st->st_nlink > 1)
		first_name = inodes_add(&s->linked, st->st_dev, st->st_ino, position);
	s->survey->files = position;
	s->survey->links += first_name != position;
	if (first_name == position) {
		s->survey->disk_bytes += st->st_blocks * S_BLKSIZE;
		s->survey->size_bytes += S_ISREG(st->st_mode) ? st->st_size : 0;
	}
	note_subvolume(s, entry, position == 0);
	r = hash_entry(s, entry, first_name);
	if (r == 0 && first_name == position && S_ISREG(st->st_mode) && st->st_size) {
		note_busy(s, entry);
		r = s->sums ? hash_contents(s, entry) : 0;
	}
	if (r == -ESTALE && entry->extras)
		return r;
	if (r < 0 && r != -ENODATA && !verdict_is_race(-r))
		return fail_errno(failure, -r, "read %s", entry->path);
	return 0;
}

static void finish(crypto_generichash_state *state, char text[DIGEST_TEXT_SIZE])
{
	unsigned char digest[DIGEST_BYTES];

	crypto_generichash_final(state, digest, sizeof(digest));
	sodium_bin2hex(text, DIGEST_TEXT_SIZE, digest, sizeof(digest));
}

int survey_tree(const struct tree *tree, struct sums *sums, struct survey *survey,
		struct failure *failure)
{
	struct surveying s = { .survey = survey, .sums = sums, .begun = time(NULL) };
	int r;

	crypto_prepare();
	crypto_generichash_init(&s.hash, NULL, 0, DIGEST_BYTES);
	crypto_generichash_init(&s.contents, NULL, 0, DIGEST_BYTES);
	r = tree->walk(tree->top, visit, &s, failure);
	inodes_free(s.linked);
	finish(&s.hash, survey->digest);
	if (sums)
		finish(&s.contents, survey->contents);
	return r;
}

int survey_refuse(struct survey *survey, struct failure *failure)
{
	if (!failure_is_set(&survey->obstacle))
		return 0;
	failure_move(failure, &survey->obstacle);
	return -EOPNOTSUPP;
}

void survey_clear(struct survey *survey)
{
	failure_clear(&survey->obstacle);
	free(survey->suspect);
	free(survey->largest_busy);
}
