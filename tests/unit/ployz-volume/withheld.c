/* Tests that ployz-volume accepts no archive, and destroys, replaces or sends no subvolume, after
 * one of its checks has refused. A temporary directory stands for the sandbox, and ordinary
 * directories for the subvolumes. */
#include "ployz-volume/ployz-volume.h"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/btrfs.h>
#include <stdarg.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#include "tests/tap.h"
/* With this header, the fakes below may replace functions of the program. */
#include "tests/unit/fuzz/fake/loop.h"

enum fault {
	NO_FAULT,
	/* The archive. */
	ABSOLUTE_PATH,
	PARENT_PATH,
	THROUGH_LINK,
	CUT_IN_FILE,
	NO_END_MARKER,
	WRONG_CHECKSUM,
	UNCONFINED,
	/* The pool. */
	RECEIVE_FAILS,
	DESTROY_FAILS,
	NESTED,
	NESTED_MEANWHILE,
	PASS_MISSING,
};

constexpr size_t ARCHIVE_BYTES = 16384;
constexpr size_t BLOCK_BYTES = 512;
constexpr size_t GZIP_TRAILER_BYTES = 8;

static struct world {
	enum fault fault;
	char top[32];
	char *volume;
	bool captured, sent;
} world;

static void begin(enum fault fault)
{
	world = (struct world){ .fault = fault, .top = "/tmp/plt-volume.XXXXXX" };
	HOLDS(mkdtemp(world.top));
	world.volume = xasprintf("%s/volume", world.top);
	HOLDS(mkdir(world.volume, 0700) == 0 && chdir(world.volume) == 0);
}

static void end(void)
{
	HOLDS(chdir("/") == 0 && removal_tree(world.top) == 0);
	free(world.volume);
}

/* --- the sandbox */

static const char *outside_sandbox(const char *path)
{
	return streq(path, SANDBOX_VOLUME) ? world.volume : path;
}

int chdir(const char *path)
{
	return (int)syscall(SYS_chdir, outside_sandbox(path));
}

