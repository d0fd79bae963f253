/* `ployzctl secret set`, `ls` and `rm` for the variables of a Compose project. */
#include "ployzctl/cluster/access/variables.h"

#include <ctype.h>

#include "lib/codec/text.h"

static const struct codec_field variable_row_fields[] = {
	FIELD(struct variable_row, name, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct variable_row, file, CODEC_STRING, .note = "the env file that has it"),
	FIELD(struct variable_row, services, CODEC_STRV, .note = "those that use it"),
	FIELD(struct variable_row, since, CODEC_STRING),
	FIELD_KEY(struct variable_row, operator_, "operator", CODEC_STRING),
	FIELD(struct variable_row, pending, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the next deploy applies its change"),
	FIELD_END,
};
const struct codec_schema variable_row_schema = SCHEMA(variable_row);

static int64_t revision_of(const struct namespace_variables *n)
{
	return n->head ? n->head->revision : 0;
}

/* --- the name */

static bool is_variable_name(const char *name)
{
	for (const char *p = name; *p; p++)
		if (!isalnum((unsigned char)*p) && *p != '_')
			return false;
	return *name && !isdigit((unsigned char)*name);
}

/* A name in lower case is that of a secret, unless only a variable has it. */
int variable_target_read(struct variable_target *target, struct ployzctl *ctl, const char *word)
{
	const char *slash = strchr(word, '/');
	struct namespace_variables *n = &target->namespace;
	const struct secret *secret = nullptr;
	int code = 0;

	if (!slash || !is_variable_name(slash + 1))
		return 0;
	target->ns = xstrndup(word, (size_t)(slash - word));
	n->reader = (struct secret_reader){ .ctl = ctl, .ns = target->ns };
	if (!name_valid(target->ns))
		return 0;
	if (name_valid(slash + 1)) {
		code = session_open(ctl) ?: reader_list(&n->reader);
		secret = code ? nullptr : reader_secret(&n->reader, slash + 1);
		if (code || (secret && secret->n_versions) ||
		    !reader_secret(&n->reader, SECRET_VARIABLES))
			return code;
	}
	code = namespace_variables_read(n);
	if (code)
		return code;
	if (!name_valid(slash + 1) || variable_named(&n->stored->variables, slash + 1))
		target->name = slash + 1;
	return target->name && n->stored->is_unread ? reader_report(&n->reader, SECRET_VARIABLES)
						    : 0;
}

void variable_target_clear(struct variable_target *target)
{
	namespace_variables_clear(&target->namespace);
	free(target->ns);
}

/* --- set and rm */

static int check_file(const struct variable_target *target, const struct stored_variables *stored,
		      const char *file)
{
	const struct variable *first = nullptr;

	if (file && !strv_contains(stored->env_files, file)) {
		_cleanup_free_ char *files = strv_join(stored->env_files, ", ");

		return session_refuse(FAILURE_NOT_FOUND, "deploy the project with that file first",
				      "cannot use --in %s: the env files of namespace %s are: %s",
				      file, target->ns, stored->env_files ? files : "none");
	}
	for (size_t i = 0; !file && i < stored->variables.count; i++) {
		const struct variable *other = &stored->variables.items[i];
		_cleanup_free_ char *hint = nullptr;

		if (!streq(other->name, target->name) || !other->services)
			continue;
		first = first ?: other;
		if (!variable_differs(first, other))
			continue;
		hint = other->file || first->file
			       ? xasprintf("name its file, as in `--in %s`",
					   other->file ?: first->file)
			       : xstrdup("deploy once with the .env and the env files");
		return session_refuse(FAILURE_INVALID, hint,
				      "cannot change variable %s/%s: it has different values in "
				      "different places",
				      target->ns, target->name);
	}
	return 0;
}

static int report(const struct variable_target *target, const char *value, int64_t version)
{
	const struct secret_stored stored = { target->ns, SECRET_VARIABLES, version, 0 };

	if (target->namespace.reader.ctl->options.json)
		session_json(&secret_stored_schema, &stored);
	else
		terminal_line(stdout, "variable %s/%s %s; that takes effect with the next deploy",
			      target->ns, target->name, value ? "stored" : "removed");
	return EXIT_DONE;
}

/* The own values of a branch precede its files, so they are kept apart. */
static int change_own(struct variable_target *target, const char *value)
{
	const struct own_values *own = &target->namespace.own;
	_cleanup_(secret_input_clear) struct secret_input input = { .ctl = own->reader->ctl,
								    .ns = target->ns,
								    .name = SECRET_BRANCH_ENV };
	_cleanup_(secret_stored_freep) struct secret_stored *stored = nullptr;
	_cleanup_(pairs_free) struct pairs variables = {};
	int code = 0;

	for (size_t i = 0; i < own->sealed.count; i++)
		if (!streq(own->sealed.items[i].key, target->name))
			pairs_add(&variables, own->sealed.items[i].key, own->sealed.items[i].value);
	if (value)
		pairs_add(&variables, target->name, value);
	input.value = variables.count ? dotenv_text(&variables) : xstrdup("\n");
	input.size = strlen(input.value);
	code = secret_input_send(&input, &stored);
	return code ?: report(target, value, stored->version);
}

static void warn_if_unused(const struct variable_target *target,
			   const struct stored_variables *stored, const char *file)
{
	if (!file && !variable_named(&stored->variables, target->name) &&
	    !strv_contains(stored->env_files, VARIABLE_MAIN_FILE))
		terminal_line(
			stderr,
			"note: variable %s is new, and has an effect only where the Compose file "
			"has ${%s}%s",
			target->name, target->name,
			stored->env_files ? "; for a line of an env file, add --in" : "");
}

int variable_change(struct variable_target *target, const char *file, const char *value)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct namespace_variables *n = &target->namespace;
	const int64_t version = version_next(reader_secret(&n->reader, SECRET_VARIABLES), 0, 0);
	_cleanup_(stored_variables_freep) struct stored_variables *edited =
		codec_copy(&stored_variables_schema, n->stored);
	_cleanup_(stored_variables_freep) struct stored_variables *next =
		codec_copy(&stored_variables_schema, n->stored);
	const struct manifest *manifest =
		n->release && n->release->manifest->n_services ? n->release->manifest : nullptr;
	_cleanup_free_ char *hint = xasprintf("run `ployzctl secret ls %s`", target->ns);
	int code = 0;

	stored_apply_edits(edited, revision_of(n));
	if (value ? !n->own.is_unbranched && !file : !!pairs_get(&n->own.sealed, target->name))
		return change_own(target, value);
	if (!value && !variable_named(&edited->variables, target->name))
		return session_refuse(FAILURE_NOT_FOUND, hint,
				      "cannot remove variable %s/%s: it does not exist", target->ns,
				      target->name);
	code = check_file(target, edited, file);
	if (code)
		return code;
	*array_add(next->edits, next->n_edits) =
		(struct variable_edit){ xstrdup(target->name), xstrdup(file), xstrdup(value),
					.number = version };
	if (stored_write(&n->reader, n->stored, next, manifest, nullptr, &failure) < 0)
		return await_report(n->reader.ctl, &failure);
	warn_if_unused(target, edited, file);
	return report(target, value, version);
}

