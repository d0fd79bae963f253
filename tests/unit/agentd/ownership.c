/* Tests how agentd chooses the owner and mode of a volume, and the archives that carry them. */
#include "agentd/agentd.h"
#include "tests/tap.h"

static void is_access(struct file_access got, const char *expected, const char *name)
{
	_cleanup_free_ char *text = xasprintf("%lld:%lld %llo", (long long)got.uid,
					      (long long)got.gid, (unsigned long long)got.mode);

	is(text, expected, name);
}

static void test_users(void)
{
	static const char passwd[] = "root:x:0:0::/:\n\nshort:x:7\napp::1000:100::/:\nbad:x:y:1";
	static const struct {
		const char *user, *expected; /* NULL: unknown */
	} rows[] = {
		{ "app", "1000:100 0" },
		{ "1000", "1000:100 0" },
		{ "5", "5:0 0" },
		{ "5:6", "5:6 0" },
		{ "app:web", "1000:33 0" },
		{ "app:", "1000:100 0" },
		{ ":web", "0:33 0" },
		{ "ap", NULL },
		{ "app:none", NULL },
		{ "bad", NULL },
		{ "short", NULL },
		{ "0:0", "0:0 0" },
		{ "root", "0:0 0" },
		{ "root:root", "0:0 0" },
		{ "4294967294", "4294967294:0 0" },
		{ "4294967295", NULL },
		{ "-1", NULL },
		{ "5:-1", NULL },
	};
	struct file_access ids = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (user_resolve(rows[i].user, passwd, "web:x:33:app\nroot:x:0", &ids) == 0)
			is_access(ids, rows[i].expected, rows[i].user);
		else
			is(NULL, rows[i].expected, rows[i].user);
	is_int(user_resolve("5:6", NULL, NULL, &ids), 0, "numeric ids need no files");
}

static void test_volumes(void)
{
	static const struct file_access user = { 5, 6, 0 }, root = { 0, 6, 0 };
	static const struct {
		const char *name, *owner, *perm;
		const struct file_access *user;
		struct file_access current;
		const char *expected;
	} rows[] = {
		{ "a new volume goes to the user", NULL, NULL, &user, { 0, 0, 0755 }, "5:6 755" },
		{ "unless the user is root", NULL, NULL, &root, { 0, 0, 0755 }, "0:0 755" },
		{ "or the image sets an owner", NULL, NULL, &user, { 9, 9, 0755 }, "9:9 755" },
		{ "or all users can write", NULL, NULL, &user, { 0, 0, 01777 }, "0:0 1777" },
		{ "or the user's group can write", NULL, NULL, &user, { 0, 6, 0775 }, "0:6 775" },
		{ "not only read", NULL, NULL, &user, { 0, 6, 0755 }, "5:6 755" },
		{ "another group does not count", NULL, NULL, &user, { 0, 7, 0775 }, "5:6 775" },
		{ "owner overrides the user", "1:2", NULL, &user, { 0, 0, 0700 }, "1:2 700" },
		{ "perm keeps the owner", NULL, "2750", NULL, { 0, 3, 0755 }, "0:3 2750" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct volume volume = { .owner = (char *)rows[i].owner,
					       .perm = (char *)rows[i].perm };

		is_access(user_volume(&volume, rows[i].user, rows[i].current), rows[i].expected,
			  rows[i].name);
	}
}

static void test_archives(void)
{
	static const char record[] = "15 uid=3000000\n";
	unsigned char archive[3 * TAR_BLOCK] = { 0 };
	struct file_access got = { 0 };
	_cleanup_free_ char *text = NULL;

	tar_directory("/", &(struct file_access){ 12, 4000000000, 02750 }, archive);
	is_int(tar_read_directory(archive, TAR_BLOCK - 1, &got), -EAGAIN, "an incomplete header");
	is_int(tar_read_directory(archive, TAR_BLOCK, &got), 0, "a complete header");
	is_access(got, "12:4000000000 2750", "has small and large ids");
	ok(!tar_text(archive, sizeof(archive)), "a directory is not a text");
	memcpy(archive + 2 * TAR_BLOCK, archive, TAR_BLOCK);
	tar_header("passwd", strlen(record), archive);
	memcpy(archive + TAR_BLOCK, record, sizeof(record));
	is_int(tar_read_directory(archive, sizeof(archive), &got), -EINVAL,
	       "a file is not a directory");
	text = tar_text(archive, sizeof(archive));
	is(text, record, "the content of a file");
	ok(!tar_text(archive, TAR_BLOCK + strlen(record) - 1), "a truncated file");
	archive[156] = 'x'; /* the type */
	is_int(tar_read_directory(archive, 2 * TAR_BLOCK, &got), -EAGAIN,
	       "only an extended header");
	is_int(tar_read_directory(archive, sizeof(archive), &got), 0, "the directory after it");
	is_access(got, "3000000:4000000000 2750", "has the id of the extended header");
}

static void test_large_files(void)
{
	const size_t size = 2 * TAR_BLOCK + TAR_TEXT_MAX;
	_cleanup_free_ unsigned char *archive = xcalloc(1, size);
	_cleanup_free_ char *largest = NULL, *larger = NULL;

	tar_header("passwd", TAR_TEXT_MAX, archive);
	largest = tar_text(archive, size);
	ok(largest != NULL, "a file at the size limit is read");
	tar_header("passwd", TAR_TEXT_MAX + 1, archive);
	larger = tar_text(archive, size);
	ok(!larger, "a larger file is ignored");
}

int main(void)
{
	test_users();
	test_volumes();
	test_archives();
	test_large_files();
	return tap_done();
}