int subvolume_open(int parent, const char *name)
{
	return openat(parent, outside_sandbox(name), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool sandbox_limit(uint64_t)
{
	errno = EPERM;
	return world.fault != UNCONFINED;
}

int scan_tree(const char *, scan_fn, void *, struct failure *)
{
	return 0;
}

/* --- archives */

static void add_member(struct archive *writer, const char *path, const char *target)
{
	struct archive_entry *entry = archive_entry_new();

	archive_entry_set_pathname(entry, path);
	archive_entry_set_mode(entry, (target ? AE_IFLNK : AE_IFREG) | 0600);
	archive_entry_set_symlink(entry, target);
	archive_entry_set_uid(entry, getuid());
	archive_entry_set_gid(entry, getgid());
	archive_entry_set_size(entry, target ? 0 : 4);
	HOLDS(archive_write_header(writer, entry) == ARCHIVE_OK);
	HOLDS(target || archive_write_data(writer, "data", 4) == 4);
	archive_entry_free(entry);
}

/* Returns the size. Each wrong path leads to the file `outside` beside the volume. */
static size_t make_archive(char bytes[static ARCHIVE_BYTES], bool compressed)
{
	_cleanup_free_ char *outside = xasprintf("%s/outside", world.top);
	struct archive *writer = archive_write_new();
	size_t size = 0;

	archive_write_set_format_ustar(writer);
	archive_write_set_bytes_in_last_block(writer, 1);
	if (compressed)
		archive_write_add_filter_gzip(writer);
	HOLDS(archive_write_open_memory(writer, bytes, ARCHIVE_BYTES, &size) == ARCHIVE_OK);
	add_member(writer, "./file", nullptr);
	if (world.fault == ABSOLUTE_PATH || world.fault == PARENT_PATH)
		add_member(writer, world.fault == PARENT_PATH ? "../outside" : outside, nullptr);
	if (world.fault == THROUGH_LINK) {
		add_member(writer, "./link", world.top);
		add_member(writer, "./link/outside", nullptr);
	}
	HOLDS(archive_write_free(writer) == ARCHIVE_OK);
	/* In a second member, so that the extraction ends before the damage is found. */
	if (world.fault == WRONG_CHECKSUM) {
		memcpy(bytes + size, bytes, size);
		size *= 2;
		bytes[size - GZIP_TRAILER_BYTES] ^= 1;
	}
	if (world.fault == CUT_IN_FILE)
		return BLOCK_BYTES + 2;
	return world.fault == NO_END_MARKER ? 2 * BLOCK_BYTES : size;
}

/* Runs a job, whose stream has these bytes. Returns whether it has succeeded. */
static bool run(int (*fn)(const struct work *, struct failure *), const struct volume_job *job,
		const char *bytes, size_t size)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct report report = { 0 };
	int ends[2], r = 0;

	HOLDS(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0);
	HOLDS(fd_write(ends[1], bytes, size) == 0 && shutdown(ends[1], SHUT_WR) == 0);
	r = fn(&(struct work){ .job = job, .stream = ends[0], .report = &report }, &failure);
	close(ends[0]);
	close(ends[1]);
	return r == 0;
}

static void test_import(void)
{
	static const struct {
		enum fault fault;
		bool compressed;
		const char *name;
	} rows[] = {
		{ NO_FAULT, false, "an archive is imported" },
		{ ABSOLUTE_PATH, false, "  not with an absolute path" },
		{ PARENT_PATH, false, "  not with a path that leaves the volume" },
		{ THROUGH_LINK, false, "  not with a path through a symbolic link" },
		{ CUT_IN_FILE, false, "  not if it ends within a file" },
		{ NO_END_MARKER, false, "  not if it ends between two files" },
		{ UNCONFINED, false, "  not with all capabilities" },
		{ NO_FAULT, true, "so is a compressed one" },
		{ WRONG_CHECKSUM, true, "  not with a wrong checksum" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		char bytes[ARCHIVE_BYTES];
		bool done = false;

		begin(rows[i].fault);
		done = run(tar_import, &(struct volume_job){}, bytes,
			   make_archive(bytes, rows[i].compressed));
		ok(done == (rows[i].fault == NO_FAULT) && (!done || access("file", F_OK) == 0) &&
			   access("../outside", F_OK) < 0,
		   "%s", rows[i].name);
		end();
	}
}

/* --- btrfs; a snapshot is empty */

static int destroy(int parent, const char *name)
{
	_cleanup_free_ char *path = xasprintf("/proc/self/fd/%d/%s", parent, name);

	errno = EIO;
	return world.fault == DESTROY_FAILS && streq(name, "data") ? -1 : removal_tree(path);
}

int ioctl(int fd, unsigned long request, ...)
{
	void *argument = nullptr;
	va_list args;

	va_start(args);
	argument = va_arg(args, void *);
	va_end(args);
	switch (request) {
	case BTRFS_IOC_SUBVOL_CREATE:
		return mkdirat(fd, ((struct btrfs_ioctl_vol_args *)argument)->name, 0700);
	case BTRFS_IOC_SNAP_DESTROY:
		return destroy(fd, ((struct btrfs_ioctl_vol_args *)argument)->name);
	case BTRFS_IOC_SNAP_CREATE_V2:
		world.captured = true;
		return mkdirat(fd, ((struct btrfs_ioctl_vol_args_v2 *)argument)->name, 0700);
	case BTRFS_IOC_GET_SUBVOL_ROOTREF:
		((struct btrfs_ioctl_get_subvol_rootref_args *)argument)->num_items =
			world.fault == (world.captured ? NESTED_MEANWHILE : NESTED);
		return 0;
	case BTRFS_IOC_SEND:
		world.sent = true;
		return 0;
	default:
		return 0;
	}
}

/* Stands for `btrfs receive`, which leaves a part of the snapshot if it fails. */
int program_run(const char *, char *const *, uint64_t, int, int, struct failure *failure)
{
	HOLDS(mkdir(STREAM_PASSES_PREFIX "l1/1", 0700) == 0);
	return world.fault == RECEIVE_FAILS ? failure_set(failure, FAILURE_FAILED, nullptr, "no")
					    : 0;
}

static char *list_pool(void)
{
	_cleanup_(strv_freep) char **leaves = nullptr;
	glob_t found = { 0 };

	glob("{.[bp]*,.[bp]*/*,*,*/*}", GLOB_BRACE, nullptr, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		_cleanup_free_ char *below = xasprintf("%s/*", found.gl_pathv[i]);
		glob_t children = { 0 };

		if (glob(below, 0, nullptr, &children) == GLOB_NOMATCH)
			strv_push(&leaves, xstrdup(found.gl_pathv[i]));
		globfree(&children);
	}
	globfree(&found);
	if (world.sent)
		strv_push(&leaves, xstrdup("sent"));
	return strv_join(leaves, " ");
}

#define JOB(...) (&(const struct volume_job){ .path = (char *)"/pool", __VA_ARGS__ })
#define DATA .name = (char *)"data"
#define PASS(number) DATA, .listing = (char *)"l1", .pass = number
#define STANDBY PASS(2), .standby = (char *)"m2"
#define CLONE JOB(.name = (char *)"new", .source = (char *)"data")

/* Each pool is given by its innermost directories. */
static const struct row {
	int (*fn)(const struct work *, struct failure *);
	const struct volume_job *job;
	enum fault fault;
	const char *before, *after, *name;
} rows[] = {
	{ stream_receive, JOB(PASS(1)), NO_FAULT, "data/old", ".passes.l1/1 data",
	  "a pass replaces the copy" },
	{ stream_receive, JOB(PASS(1)), RECEIVE_FAILS, "data/old", ".passes.l1/1 data/old",
	  "  not one that has failed" },
	{ stream_send, JOB(PASS(1)), NO_FAULT, "data", ".passes.l1/1 data sent",
	  "a snapshot is sent" },
	{ stream_send, JOB(PASS(1)), NESTED, "data", ".passes.l1 data",
	  "  not if it would lack a nested subvolume" },
	{ stream_send, JOB(PASS(1)), NESTED_MEANWHILE, "data", ".passes.l1/1 data",
	  "  not if one has just been created" },
	{ pool_snapshot, CLONE, NO_FAULT, "data", "data new", "a volume is cloned" },
	{ pool_snapshot, CLONE, NESTED, "data", "data", "  not with a nested subvolume" },
	{ pool_destroy, JOB(DATA), NO_FAULT, ".base.data.2@m2 .base.data@m2 data data.2",
	  ".base.data.2@m2 data.2", "a volume is destroyed with only its own bases" },
	{ pool_destroy, JOB(DATA), DESTROY_FAILS, ".base.data@m2 data", ".base.data@m2 data",
	  "  which stay if it does" },
	{ stream_forget, JOB(), NO_FAULT, ".base.data@m2 .base.gone@m2 .passes.l1 data",
	  ".base.data@m2 data", "a start removes the passes, and no base whose volume exists" },
	{ stream_forget, JOB(PASS(2)), NO_FAULT, ".base.data@m2 .passes.l1/1 .passes.l2/1 data",
	  ".base.data@m2 .passes.l2/1 data", "the end of a move removes only its own passes" },
	{ stream_forget, JOB(STANDBY), NO_FAULT,
	  ".base.data@m2/0/old .base.data@m3/0 .passes.l1/0/old .passes.l1/1 .passes.l1/2 data",
	  ".base.data@m2/0 .base.data@m3/0 data", "a standby keeps its last pass as its base" },
	{ stream_forget, JOB(STANDBY), PASS_MISSING, ".base.data@m2/0 data", ".base.data@m2/0 data",
	  "  and without passes, the earlier base" },
};

static void check_pool(const struct row *row)
{
	_cleanup_(strv_freep) char **paths = strv_split(row->before, " ");
	_cleanup_free_ char *after = nullptr;
	bool done = false;

	begin(row->fault);
	for (char **path = paths; *path; path++)
		HOLDS(directory_make(*path, 0700) == 0);
	done = run(row->fn, row->job, "", 0);
	after = list_pool();
	is(after, row->after, row->name);
	ok(done == (row->fault == NO_FAULT), "    the job reports its result");
	end();
}

int main(void)
{
	test_import();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check_pool(&rows[i]);
	return tap_done();
}
