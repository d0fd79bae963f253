/* Tests that a copy to this host keeps the mode of a directory that exists, whatever that mode is.
 */
#include <fcntl.h>
#include <sys/stat.h>

#include "ployzctl/app/containers/containers.h"
#include "tests/tap.h"

#define NOBODY 65534 /* root can read every directory */

static const mode_t modes[] = { 0700, 0750, 0300 };

static void test_mode(mode_t mode)
{
	struct stat st = { 0 };

	if (directory_make("from/inner/new", 0755) < 0 || directory_make("to/inner", 0700) < 0 ||
	    chmod("to/inner", mode) < 0)
		abort();
	is_int(merge_entry(AT_FDCWD, "from", AT_FDCWD, "to"), 0, "a tree is merged");
	ok(access("to/inner/new", F_OK) == 0, "its entries arrive");
	ok(stat("to/inner", &st) == 0 && (st.st_mode & ALLPERMS) == mode, "the mode stays %o",
	   mode);
	merge_discard(AT_FDCWD, "from");
	merge_discard(AT_FDCWD, "to");
}

int main(void)
{
	char directory[] = "/tmp/merge-XXXXXX";
	const uid_t user = geteuid();

	if (seteuid(user ?: NOBODY) < 0 || !mkdtemp(directory) || chdir(directory) < 0)
		abort();
	for (size_t i = 0; i < ARRAY_SIZE(modes); i++)
		test_mode(modes[i]);
	rmdir(directory);
	return seteuid(user) < 0 ? EXIT_FAILURE : tap_done();
}
