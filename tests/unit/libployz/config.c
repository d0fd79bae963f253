/* Tests the parsing of options from the command line and from configuration files. */
#include "lib/base/config.h"
#include "lib/base/file.h"
#include "lib/base/str.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tap.h"

struct settings {
	char *name;
	int64_t level;
	uint64_t wait, room;
	bool on;
	char **listen;
};

static const struct config_row rows[] = {
	{ "name", CONFIG_STRING, offsetof(struct settings, name), "nobody", "NAME", "who", 0, 0 },
	{ "level", CONFIG_INT, offsetof(struct settings, level), "3", "N", "how much", 0, 7 },
	{ "wait", CONFIG_DURATION, offsetof(struct settings, wait), "1s", "TIME", "how long", 0,
	  0 },
	{ "room", CONFIG_SIZE, offsetof(struct settings, room), NULL, "SIZE", "how large", 0, 0 },
	{ "on", CONFIG_BOOL, offsetof(struct settings, on), NULL, NULL, "whether", 0, 0 },
	{ "listen", CONFIG_STRV, offsetof(struct settings, listen), "*:80", "ADDRESS", "where", 0,
	  0 },
	CONFIG_END,
};

static const struct {
	const char *arguments; /* split at spaces */
	const char *message;   /* NULL: good */
	const char *shown;     /* name level wait on listen… */
} lines[] = {
	{ "", NULL, "nobody 3 1s no *:80" },
	{ "--name=x --level 5 --on", NULL, "x 5 1s yes *:80" },
	{ "--on=no --wait 5m", NULL, "nobody 3 5m no *:80" },
	{ "--listen a:1 --listen b:2", NULL, "nobody 3 1s no a:1 b:2" },
	{ "--level 8", "level must be a number from 0 to 7, not '8'", NULL },
	{ "--level", "--level needs a value: N", NULL },
	{ "--nmae x", "--nmae is not a known option (did you mean --name?)", NULL },
	{ "--wait 5", "wait must be a duration such as 500ms, 10s or 5m, not '5'", NULL },
	{ "--room 5MX", "room must be a size such as 64M or 2G, not '5MX'", NULL },
	{ "--on=maybe", "on must be yes or no, not 'maybe'", NULL },
};

static char *show(const struct settings *s)
{
	_cleanup_free_ char *listen = strv_join(s->listen, " "), *wait = duration_format(s->wait);

	return xasprintf("%s %lld %s %s %s", s->name, (long long)s->level, wait,
			 s->on ? "yes" : "no", listen);
}

static void test_arguments(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		_cleanup_free_ char *all = xasprintf("program %s", lines[i].arguments),
				    *shown = NULL;
		_cleanup_(strv_freep) char **argv = strv_split(all, " ");
		struct failure failure = FAILURE_INIT;
		struct settings settings;
		int rest, r;

		config_init(rows, &settings);
		r = config_arguments(rows, &settings, (int)strv_count(argv), argv, &rest, &failure);
		is(failure.message, lines[i].message, all);
		if (r == 0) {
			shown = show(&settings);
			is(shown, lines[i].shown, "  gives these values");
		}
		config_clear(rows, &settings);
		failure_clear(&failure);
	}
}

static const struct {
	const char *text;
	bool shared;
	const char *message;
	const char *shown;
} files[] = {
	{ "# nothing\n\nname = x y \nlevel=1\n", false, NULL, "x y 1 1s no *:80" },
	{ "listen = a\nlisten = b # two\n", false, NULL, "nobody 3 1s no a b" },
	{ "on = true\nwait = 1w\n", false, NULL, "nobody 3 168h yes *:80" },
	{ "on = 1\non = Off\n", false, NULL, "nobody 3 1s no *:80" },
	{ "# nothing\rname = x y\r\rlevel=1\r", false, NULL, "x y 1 1s no *:80" },
	{ "\r\n\rname\r\n", false, ":3: expected `key = value`", NULL },
	{ "name\u00a0=\u00a0 x\u00a0y \u00a0\nlevel =\u00a01\n", false, NULL, "x\u00a0y 1 1s no *:80" },
	{ "other = 1\n", true, NULL, "nobody 3 1s no *:80" },
	{ "nam = 1\n", false, ":1: nam is not a known option (did you mean name?)", NULL },
	{ "\nname\n", false, ":2: expected `key = value`", NULL },
	{ "level = 99\n", true, ":1: level must be a number from 0 to 7, not '99'", NULL },
};

