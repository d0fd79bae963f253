/* Chooses the Compose files and the profiles. Each checkout has its own `.env` and override file,
 * so the choice of the last deploy holds until a command names another. */
#include "ployzctl/client/compose/keeping.h"

enum selection_choice selection_choose(const struct selection_facts *facts)
{
	if (facts->source == SELECTION_NAMED || facts->is_equal)
		return SELECTION_TAKES_OWN;
	if (facts->source == SELECTION_ENV_FILE)
		return SELECTION_IS_REFUSED;
	/* With the same number of files, one has another of the usual names. */
	if (facts->was_searched)
		return facts->has_equal_count ? SELECTION_TAKES_OWN : SELECTION_IS_REFUSED;
	return facts->is_present ? SELECTION_TAKES_STORED : SELECTION_IS_REFUSED;
}

static const struct selection *stored_of(const struct compose *c)
{
	return c->stored ? c->stored->selection : nullptr;
}

/* Returns the options that name these words. */
static const char *options_text(const struct compose *c, const char *option, char *const *words)
{
	const char *text = "";

	for (; words && *words; words++) {
		_cleanup_free_ char *word = str_quote(*words);

		text = compose_print(c, "%s%s%s %s", text, *text ? " " : "", option, word);
	}
	return text;
}

/* --- files */

static char **relative_names(const struct compose *c, const char *directory,
			     const struct node *files)
{
	char **names = nullptr;

	NODE_EACH (file, files)
		strv_push(&names, xstrdup(compose_relative(c, directory, file->text)));
	return names;
}

static const char *files_text(const struct compose *c, const struct node *files)
{
	_cleanup_(strv_freep) char **names = relative_names(c, c->cwd, files);

	return options_text(c, "-f", names);
}

/* `directory` has the first of the files that Compose would read. */
static struct node *stored_files(const struct compose *c, const char *directory,
				 struct selection_facts *facts)
{
	const struct selection *stored = stored_of(c);
	const char *below = compose_path(c, directory, stored->directory ?: ".");
	struct node *files = node_new(c->origin, NODE_LIST);

	if (compose_is_file(c, compose_path(c, below, stored->files[0])))
		directory = below;
	facts->is_present = true;
	for (char **name = stored->files; *name; name++) {
		const char *path = compose_path(c, directory, *name);

		facts->is_present &= compose_is_file(c, path);
		node_add(files, node_string(files, path));
	}
	return files;
}

static void record_files(struct compose *c, const struct node *files, bool is_searched)
{
	const char *directory = compose_path(c, files->items[0]->text, "..");
	const char *below = compose_relative(c, c->cwd, directory);

	codec_clear(&selection_schema, &c->selection);
	c->selection.files = relative_names(c, directory, files);
	c->selection.directory = *below == '.' ? nullptr : xstrdup(below);
	c->selection.is_searched = is_searched;
}

struct node *selection_files(struct compose *c, struct node *files, enum selection_source source)
{
	const struct selection *stored = stored_of(c);
	struct selection_facts facts = { .source = source };
	struct node *theirs = nullptr;
	enum selection_choice choice = SELECTION_TAKES_OWN;

	if (files->count)
		record_files(c, files, source == SELECTION_DEFAULT);
	if (!stored || !files->count)
		return files;
	theirs = stored_files(c, compose_path(c, files->items[0]->text, ".."), &facts);
	facts.is_equal = streq(files_text(c, files), files_text(c, theirs));
	facts.was_searched = stored->is_searched;
	facts.has_equal_count = files->count == theirs->count;
	choice = selection_choose(&facts);
	if (choice == SELECTION_IS_REFUSED && facts.is_present)
		compose_error(
			c, c->origin,
			"cannot choose the Compose files: this checkout selects others than "
			"the last deploy; add `%s` for those of that deploy, or `%s` for these",
			files_text(c, theirs), files_text(c, files));
	else if (choice == SELECTION_IS_REFUSED)
		compose_error(
			c, c->origin,
			"cannot choose the Compose files: the last deploy has used `%s`, and "
			"this checkout lacks one of them; restore it, or add `%s` to do without",
			files_text(c, theirs), files_text(c, files));
	/* How the files were chosen stays too, so that a later override file changes nothing. */
	if (choice == SELECTION_TAKES_STORED || (facts.is_equal && source != SELECTION_NAMED)) {
		codec_clear(&selection_schema, &c->selection);
		codec_copy_into(&selection_schema, &c->selection, stored);
	}
	if (choice != SELECTION_TAKES_STORED)
		return files;
	keeping_note(c, files_text(c, theirs));
	return theirs;
}

/* --- profiles */

static const char *profiles_text(const struct compose *c, char *const *profiles)
{
	return profiles ? options_text(c, "--profile", profiles) : "--profile ''";
}

char *const *selection_profiles(struct compose *c, char *const *profiles,
				enum selection_source source)
{
	const struct selection *stored = stored_of(c);
	char ***own = &c->selection.profiles;
	struct selection_facts facts = { .source = source, .is_present = true };

	strv_free(steal(*own));
	for (; profiles && *profiles; profiles++)
		if (**profiles)
			strv_push_unique(own, xstrdup(*profiles));
	strv_sort(*own);
	facts.is_equal =
		!stored || streq(profiles_text(c, *own), profiles_text(c, stored->profiles));
	switch (selection_choose(&facts)) {
	case SELECTION_IS_REFUSED:
		compose_error(
			c, c->origin,
			"cannot choose the profiles: COMPOSE_PROFILES in the env file selects "
			"others than the last deploy; add `%s` for those of that deploy, or "
			"`%s` for these",
			profiles_text(c, stored->profiles), profiles_text(c, *own));
		break;
	case SELECTION_TAKES_STORED:
		strv_free(*own);
		*own = strv_copy(stored->profiles);
		keeping_note(c, profiles_text(c, *own));
		break;
	case SELECTION_TAKES_OWN:
		break;
	}
	return *own;
}

/* --- without a stored selection */

static const struct node *find_service(const struct compose *c, const struct node *services,
				       const char *name)
{
	NODE_EACH (service, services)
		if (streq(compose_name(c, service->key), name))
			return service;
	return nullptr;
}

void selection_check(struct compose *c, const struct node *services, bool names_files,
		     bool names_profiles)
{
	const bool is_unknown = c->stored && !stored_of(c) && !c->has_env_file;
	const struct manifest *committed = is_unknown ? c->get_committed(c->userdata) : nullptr;

	for (size_t i = 0; committed && i < committed->n_services; i++) {
		const char *name = committed->services[i].name;
		const struct node *service = find_service(c, services, name);

		if (service && service->tag == NODE_RESET && !names_profiles)
			compose_error(
				c, service,
				"cannot remove service %s: the profiles of the last deploy are "
				"not known, and there is no .env; add `--profile %s` to keep "
				"it, or `--profile ''` to remove it",
				name, node_get(service, "profiles")->items[0]->text);
		/* A key that only reads cannot know the selection, and removes nothing. */
		else if (!service && !names_files && !c->stored->is_unread)
			compose_error(
				c, c->origin,
				"cannot remove service %s: the files of the last deploy are not "
				"known, and there is no .env; name each file with -f, as in `%s`",
				name, options_text(c, "-f", c->selection.files));
	}
}
