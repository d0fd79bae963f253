/* Processes that change the files of the working directory in every way that a tracker must notice.
 * Each kind has its own process and file. Their calls may fail, because they disturb each other. */
#ifndef PLOYZ_TESTS_SCRIBBLERS_H
#define PLOYZ_TESTS_SCRIBBLERS_H

#include <fcntl.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>

#include "lib/base/base.h"

enum : long { PAGE = 4096, DEPTH = 16, PAGES = 256, FOLDERS = 12, OLD_FILES = 2500 };
enum kind {
	KIND_WRITE,
	KIND_MMAP,
	KIND_DIRECT,
	KIND_PUNCH,
	KIND_ZERO,
	KIND_CLONE,
	KIND_TRUNCATE,
	KIND_SHIFT,
	KIND_REPLACE,
	KIND_AIO,
	KIND_TREE,
	KIND_MIXED,    /* the kinds before KIND_TRUNCATE, on one file */
	KIND_METADATA, /* owners, modes, attributes, links and special files */
	KIND_SLEEPY,   /* through a mapping, so rarely that the file's ctime becomes old */
	KIND_OLD,      /* one of the files old/N, if the test has made them */
	KINDS,
};
static const char *const kind_names[] = { "write", "mmap",     "direct",   "punch",   "zero",
					  "clone", "truncate", "shift",	   "replace", "aio",
					  "tree",  "mixed",    "metadata", "sleepy",  "old" };

struct scribbler {
	const char *name;
	int fd, direct;
	long *mapped;
	aio_context_t context;
	/* Shared: the offsets of the asynchronous writes that may be in flight, or -1. */
	_Atomic long *in_flight;
	alignas(PAGE) long data[DEPTH * PAGE / sizeof(long)];
};

static long pick(long count)
{
	return lrand48() % count;
}

static void try(long result)
{
	(void)result;
}

static void scramble(struct scribbler *s)
{
	for (size_t i = 0; i < ARRAY_SIZE(s->data); i += DEPTH)
		s->data[i] = lrand48();
}

/* Some calls empty the file first, so that a long run does not fill the disk. */
static void append(const struct scribbler *s, const char *path, int flags)
{
	const int empties = pick(4) ? 0 : O_TRUNC;
	_cleanup_close_ int fd =
		open(path, O_WRONLY | O_APPEND | O_NOFOLLOW | O_NONBLOCK | empties | flags, 0600);

	try(write(fd, s->data, (size_t)pick(PAGE)));
}

static void change_tree(const struct scribbler *s)
{
	_cleanup_free_ char *a = xasprintf("t%ld", pick(FOLDERS)),
			    *b = xasprintf("t%ld", pick(FOLDERS));
	_cleanup_free_ char *from = xasprintf("%s/%ld", a, pick(20)),
			    *to = xasprintf("%s/%ld", b, pick(20));
	const long choice = pick(20);

	mkdir(a, S_IRWXU);
	if (choice == 0)
		renameat2(AT_FDCWD, a, AT_FDCWD, b, RENAME_EXCHANGE);
	else if (choice < 5)
		rename(from, to);
	else if (choice < 10)
		unlink(from);
	else
		append(s, from, O_CREAT);
}

static void change_metadata(const struct scribbler *s)
{
	_cleanup_free_ char *path = xasprintf("m/%ld", pick(8)),
			    *other = xasprintf("m/%ld", pick(8));
	const long choice = pick(12);

	mkdir("m", S_IRWXU);
	if (choice == 0)
		try(symlink(other + strlen("m/"), path));
	else if (choice == 1)
		try(link(other, path));
	else if (choice == 2)
		mkfifo(path, 0600);
	else if (choice == 3)
		mkdir(path, 0750);
	else if (choice == 4)
		try(lchown(path, (uid_t)pick(3), (gid_t)pick(3)));
	else if (choice == 5)
		try(fchmodat(AT_FDCWD, pick(8) ? path : "mixed", (mode_t)pick(010000),
			     AT_SYMLINK_NOFOLLOW));
	else if (choice == 6)
		lsetxattr(path, pick(2) ? "user.a" : "user.b", s->data, (size_t)pick(40), 0);
	else if (choice == 7)
		lremovexattr(path, "user.a");
	else if (choice < 10)
		remove(path);
	else
		append(s, path, O_CREAT);
}

static void write_asynchronously(struct scribbler *s)
{
	struct iocb requests[DEPTH], *list[DEPTH];
	struct io_event done[DEPTH];

	for (long i = 0; i < DEPTH; i++) {
		s->in_flight[i] = pick(PAGES) * PAGE;
		list[i] = &requests[i];
		requests[i] = (struct iocb){ .aio_lio_opcode = IOCB_CMD_PWRITE,
					     .aio_fildes = (uint32_t)s->direct,
					     .aio_buf = (uintptr_t)s->data + (uintptr_t)(i * PAGE),
					     .aio_nbytes = PAGE,
					     .aio_offset = s->in_flight[i] };
	}
	for (long left = syscall(SYS_io_submit, s->context, DEPTH, list); left > 0;) {
		const long count = syscall(SYS_io_getevents, s->context, left, left, done, nullptr);

		left -= MAX2(count, 0);
	}
	for (long i = 0; i < DEPTH; i++)
		s->in_flight[i] = -1;
}