static void test_files(void)
{
	char path[] = "/tmp/ployz-config-XXXXXX";
	int fd = mkstemp(path);

	close(fd);
	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *shown = NULL;
		struct settings settings;
		int r;

		if (file_write_atomic(path, files[i].text, strlen(files[i].text), 0600) < 0)
			abort();
		config_init(rows, &settings);
		r = config_read(rows, &settings, path, files[i].shared, &failure);
		is(failure.message ? failure.message + strlen(path) : NULL, files[i].message,
		   files[i].text);
		if (r == 0) {
			shown = show(&settings);
			is(shown, files[i].shown, "  gives these values");
		}
		config_clear(rows, &settings);
		failure_clear(&failure);
	}
	is_int(file_write_atomic(path, "#\0\n\0o\0n\0=\0001\0", 12, 0600), 0, "a file in UTF-16");
	is_int(config_read(rows, &(struct settings){ 0 }, path, false, nullptr), -EINVAL,
	       "  is refused, although its first byte begins a comment");
	unlink(path);
	is_int(config_read(rows, &(struct settings){ 0 }, path, false, NULL), -ENOENT,
	       "a file that is not there is told apart");
}

static const struct {
	const char *text, *changed; /* NULL: it has the key */
} additions[] = {
	{ "", "name = new\n" },
	{ "level = 1\n", "level = 1\nname = new\n" },
	{ "level = 1", "level = 1\nname = new\n" },
	{ "# name = old\n\n", "# name = old\n\nname = new\n" },
	{ "name-of = old\n", "name-of = old\nname = new\n" },
	{ "level = 1 # name = old\n", "level = 1 # name = old\nname = new\n" },
	{ "level = 1\rname = old\r", NULL },
	{ "name = old\n", NULL },
	{ "level = 1\n\t name=old", NULL },
	{ "\n\nname =\n", NULL },
};

static void test_text_add(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(additions); i++) {
		_cleanup_free_ char *changed = config_text_add(additions[i].text, "name", "new");

		is(changed, additions[i].changed, "a line is added, unless the key is set");
	}
}

static void test_add(void)
{
	char directory[] = "/tmp/ployz-config-XXXXXX";
	_cleanup_free_ char *path = NULL, *link = NULL, *text = NULL;
	const uid_t owner = geteuid() == 0 ? 12345 : geteuid();
	struct stat st;

	ok(mkdtemp(directory) != NULL, "a directory");
	path = xasprintf("%s/file", directory);
	link = xasprintf("%s/link", directory);
	is_int(config_add(path, "name", "new"), 0, "a file that does not exist");
	is_int(stat(path, &st), 0, "  is created");
	is_int(st.st_mode & 07777, 0644, "  and everybody can read it");
	if (file_write_atomic(path, "level = 1\n", 10, 0640) < 0)
		abort();
	is_int(chown(path, owner, (gid_t)-1), 0, "a file of another user");
	is_int(symlink("file", link), 0, "  behind a symbolic link");
	is_int(config_add(link, "name", "new"), 0, "  is changed");
	is_int(config_add(link, "name", "other"), 0, "  once");
	file_read(path, 100, &text, NULL);
	is(text, "level = 1\nname = new\n", "  and has the line");
	is_int(stat(path, &st), 0, "  It keeps");
	is_int(st.st_mode & 07777, 0640, "  its mode");
	is_int(st.st_uid, owner, "  and its owner");
	is_int(config_add("/proc/version/file", "name", "new"), -ENOTDIR, "an error is reported");
	directory_remove(directory);
}

int main(void)
{
	test_arguments();
	test_files();
	test_text_add();
	test_add();
	return tap_done();
}
