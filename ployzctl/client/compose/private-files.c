/* Gives a copied file that others may not read its owner, and stores it as a secret.
 *
 * Checkouts differ in owners and modes, so an unchanged file stays as it is committed. A laptop and
 * a CI job would otherwise replace each other's containers. */
#include "lib/model/cluster/secret.h"
#include "lib/model/manifest/file-owners.h"
#include "ployzctl/client/compose/keeping.h"

struct file_choice private_files_choose(const struct file_facts *facts)
{
	if (facts->is_unchanged)
		return (struct file_choice){ facts->was_secret, ACCESS_COMMITTED };
	return (struct file_choice){ facts->is_private || facts->was_secret,
				     facts->is_private ? ACCESS_OWN : ACCESS_PUBLIC };
}

/* A copied file beside its committed version. */
struct comparison {
	struct compose *compose;
	const struct copied_file *file;
	const struct setting *old; /* or NULL */
	const char *old_owner;	   /* likewise */
	const char *owner;	   /* NULL unless it is private */
	const char *bytes;	   /* NULL for a directory */
	size_t size;
};

static bool was_secret(const struct comparison *cmp)
{
	const struct compose *c = cmp->compose;
	const char *label = sealing_label(c, cmp->file->source);

	return cmp->old && cmp->size &&
	       streq(cmp->old->secret,
		     compose_name(c, compose_print(c, SECRET_OF_PROJECT "%s", label)));
}

static bool has_old_access(const struct comparison *cmp)
{
	return setting_mode(cmp->old) == (int)cmp->file->st.st_mode &&
	       streq(cmp->old_owner, cmp->owner);
}

/* A secret is compared only if the result matters, because that needs a request. */
static bool is_unchanged(const struct comparison *cmp)
{
	const struct compose *c = cmp->compose;
	_cleanup_free_ char *content = NULL;
	size_t size = 0;

	if (!cmp->old || cmp->old->directory != !cmp->bytes ||
	    ((unsigned)setting_mode(cmp->old) ^ cmp->file->st.st_mode) & S_IXUSR)
		return false;
	if (cmp->old->secret)
		return was_secret(cmp) &&
		       (has_old_access(cmp) ||
			c->has_value(c->userdata, cmp->old, cmp->bytes, cmp->size));
	content = setting_content(cmp->old, &size);
	return content && size == cmp->size && memcmp(content, cmp->bytes ?: "", size) == 0;
}

/* In a checkout that others may not read at all, the mode does not show that a file is a key. */
static bool is_all_private(const struct compose *c)
{
	struct stat st;

	return c->selection.files &&
	       compose_stat(c, compose_path(c, c->directory, c->selection.files[0]), 0, &st) == 0 &&
	       !(st.st_mode & S_IROTH);
}

/* Returns the file's entry in the manifest afterwards. */
static struct node *seal(const struct comparison *cmp, bool is_required)
{
	struct compose *c = cmp->compose;
	const struct copied_file *file = cmp->file;
	const char *label = sealing_label(c, file->source);
	struct node *entry = NULL;

	if (!cmp->size || node_get(file->entry, "secret"))
		return file->entry;
	if (!(is_required && cmp->size <= (size_t)SECRET_VALUE_MAX) &&
	    !sealing_has_room(c, label, cmp->bytes, cmp->size)) {
		compose_warn(
			c, file->at,
			"a file that others may not read is plain text in the manifest, because a "
			"project has at most %d secrets of %d KiB; run `chmod a+r` on the files "
			"that are not secret",
			MANIFEST_MAX_SECRETS, SECRET_VALUE_MAX >> 10);
		return file->entry;
	}
	compose_note(c, file->at, "a file that others may not read is stored as a secret");
	map_put(&c->confidential, file->source, c);
	if (cmp->owner && !is_all_private(c))
		given_file(c, label, cmp->bytes, cmp->size);
	entry = sealing_add(c, file->at, label, cmp->bytes, cmp->size);
	compose_copy(entry, "mode", node_get(file->entry, "mode"));
	return node_set(node_get(file->service, "files"), file->entry->key, entry);
}

