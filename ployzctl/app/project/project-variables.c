/* Compares the variables of a project with those of its namespace, and stores them. */
#include "ployzctl/app/project/project.h"

#include "ployzctl/client/compose/keeping.h"

/* Each other deploy or `secret set` that stores variables at the same moment costs one attempt. */
constexpr int ATTEMPTS = 8;

static int64_t revision_of(const struct head *head)
{
	return head ? head->revision : 0;
}

int project_variables_check_read(const struct project *project, struct secret_reader *reader)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = nullptr;

	if (!failure_is_set(&reader->failure) || reader_only_plans(reader->ctl, &reader->failure))
		return reader->ctl->ended ? await_report(reader->ctl, &failure) : 0;
	if (reader->failure.cause == CAUSE_UNAUTHORISED || !reader->is_read)
		return await_report(reader->ctl, &reader->failure);
	if (project->compose.options->accepts_variables ||
	    reader->ctl->verb->effect == VERB_READS || reader->ctl->options.dry_run) {
		terminal_line(stderr, "warning: the stored variables are not used: %s",
			      reader->failure.message);
		failure_clear(&reader->failure);
		return 0;
	}
	hint = xasprintf("%s, or add --accept-variables to do without them",
			 reader->failure.hint ?: "repeat the command");
	return session_refuse(reader->failure.code, hint,
			      "cannot read the variables of namespace %s: %s", reader->ns,
			      reader->failure.message);
}

/* --- before the plan */

static void print_kept(const struct compose *c)
{
	_cleanup_(strv_freep) char **names = nullptr;
	_cleanup_free_ char *list = nullptr;

	for (size_t i = 0; i < c->given.count; i++) {
		const struct variable *variable = &c->given.items[i];

		if (variable->is_kept && variable->kind != VARIABLE_FILE &&
		    !node_get(c->usage.notes, variable->file ?: ""))
			strv_push_unique(&names, xstrdup(variable->name));
	}
	strv_sort(names);
	NODE_EACH (note, c->usage.notes)
		strv_push_unique(&names, xstrdup(note->key));
	list = strv_join(names, ", ");
	if (names)
		terminal_line(stderr, "kept from namespace %s: %s", c->ns, list);
}

/* An own value of a branch may have replaced the text with an unknown variable. */
static int check_unknown(const struct project *project)
{
	_cleanup_(places_clear) struct places places = places_list(&project->values);

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];
		const bool is_made = !place->setting || !place->setting->secret ||
				     map_get(&project->values.made, place->setting->secret);
		const char *text = is_made ? place_text(&project->values, place) : nullptr;
		const char *name = text ? strstr(text, VARIABLE_UNKNOWN) : nullptr;

		if (!name)
			continue;
		name += strlen(VARIABLE_UNKNOWN);
		return session_refuse(FAILURE_INVALID, KEEPING_NEXT_ONCE,
				      "cannot keep variable %.*s for `%s`: " KEEPING_UNKNOWN,
				      (int)strcspn(name, VARIABLE_UNKNOWN_END), name, place->name);
	}
	return 0;
}

static char *label_of(const struct variable *variable)
{
	return xasprintf("%s%s", variable->kind == VARIABLE_FILE ? "secret " : "", variable->name);
}

static int refuse_returning(const struct project *project, const struct stored_variables *stored,
			    int64_t revision)
{
	const struct compose *c = &project->compose;
	_cleanup_(strv_freep) char **names = nullptr;
	_cleanup_free_ char *list = nullptr;

	for (size_t i = 0; !c->options->accepts_variables && i < c->given.count; i++)
		if (stored_judge(stored, &c->given.items[i], revision) == VARIABLE_RETURNS)
			strv_push_unique(&names, label_of(&c->given.items[i]));
	if (!names)
		return 0;
	strv_sort(names);
	list = strv_join(names, ", ");
	return session_refuse(
		FAILURE_REFUSED,
		"if your copy is old, update it, or delete it to use the namespace's "
		"values; to return on purpose, add --accept-variables",
		"cannot deploy namespace %s: %s would return to a value that has been "
		"replaced",
		c->ns, list);
}

int project_variables_check(struct project *project)
{
	struct compose *c = &project->compose;

	if (!c->stored)
		return 0;
	stored_conceal(&c->given, &project->own, &project->values);
	print_kept(c);
	if (c->stored->is_unread && reader_only_plans(project->ctl, &project->reader.failure))
		return 0;
	return check_unknown(project)
		       ?: refuse_returning(project, c->stored, revision_of(project->head));
}

/* --- the question */