int variable_set(struct variable_target *target, const char *file, const struct secret_input *input)
{
	if (strlen(input->value) == input->size && text_is_valid(input->value, input->size))
		return variable_change(target, file, input->value);
	return session_refuse(FAILURE_INVALID, "save it as UTF-8",
			      "cannot store variable %s/%s: its value is not text in UTF-8",
			      target->ns, target->name);
}

/* --- ls */

void variable_rows_clear(struct variable_rows *rows)
{
	for (size_t i = 0; i < rows->count; i++)
		codec_clear(&variable_row_schema, &rows->items[i]);
	free(rows->items);
}

static bool is_pending(const struct stored_variables *stored, const char *name)
{
	for (size_t i = 0; i < stored->n_edits; i++)
		if (streq(stored->edits[i].name, name))
			return true;
	return false;
}

/* The places of a variable that have one value share a row. */
static void add_row(struct variable_rows *rows, const struct stored_variables *stored,
		    const struct variable *variable, const struct namespace_variables *n)
{
	const struct secret *own = pairs_get(&n->own.sealed, variable->name)
					   ? reader_secret(n->own.reader, SECRET_BRANCH_ENV)
					   : nullptr;
	const bool is_first =
		!variable_differs(variable_named(&stored->variables, variable->name), variable);
	struct variable_row *row = nullptr;

	for (size_t i = 0; is_first && !row && i < rows->count; i++)
		if (streq(rows->items[i].name, variable->name))
			row = &rows->items[i];
	if (!row) {
		row = array_add(rows->items, rows->count);
		*row = (struct variable_row){
			.name = xstrdup(variable->name),
			.file = xstrdup(variable->file),
			.since =
				xstrdup(own ? secret_version(own, 0)->since : variable->changed_at),
			.operator_ = xstrdup(own ? secret_version(own, 0)->operator_
						 : variable->changed_by),
			.pending = is_pending(stored, variable->name),
		};
	}
	for (char **service = variable->services; service && *service; service++)
		strv_push_unique(&row->services, xstrdup(*service));
	strv_sort(row->services);
}

