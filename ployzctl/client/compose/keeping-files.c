/* Takes the secret files that a checkout lacks from the committed revision. */
#include "lib/model/cluster/secret.h"
#include "ployzctl/client/compose/keeping.h"

static const struct manifest *committed_of(const struct compose *c)
{
	return c->stored ? c->get_committed(c->userdata) : nullptr;
}

static const char *secret_name(const struct compose *c, const char *label)
{
	return compose_name(c, compose_print(c, SECRET_OF_PROJECT "%s", label));
}

bool keeping_has_file(const struct compose *c, const char *path, const char *label)
{
	struct stat st;
	const struct manifest *committed =
		compose_stat(c, path, 0, &st) == -ENOENT ? committed_of(c) : nullptr;

	return committed && (secret_pinned(committed, secret_name(c, label)) ||
			     c->has_own_secret(c->userdata, secret_name(c, label)));
}

/* Returns a committed service with a file at `target`, if possible the one of this name. */
static const struct service *find_owner(const struct manifest *committed, const char *name,
					const char *target)
{
	const struct service *found = nullptr;

	for (size_t i = 0; i < committed->n_services; i++)
		if (settings_get(&committed->services[i].files, target) &&
		    (!found || streq(committed->services[i].name, name)))
			found = &committed->services[i];
	return found;
}

/* Adds an entry to the service's `files`, with the mode and the owner that it has had. */
static struct node *add_entry(const struct compose_service *s, const char *target, bool has_access)
{
	struct compose *c = s->compose;
	const struct service *old =
		has_access ? find_owner(committed_of(c), s->to->key, target) : nullptr;
	const char *mode = old ? settings_get(&old->files, target)->mode : nullptr;
	const char *owner = old ? pairs_get(&old->file_owners, target) : nullptr;
	struct node *entry =
		node_set(node_make(s->to, "files", NODE_MAP), target, node_new(s->from, NODE_MAP));

	compose_put(entry, "mode", entry, mode ? compose_print(c, "%s", mode) : nullptr);
	if (owner)
		node_set(node_make(s->to, "file_owners", NODE_MAP), target,
			 node_string(c->origin, compose_print(c, "%s", owner)));
	return entry;
}

bool keeping_file(const struct compose_service *s, const char *path, const char *label,
		  const char *target)
{
	struct compose *c = s->compose;
	const struct variable key = { .name = (char *)secret_name(c, label),
				      .kind = VARIABLE_FILE };
	const struct variable *stored = nullptr;
	struct variable *given = nullptr;
	struct node *entry = nullptr;
	int64_t version = 0;

	if (!keeping_has_file(c, path, label))
		return false;
	/* A copied file has its access from the checkout, and an entry of `secrets` states it. */
	entry = add_entry(s, target, !str_starts(label, "secret-"));
	compose_put(entry, "secret", entry, key.name);
	version = secret_pinned(committed_of(c), key.name);
	if (version) {
		compose_put(entry, "version", entry, compose_print(c, "%lld", (long long)version));
		keeping_note(c, compose_relative(c, c->cwd, path));
	}
	stored = variable_find(&c->stored->variables, &key);
	if (stored && !given_find(c, &key)) {
		given = given_add(c, &key, nullptr, nullptr);
		given->digest = xstrdup(stored->digest);
		given->is_kept = true;
	}
	return true;
}

/* --- the files in a directory */

/* Returns the path of a committed file below `target` if it is a key that the checkout lacks, or
 * NULL. `secret rm` gives such a file up. */
static const char *missing_source(const struct compose *c, const struct setting *file,
				  const char *path, const char *target)
{
	const bool is_below =
		file->secret && str_starts(file->key, target) && file->key[strlen(target)] == '/';
	const char *source =
		is_below ? compose_print(c, "%s%s", path, file->key + strlen(target)) : nullptr;
	const char *label = source ? sealing_label(c, source) : nullptr;
	const struct variable *stored = nullptr;

	if (!label || !keeping_has_file(c, source, label))
		return nullptr;
	stored = variable_named(&c->stored->variables, secret_name(c, label));
	if (stored && !stored->is_dropped)
		return source;
	return c->has_own_secret(c->userdata, secret_name(c, label)) ? source : nullptr;
}

static void add_parents(const struct compose_service *s, const char *file, size_t target_length)
{
	for (const char *end = file + target_length; end; end = strchr(end + 1, '/')) {
		const char *parent = compose_print(s->compose, "%.*s", (int)(end - file), file);

		if (!node_get(node_get(s->to, "files"), parent))
			compose_put(add_entry(s, parent, true), "directory", s->from, "true");
	}
}

/* Without `s`, it only finds out whether there is any. */
static bool keep_missing(const struct compose *c, const struct compose_service *s, const char *path,
			 const char *target)
{
	const struct manifest *committed = target ? committed_of(c) : nullptr;
	bool found = false;

	for (size_t i = 0; committed && i < committed->n_services; i++)
		for (size_t j = 0; j < committed->services[i].files.count; j++) {
			const struct setting *file = &committed->services[i].files.items[j];
			const char *source = missing_source(c, file, path, target);

			found |= source != nullptr;
			if (!source || !s)
				continue;
			add_parents(s, file->key, strlen(target));
			keeping_file(s, source, sealing_label(c, source),
				     compose_print(c, "%s", file->key));
		}
	return found;
}

bool keeping_has_directory(const struct compose *c, const char *path, const char *target)
{
	return keep_missing(c, nullptr, path, target);
}

void keeping_directory(const struct compose_service *s, const char *path, const char *target)
{
	keep_missing(s->compose, s, path, target);
}
