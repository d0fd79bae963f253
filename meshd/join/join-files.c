/* Stages the identity in <credentials>.join until the machine is admitted, and keeps the temporary
 * nats-server's configuration in <run>/join. */
#include "meshd/join/join.h"
#include "meshd/meshd.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

/* The directory is created by wireguard-go. */
#define WIREGUARD_SOCKET "/run/wireguard/" JOIN_DEVICE ".sock"

/* Records the parents of `path` that do not exist, innermost first. */
static void note_parents(char ***made, const char *path)
{
	_cleanup_free_ char *parent = xstrdup(path);

	for (char *slash; (slash = strrchr(parent, '/')) && slash > parent;) {
		*slash = '\0';
		if (access(parent, F_OK) == 0)
			return;
		strv_push(made, xstrdup(parent));
	}
}

static bool is_empty(const char *path)
{
	DIR *entries = opendir(path);
	const struct dirent *entry;
	bool empty = true;

	while (entries && (entry = readdir(entries)))
		empty &= streq(entry->d_name, ".") || streq(entry->d_name, "..");
	if (entries)
		closedir(entries);
	return empty;
}

/* A running meshd holds a lock on its lock file. */
bool join_meshd_runs(const struct meshd_config *config)
{
	_cleanup_free_ char *path = xasprintf("%s/lock", config->daemon.state);
	int fd = open(path, O_RDWR | O_CLOEXEC);
	bool runs = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) < 0;

	if (fd >= 0)
		close(fd);
	return runs;
}

/* Only one `join` runs at a time. A directory left behind by a killed `join` is reused. */
static int open_directory(struct join_files *files, struct failure *failure)
{
	int r;

	files->directory = xasprintf("%s/join", files->config->daemon.run);
	note_parents(&files->made, files->directory);
	r = directory_make(files->config->daemon.run, 0755);
	if (r >= 0)
		r = directory_make(files->directory, 0700);
	files->lock = r < 0 ? -1 : open(files->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (files->lock < 0)
		return failure_set(failure, FAILURE_FAILED, "run the command as root",
				   "cannot create %s: %s", files->directory,
				   strerror(r < 0 ? -r : errno));
	if (flock(files->lock, LOCK_EX | LOCK_NB) == 0)
		return 0;
	free(steal(files->directory));
	return failure_set(failure, FAILURE_REFUSED, "wait until it has finished",
			   "cannot join a cluster: another `join` is running on this machine");
}

int join_files_open(const struct meshd_config *config, struct join_files *ret,
		    struct failure *failure)
{
	const char *credentials = config->daemon.credentials;
	int r;

	*ret = (struct join_files){ .config = config, .lock = -1 };
	if (join_meshd_runs(config))
		return failure_set(failure, FAILURE_REFUSED, "run `systemctl stop ployz.target`",
				   "cannot join a cluster: meshd is running on this machine");
	r = open_directory(ret, failure);
	if (r < 0)
		return r;
	note_parents(&ret->made, WIREGUARD_SOCKET);
	/* A machine that has an identity keeps it. */
	ret->staged = is_empty(credentials);
	ret->credentials = ret->staged ? xasprintf("%s.join", credentials) : xstrdup(credentials);
	if (ret->staged) {
		note_parents(&ret->made, credentials);
		directory_remove(ret->credentials);
	}
	return 0;
}

int joined_write(const char *state, const struct mesh_peers *peers, const struct marker *marker)
{
	static const char *const files[] = { MARKER_FILE, PEERS_FILE };
	int r = private_directory(state, 0700);

	if (r >= 0)
		r = mesh_peers_write(state, peers);
	if (r >= 0)
		r = marker_write(state, marker);
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(files); i++)
		r = give_to_owner(state, files[i]);
	for (size_t i = 0; r < 0 && i < ARRAY_SIZE(files); i++) {
		_cleanup_free_ char *path = xasprintf("%s/%s", state, files[i]);

		unlink(path);
	}
	return r;
}

int join_files_keep(struct join_files *files, const struct mesh_peers *peers,
		    const struct marker *marker, struct failure *failure)
{
	const struct daemon_config *config = &files->config->daemon;
	int r = files->staged && rename(files->credentials, config->credentials) < 0 ? -errno : 0;
	const char *path = r < 0 ? config->credentials : config->state;

	if (r >= 0)
		r = joined_write(config->state, peers, marker);
	if (r >= 0)
		files->staged = false;
	else if (files->staged && path == config->state)
		rename(config->credentials, files->credentials);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED,
				   "create another token with `ployzctl machine invite` (the "
				   "cluster will remove this machine's record in 10 min)",
				   "cannot write %s: %s", path, strerror(-r));
	return 0;
}

void join_files_close(struct join_files *files)
{
	if (files->staged)
		directory_remove(files->credentials);
	if (files->directory)
		directory_remove(files->directory);
	/* rmdir() fails harmlessly on directories that are no longer empty. */
	for (char **path = files->made; path && *path; path++)
		rmdir(*path);
	if (files->lock >= 0)
		close(files->lock);
	strv_free(files->made);
	free(files->credentials);
	free(files->directory);
	*files = (struct join_files){ .lock = -1 };
}
