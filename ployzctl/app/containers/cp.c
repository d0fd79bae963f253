/* `ployzctl cp`: copies files to or from an instance, with the rules of `docker cp`. */
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "ployzctl/app/containers/containers.h"
#include "ployzctl/client/attach/attach.h"

#define STREAM "-" /* a tar archive on standard input or output */

struct copying {
	struct ployzctl *ctl;
	struct replica replica;
	struct attach_file request; /* owns `path`, which is absolute and has no `.` or `..` */
	const char *local, *remote; /* as the operator wrote them */
	char *stage;		    /* temporary directory at the destination, or NULL */
	struct tool tar;
	int stream;
	struct failure failure;
};

static void copying_clear(struct copying *copying)
{
	int r;

	tool_clear(&copying->tar);
	r = copying->stage ? merge_discard(AT_FDCWD, copying->stage) : 0;
	if (r < 0)
		session_refuse(FAILURE_FAILED, "remove it yourself", "cannot remove %s: %s",
			       copying->stage, strerror(-r));
	closep(&copying->stream);
	replica_clear(&copying->replica);
	free(copying->request.path);
	free(copying->stage);
	failure_clear(&copying->failure);
}

/* --- paths */

/* `part` is dirname or basename. The caller frees the result. */
static char *part_of(char *(*part)(char *path), const char *path)
{
	_cleanup_free_ char *copy = xstrdup(path);

	return xstrdup(part(copy));
}

/* Whether the path stands for the entries of a directory, as `DIR/.` does. */
static bool means_entries(const char *path)
{
	_cleanup_free_ char *name = part_of(basename, path);

	return streq(name, ".") || streq(name, "..") || streq(name, "/");
}

static bool demands_directory(const char *path)
{
	return means_entries(path) || path[strlen(path) - 1] == '/';
}

static char *normalized(const char *path)
{
	_cleanup_(strv_freep) char **parts = strv_split(path, "/");
	char *result = xstrdup("/");

	for (char **part = parts; part && *part; part++) {
		_cleanup_free_ char *before = streq(*part, ".") ? NULL : result;

		if (streq(*part, ".."))
			result = part_of(dirname, before);
		else if (before)
			result = xasprintf("%s/%s", before[1] ? before : "", *part);
	}
	return result;
}

static int fail_path(struct copying *copying, const char *action, const char *path, int error)
{
	return failure_set(&copying->failure, error == ENOENT ? FAILURE_NOT_FOUND : FAILURE_FAILED,
			   "check the path", "cannot %s %s: %s", action, path, strerror(error));
}

/* An earlier copy may have left a link at which the container wants this one to read or write. */
static int check_links(struct copying *copying, bool downloads)
{
	_cleanup_free_ char *link = streq(copying->local, STREAM)
					    ? NULL
					    : quarantine_link_in(copying->local, downloads);

	if (!link)
		return 0;
	return failure_set(&copying->failure, FAILURE_INVALID,
			   "remove the link, or name its target if you trust it",
			   "cannot %s %s: %s is a symbolic link from a container",
			   downloads ? "write" : "read", copying->local, link);
}

/* --- to the instance */

/* Returns the option with which tar gives the top entry this name, also in hard links. */
static char *rename_option(const char *name)
{
	struct strbuf option = STRBUF_INIT;

	strbuf_puts(&option, "--transform=s/^[^\\/]*/");
	for (; *name; name++)
		strbuf_printf(&option, "%s%c", strchr("\\&", *name) ? "\\" : "", *name);
	strbuf_puts(&option, "/S");
	return strbuf_steal(&option);
}

/* Writes the names for tar. With `.` among them, Podman would give the destination the owner and
 * the mode of the source. Returns 0 or a negative errno. */
static int list_entries(int fd, const char *directory)
{
	_cleanup_(closedirp) DIR *entries = opendir(directory);
	const struct dirent *entry;
	int r = entries ? 0 : -errno;

	for (errno = 0; entries && r == 0 && (entry = readdir(entries)); errno = 0)
		if (!streq(entry->d_name, ".") && !streq(entry->d_name, ".."))
			r = fd_write(fd, entry->d_name, strlen(entry->d_name) + 1);
	return r ?: -errno;
}

