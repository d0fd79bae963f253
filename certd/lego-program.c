/* Finds a lego that certd can drive. Version 5 has other options, and stores accounts elsewhere. */
#include <fcntl.h>
#include <sys/mman.h>

#include "certd/certd.h"
#include "lib/base/program.h"

#define SYSTEM_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
#define SUPPORTED_MAJOR 4
#define VERSION_PREFIX "lego version "
#define VERSION_BYTES 128

bool lego_contains(const char *path, const char *text)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat status;
	void *program = MAP_FAILED;
	bool found = false;

	if (fd >= 0 && fstat(fd, &status) == 0)
		program = mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
	if (program == MAP_FAILED)
		return false;
	found = memmem(program, (size_t)status.st_size, text, strlen(text));
	munmap(program, (size_t)status.st_size);
	return found;
}

/* Debian's build calls its version `dev`, but a Go program contains the paths of its packages. A
 * program that shows no version is tried. */
static long major_of(const char *path)
{
	char text[VERSION_BYTES] = "";
	const char *version = text + strlen(VERSION_PREFIX);
	long major = 0;

	if (program_output(path, "--version", text, sizeof(text)) == 0 &&
	    str_starts(text, VERSION_PREFIX))
		major = strtol(version + (*version == 'v'), NULL, 10);
	if (major > 0)
		return major;
	return lego_contains(path, "go-acme/lego/v5/") ? SUPPORTED_MAJOR + 1 : SUPPORTED_MAJOR;
}

/* Returns the paths at which the program may be, in the order of preference. */
static char **places(const struct certd_config *config)
{
	_cleanup_(strv_freep) char **directories = strv_split(getenv("PATH") ?: SYSTEM_PATH, ":");
	char **paths = NULL;

	if (strchr(config->lego, '/')) {
		strv_push(&paths, xstrdup(config->lego));
		return paths;
	}
	for (char **directory = directories; directory && *directory; directory++)
		strv_push(&paths, xasprintf("%s/%s", *directory, config->lego));
	return paths;
}

/* Returns a text that changes when one of the files does. */
static char *stamp_of(char *const *paths)
{
	struct strbuf stamp = STRBUF_INIT;
	struct stat status;

	for (; paths && *paths; paths++)
		if (stat(*paths, &status) == 0)
			strbuf_printf(&stamp, "%s %llu %lld.%ld\n", *paths,
				      (unsigned long long)status.st_ino,
				      (long long)status.st_ctim.tv_sec, status.st_ctim.tv_nsec);
	return strbuf_steal(&stamp) ?: xstrdup("");
}

void lego_program_clear(struct lego_program *program)
{
	free(steal(program->path));
	free(steal(program->stamp));
	failure_clear(&program->lack);
}

void lego_program_find(struct lego_program *program, const struct certd_config *config)
{
	_cleanup_(strv_freep) char **paths = places(config);
	_cleanup_free_ char *stamp = stamp_of(paths);

	if (streq(stamp, program->stamp))
		return;
	lego_program_clear(program);
	program->stamp = steal(stamp);
	failure_set(&program->lack, FAILURE_REFUSED, "install it with `apt install lego`",
		    "lego is not installed");
	for (char **path = paths; !program->path && path && *path; path++) {
		long major = 0;

		if (access(*path, X_OK) < 0)
			continue;
		major = major_of(*path);
		if (major == SUPPORTED_MAJOR)
			program->path = xstrdup(*path);
		else
			failure_set(&program->lack, FAILURE_REFUSED,
				    "install a lego 4.x as /usr/local/bin/lego",
				    "%s is lego %ld, and Ployz works only with lego 4.x", *path,
				    major);
	}
}
