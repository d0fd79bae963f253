/* Removes paths from the receiver's copy before rsync starts.
 *
 * rsync cannot do this: --delete-missing-args aborts the transfer in several security updates of
 * rsync, and no option removes a name before sending it. The stream therefore begins with the
 * paths, each after its length as two bytes in network order. A length of zero ends them. A path
 * that begins with MARK_MODE stays, and only its mode changes. */
#include <arpa/inet.h>
#include <ftw.h>

#include "ployz-volume/ployz-volume.h"

#define OPEN_DIRECTORIES 64
#define MARK_MODE 'm' /* replaces the dot with which each path begins */

void removal_add(FILE *list, const char *path)
{
	uint16_t length = htons((uint16_t)strlen(path));

	fwrite(&length, sizeof(length), 1, list);
	fputs(path, list);
}

void removal_add_mode(FILE *list, const char *path)
{
	_cleanup_free_ char *marked = xasprintf("%c%s", MARK_MODE, path + 1);

	removal_add(list, marked);
}

int removal_copy(FILE *list, FILE *to)
{
	char buffer[BUFSIZ];
	size_t size;

	while ((size = fread(buffer, 1, sizeof(buffer), list)) > 0)
		fwrite(buffer, 1, size, to);
	fwrite(&(uint16_t){ 0 }, sizeof(uint16_t), 1, to);
	return ferror(list) ? -EIO : 0;
}

/* Returns the length of the path, or a negative errno. */
static int receive_path(FILE *stream, char path[SCAN_PATH_MAX + 1])
{
	uint16_t length;

	if (fread(&length, sizeof(length), 1, stream) != 1)
		return -ECONNRESET;
	length = ntohs(length);
	if (length > SCAN_PATH_MAX)
		return -EPROTO;
	path[length] = '\0';
	return fread(path, 1, length, stream) == length ? length : -ECONNRESET;
}

static int remove_entry(const char *path, _unused_ const struct stat *st, _unused_ int kind,
			_unused_ struct FTW *where)
{
	return remove(path);
}

int removal_tree(const char *path)
{
	return nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS);
}

/* Returns 0, or -1 with errno set. */
static int apply(char *path)
{
	struct stat st;

	if (path[0] != MARK_MODE)
		return removal_tree(path);
	path[0] = '.';
	if (lstat(path, &st) < 0)
		return -1;
	if (S_ISDIR(st.st_mode))
		return chmod(path, (st.st_mode & ALLPERMS) | S_ISVTX);
	return st.st_mode & (S_ISUID | S_ISGID) ? chmod(path, st.st_mode & ACCESSPERMS) : 0;
}

/* Nothing else in the sandbox is writable, and the kernel follows no link in the volume. */
int removal_receive(FILE *stream, struct failure *failure)
{
	char path[SCAN_PATH_MAX + 1];
	int r;

	if (chdir(SANDBOX_VOLUME) < 0)
		return fail_errno(failure, errno, "open the volume");
	while ((r = receive_path(stream, path)) > 0)
		if (apply(path) < 0 && !verdict_is_race(errno))
			return fail_errno(failure, errno, "remove %s", path);
	return r < 0 ? fail_errno(failure, -r, "read from the stream") : 0;
}