/* Writes the one name for tar, which follows a link in `NAME/.` but not in `NAME/`. */
static int list_top(int fd, const char *path)
{
	_cleanup_free_ char *base = part_of(basename, path);
	_cleanup_free_ char *name =
		means_entries(path) ? xstrdup(".")
				    : xasprintf("%s%s", base, demands_directory(path) ? "/." : "");

	return fd_write(fd, name, strlen(name) + 1);
}

static int pack(struct copying *copying, bool into_directory)
{
	const bool entries = means_entries(copying->local);
	_cleanup_free_ char *parent =
		entries ? xstrdup(copying->local) : part_of(dirname, copying->local);
	_cleanup_free_ char *wanted = part_of(basename, copying->request.path);
	_cleanup_free_ char *option =
		into_directory ? xstrdup("--recursion") : rename_option(wanted);
	_cleanup_close_ int list = memfd_create("names", 0);
	int r = list < 0 ? -errno : 0;
	_cleanup_free_ char *names = xasprintf("--files-from=/proc/self/fd/%d", list);
	const char *const argv[] = { "tar",	  "--create",	  "--file=-", "--owner=0",
				     "--group=0", "--no-unquote", option,     "--directory",
				     parent,	  "--null",	  names,      NULL };

	if (r == 0)
		r = (entries && into_directory ? list_entries : list_top)(list, copying->local);
	if (r < 0)
		return fail_path(copying, "read", copying->local, -r);
	return tool_start(&copying->tar, argv, STDOUT_FILENO, &copying->failure);
}

static int upload(struct copying *copying)
{
	struct channel_options options = { .input = STDIN_FILENO, .output = STDOUT_FILENO };
	const bool streams = streq(copying->local, STREAM);
	struct stat st = { 0 };
	bool directory = false;

	if (!streams && lstat(copying->local, &st) < 0)
		return fail_path(copying, "read", copying->local, errno);
	copying->stream = replica_open(copying->ctl, &copying->replica, SUBJECT_AGENT_UPLOAD,
				       &copying->request.target, &directory, &copying->failure);
	if (copying->stream < 0)
		return copying->stream;
	if (!directory && (streams || (demands_directory(copying->remote) && !S_ISDIR(st.st_mode))))
		return fail_path(copying, "copy to", copying->remote, ENOTDIR);
	if (!streams) {
		if (pack(copying, directory) < 0)
			return -ECHILD;
		options.input = copying->tar.fd;
		options.producer = &copying->tar;
	}
	return channel_run(copying->stream, &options, &copying->failure);
}

/* --- from the instance */

/* In an empty directory, tar writes neither through a link of the archive nor to `..`. */
static int unpack(struct copying *copying, const char *tree)
{
	const char *const argv[] = { "tar",
				     "--extract",
				     "--file=-",
				     "--no-same-owner",
				     "--no-same-permissions",
				     "--ignore-zeros",
				     "--warning=no-timestamp",
				     "--no-unquote",
				     "--directory",
				     tree,
				     NULL };
	struct channel_options options = { .input = -1 };
	int r = tool_start(&copying->tar, argv, STDIN_FILENO, &copying->failure);

	if (r < 0)
		return r;
	options.output = copying->tar.fd;
	r = channel_run(copying->stream, &options, &copying->failure);
	return r && r != 128 + SIGPIPE ? r : tool_finish(&copying->tar, &copying->failure) ?: r;
}

/* Only the entry that was asked for leaves the stage. */
static int install(struct copying *copying, const char *tree, bool into_directory)
{
	_cleanup_free_ char *name = part_of(basename, copying->request.path);
	_cleanup_free_ char *from = xasprintf("%s/%s", tree, name);
	_cleanup_free_ char *to = into_directory
					  ? xasprintf("%s/%s", copying->local,
						      means_entries(copying->remote) ? "." : name)
					  : xstrdup(copying->local);
	int r = quarantine_tree(from, copying->request.path);

	if (r == 0 && faccessat(AT_FDCWD, from, F_OK, AT_SYMLINK_NOFOLLOW) < 0)
		return failure_set(&copying->failure, FAILURE_INVALID, "name a file or a directory",
				   "cannot copy %s: it is a device", copying->remote);
	if (r == 0)
		r = merge_entry(AT_FDCWD, from, AT_FDCWD, to);
	return r < 0 ? fail_path(copying, "write", to, -r) : 0;
}