char **project_variables_changed(const struct project *project)
{
	const struct compose *c = &project->compose;
	const int64_t revision = revision_of(project->head);
	const bool asks = c->stored && project->head && project->head->n_services &&
			  !c->options->accepts_variables && session_can_ask();
	char **names = nullptr;

	for (size_t i = 0; asks && i < c->given.count; i++) {
		const struct variable *given = &c->given.items[i];
		const bool has_effect =
			given->services || given->is_readable || given->kind == VARIABLE_FILE;

		/* A release that the command line names is meant. */
		if (has_effect && stored_judge(c->stored, given, revision) != VARIABLE_SAME &&
		    !(given->is_of_shell &&
		      stored_is_release(c->stored, given->name, given->is_readable, revision)))
			strv_push_unique(&names, label_of(given));
	}
	/* An old file may lack a line that a colleague has added. */
	for (size_t i = 0; asks && i < c->stored->variables.count; i++) {
		const struct variable *line = &c->stored->variables.items[i];

		if (line->kind == VARIABLE_PASSED && line->services &&
		    strv_contains(c->env_files, line->file ?: "") &&
		    !variable_named(&c->given, line->name))
			strv_push_unique(&names, xasprintf("%s (removed)", line->name));
	}
	strv_sort(names);
	return names;
}

int project_variables_confirm(const struct project *project, char *const *changed)
{
	_cleanup_free_ char *list = strv_join(changed, ", ");
	_cleanup_free_ char *question =
		xasprintf("Change these variables of namespace %s: %s?", project->compose.ns, list);
	int code = 0;

	session_confirm(!changed || project->ctl->options.yes, question, "change variables", &code);
	return code;
}

/* --- before each attempt */

static bool is_same_selection(const struct selection *a, const struct selection *b)
{
	_cleanup_free_ char *ours = a ? codec_print(&selection_schema, a) : nullptr;
	_cleanup_free_ char *theirs = b ? codec_print(&selection_schema, b) : nullptr;

	return streq(ours, theirs);
}

static bool still_has(const struct stored_variables *stored, const struct variable *kept,
		      int64_t revision)
{
	const struct variable *now = variable_find(&stored->variables, kept);

	if (now && kept->value && !now->value && !now->written)
		return false;
	return stored_judge(stored, kept, revision) == VARIABLE_SAME;
}

/* Another deploy may have committed while this one was building, or was waiting for the lease. */
static int check_again(const struct project *project, const struct stored_variables *stored,
		       int64_t revision)
{
	const struct compose *c = &project->compose;
	const char *changed = nullptr;

	if (c->stored->selection && stored->selection &&
	    !is_same_selection(stored->selection, c->stored->selection) &&
	    !is_same_selection(stored->selection, &c->selection))
		changed = "the files or the profiles";
	for (size_t i = 0; i < c->given.count; i++)
		if (c->given.items[i].is_kept && !still_has(stored, &c->given.items[i], revision))
			changed = c->given.items[i].name;
	if (!changed)
		return refuse_returning(project, stored, revision);
	return session_refuse(FAILURE_STALE, "repeat the command",
			      "cannot keep the variables of namespace %s: another command has "
			      "changed %s",
			      c->ns, changed);
}

/* An edit that this deploy has not seen waits for the next one. */
static void apply_seen_edits(const struct project *project, struct stored_variables *stored,
			     int64_t revision)
{
	const size_t all = stored->n_edits;

	while (stored->n_edits &&
	       stored->edits[stored->n_edits - 1].number > project->compose.stored->applied)
		stored->n_edits--;
	stored_apply_edits(stored, revision);
	stored->n_edits = all;
}

static int store(const struct project *project, struct failure *failure)
{
	const struct compose *c = &project->compose;
	const struct stored_variables given = { .variables = c->given,
						.env_files = c->env_files,
						.selection = (struct selection *)&c->selection };
	_cleanup_(namespace_variables_clear) struct namespace_variables now = {
		.reader = { .ctl = project->ctl, .ns = c->ns }
	};
	_cleanup_(stored_variables_freep) struct stored_variables *edited = nullptr,
								  *next = nullptr;
	int code = namespace_variables_read(&now)
			   ?: project_variables_check_read(project, &now.reader);

	if (code)
		return code;
	edited = codec_copy(&stored_variables_schema, now.stored);
	apply_seen_edits(project, edited, revision_of(now.head));
	code = check_again(project, edited, revision_of(now.head));
	if (code)
		return code;
	next = stored_next(edited, &given, !c->has_env_file || c->options->keeps_variables,
			   revision_of(now.head));
	/* The head of an older version may have another hash for the same manifest. */
	if (now.release) {
		free(now.head->hash);
		now.head->hash = manifest_hash(now.release->manifest);
	}
	return stored_write(&now.reader, now.stored, next, project->manifest,
			    now.head ?: &(const struct head){}, failure);
}

/* Without a record, a later deploy refuses what it cannot know. */
static bool can_do_without(const struct compose *c)
{
	return !c->given.count && !c->stored->version;
}

int project_variables_store(void *userdata)
{
	const struct project *project = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = 0;

	if (!project->compose.stored)
		return 0;
	for (int i = 0; i < ATTEMPTS && (!i || (r < 0 && failure.code == FAILURE_STALE)); i++) {
		failure_clear(&failure);
		r = store(project, &failure);
	}
	if (r >= 0)
		return r;
	if (!failure_is_set(&failure) || !can_do_without(&project->compose))
		return await_report(project->ctl, &failure);
	terminal_line(stderr, "note: the files and the profiles are not recorded: %s",
		      failure.message);
	return 0;
}
