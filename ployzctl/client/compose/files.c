/* Copies the project's files, secrets and configs into the `files` of a manifest. */
#include "lib/model/cluster/secret.h"
#include "ployzctl/client/compose/keeping.h"
#include "ployzctl/client/compose/remark.h"
#include "ployzctl/core/key-files.h"

#include <fnmatch.h>
#include <fts.h>
#include <sys/stat.h>

#include "lib/codec/text.h"
#include "lib/model/manifest/file-owners.h"

#define ENTRIES_MAX 1000   /* of a directory that is copied */
#define COUNTED_MAX 100000 /* entries that are examined to state a size */
#define PERMISSIONS 0777

DEFINE_CLEANUP(FTS, fts_close);

static int by_name(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

static FTS *open_tree(const char *path)
{
	FTS *tree = fts_open((char *[]){ (char *)path, NULL },
			     FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, by_name);

	if (!tree)
		mem_exhausted();
	return tree;
}

/* Under Compose, a link that leaves the directory leads into the container, not to this host. */
static bool stays_inside(const char *root, const char *link)
{
	_cleanup_free_ char *top = realpath(root, NULL), *end = realpath(link, NULL);

	return top && end && str_starts(end, top) && end[strlen(top)] == '/';
}

/* fts opens directories by their paths, so a new link could make it list one outside. */
static bool is_permitted(const struct compose *c, const FTSENT *entry)
{
	const struct stat *listed = entry->fts_statp;
	struct stat st;

	if (!c->options->confine)
		return true;
	if (entry->fts_info == FTS_NS)
		return !entry->fts_level;
	return compose_stat(c, entry->fts_path, S_ISLNK(listed->st_mode) ? O_NOFOLLOW : 0, &st) ==
		       0 &&
	       st.st_dev == listed->st_dev && st.st_ino == listed->st_ino;
}

/* Returns the next entry. A link inside the tree counts as what it leads to. The files of
 * git are left out: their URLs may have tokens. */
static const FTSENT *next_entry(struct compose *c, FTS *tree, const char *root)
{
	for (FTSENT *entry = NULL; (entry = fts_read(tree));) {
		if (!is_permitted(c, entry)) {
			compose_error(c, c->origin,
				      "cannot read %s: an entry has changed or cannot be examined; "
				      "check its permissions, and repeat the command",
				      compose_relative(c, c->cwd, root));
			break;
		}
		if (entry->fts_info == FTS_SL && stays_inside(root, entry->fts_path))
			fts_set(tree, entry, FTS_FOLLOW);
		else if (entry->fts_level && streq(entry->fts_name, ".git"))
			fts_set(tree, entry, FTS_SKIP);
		else if (entry->fts_info != FTS_DP)
			return entry;
	}
	return NULL;
}

static void survey_entry(struct compose *c, const FTSENT *entry, struct files_survey *survey)
{
	static char *const placeholders[] = { ".gitkeep", ".keep", ".gitignore", ".DS_Store",
					      NULL };
	const bool counts = !entry->fts_level || !strv_contains(placeholders, entry->fts_name);
	_cleanup_free_ char *bytes = NULL;
	size_t size = 0;
	int error = entry->fts_errno;

	survey->count += counts;
	if (entry->fts_info == FTS_F) {
		survey->bytes += (uint64_t)entry->fts_statp->st_size;
		if (survey->bytes <= FILES_MAX_BYTES)
			error = -compose_file_read(c, entry->fts_path, FILES_MAX_BYTES, &bytes,
						   &size);
		survey->binary |= counts && bytes && !text_is_valid(bytes, size);
		c->read_bytes += size;
	}
	if (!survey->problem && (error || entry->fts_info != FTS_F))
		survey->problem =
			compose_print(c, "%s %s%s", compose_relative(c, c->cwd, entry->fts_path),
				      error ? "cannot be read: "
					    : "is neither a file nor a link within the directory",
				      error ? strerror(error) : "");
}

struct files_survey files_survey(struct compose *c, const char *path)
{
	_cleanup_(fts_closep) FTS *tree = NULL;
	_cleanup_free_ char *size = NULL;
	struct files_survey survey = { 0 };
	size_t entries = 0;

	if (!compose_may_read(c, path))
		return (struct files_survey){ .size = "not read",
					      .problem = "it " COMPOSE_CONFINED };
	tree = open_tree(path);
	for (const FTSENT *entry = NULL;
	     entries < COUNTED_MAX && (entry = next_entry(c, tree, path)); entries++)
		if (entry->fts_info != FTS_D)
			survey_entry(c, entry, &survey);
		else
			survey.nested |= entry->fts_level > 0;
	size = size_human(survey.bytes);
	survey.size =
		compose_print(c, "%s%s in %zu file%s", entries < COUNTED_MAX ? "" : "more than ",
			      size, survey.count, survey.count == 1 ? "" : "s");
	if (survey.bytes > FILES_MAX_BYTES || entries > ENTRIES_MAX)
		survey.problem = compose_print(c, "it has %s, and the limit is %zu KiB in %d files",
					       survey.size, FILES_MAX_BYTES >> 10, ENTRIES_MAX);
	return survey;
}

static bool is_confidential(const struct compose *c, const char *path, const char *bytes,
			    size_t size)
{
	static const char *const names[] = { ".env*",	     "*.env",  "*.key",	  "*.p12",
					     "*.pfx",	     "*.jks",  "*passw*", "*secret*",
					     "*credential*", ".netrc", ".pgpass", ".npmrc" };
	const struct node *parts =
		compose_split(c->origin, compose_relative(c, c->directory, path), '/');

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		NODE_EACH (part, parts)
			if (fnmatch(names[i], part->text, FNM_CASEFOLD) == 0)
				return true;
	return map_get(&c->confidential, path) || key_files_kind(bytes, size) ||
	       memmem(bytes, size, "PRIVATE KEY", strlen("PRIVATE KEY"));
}

/* Returns an entry of `files` without a mode. */
static struct node *content_of(struct compose *c, const struct node *at, const char *path)
{
	size_t size = 0;
	_cleanup_free_ char *bytes = compose_read(c, at, path, &size);
	struct node *file = node_new(at, NODE_MAP);
	const char *name = compose_relative(c, c->directory, path);

	if (bytes && size && is_confidential(c, path, bytes, size)) {
		compose_note(c, at, "%s is stored as a secret", name);
		map_put(&c->confidential, path, c);
		given_file(c, sealing_label(c, path), bytes, size);
		return sealing_add(c, at, sealing_label(c, path), bytes, size);
	}
	if (bytes && !text_is_valid(bytes, size))
		compose_put(file, "base64", at,
			    document_keep(c->document, base64_text(bytes, size)));
	else
		compose_put(file, "text", at, compose_print(c, "%s", bytes ?: ""));
	return file;
}

/* The mount is read-only, and without the others' write bits, the usual umasks give one result. */
static void take_access(struct compose *c, const struct node *at, const FTSENT *entry,
			const struct node *service, struct node *file)
{
	struct stat st = *entry->fts_statp;

	st.st_mode &= PERMISSIONS & ~(mode_t)(S_IWGRP | S_IWOTH);
	compose_put(file, "mode", at, compose_print(c, "%04o", st.st_mode));
	*array_add(c->copied, c->n_copied) = (struct copied_file){
		.at = at,
		.service = service,
		.entry = file,
		.source = compose_print(c, "%s", entry->fts_path),
		.st = st,
	};
}

/* A mount that names such a file itself is meant. */
static bool leaves_out(struct compose *c, const struct node *at, const FTSENT *entry)
{
	_cleanup_free_ char *bytes = NULL;
	const char *kind = NULL;
	size_t size = 0;

	if (entry->fts_level && entry->fts_info == FTS_F &&
	    compose_file_read(c, entry->fts_path, KEY_FILES_MAX_BYTES, &bytes, &size) == 0)
		kind = key_files_kind(bytes, size);
	if (kind)
		compose_warn(c, at,
			     "%s is %s, and is left out; if the service needs it, give it a mount "
			     "of its own",
			     compose_relative(c, c->cwd, entry->fts_path), kind);
	return kind;
}

bool files_add(struct compose *c, const struct node *at, const char *path, const char *target,
	       struct node *service)
{
	_cleanup_(fts_closep) FTS *tree = open_tree(path);
	bool readable = false;

	for (const FTSENT *entry = NULL;
	     !compose_is_full(c, at) && (entry = next_entry(c, tree, path));) {
		const bool directory = entry->fts_info == FTS_D;
		struct node *file = NULL;

		if (leaves_out(c, at, entry))
			continue;
		file = directory ? node_new(at, NODE_MAP) : content_of(c, at, entry->fts_path);
		readable |= !directory && !node_get(file, "secret");
		compose_put(file, "directory", at, directory ? "true" : NULL);
		if (directory || entry->fts_info == FTS_F)
			take_access(c, at, entry, service, file);
		node_set(node_make(service, "files", NODE_MAP),
			 compose_print(c, "%s%s", target, entry->fts_path + strlen(path)), file);
	}
	return readable;
}

static void add_checked(struct compose *c, const struct node *at, const char *path,
			const char *target, struct node *service)
{
	const char *problem = files_survey(c, path).problem;

	if (problem)
		compose_error(c, at,
			      "cannot copy %s: %s; check the path, or put the files into the image",
			      compose_relative(c, c->cwd, path), problem);
	else if (files_add(c, at, path, target, service))
		compose_warn_outside(c, at, path);
}

const char *files_mode(const struct compose *c, const struct node *mode)
{
	int64_t number = 0;

	if (mode && mode->plain && *mode->text != '0' &&
	    int_parse(mode->text, 0, UINT16_MAX, &number) == 0)
		return compose_print(c, "%04o", (unsigned)number);
	return node_text(mode);
}

/* --- secrets and configs */

/* An application may use the final line feed of its key as a part of it, so a file from Unix stays
 * as it is. */
static struct node *secret_of(struct compose *c, const struct node *secret, const char *label)
{
	const struct node *path = compose_at(secret, "file");
	size_t size = 0;
	char *bytes = path ? compose_read(c, path, path->text, &size) : NULL;
	char *line = bytes ? text_line(bytes, size) : NULL;
	const char *value = bytes ?: compose_text(secret, "content") ?: "";
	struct node *file = NULL;

	if (line && (!str_starts(bytes, line) || memchr(bytes, '\r', size))) {
		remark_add(c, path, REMARK_NOTE,
			   "the secret is stored as one line of UTF-8, without its line end");
		value = line;
	} else if (!line && bytes && !text_is_valid(bytes, size)) {
		remark_add(c, path, REMARK_WARNING,
			   "the secret is not text in UTF-8, and is stored byte for byte; if it is "
			   "text, save it as UTF-8");
	}
	file = sealing_add(c, secret, label, value, value == bytes ? size : strlen(value));
	if (path)
		given_file(c, label, value, value == bytes ? size : strlen(value));
	if (!path && compose_at(secret, "content")) {
		struct node *place = node_get(file, "text") ?: file;

		place->text = value;
		place->uses = compose_at(secret, "content")->uses;
	}
	free_wiped(bytes);
	free_wiped(line);
	return file;
}

static void add_content(const struct compose_service *s, const struct node *defined, bool secret,
			const char *target)
{
	struct compose *c = s->compose;
	const struct node *external = compose_at(defined, "external"),
			  *path = compose_at(defined, "file");
	struct node *files = node_make(s->to, "files", NODE_MAP);
	const char *label = compose_print(c, "secret-%s", defined->key);
	const char *stored = compose_name(c, compose_print(c, SECRET_OF_PROJECT "%s", label));

	if (external && node_boolean(external) != 0) {
		const char *name = compose_name(c, compose_text(defined, "name")
							   ?: compose_text(external, "name") ?: defined->key);

		compose_note(c, external, "the value is that of `ployzctl secret set %s/%s`", c->ns,
			     name);
		compose_put(node_set(files, target, node_new(defined, NODE_MAP)), "secret", defined,
			    name);
	} else if (secret && c->has_own_secret && c->has_own_secret(c->userdata, stored)) {
		compose_put(node_set(files, target, node_new(defined, NODE_MAP)), "secret", defined,
			    stored);
	} else if (!path && !compose_at(defined, "content") && compose_at(defined, "environment")) {
		compose_error(
			c, defined,
			"the required variable %s is not set; set it in .env or in the environment",
			compose_text(defined, "environment"));
	} else if (!path && !compose_at(defined, "content")) {
		compose_error(c, defined,
			      "%s has no value; write `file`, `environment` or `external: true`",
			      defined->key);
	} else if (path && keeping_file(s, path->text,
					secret ? label : sealing_label(c, path->text), target)) {
		return;
	} else if (secret) {
		node_set(files, target, secret_of(c, defined, label));
	} else if (path) {
		add_checked(c, path, path->text, target, s->to);
	} else {
		compose_copy(node_set(files, target, node_new(defined, NODE_MAP)), "text",
			     compose_at(defined, "content"));
	}
}

static void warn_of_private_source(struct compose *c, const struct node *grant,
				   const struct node *secret)
{
	const char *path = compose_text(secret, "file");
	struct stat st;

	if (path && compose_stat(c, path, 0, &st) == 0 && !(st.st_mode & S_IROTH))
		compose_warn(
			c, grant,
			"a secret has mode 0444 and can be read by every user in the container, "
			"unlike its file; to restrict it, write `uid` and `mode` under the "
			"service's `secrets`");
}

/* An older version has ignored `uid` and `gid`, and an upgrade replaces no container. */
static void take_owner(const struct compose_service *s, const struct node *grant,
		       const char *target)
{
	struct compose *c = s->compose;
	const struct service *before = compose_committed(c, s->to);
	const char *mode = files_mode(c, compose_at(grant, "mode"));
	const char *owner =
		compose_print(c, "%s:%s%s%s", compose_text(grant, "uid") ?: "0",
			      compose_text(grant, "gid") ?: "0", mode ? ":" : "", mode ?: "");
	struct file_owner parsed;

	if (file_owner_parse(owner, &parsed) < 0)
		compose_warn(
			c, grant,
			"`uid`, `gid` and `mode` have no effect unless they are numbers: every "
			"user in the container can read the file");
	else if (before && settings_get(&before->files, target) &&
		 !pairs_get(&before->file_owners, target) &&
		 !node_get(compose_at(s->from, COMPOSE_OWN "/file_owners"), target) &&
		 remembered_defers(s, compose_print(c, "owner %s", target), owner))
		compose_warn(c, grant,
			     "every user in the container can still read the file; to apply its "
			     "owner and mode, write `" COMPOSE_OWN ": {file_owners: {%s: \"%s\"}}`",
			     target, owner);
	else
		node_set(node_make(s->to, "file_owners", NODE_MAP), target,
			 node_string(grant, owner));
}

static void take_written_access(const struct compose_service *s, const struct node *grant,
				struct node *file)
{
	struct compose *c = s->compose;

	for (size_t i = 0; i < c->n_copied; i++)
		c->copied[i].has_written_access |= c->copied[i].entry == file;
	if (!streq(compose_text(grant, "uid") ?: "0", "0") ||
	    !streq(compose_text(grant, "gid") ?: "0", "0"))
		take_owner(s, grant, file->key);
	else
		compose_put(file, "mode", grant, files_mode(c, compose_at(grant, "mode")));
}

static void take_grant(const struct compose_service *s, const struct node *grant, const char *kind)
{
	struct compose *c = s->compose;
	const bool secret = streq(kind, "secrets");
	const char *source = compose_text(grant, "source") ?: "";
	const char *target = compose_path(c, secret ? "/run/secrets" : "/",
					  compose_text(grant, "target") ?: source);
	const struct node *defined = node_get(node_get(c->project, kind), source);
	const bool has_access =
		compose_at(grant, "uid") || compose_at(grant, "gid") || compose_at(grant, "mode");
	struct node *file = NULL;

	if (node_get(compose_at(s->from, COMPOSE_OWN "/files"), target) ||
	    compose_is_full(c, grant))
		return;
	if (defined)
		add_content(s, defined, secret, target);
	else
		compose_error(c, grant, "'%s' is not defined; add it to the top-level `%s`", source,
			      kind);
	file = node_get(node_get(s->to, "files"), target);
	remembered_mark(s);
	if (has_access && compose_at(defined, "file"))
		compose_note(
			c, grant,
			"`uid`, `gid` and `mode` apply, although Compose ignores them for a file");
	if (has_access && file)
		take_written_access(s, grant, file);
	else if (secret)
		warn_of_private_source(c, grant, defined);
	compose_note(c, c->origin,
		     "a secret or a config is a read-only file, by default with mode 0444");
}

void files_translate(const struct compose_service *s)
{
	NODE_EACH (grant, node_get(s->from, "secrets"))
		take_grant(s, grant, "secrets");
	NODE_EACH (grant, node_get(s->from, "configs"))
		take_grant(s, grant, "configs");
}

/* Only the mounts of a project keep the owner of a file. */
static void warn_of_modes(struct compose *c, size_t first)
{
	for (size_t i = first; i < c->n_copied; i++)
		if (!(c->copied[i].st.st_mode & S_IROTH))
			compose_warn(
				c, c->copied[i].at,
				"a file has mode %04o, so only root can read it in the container; "
				"for another user, name its owner under `file_owners`",
				c->copied[i].st.st_mode);
}

void files_embed(struct compose *c)
{
	const size_t first = c->n_copied;

	NODE_EACH (service, node_get(c->manifest, "services")) {
		struct node *files = node_get(service, "files");

		NODE_EACH (file, files) {
			const char *from = compose_text(file, "from");

			if (!from || files->type != NODE_MAP)
				continue;
			compose_put(node_set(files, file->key, node_new(file, NODE_MAP)), "text",
				    file, "");
			add_checked(c, file, compose_path(c, c->directory, from), file->key,
				    service);
			NODE_EACH (other, file)
				if (streq(other->key, "mode"))
					compose_copy(node_get(files, file->key), "mode", other);
				else if (!streq(other->key, "from"))
					compose_error(
						c, other,
						"only `mode` may stand beside `from`; remove `%s`",
						other->key);
		}
	}
	warn_of_modes(c, first);
}
