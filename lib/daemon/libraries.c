/* Finds the libraries that an update has replaced since a process started. */
#include "lib/daemon/libraries.h"

#include <link.h>
#include <sys/stat.h>

#include "lib/base/str.h"

struct library_search {
	json_t *status;
	uint64_t started_usec;
	bool only_common;
};

/* dpkg keeps the modification time of the package, so only the change time shows an update. A time
 * in the future is from before a correction of the clock. */
static void check_file(const struct library_search *search, const char *path)
{
	const uint64_t now_usec = time_now_usec();
	uint64_t changed_usec = 0;
	struct stat file;

	if (*path != '/' || stat(path, &file) < 0)
		return;
	changed_usec =
		(uint64_t)file.st_ctim.tv_sec * 1000000 + (uint64_t)file.st_ctim.tv_nsec / 1000;
	if (changed_usec > now_usec ||
	    search->started_usec + (now_usec - changed_usec) >= boot_now_usec())
		return;
	if (!json_object_get(search->status, "replaced"))
		json_object_set_new(search->status, "replaced", json_array());
	json_array_append_new(json_object_get(search->status, "replaced"),
			      json_string(strrchr(path, '/') + 1));
}

static int on_library(struct dl_phdr_info *library, _unused_ size_t size, void *userdata)
{
	const struct library_search *search = userdata;
	const char *path = library->dlpi_name;

	if (!search->only_common || strstr(path, "/libc.so") || strstr(path, "/libssl.so") ||
	    strstr(path, "/libcrypto.so"))
		check_file(search, path);
	return 0;
}

void libraries_report(json_t *status, uint64_t started_usec)
{
	dl_iterate_phdr(on_library, &(struct library_search){ status, started_usec, false });
}

void libraries_report_other(json_t *status, const char *program, uint64_t started_usec)
{
	struct library_search search = { status, started_usec, true };

	check_file(&search, program);
	dl_iterate_phdr(on_library, &search);
}
