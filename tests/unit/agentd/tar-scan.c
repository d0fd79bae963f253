/* Tests that the scan finds the members of the archives that tar writes, in pieces of any size. */
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "agentd/agentd.h"
#include "lib/base/program.h"
#include "tests/tap.h"

#define LONG                                                              \
	"d/a-name-of-sixty-bytes-that-fits-into-the-prefix-of-a-ustar--/" \
	"and-a-second-one-that-makes-the-whole-too-long-for-the-name"
#define HOLES 40
#define ARCHIVE_MAX_BYTES (16 * 1024 * 1024)

static const struct {
	const char *format, *option;
} formats[] = {
	{ "--format=ustar", "--no-recursion" },
	{ "--format=gnu", "--no-recursion" },
	{ "--format=gnu", "--sparse" },
	{ "--format=pax", "--no-recursion" },
};

static int run(char *const *argv, int output)
{
	const int fds[] = { PROGRAM_NULL, output, PROGRAM_INHERIT };
	pid_t pid = 0;
	int status = program_start(
		&(struct program_options){ .argv = argv, .search = true, .fds = fds }, &pid);

	if (status == 0)
		waitpid(pid, &status, 0);
	return status;
}

static void make_tree(void)
{
	_cleanup_close_ int fd = open("holes", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	for (off_t i = 0; i < HOLES; i++)
		if (pwrite(fd, "x", 1, i * 65536) < 0)
			abort();
	directory_make(LONG, 0700);
}

/* Returns the names, with `+` before a directory, and the scan's last result. */
static char *members_of(const char *archive, size_t size, size_t piece)
{
	_cleanup_(tar_scan_clear) struct tar_scan scan = { 0 };
	struct strbuf text = STRBUF_INIT;
	int r = 0;

	for (size_t at = 0; r == 0 && at < size; at += piece)
		while ((r = tar_scan_feed(&scan, at, archive + at, MIN2(piece, size - at))) > 0)
			strbuf_printf(&text, "%s%s ", scan.member.directory ? "+" : "",
				      scan.member.name);
	strbuf_puts(&text, r ? strerrorname_np(-r) : "incomplete");
	return strbuf_steal(&text);
}

static void expect(const char *archive, size_t size, size_t piece, const char *expected,
		   const char *what)
{
	_cleanup_free_ char *members = members_of(archive, size, piece);

	is(members, expected, what);
}

static void remove_directories(char *archive, size_t size)
{
	_cleanup_(tar_scan_clear) struct tar_scan scan = { 0 };

	while (tar_scan_feed(&scan, 0, archive, size) > 0)
		for (uint64_t at = scan.member.start; scan.member.directory && at < scan.member.end;
		     at += TAR_BLOCK)
			tar_filler((unsigned char *)archive + at);
}

static void test_format(const char *format, const char *option)
{
	const char *name = LONG;
	const char *const argv[] = { "tar", "-cf-", "--no-recursion", format, option, name, "holes",
				     "d",   NULL };
	_cleanup_close_ int fd = memfd_create("archive", MFD_CLOEXEC);
	_cleanup_free_ char *archive = NULL;
	size_t size = 0;

	if (run((char *const *)argv, fd) != 0 || lseek(fd, 0, SEEK_SET) < 0 ||
	    fd_read(fd, ARCHIVE_MAX_BYTES, &archive, &size) < 0)
		abort();
	printf("# tar %s %s\n", format, option);
	expect(archive, size, size, "+" LONG "/ holes +d/ ENODATA", "in one piece");
	expect(archive, size, 7, "+" LONG "/ holes +d/ ENODATA", "in small pieces");
	expect(archive, TAR_BLOCK - 1, 7, "incomplete", "cut off");
	remove_directories(archive, size);
	expect(archive, size, size, "holes ENODATA", "with fillers for its directories");
	archive[0] ^= 1;
	expect(archive, size, size, "EINVAL", "with a wrong checksum");
}

int main(void)
{
	char directory[] = "/tmp/tar-scan-XXXXXX";

	if (!mkdtemp(directory) || chdir(directory) < 0)
		abort();
	make_tree();
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++)
		test_format(formats[i].format, formats[i].option);
	run((char *[]){ "rm", "-r", directory, NULL }, PROGRAM_INHERIT);
	return tap_done();
}