static void replace_file(struct scribbler *s)
{
	close(s->fd);
	s->fd = open("replace.new", O_RDWR | O_CREAT | O_TRUNC, 0600);
	if (pick(2))
		fallocate(s->fd, 0, 0, 2 * sizeof(s->data));
	try(pwrite(s->fd, s->data, sizeof(s->data), pick(3) * PAGE));
	rename("replace.new", s->name);
}

/* A quarter of the changes go to a few hot pages. */
static void scribble(struct scribbler *s, enum kind kind)
{
	off_t at = pick(pick(4) ? PAGES - 2 * DEPTH : 8) * PAGE, from = pick(PAGES / 2) * PAGE;
	_cleanup_free_ char *old = xasprintf("old/%ld", pick(OLD_FILES));

	scramble(s);
	switch (kind == KIND_MIXED ? (enum kind)pick(KIND_TRUNCATE) : kind) {
	case KIND_WRITE:
		try(pwrite(s->fd, s->data, (size_t)(1 + pick(3 * PAGE)), at + pick(PAGE)));
		break;
	case KIND_SLEEPY:
	case KIND_MMAP:
		s->mapped[(size_t)(at + pick(PAGE)) / sizeof(long)] = lrand48();
		break;
	case KIND_DIRECT:
		try(pwrite(s->direct, s->data, 2 * PAGE, at));
		break;
	case KIND_PUNCH:
		fallocate(s->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at + pick(2) * 100,
			  3 * PAGE);
		try(pwrite(s->fd, s->data, (size_t)(pick(2) * 2 * PAGE), at + PAGE));
		break;
	case KIND_ZERO:
		fallocate(s->fd, FALLOC_FL_ZERO_RANGE, at, 6 * PAGE);
		try(pwrite(s->fd, s->data, PAGE, at + 2 * PAGE));
		break;
	case KIND_CLONE:
		try(copy_file_range(s->fd, &from, s->fd, &at, 4 * PAGE, 0));
		try(pwrite(s->fd, s->data, PAGE, from));
		break;
	case KIND_TRUNCATE:
		if (pick(8))
			try(pwrite(s->fd, s->data, (size_t)pick(sizeof(s->data)),
				   lseek(s->fd, 0, SEEK_END)));
		else
			try(ftruncate(s->fd, PAGES * PAGE - pick(2 * DEPTH * PAGE)));
		break;
	case KIND_SHIFT:
		try(pwrite(s->fd, s->data, (size_t)(!pick(4) * 8 * PAGE), at));
		fallocate(s->fd, FALLOC_FL_INSERT_RANGE, from, PAGE);
		usleep((useconds_t)pick(4000));
		fallocate(s->fd, FALLOC_FL_COLLAPSE_RANGE, from, PAGE);
		break;
	case KIND_REPLACE:
		replace_file(s);
		break;
	case KIND_AIO:
		write_asynchronously(s);
		break;
	case KIND_TREE:
		change_tree(s);
		break;
	case KIND_METADATA:
		change_metadata(s);
		break;
	default:
		append(s, old, 0);
	}
}

/* Creates the file, starts its writer, and returns the pid or -1. */
static pid_t scribbler_start(enum kind kind, long seed, long pause_usec, _Atomic long *in_flight)
{
	static struct scribbler s;
	pid_t pid = 0;

	s = (struct scribbler){ .name = kind_names[kind], .in_flight = in_flight };
	s.fd = open(kind == KIND_TREE || kind > KIND_MIXED ? "sleepy" : s.name, O_RDWR | O_CREAT,
		    0600);
	for (off_t at = lseek(s.fd, 0, SEEK_END); kind != KIND_REPLACE && at < PAGES * PAGE;
	     at += (off_t)sizeof(s.data)) {
		scramble(&s);
		try(pwrite(s.fd, s.data, sizeof(s.data), at));
	}
	pid = s.fd < 0 ? -1 : fork();
	if (pid != 0) {
		close(s.fd);
		return pid;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	/* A pass may open and close a FIFO that has just replaced a file. */
	if (signal(SIGPIPE, SIG_IGN) == SIG_ERR)
		_exit(EXIT_FAILURE);
	srand48(seed * KINDS + kind);
	s.direct = open(s.name, O_RDWR | O_DIRECT);
	s.mapped = mmap(nullptr, PAGES * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, s.fd, 0);
	if (s.mapped == MAP_FAILED ||
	    (kind == KIND_AIO && syscall(SYS_io_setup, DEPTH, &s.context) < 0))
		_exit(EXIT_FAILURE);
	for (;;) {
		scribble(&s, kind);
		if (kind != KIND_SLEEPY && !pick(100))
			fdatasync(s.fd);
		usleep((useconds_t)(kind == KIND_SLEEPY ? pick(8) * 900'000 : pause_usec));
	}
}

#endif
