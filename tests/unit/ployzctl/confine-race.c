/* Tests that the option `confine` holds if a directory becomes a link at any step of the reader. */
#include "ployzctl/client/compose/compose.h"

#include <ftw.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "tests/tap.h"

static const char *const projects[] = {
	"services: {web: {image: a, env_file: conf/vars}}",
	"services: {web: {image: a, volumes: ['./conf:/a:ro']}}",
	"services: {web: {image: a, x-ployz: {files: {/a: {from: conf/vars}}}}}",
};
static int calls_left;

static void exchange(void)
{
	if (renameat2(AT_FDCWD, "shop/conf", AT_FDCWD, "shop/link", RENAME_EXCHANGE) < 0)
		abort();
}

/* Replaces realpath(), so that the directory changes directly after a check of a path. */
char *racing_realpath(const char *path, char *buffer) __asm__("realpath");
char *racing_realpath(const char *path, _unused_ char *buffer)
{
	char *end = canonicalize_file_name(path);

	if (--calls_left == 0)
		exchange();
	return end;
}

static void put(const char *path, const char *text)
{
	_cleanup_close_ int fd = creat(path, DEFFILEMODE);

	if (fd < 0 || fd_write(fd, text, strlen(text)) < 0)
		abort();
}

/* Returns whether the manifest or an error contains the word. */
static bool shows(const char *word)
{
	const struct compose_options options = { .confine = (char *)"shop" };
	_cleanup_(compose_clear) struct compose c = { 0 };
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_free_ char *text = NULL;

	compose_init(&c, &options);
	load_project(&c, (char *[]){ NULL });
	if (c.project)
		translate_project(&c);
	manifest = translate_finish(&c);
	for (const struct map_item *error = NULL; (error = map_next(&c.errors, error));)
		if (strstr(error->key, word))
			return true;
	for (size_t i = 0; i < c.n_secrets; i++)
		if (memmem(c.secrets[i].value, c.secrets[i].size, word, strlen(word)))
			return true;
	text = manifest ? codec_print(&manifest_schema, manifest) : NULL;
	return text && strstr(text, word);
}

static void test_projects(const char *how)
{
	for (size_t i = 0; i < ARRAY_SIZE(projects); i++) {
		int steps = 0, leaks = 0;

		put("shop/compose.yaml", projects[i]);
		calls_left = 0;
		ok(shows("inside"), "%s: %s is read", how, projects[i]);
		steps = -calls_left;
		for (int step = 1; step <= steps; step++) {
			calls_left = step;
			leaks += shows("foreign");
			exchange();
		}
		ok(steps && !leaks, "%s: and shows no name or content from outside", how);
	}
}

/* Returns false under qemu-user, which has no seccomp. */
static bool disable_openat2(void)
{
	struct sock_filter rules[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat2, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog program = { ARRAY_SIZE(rules), rules };

	return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
	       prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

static int remove_entry(const char *path, _unused_ const struct stat *st, _unused_ int type,
			_unused_ struct FTW *walk)
{
	return remove(path);
}

int main(void)
{
	char work[] = "/tmp/ployz-confine.XXXXXX";

	if (!mkdtemp(work) || chdir(work) < 0 || mkdir("shop", S_IRWXU) < 0 ||
	    mkdir("shop/conf", S_IRWXU) < 0 || mkdir("other", S_IRWXU) < 0 ||
	    symlink("../other", "shop/link") < 0)
		abort();
	put("shop/conf/vars", "A=inside\n");
	put("other/vars", "A=foreign\n");
	put("other/foreign", "");
	test_projects("by default");
	if (disable_openat2())
		test_projects("without openat2");
	nftw(work, remove_entry, 1, FTW_DEPTH | FTW_PHYS);
	return tap_done();
}
