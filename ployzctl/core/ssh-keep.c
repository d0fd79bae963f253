/* Chooses the socket at which ssh keeps a connection for the next command.
 *
 * A connection serves one command at a time, so that a command that is stopped, killed or busy with
 * a copy does not disturb another. A command that gets no socket logs in by itself. */
#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>

#include "ployzctl/core/context.h"

#define CONNECTIONS 4 /* to one host */
/* A host checks the ssh key only at the login, so use must not prolong a connection for ever. */
#define AGE_MAX_S 300
#define NAME_DIGITS 24
#define OFFSET_DIGITS 7
/* The path of a socket has at most 107 bytes, and ssh appends 17 while it creates one. */
#define DIRECTORY_MAX (107 - 17 - NAME_DIGITS - strlen("/-0"))
/* ssh expands or splits a path at some other characters. */
#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-"
#define CONTROL_PATH "controlpath "

/* Returns a directory that no other user can enter, or NULL. */
static char *private_directory(const char *parent)
{
	_cleanup_free_ char *path = NULL;
	struct stat st;

	if (!parent || *parent != '/' || parent[strspn(parent, PLAIN)])
		return NULL;
	/* The owner of the parent could replace the directory. */
	if (stat(parent, &st) < 0 || (st.st_uid != 0 && st.st_uid != geteuid()))
		return NULL;
	path = xasprintf("%s/ployz-ssh-%u", parent, geteuid());
	if (strlen(path) > DIRECTORY_MAX || (mkdir(path, 0700) < 0 && errno != EEXIST) ||
	    lstat(path, &st) < 0)
		return NULL;
	return S_ISDIR(st.st_mode) && st.st_uid == geteuid() && !(st.st_mode & 077) ? steal(path)
										    : NULL;
}

/* Each socket has one byte of a common file as its lock. */
static void reserve(struct ssh_keep *keep, const char *directory, const char *hash)
{
	_cleanup_free_ char *path = xasprintf("%s/lock", directory);
	_cleanup_free_ char *offset = xstrndup(hash, OFFSET_DIGITS);

	keep->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	for (int i = 0; keep->lock >= 0 && !keep->socket && i < CONNECTIONS; i++) {
		struct flock lock = { .l_type = F_WRLCK,
				      .l_start = strtol(offset, NULL, 16) + i,
				      .l_len = 1 };

		if (fcntl(keep->lock, F_OFD_SETLK, &lock) == 0)
			keep->socket = xasprintf("%s/%.*s-%d", directory, NAME_DIGITS, hash, i);
	}
}

/* Without its socket, the connection stays unused until ssh ends it. */
static void remove_if_old(struct ssh_keep *keep)
{
	struct stat st;

	if (lstat(keep->socket, &st) == 0 && llabs(time(NULL) - st.st_mtime) > AGE_MAX_S &&
	    unlink(keep->socket) < 0)
		free(steal(keep->socket));
}

/* The name depends on all settings, so a login with another key is never reused. BatchMode is left
 * out for the shell's completion. */
void ssh_keep_find(const char *settings, struct ssh_keep *ret)
{
	_cleanup_(strv_freep) char **lines = strv_split(settings, "\n");
	_cleanup_(strbuf_clear) struct strbuf login = STRBUF_INIT;
	_cleanup_free_ char *directory = private_directory(getenv("XDG_RUNTIME_DIR")), *hash = NULL;

	strbuf_printf(&login, "%s\n", getenv("SSH_AUTH_SOCK") ?: "");
	for (char **line = lines; line && *line; line++) {
		if (str_starts(*line, CONTROL_PATH) && !ret->user_socket)
			ret->user_socket = xstrdup(*line + strlen(CONTROL_PATH));
		if (!str_starts(*line, "batchmode "))
			strbuf_printf(&login, "%s\n", *line);
	}
	hash = hash_hex(login.text, login.size);
	if (!directory)
		directory = private_directory("/tmp");
	if (directory)
		reserve(ret, directory, hash);
	if (ret->socket)
		remove_if_old(ret);
}

void ssh_keep_clear(struct ssh_keep *keep)
{
	free(keep->socket);
	free(keep->user_socket);
	closep(&keep->lock);
	*keep = (struct ssh_keep)SSH_KEEP_INIT;
}
