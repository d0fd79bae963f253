/* Tests which commands restic may run for an order, the sealed texts of tasks, and that restic's
 * time limit follows its progress. */
#include "ployzctl/data/offsite/offsite.h"

#include "tests/tap.h"

#define LIMIT_USEC (2 * 1000000ull)
#define STEP_USEC 100000
#define STEPS 45

/* This program also stands in for restic: it writes that many bytes in each step. */
static int imitate_restic(const char *bytes)
{
	static const char block[65536];
	int64_t size = 0;
	int r = int_parse(bytes, 0, sizeof(block), &size);

	for (int step = 0; r == 0 && step < STEPS; step++) {
		r = fd_write(STDOUT_FILENO, block, (size_t)size);
		usleep(STEP_USEC);
	}
	return r < 0;
}

static void test_limit(void)
{
	struct ployzctl ctl = { 0 };
	/* Under qemu-user, executing this link itself would start the emulator. */
	_cleanup_free_ char *program = realpath("/proc/self/exe", NULL);
	const struct repository repository = { .ctl = &ctl,
					       .recovery =
						       &(struct recovery){ .repository = "/none" },
					       .program = program };

	is_int(session_loop(&ctl), 0, "the loop starts");
	is_int(restic_run(&repository, (const char *const[]){ "cat", "65536", NULL }, LIMIT_USEC,
			  NULL, NULL),
	       0, "a restic that makes progress outlasts the limit");
	is_int(restic_run(&repository, (const char *const[]){ "cat", "64", NULL }, LIMIT_USEC, NULL,
			  NULL),
	       -ETIMEDOUT, "one that only keeps its connection alive is stopped");
	sd_event_unref(ctl.loop);
}

static void test_permits(void)
{
	static const struct {
		const char *line;
		bool permitted;
	} rows[] = {
		{ "snapshots --no-lock --json --tag=ployz", true },
		{ "cat -- snapshot 0123abcd", true },
		{ "", false },
		{ "backup /etc", false },
		{ "restore latest", false },
		{ "--json backup /etc", false },
		{ "cat config --password-command=id", false },
		{ "cat config -o sftp.command=id", false },
		{ "init -r /other", false },
		{ "dump latest /file --target=/mnt/file", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **words = strv_split(rows[i].line, " ");

		is_int(restic_permits((const char *const *)words), rows[i].permitted, rows[i].line);
	}
}

static void test_sealing(size_t size)
{
	_cleanup_(secret_text_freep) char *key = secret_private_key(),
					  *other = secret_private_key();
	_cleanup_free_ char *public_key = secret_public_key(key), *opened = NULL;
	_cleanup_free_ char *text = memset(xcalloc(size + 1, 1), 'x', size);
	_cleanup_(sealed_text_clear) struct sealed_text sealed = { 0 };

	if (task_seal("one", text, public_key, &sealed))
		opened = task_unseal("one", &sealed, key);
	ok(streq(opened, text), "a text of %zu bytes returns", size);
	if (sealed.count < 2)
		return;
	ok(!task_unseal("one", &sealed, other), "another key does not open it");
	ok(!task_unseal("two", &sealed, key), "it is not that of another task");
	ok(!task_unseal("one", &(struct sealed_text){ sealed.pieces + 1, 1 }, key),
	   "a piece is bound to its position");
}

int main(int argc, char **argv)
{
	if (strv_contains(argv, "cat"))
		return imitate_restic(argv[argc - 1]);
	test_permits();
	test_sealing(0);
	test_sealing((size_t)SECRET_VALUE_MAX);
	test_sealing((size_t)SECRET_VALUE_MAX + 1);
	test_limit();
	return tap_done();
}
