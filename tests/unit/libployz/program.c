/* Tests what a program inherits under each option of program_start(), and its failures. */
#include "lib/base/program.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "lib/ployz.h"
#include "tests/tap.h"

#define LEAKED_FD 9
#define SIGNALS "grep", "-E", "^Sig(Blk|Ign)", "/proc/self/status"
#define IDS "set -- $(cat /proc/$$/stat); echo $(($1 == $5)) $(($1 == $6))"
#define LEAK "test -e /proc/$$/fd/9; echo $?"
#define WORDS(...) ((char *const[]){ __VA_ARGS__, NULL })
#define SHELL(script) WORDS("/bin/sh", "-c", script)

static int refuse(_unused_ void *userdata)
{
	return -EXDEV;
}

/* The test blocks SIGUSR1 (200), and ignores SIGHUP (1) and SIGPIPE (1000). */
static const struct {
	const char *what;
	struct program_options options;
	int result;
	const char *output;
} cases[] = {
	{ "no input", { .argv = WORDS("cat"), .search = true }, 0, "" },
	{ "no search", { .argv = WORDS("cat") }, -ENOENT, "" },
	{ "a missing program", { .argv = WORDS("no-such-program"), .search = true }, -ENOENT, "" },
	{ "a file that is no program", { .argv = WORDS("/dev/null") }, -EACCES, "" },
	{ "another name", { .path = "/bin/sh", .argv = WORDS("x", "-c", "echo $0") }, 0, "x\n" },
	{ "an environment",
	  { .argv = WORDS("env"), .search = true, .environment = WORDS("A=b") },
	  0,
	  "A=b\n" },
	{ "a directory", { .argv = SHELL("pwd -P"), .directory = "/dev" }, 0, "/dev\n" },
	{ "a missing directory", { .argv = SHELL("pwd"), .directory = "/dev/null" }, -ENOTDIR, "" },
	{ "the same group", { .argv = SHELL(IDS) }, 0, "0 0\n" },
	{ "its own group", { .argv = SHELL(IDS), .group = PROGRAM_OWN_GROUP }, 0, "1 0\n" },
	{ "its own session", { .argv = SHELL(IDS), .group = PROGRAM_OWN_SESSION }, 0, "1 1\n" },
	{ "other descriptors", { .argv = SHELL(LEAK) }, 0, "0\n" },
	{ "no other descriptors", { .argv = SHELL(LEAK), .close_others = true }, 0, "1\n" },
	{ "a failure without other descriptors",
	  { .argv = WORDS("/none"), .close_others = true },
	  -ENOENT,
	  "" },
	{ "a hook that fails", { .argv = SHELL("echo"), .prepare = refuse }, -EXDEV, "" },
	{ "a failure that the child reports",
	  { .argv = WORDS("/none"), .report = program_report },
	  0,
	  "cannot run /none: No such file or directory\n" },
};

static const struct {
	const char *what;
	bool keep_mask;
	enum program_reset reset;
	unsigned long long blocked, ignored;
} signals[] = {
	{ "by default", false, PROGRAM_RESET_NONE, 0, 0x1001 },
	{ "with the caller's mask", true, PROGRAM_RESET_NONE, 0x200, 0x1001 },
	{ "with SIGPIPE reset", false, PROGRAM_RESET_SIGPIPE, 0, 0x1 },
	{ "with all reset", false, PROGRAM_RESET_ALL, 0, 0 },
};

static int run(struct program_options options, char *text, size_t size)
{
	_cleanup_close_ int output = memfd_create("output", MFD_CLOEXEC);
	const int fds[] = { PROGRAM_NULL, output, output };
	pid_t pid = 0;
	int r;

	options.fds = fds;
	r = program_start(&options, &pid);
	if (r == 0)
		waitpid(pid, NULL, 0);
	return pread(output, text, size - 1, 0) < 0 ? -errno : r;
}

static void test_cases(const char *condition)
{
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		char text[256] = "";
		int r = run(cases[i].options, text, sizeof(text));

		ok(r == cases[i].result && streq(text, cases[i].output), "%s%s", cases[i].what,
		   condition);
	}
	ok(waitpid(-1, NULL, WNOHANG) < 0, "no child is left");
}

static unsigned long long set_after(const char *text, const char *key)
{
	const char *line = strstr(text, key);

	return line ? strtoull(line + strlen(key), NULL, 16) & 0x1201 : ~0ULL;
}

static void test_signals(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(signals); i++) {
		const struct program_options options = { .argv = WORDS(SIGNALS),
							 .search = true,
							 .keep_mask = signals[i].keep_mask,
							 .reset = signals[i].reset };
		char text[256] = "";

		run(options, text, sizeof(text));
		ok(set_after(text, "SigBlk:") == signals[i].blocked &&
			   set_after(text, "SigIgn:") == signals[i].ignored,
		   "the signals %s", signals[i].what);
	}
}

static void test_unknown_format(void)
{
	char directory[] = "/tmp/program-XXXXXX", text[256] = "";
	_cleanup_free_ char *path = xasprintf("%s/script", mkdtemp(directory));
	_cleanup_free_ char *before = xstrdup(getenv("PATH"));
	_cleanup_free_ char *search = xasprintf("/none:%s", directory);
	const struct program_options options = { .argv = WORDS("script"), .search = true };

	if (file_write_atomic(path, "echo\n", strlen("echo\n"), 0700) < 0)
		abort();
	setenv("PATH", search, 1);
	is_int(run(options, text, sizeof(text)), -ENOEXEC,
	       "no shell runs a file of unknown format");
	setenv("PATH", before, 1);
	unlink(path);
	rmdir(directory);
}

static void test_death(void)
{
	const struct program_options options = { .argv = WORDS("sleep", "30"),
						 .search = true,
						 .death_signal = SIGUSR2 };
	pid_t pid, program;
	int status = 0;

	if (prctl(PR_SET_CHILD_SUBREAPER, 1) < 0) {
		skip("the program ends with its parent", "qemu-user has no subreapers");
		return;
	}
	pid = fork();
	if (pid == 0)
		_exit(program_start(&options, &program) < 0);
	waitpid(pid, NULL, 0);
	wait(&status);
	ok(WIFSIGNALED(status) && WTERMSIG(status) == SIGUSR2, "the program ends with its parent");
}

int main(void)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGUSR1);
	sigprocmask(SIG_BLOCK, &set, NULL);
	signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	dup2(STDERR_FILENO, LEAKED_FD);
	test_cases("");
	test_signals();
	test_unknown_format();
	test_death();
	close(STDIN_FILENO);
	test_cases(", if the caller has no standard input");
	return tap_done();
}
