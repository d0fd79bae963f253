/* Orders the members of a volume's archive.
 *
 * The files come first, oldest first. New ones then do not fall between the others, where each
 * would change one of restic's chunks. A directory follows all that is in it, so that it keeps its
 * time in any extraction. */
#include <sys/xattr.h>

#include "ployz-volume/ployz-volume.h"

struct member_file {
	char *path;
	struct timespec modified;
};
/* A directory, or one of its symbolic links. */
struct member_node {
	char *directory;
	char *link; /* NULL: the directory itself */
};
struct members {
	struct member_file *files;
	struct member_node *nodes;
	size_t n_files, n_nodes;
};

static void members_clear(struct members *members)
{
	for (size_t i = 0; i < members->n_files; i++)
		free(members->files[i].path);
	for (size_t i = 0; i < members->n_nodes; i++) {
		free(members->nodes[i].directory);
		free(members->nodes[i].link);
	}
	free(members->files);
	free(members->nodes);
}

static int add_entry(const struct scan_entry *entry, void *userdata,
		     _unused_ struct failure *failure)
{
	struct members *members = userdata;
	char *path = xstrdup(entry->path);

	if (S_ISDIR(entry->st.st_mode))
		*array_add(members->nodes, members->n_nodes) = (struct member_node){ path, NULL };
	else if (S_ISLNK(entry->st.st_mode))
		*array_add(members->nodes, members->n_nodes) =
			(struct member_node){ xstrndup(path, (size_t)(strrchr(path, '/') - path)),
					      path };
	else
		*array_add(members->files, members->n_files) =
			(struct member_file){ path, entry->st.st_mtim };
	return 0;
}

static int oldest_first(const void *left, const void *right)
{
	const struct member_file *a = left, *b = right;

	if (a->modified.tv_sec != b->modified.tv_sec)
		return a->modified.tv_sec < b->modified.tv_sec ? -1 : 1;
	if (a->modified.tv_nsec != b->modified.tv_nsec)
		return a->modified.tv_nsec < b->modified.tv_nsec ? -1 : 1;
	return scan_compare(a->path, b->path);
}

static int contents_first(const void *left, const void *right)
{
	const struct member_node *a = left, *b = right;
	const int order = scan_compare(b->directory, a->directory);

	return order ? order : strcmp(b->link ?: "", a->link ?: "");
}

static void write_path(FILE *list, const char *path)
{
	fwrite(path, strlen(path) + 1, 1, list);
}

/* libarchive loses the default ACL of a directory that already exists with the right mode, so such
 * a directory also comes before the files. The nodes are still in the order of the scan. */
static void write_defaults(const struct members *members, FILE *list)
{
	for (size_t i = 0; i < members->n_nodes; i++) {
		const struct member_node *node = &members->nodes[i];

		if (!node->link &&
		    lgetxattr(node->directory, "system.posix_acl_default", NULL, 0) > 0)
			write_path(list, node->directory);
	}
}

/* GNU tar creates some symbolic links at its very end. It then restores the time of their directory
 * only if that has come just before them, so such a directory is a member twice. */
static void write_nodes(const struct members *members, FILE *list)
{
	for (size_t i = 0; i < members->n_nodes; i++) {
		const struct member_node *node = &members->nodes[i];

		if (node->link && (i == 0 || !members->nodes[i - 1].link))
			write_path(list, node->directory);
		write_path(list, node->link ?: node->directory);
	}
}

int members_list(const char *top, FILE *list, struct failure *failure)
{
	_cleanup_(members_clear) struct members members = { 0 };
	const int r = scan_tree(top, add_entry, &members, failure);

	if (r < 0)
		return r;
	write_defaults(&members, list);
	if (members.n_files)
		qsort(members.files, members.n_files, sizeof(*members.files), oldest_first);
	if (members.n_nodes)
		qsort(members.nodes, members.n_nodes, sizeof(*members.nodes), contents_first);
	for (size_t i = 0; i < members.n_files; i++)
		write_path(list, members.files[i].path);
	write_nodes(&members, list);
	if (fflush(list) != 0 || ferror(list) || lseek(fileno(list), 0, SEEK_SET) < 0)
		return fail_errno(failure, errno, "list the files of the volume");
	return 0;
}
