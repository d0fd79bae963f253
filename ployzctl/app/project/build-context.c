/* Reads the context of a build, to hash it and to keep contexts and recovery files out of it.
 * Docker has no option that excludes a file, and the project's .dockerignore is the user's, so the
 * builder gets a tree of links without them. */
#include "ployzctl/app/project/project.h"

#include <fcntl.h>
#include <fts.h>
#include <sodium.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

#include "ployzctl/core/key-files.h"

#define IGNORE_MAX_BYTES ((size_t)1 << 20)
#define DOCKERFILE_MAX_BYTES ((size_t)1 << 20)

DEFINE_CLEANUP(FTS, fts_close);

struct tree {
	const char *root;
	char **ignored;	  /* the lines of its .dockerignore */
	char **key_files; /* relative paths */
};

static void tree_clear(struct tree *tree)
{
	strv_free(tree->ignored);
	strv_free(tree->key_files);
}

static int by_name(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

static FTS *open_tree(const char *root)
{
	FTS *walk = fts_open((char *[]){ (char *)root, NULL },
			     FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, by_name);

	if (!walk)
		mem_exhausted();
	return walk;
}

static const char *relative(const struct tree *tree, const FTSENT *entry)
{
	const char *rest = entry->fts_path + strlen(tree->root);

	return rest + (*rest == '/');
}

/* Leaves out the contents of the ignored directories. */
static const FTSENT *next_entry(const struct tree *tree, FTS *walk)
{
	FTSENT *entry = fts_read(walk);

	if (entry && entry->fts_info == FTS_D && entry->fts_level &&
	    ignored_for_certain(tree->ignored, relative(tree, entry)))
		fts_set(walk, entry, FTS_SKIP);
	return entry;
}

static char *dockerfile_path(const struct node *build)
{
	const char *name = compose_text(build, "dockerfile") ?: "Dockerfile";

	return *name == '/' ? xstrdup(name)
			    : xasprintf("%s/%s", compose_text(build, "context"), name);
}

/* Returns the path of the .dockerignore, and then those that some builders prefer. */
static char **ignore_files(const struct node *build)
{
	const char *root = compose_text(build, "context");
	_cleanup_free_ char *beside = dockerfile_path(build);
	char **paths = NULL;

	strv_push(&paths, xasprintf("%s/.dockerignore", root));
	strv_push(&paths, xasprintf("%s/.containerignore", root));
	strv_push(&paths, xasprintf("%s.containerignore", beside));
	strv_push(&paths, xasprintf("%s.dockerignore", beside));
	return paths;
}

static char **read_ignored(const struct node *build)
{
	_cleanup_(strv_freep) char **paths = ignore_files(build);
	_cleanup_free_ char *text = NULL;

	for (char **other = paths + 1; *other; other++)
		if (access(*other, F_OK) == 0)
			return NULL;
	return file_read(*paths, IGNORE_MAX_BYTES, &text, NULL) == 0 ? strv_split(text, "\r\n")
								     : NULL;
}

/* The builder cannot read a file either that cannot be read here. */
static void find_key_files(struct tree *tree, const char *service)
{
	_cleanup_(fts_closep) FTS *walk = open_tree(tree->root);

	for (const FTSENT *entry = NULL; (entry = next_entry(tree, walk));) {
		_cleanup_free_ char *bytes = NULL;
		const char *kind = NULL;
		size_t size = 0;

		if (entry->fts_info == FTS_F &&
		    entry->fts_statp->st_size <= (off_t)KEY_FILES_MAX_BYTES &&
		    file_read(entry->fts_path, KEY_FILES_MAX_BYTES, &bytes, &size) == 0)
			kind = key_files_kind(bytes, size);
		if (!kind || ignored_for_certain(tree->ignored, relative(tree, entry)))
			continue;
		strv_push(&tree->key_files, xstrdup(relative(tree, entry)));
		terminal_line(stderr,
			      "warning: %s is %s, and is left out of the build of service %s; move "
			      "it out of the project",
			      entry->fts_path, kind, service);
	}
}

/* Whoever may run the image can read such a file, and a branch gets these values of its source. */
static void warn_of_sealed(const struct tree *tree, const struct compose *c,
			   const struct node *build)
{
	for (const struct map_item *i = NULL; (i = map_next(&c->confidential, i));) {
		const char *path = *i->key == '/' ? compose_relative(c, tree->root, i->key) : "../";

		if (!str_starts(path, "../") && access(i->key, F_OK) == 0 &&
		    !ignored_for_certain(tree->ignored, path))
			terminal_line(
				stderr,
				"warning: the values of %s are sealed, but the file also enters "
				"the build of service %s; add the line `%s` to %s",
				compose_relative(c, c->cwd, i->key), build->key, path,
				compose_relative(c, c->cwd,
						 compose_path(c, tree->root, ".dockerignore")));
	}
}

/* --- the hash */

static bool list_contents(struct strbuf *list, const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	unsigned char buffer[BUFSIZ], hash[crypto_generichash_BYTES];
	crypto_generichash_state state;
	ssize_t size = -1;

	crypto_generichash_init(&state, NULL, 0, sizeof(hash));
	while (fd >= 0 && (size = read(fd, buffer, sizeof(buffer))) > 0)
		crypto_generichash_update(&state, buffer, (size_t)size);
	crypto_generichash_final(&state, hash, sizeof(hash));
	strbuf_add(list, (const char *)hash, sizeof(hash));
	return size == 0;
}

/* COPY follows a symbolic link that its pattern matches. */
static bool leads_to_file(const FTSENT *entry)
{
	struct stat target = { 0 };

	return entry->fts_info == FTS_F ||
	       (entry->fts_info == FTS_SL && stat(entry->fts_path, &target) == 0 &&
		S_ISREG(target.st_mode));
}

/* Leaves out the times, the owners and the group's write bit, which differ between checkouts. */
static bool list_path(struct strbuf *list, const struct tree *tree, const char *path)
{
	_cleanup_free_ char *top = xasprintf("%s/%s", tree->root, path);
	_cleanup_(fts_closep) FTS *walk = open_tree(top);

	for (const FTSENT *entry = NULL; (entry = next_entry(tree, walk));) {
		const char *name = relative(tree, entry);
		char target[PATH_MAX] = "";

		if (entry->fts_errno == ENOENT ||
		    (*name && ignored_for_certain(tree->ignored, name)))
			continue;
		if (entry->fts_errno || entry->fts_info == FTS_SLNONE ||
		    (entry->fts_info == FTS_SL &&
		     readlink(entry->fts_path, target, sizeof(target) - 1) < 0))
			return false;
		if (*name)
			strbuf_printf(list, "%o %zu %s %zu %s",
				      entry->fts_statp->st_mode & ~(mode_t)S_IWGRP, strlen(name),
				      name, strlen(target), target);
		if (leads_to_file(entry) && !list_contents(list, entry->fts_path))
			return false;
	}
	return true;
}

static bool uses_other_build(const struct compose *c, const struct node *build,
			     struct dockerfile *dockerfile)
{
	NODE_EACH (arg, node_get(build, "args"))
		strv_push(&dockerfile->images, xstrdup(node_text(arg) ?: ""));
	NODE_EACH (other, c->builds)
		if (other != build && dockerfile_may_use(dockerfile, compose_text(other, "image")))
			return true;
	return false;
}

char *build_context_hash(const struct compose *c, const struct node *build)
{
	_cleanup_(tree_clear) struct tree tree = { compose_text(build, "context"),
						   read_ignored(build), NULL };
	_cleanup_(dockerfile_clear) struct dockerfile dockerfile = { 0 };
	_cleanup_(strbuf_clear) struct strbuf list = STRBUF_INIT;
	_cleanup_(strv_freep) char **ignores = ignore_files(build);
	_cleanup_free_ char *file = dockerfile_path(build), *text = NULL;
	const char *written = compose_text(build, "dockerfile_inline");

	if (*tree.root != '/' ||
	    (!written && file_read(file, DOCKERFILE_MAX_BYTES, &text, NULL) < 0))
		return NULL;
	dockerfile_read(written ?: text, &dockerfile);
	if (dockerfile.downloads || uses_other_build(c, build, &dockerfile))
		return NULL;
	crypto_prepare();
	strbuf_printf(&list, "%s\n%s\n", written ?: text, compose_text(build, "platform") ?: "");
	NODE_EACH (label, node_get(build, "labels"))
		strbuf_printf(&list, "%s=%s\n", label->key, node_text(label) ?: "");
	for (char **path = ignores; *path; path++)
		list_contents(&list, *path);
	for (char **path = dockerfile.paths; path && *path; path++)
		if (!list_path(&list, &tree, *path))
			return NULL;
	NODE_EACH (item, node_get(build, "additional_contexts")) {
		const struct tree other = { .root = node_text(item) ?: "" };

		strbuf_printf(&list, "%s\n", item->key);
		if (*other.root != '/' || !list_path(&list, &other, ""))
			return NULL;
	}
	return hash_hex(list.text, list.size);
}

/* --- the stand-in */

static int copy_file(const FTSENT *entry, const char *to)
{
	_cleanup_close_ int source = open(entry->fts_path, O_RDONLY | O_CLOEXEC);
	_cleanup_close_ int target =
		source < 0 ? -1 : open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	ssize_t sent = 1;

	while (target >= 0 && sent > 0)
		sent = sendfile(target, source, NULL, INT32_MAX);
	return sent == 0 ? 0 : -errno;
}

static int copy_attributes(const struct stat *st, const char *to)
{
	const struct timespec times[] = { st->st_atim, st->st_mtim };

	return chmod(to, st->st_mode & ALLPERMS) < 0 || utimensat(AT_FDCWD, to, times, 0) < 0
		       ? -errno
		       : 0;
}

static int add_entry(const FTSENT *entry, const char *to)
{
	char target[PATH_MAX] = "";

	switch (entry->fts_info) {
	case FTS_D:
		return mkdir(to, 0700) < 0 ? -errno : 0;
	case FTS_DP:
		return copy_attributes(entry->fts_statp, to);
	case FTS_F:
		if (link(entry->fts_path, to) == 0)
			return 0;
		return copy_file(entry, to) ?: copy_attributes(entry->fts_statp, to);
	case FTS_SL:
	case FTS_SLNONE:
		return readlink(entry->fts_path, target, sizeof(target) - 1) < 0 ||
				       symlink(target, to) < 0
			       ? -errno
			       : 0;
	default:
		return -entry->fts_errno;
	}
}

/* A builder reads its Dockerfile and its .dockerignore even if they are ignored. */
static int fill(const struct tree *tree, const char *stand_in)
{
	_cleanup_(fts_closep) FTS *walk = open_tree(tree->root);

	for (const FTSENT *entry = NULL; (entry = next_entry(tree, walk));) {
		const char *path = relative(tree, entry);
		_cleanup_free_ char *to = xasprintf("%s/%s", stand_in, path);
		const bool is_needed = !entry->fts_level || streq(path, "Dockerfile") ||
				       streq(path, "Containerfile") ||
				       streq(path, ".dockerignore") ||
				       !ignored_for_certain(tree->ignored, path);
		const int r = is_needed && !strv_contains(tree->key_files, path)
				      ? add_entry(entry, to)
				      : 0;

		if (r < 0)
			return r;
	}
	return 0;
}

/* The stand-in has the mode of the context, so it is within a private directory. */
static int make_stand_in(struct build_contexts *contexts, const struct tree *tree)
{
	_cleanup_free_ char *stand_in = NULL;

	if (!contexts->directory) {
		_cleanup_free_ char *name =
			xasprintf("%s/ployz-build-XXXXXX", getenv("TMPDIR") ?: "/var/tmp");

		if (!mkdtemp(name))
			return -errno;
		contexts->directory = steal(name);
	}
	stand_in = xasprintf("%s/%zu", contexts->directory, contexts->stand_ins.count);
	pairs_add(&contexts->stand_ins, tree->root, stand_in);
	return fill(tree, stand_in);
}

int build_contexts_add(struct build_contexts *contexts, const struct node *build,
		       const char *context)
{
	_cleanup_(tree_clear) struct tree tree = { .root = context };
	int r = 0;

	if (!context || *context != '/' || pairs_get(&contexts->stand_ins, context))
		return 0;
	if (streq(context, compose_text(build, "context")))
		tree.ignored = read_ignored(build);
	find_key_files(&tree, build->key);
	warn_of_sealed(&tree, contexts->compose, build);
	r = tree.key_files ? make_stand_in(contexts, &tree) : 0;
	if (r == 0)
		return 0;
	return session_refuse(FAILURE_FAILED, "move that file out of the project",
			      "cannot build service %s without %s: cannot copy its context: %s",
			      build->key, tree.key_files[0], strerror(-r));
}

const char *build_contexts_get(const struct build_contexts *contexts, const char *context)
{
	return pairs_get(&contexts->stand_ins, context) ?: context;
}

void build_contexts_clear(struct build_contexts *contexts)
{
	_cleanup_(fts_closep) FTS *walk =
		contexts->directory ? open_tree(contexts->directory) : NULL;

	for (const FTSENT *entry = NULL; walk && (entry = fts_read(walk));) {
		const int r = entry->fts_info == FTS_D ? chmod(entry->fts_path, 0700)
						       : remove(entry->fts_path);

		if (r < 0 && !entry->fts_level)
			terminal_line(stderr, "warning: cannot delete %s: %s", entry->fts_path,
				      strerror(errno));
	}
	free(contexts->directory);
	pairs_free(&contexts->stand_ins);
}
