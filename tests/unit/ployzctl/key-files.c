/* Tests how contexts are read, which files count as key files, and which a build surely ignores. */
#include "ployzctl/core/key-files.h"

#include <sys/mman.h>

#include "ployzctl/app/project/project.h"
#include "ployzctl/core/context.h"
#include "tests/tap.h"

#define KEY "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define CONTEXT(end) "ssh = ssh://ci@m1" end "operator = ci" end "signing-key = " KEY end

static const struct {
	const char *name, *text;
	bool readable;
	const char *kind;
} files[] = {
	{ "a context", CONTEXT("\n"), true, "a context" },
	{ "a byte order mark and CRLF", "\xef\xbb\xbf" CONTEXT("\r\n"), true, "a context" },
	{ "carriage returns", CONTEXT("\r"), true, "a context" },
	{ "a comment in Latin-1", "# J\xf6rg: key = old\n" CONTEXT("\n"), false, "a context" },
	{ "one line", CONTEXT(" "), false, "a context" },
	{ "escaped line ends", CONTEXT("\\n"), false, "a context" },
	{ "a wrapped line", "operator = ci\nsigning-key =\n" KEY "\n", false, "a context" },
	{ "a name with a key's name", CONTEXT("\n") "operator = ci-signing-key", true,
	  "a context" },
	{ "non-breaking spaces", CONTEXT("\xc2\xa0\n"), true, "a context" },
	{ "a backup key", "ployz-private-key:" KEY, false, "a backup key" },
	{ "a pasted recovery file", "Note\n{“ployz_recovery”: 1, “log_key”: “" KEY "”}", false,
	  "a recovery file" },
	{ "a description of one", "{\"ployz_recovery\": 1, \"log_key\": \"KEY\"}", false, NULL },
	{ "a recovery file", "{\"ployz_recovery\": 1, \"log_key\": \"" KEY "\"}", false,
	  "a recovery file" },
	{ "a guide", "The operator's file\nhas signing-key = HEX", false, NULL },
};

static const struct {
	const char *lines, *path;
	bool ignored;
} paths[] = {
	{ "*.conf", "ci.conf", true },
	{ "*.conf", "deep/ci.conf", false },
	{ "**/*.conf", "deep/er/ci.conf", true },
	{ "/deep/", "deep/ci.conf", true },
	{ "./deep", "deep", true },
	{ "deep", "deeper/ci.conf", false },
	{ "#ci.conf", "#ci.conf", false },
	{ "*\n!src", "ci.conf", true },
	{ "*\n!src", "src/ci.conf", false },
	{ "deep\n!deep/ci.conf", "deep", false },
	{ "*.conf\n!**/c*", "ci.conf", false },
	{ "!ci.conf\n*.conf", "ci.conf", true },
	{ "[!a]i.conf", "ci.conf", false },
};

static void check_reading(const char *text, bool readable, const char *name)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(context_clear) struct context context = { 0 };
	_cleanup_close_ int file = memfd_create("context", MFD_CLOEXEC);
	_cleanup_free_ char *path = xasprintf("/proc/self/fd/%d", file);
	const int r = fd_write(file, text, strlen(text)) ?: context_read(&context, path, &failure);

	if (readable)
		ok(r == 0 && strv_contains(context.hosts, "ssh://ci@m1") &&
			   streq(context.signing_key, KEY),
		   "%s", name);
	else
		ok(failure.message && !strstr(failure.message, "0123456789abcdef"), "%s", name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		check_reading(files[i].text, files[i].readable, files[i].name);
		is(key_files_kind(files[i].text, strlen(files[i].text)), files[i].kind,
		   files[i].name);
	}
	for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
		_cleanup_(strv_freep) char **lines = strv_split(paths[i].lines, "\n");

		is_int(ignored_for_certain(lines, paths[i].path), paths[i].ignored, paths[i].path);
	}
	return tap_done();
}