static int download(struct copying *copying)
{
	const struct channel_options streamed = { .input = -1, .output = STDOUT_FILENO };
	struct stat st = { .st_mode = S_IFREG };
	const bool directory = stat(copying->local, &st) == 0 && S_ISDIR(st.st_mode);
	_cleanup_free_ char *parent =
		directory ? xstrdup(copying->local) : part_of(dirname, copying->local);
	_cleanup_free_ char *stage = xasprintf("%s/.ployzctl-XXXXXX", parent), *tree = NULL;

	if (streq(copying->local, STREAM) && terminal_status_disturbs())
		terminal_status_enable(NULL);
	/* The move would replace a device, or a link such as /dev/stdout. */
	if (!directory && lstat(copying->local, &st) == 0 && !S_ISREG(st.st_mode))
		return failure_set(&copying->failure, FAILURE_INVALID, "name a file or a directory",
				   "cannot write %s: it is a link or a special file",
				   copying->local);
	/* Docker follows a link only if a slash comes after it. */
	if (demands_directory(copying->remote) && !streq(copying->request.path, "/")) {
		_cleanup_free_ char *path = copying->request.path;

		copying->request.path = xasprintf("%s/", path);
	}
	copying->stream = replica_open(copying->ctl, &copying->replica, SUBJECT_AGENT_DOWNLOAD,
				       &copying->request.target, NULL, &copying->failure);
	if (copying->stream < 0)
		return copying->stream;
	if (streq(copying->local, STREAM))
		return channel_run(copying->stream, &streamed, &copying->failure);
	if (!mkdtemp(stage))
		return fail_path(copying, "write to", parent, errno);
	copying->stage = steal(stage);
	/* The archive may set the mode of `tree`, but only this user can enter the stage. */
	tree = xasprintf("%s/tree", copying->stage);
	if (mkdir(tree, S_IRWXU) < 0)
		return fail_path(copying, "write to", parent, errno);
	return unpack(copying, tree) ?: install(copying, tree, directory);
}

/* --- the arguments */

/* A local path with a colon begins with `/` or `.`. */
static bool is_remote(const char *word)
{
	return word[0] != '/' && word[0] != '.' && strchr(word, ':');
}

static int take_paths(struct copying *copying, const char *local, const char *remote)
{
	_cleanup_free_ char *service = xstrndup(remote, strcspn(remote, ":"));

	if (is_remote(local) || !is_remote(remote) || !*local || !remote[strlen(service) + 1])
		return failure_set(
			&copying->failure, FAILURE_INVALID,
			"write one path as NS/SERVICE:PATH, and begin the other with ./",
			"cannot copy: exactly one of the two paths must be in a service");
	copying->local = local;
	copying->remote = remote + strlen(service) + 1;
	copying->request.path = normalized(copying->remote);
	return target_parse(service, TARGET_REPLICA, &copying->replica.target, &copying->failure);
}

static void name_slot(const struct replica *replica)
{
	const struct head_service *service = head_service(replica->head, replica->target.name);

	if (!target_has_slot(&replica->target) && service->n_slots > 1)
		terminal_line(stderr, "used only %s/%s/%lld, one of %zu replicas",
			      replica->target.ns, replica->target.name,
			      (long long)service->slots[replica->chosen].slot, service->n_slots);
}

int verb_cp(struct ployzctl *ctl, const struct command *command)
{
	char *const *words = command->words;
	_cleanup_(copying_clear) struct copying copying = { .ctl = ctl, .stream = -1 };
	const bool downloads = is_remote(words[0]);
	int r;

	if (take_paths(&copying, words[downloads], words[!downloads]) < 0 ||
	    check_links(&copying, downloads) < 0)
		return session_report(&copying.failure);
	unsetenv("TAR_OPTIONS");
	channel_prepare();
	r = session_open(ctl) ?: (downloads ? download : upload)(&copying);
	if (r == 0)
		name_slot(&copying.replica);
	return r < 0 ? await_report(ctl, &copying.failure) : r;
}