static int by_name(const void *a, const void *b)
{
	const struct variable_row *x = a, *y = b;

	return strcmp(x->name, y->name) ?: strcmp(x->file ?: "", y->file ?: "");
}

int variable_rows_read(struct ployzctl *ctl, const char *ns, struct variable_rows *rows)
{
	_cleanup_(namespace_variables_clear) struct namespace_variables n = {
		.reader = { .ctl = ctl, .ns = ns }
	};
	const int code = namespace_variables_read(&n);

	if (code)
		return code;
	if (n.stored->is_unread && !reader_only_plans(ctl, &n.reader.failure))
		return reader_report(&n.reader, SECRET_VARIABLES);
	stored_apply_edits(n.stored, revision_of(&n));
	for (size_t i = 0; i < n.own.sealed.count; i++)
		if (!variable_named(&n.stored->variables, n.own.sealed.items[i].key))
			variable_add(&n.stored->variables,
				     &(struct variable){ .name = n.own.sealed.items[i].key });
	for (size_t i = 0; i < n.stored->variables.count; i++) {
		const struct variable *variable = &n.stored->variables.items[i];

		/* A recovered line with variables is an entry of the Compose file. */
		if (variable->kind != VARIABLE_FILE && !variable->is_dropped &&
		    !(variable->service && variable->written))
			add_row(rows, n.stored, variable, &n);
	}
	if (rows->count)
		qsort(rows->items, rows->count, sizeof(*rows->items), by_name);
	return 0;
}

void variable_rows_print(const struct variable_rows *rows, const char *ns)
{
	const char *const heading[] = { "VARIABLE", "FILE", "SERVICES", "AGE", "BY", nullptr };
	_cleanup_(table_clear) struct table table = {};

	table_init(&table, heading);
	table.optional = "FILE";
	for (size_t i = 0; i < rows->count; i++) {
		const struct variable_row *row = &rows->items[i];
		_cleanup_free_ char *name =
			xasprintf("%s/%s%s", ns, row->name, row->pending ? " (next deploy)" : "");
		_cleanup_free_ char *services = strv_join(row->services, ",");
		_cleanup_free_ char *age =
			row->since ? age_of(row->since, time_now_usec()) : nullptr;

		table_row(&table, name, row->file, row->services ? services : nullptr, age,
			  row->operator_);
	}
	table_print(&table);
}