static void report_kept(const struct comparison *cmp, bool is_secret)
{
	struct compose *c = cmp->compose;
	const struct copied_file *file = cmp->file;

	if (cmp->owner && cmp->size && !is_secret && !has_old_access(cmp))
		compose_warn(
			c, file->at,
			"a file that others may not read stays plain text in the manifest, with "
			"its committed owner and mode, until its content changes");
	else if (!has_old_access(cmp))
		compose_note(c, file->at,
			     "an unchanged file keeps its committed owner and mode; to set others, "
			     "write `" COMPOSE_OWN ": {file_owners: {PATH: \"UID:GID:MODE\"}}`");
}

static void set_access(const struct comparison *cmp, struct file_choice choice, struct node *entry)
{
	struct compose *c = cmp->compose;
	struct node *service = (struct node *)cmp->file->service;
	const char *owner = cmp->owner;

	if (choice.access == ACCESS_COMMITTED) {
		report_kept(cmp, choice.is_secret);
		owner = cmp->old_owner;
		compose_put(entry, "mode", entry, compose_print(c, "%04o", setting_mode(cmp->old)));
	}
	if (owner && !node_get(node_get(service, "file_owners"), entry->key))
		node_set(node_make(service, "file_owners", NODE_MAP), entry->key,
			 node_string(c->origin, compose_print(c, "%s", owner)));
}

/* The number of secrets is limited, so the files get theirs in this order. */
enum round { ROUND_WAS_SECRET, ROUND_OWN_MOUNT, ROUND_REST, ROUNDS };

static enum round round_of(const struct copied_file *file, const struct setting *old)
{
	if (old && old->secret)
		return ROUND_WAS_SECRET;
	return streq(compose_text(file->at, "source") ?: file->at->text, file->source)
		       ? ROUND_OWN_MOUNT
		       : ROUND_REST;
}

static void take_file(struct compose *c, const struct copied_file *file, enum round round)
{
	const struct service *before = compose_committed(c, file->service);
	const char *path = file->entry->key;
	const bool is_private = !(file->st.st_mode & S_IROTH);
	struct comparison cmp = {
		.compose = c,
		.file = file,
		.old = before ? settings_get(&before->files, path) : NULL,
		.old_owner = before ? pairs_get(&before->file_owners, path) : NULL,
	};
	_cleanup_free_ char *bytes = NULL;
	struct file_facts facts = { .is_private = is_private };
	struct file_choice choice;
	struct node *entry = file->entry;

	if (round_of(file, cmp.old) != round || (!is_private && !cmp.old))
		return;
	if (is_private)
		cmp.owner = compose_print(c, "%u:%u", file->st.st_uid, file->st.st_gid);
	if (!node_get(entry, "directory") &&
	    compose_file_read(c, file->source, FILES_MAX_BYTES, &bytes, &cmp.size) < 0) {
		compose_error(c, file->at, "cannot read %s again; repeat the command",
			      compose_relative(c, c->cwd, file->source));
		return;
	}
	cmp.bytes = bytes;
	facts.was_secret = was_secret(&cmp);
	facts.is_unchanged = is_unchanged(&cmp);
	choice = private_files_choose(&facts);
	if (choice.is_secret)
		entry = seal(&cmp, facts.was_secret);
	if (!file->has_written_access)
		set_access(&cmp, choice, entry);
}

/* A later mount or `x-ployz` may have replaced a file. */
static bool is_in_manifest(const struct compose *c, const struct copied_file *file)
{
	return file->service->key &&
	       node_get(node_get(c->manifest, "services"), file->service->key) == file->service &&
	       node_get(node_get(file->service, "files"), file->entry->key) == file->entry;
}

void private_files_apply(struct compose *c)
{
	for (enum round round = ROUND_WAS_SECRET; round < ROUNDS; round++)
		for (size_t i = 0; i < c->n_copied; i++)
			if (is_in_manifest(c, &c->copied[i]) &&
			    !compose_is_full(c, c->copied[i].at))
				take_file(c, &c->copied[i], round);
}
