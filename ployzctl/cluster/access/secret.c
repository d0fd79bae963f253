/* `ployzctl secret set`, `ls`, `seal` and `rm`: manage values that only agentd and operators can
 * decrypt. */
#include <errno.h>
#include <unistd.h>

#include "lib/codec/text.h"
#include "lib/model/namespace/branch-env.h"
#include "ployzctl/client/compose/compose.h"
#include "ployzctl/client/secrets/reader.h"
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/cluster/access/variables.h"
#include "ployzctl/core/context.h"

/* --- set */

struct set_options {
	char *file, *in;
	bool raw;
};
#define OPTION_IN                                                                \
	{ "in", CONFIG_STRING, offsetof(struct set_options, in), NULL, "FILE", \
	  "the env file that has the variable, if that is not clear", 0, 0 }
static const struct config_row set_rows[] = {
	{ "file", CONFIG_STRING, offsetof(struct set_options, file), NULL, "FILE",
	  "file with the value (-f); by default, standard input", 0, 0 },
	{ "raw", CONFIG_BOOL, offsetof(struct set_options, raw), NULL, NULL,
	  "keep every byte, also of a single line of text\n"
	  "Otherwise one line is stored as UTF-8, without a byte order mark or line end. UTF-16 "
	  "counts as text only with a byte order mark.",
	  0, 0 },
	OPTION_IN,
	CONFIG_END,
};
static const struct short_option set_shorts[] = { { 'f', "file" }, { 0, NULL } };
const struct verb_options options_secret_set = { set_rows, sizeof(struct set_options), set_shorts };

/* Removes what an editor has added to one line of text. */
static void take_line(struct secret_input *set, const char *from)
{
	char *line = text_line(set->value, set->size);
	size_t length = strcspn(set->value, "\r\n");

	if (line) {
		if (!str_starts(set->value, line))
			terminal_line(
				stderr,
				"note: %s is converted to plain UTF-8; --raw keeps every byte",
				from);
		secret_value_free(set->value, set->size);
		set->value = line;
		set->size = strlen(line);
		return;
	}
	/* This may be a line in an encoding of one byte, such as Windows-1252. */
	if (strlen(set->value) == set->size &&
	    (streq(set->value + length, "\n") || streq(set->value + length, "\r\n"))) {
		set->size = length;
		terminal_line(stderr,
			      "warning: %s is not text in UTF-8, and only its line end is removed; "
			      "save it as UTF-8, or use --raw",
			      from);
	} else if (!text_is_valid(set->value, set->size)) {
		terminal_line(
			stderr,
			"warning: %s is not text in UTF-8, and is stored byte for byte; if it "
			"is text, save it as UTF-8, or else use --raw",
			from);
	}
}

int secret_input_read(struct secret_input *set, const char *file, const char *prompt)
{
	bool standard = !file || streq(file, "-");
	const char *from = standard ? "standard input" : file;
	char *typed;
	int r;

	if (standard && isatty(STDIN_FILENO)) {
		/* getpass reads one line without echoing it. */
		typed = getpass(prompt);
		if (!typed)
			return session_refuse(FAILURE_INVALID, "use --file FILE",
					      "cannot read the value from the terminal: %s",
					      strerror(errno));
		set->size = strlen(typed);
		set->value = xmemdup(typed, set->size);
		explicit_bzero(typed, set->size);
		return 0;
	}
	r = standard ? fd_read(STDIN_FILENO, SECRET_VALUE_MAX, &set->value, &set->size)
		     : file_read(file, SECRET_VALUE_MAX, &set->value, &set->size);
	if (r == -EFBIG)
		return session_refuse(FAILURE_TOO_LARGE, NULL,
				      "cannot store secret %s/%s: %s has more than %d bytes",
				      set->ns, set->name, from, SECRET_VALUE_MAX);
	if (r < 0)
		return session_refuse(FAILURE_INVALID,
				      "use --file FILE, or pipe the value to standard input",
				      "cannot read the value from %s: %s", from, strerror(-r));
	if (!set->raw)
		take_line(set, from);
	if (!set->size)
		return session_refuse(FAILURE_INVALID, NULL,
				      "cannot store secret %s/%s: %s is empty", set->ns, set->name,
				      from);
	return 0;
}

static int print_stored(const struct ployzctl *ctl, const struct secret_stored *stored)
{
	if (ctl->options.json)
		session_json(&secret_stored_schema, stored);
	else if (stored->version)
		terminal_line(
			stdout,
			"secret %s/%s: version %lld stored; it takes effect with the next deploy",
			stored->ns, stored->name, (long long)stored->version);
	else
		terminal_line(stdout, "secret %s/%s removed", stored->ns, stored->name);
	return EXIT_DONE;
}

int secret_input_store(const struct secret_input *set)
{
	_cleanup_(secret_stored_freep) struct secret_stored *stored = NULL;
	const int code = session_open(set->ctl) ?: secret_input_send(set, &stored);

	if (code)
		return code;
	assert(stored);
	return print_stored(set->ctl, stored);
}

/* A variable that the new file lacks keeps its value, because it would get that of the source. */
static int merge_env_file(struct secret_input *set, const char *file)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(reader_clear) struct secret_reader reader = { .ctl = set->ctl, .ns = set->ns };
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 }, earlier = { NULL, 0 };
	const struct plaintext *stored = NULL;
	int code = 0;

	if (dotenv_parse(file, set->value, set->size, &variables, &failure) < 0)
		return session_report(&failure);
	code = session_open(set->ctl);
	stored = code ? NULL : reader_open(&reader, set->name, 0);
	if (failure_is_set(&reader.failure))
		return reader_report(&reader, set->name);
	if (!stored)
		return code;
	/* The new file also replaces a line with an error. */
	dotenv_parse(set->name, stored->text, stored->size, &earlier, &failure);
	branch_env_inherit(&variables, &earlier);
	secret_input_clear(set);
	set->value = dotenv_text(&variables);
	set->size = strlen(set->value);
	if (set->size > (size_t)SECRET_VALUE_MAX)
		return session_refuse(FAILURE_TOO_LARGE, "remove the secret first",
				      "cannot store secret %s/%s: with its earlier variables, it "
				      "has more than %d bytes",
				      set->ns, set->name, SECRET_VALUE_MAX);
	return 0;
}

/* Sets `variable->name` if the word names a variable, and otherwise `target`. */
static int read_target(struct ployzctl *ctl, const struct command *command,
		       struct variable_target *variable, struct target *target)
{
	const struct set_options *options = command->options;
	int code = variable_target_read(variable, ctl, command->words[0]);

	if (code || variable->name)
		return code;
	code = target_argument(command->words[0], TARGET_SECRET, target);
	if (!code && options->in)
		return session_refuse(FAILURE_INVALID, "leave it out",
				      "cannot use --in: %s is a secret, and not a variable",
				      command->words[0]);
	return code;
}

int verb_secret_set(struct ployzctl *ctl, const struct command *command)
{
	const struct set_options *options = command->options;
	_cleanup_(secret_input_clear) struct secret_input set = { .ctl = ctl, .raw = options->raw };
	_cleanup_(target_clear) struct target target = { 0 };
	_cleanup_(variable_target_clear) struct variable_target variable = { 0 };
	int code = read_target(ctl, command, &variable, &target);

	set.ns = variable.name ? variable.ns : target.ns;
	set.name = variable.name ?: target.name;
	if (!code && streq(set.name, SECRET_VARIABLES))
		code = session_refuse(FAILURE_INVALID, "name one variable, as in NS/API_KEY",
				      "cannot store secret %s/%s: it holds the project's variables",
				      set.ns, set.name);
	if (!code)
		code = secret_input_read(&set, options->file, "Value: ");
	if (!code && variable.name)
		return variable_set(&variable, options->in, &set);
	if (!code && streq(set.name, SECRET_BRANCH_ENV))
		code = merge_env_file(&set, options->file ?: "stdin");
	return code ? code : secret_input_store(&set);
}

/* --- ls */

static size_t count_machines(const struct secret_version *version)
{
	size_t count = 0;

	for (size_t i = 0; i < version->n_recipients; i++)
		count += name_valid(version->recipients[i].to);
	return count;
}

static void add_row(struct table *table, const struct secret *secret, const char *label)
{
	const struct secret_version *last = secret_version(secret, 0);
	_cleanup_free_ char *name = xasprintf("%s/%s", secret->ns, label);
	_cleanup_free_ char *version = xasprintf("%lld", (long long)last->version);
	_cleanup_free_ char *oldest = xasprintf("%lld", (long long)secret->versions[0].version);
	_cleanup_free_ char *machines = xasprintf("%zu", count_machines(last));
	_cleanup_free_ char *age = age_of(last->since, time_now_usec());

	table_row(table, name, version, oldest, machines, age, last->operator_);
}

/* Prints the wire object without the sealed value and keys. */
static void print_json(struct secret *secret, const struct variable_rows *rows)
{
	json_t *json = NULL, *variables = NULL;

	for (size_t i = 0; i < secret->n_versions; i++) {
		struct secret_version *version = &secret->versions[i];

		free(steal(version->sealed));
		for (size_t j = 0; j < version->n_recipients; j++)
			free(steal(version->recipients[j].key));
	}
	json = codec_encode(&secret_schema, secret);
	if (rows->count && streq(secret->name, SECRET_VARIABLES))
		json_object_set_new(json, "variables", variables = json_array());
	for (size_t i = 0; variables && i < rows->count; i++)
		json_array_append_new(variables, codec_encode(&variable_row_schema, &rows->items[i]));
	session_json_value(json);
}

static void print_list(const struct ployzctl *ctl, const struct secrets *list, bool registries,
		       const struct variable_rows *rows)
{
	struct secret *const *secrets = list->items;
	const char *const heading[] = { registries ? "REGISTRY" : "SECRET",
					"VERSION",
					"KEPT FROM",
					"MACHINES",
					"AGE",
					"BY",
					NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "KEPT FROM,BY,MACHINES";
	for (size_t i = 0; i < list->count; i++) {
		const char *label = registries ? registry_host(secrets[i]->name) : secrets[i]->name;

		/* Skip secrets without versions; they have been removed. No container gets the
		 * record of uses. */
		if (!label || streq(label, SECRET_USES) || !secrets[i]->n_versions)
			continue;
		if (ctl->options.json)
			print_json(secrets[i], rows);
		else if (!streq(label, SECRET_VARIABLES))
			add_row(&table, secrets[i], label);
	}
	if (!ctl->options.json)
		table_print(&table);
}

/* The namespace's existence is checked only if no secrets were found, because a namespace may have
 * secrets before its first deploy. */
int secret_list(struct ployzctl *ctl, const char *ns, bool registries)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secrets_clear) struct secrets list = { 0 };
	_cleanup_(variable_rows_clear) struct variable_rows rows = { 0 };
	bool has_project = false;
	int code = session_open(ctl);

	if (code)
		return code;
	if (secrets_read(ctl, ns, NULL, &list, &failure) < 0 ||
	    (ns && !list.count && namespace_check(ctl, ns, &failure) < 0))
		return await_report(ctl, &failure);
	for (size_t i = 0; ns && !registries && i < list.count; i++)
		has_project |= list.items[i]->n_versions && secret_is_generated(list.items[i]->name);
	code = has_project ? variable_rows_read(ctl, ns, &rows) : 0;
	print_list(ctl, &list, registries, &rows);
	if (rows.count && !ctl->options.json) {
		terminal_line(stdout, "%s", "");
		variable_rows_print(&rows, ns);
	}
	return code;
}

int verb_secret_ls(struct ployzctl *ctl, const struct command *command)
{
	return secret_list(ctl, command->words[0], false);
}

/* --- seal */

/* Returns 0 if a member can decrypt the latest version, or an exit code after printing an error. */
static int require_readable(const struct keyring *keyring, const char *ns, const char *name)
{
	_cleanup_free_ char *subject = secret_subject(ns, name);
	_cleanup_free_ char *set = secret_set_command(ns, name);
	_cleanup_free_ char *hint = xasprintf("store the value with `%s`", set);
	const struct secret *secret = map_get(&keyring->secrets, subject);
	const struct secret_version *last = secret ? secret_version(secret, 0) : NULL;
	_cleanup_(strv_freep) char **holders = last ? keyring_holders(keyring, last) : NULL;

	return holders ? 0
		       : session_refuse(FAILURE_NOT_FOUND, hint, "cannot seal secret %s/%s: %s", ns,
					name,
					last ? "no member can decrypt it" : "it does not exist");
}

int verb_secret_seal(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(target_clear) struct target target = { 0 };
	int code =
		command->words[0] ? target_argument(command->words[0], TARGET_SECRET, &target) : 0;
	const char *ns = target.ns, *name = target.name;

	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_ALL, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	code = name ? require_readable(&keyring, ns, name) : 0;
	return code ? code : reseal_all(ctl, &keyring, ns, name);
}

/* --- rm */

int secret_delete(struct ployzctl *ctl, const char *ns, const char *name)
{
	_cleanup_free_ char *operator_ = context_user_name();
	const struct secret_ref ref = { (char *)ns, (char *)name, operator_ };
	_cleanup_(secret_stored_freep) struct secret_stored *stored = NULL;
	const int code =
		session_open(ctl) ?: secret_send_change(ctl, SUBJECT_SECRET_RM, &ref, &stored);

	return code ?: print_stored(ctl, stored);
}

static const struct config_row rm_rows[] = { OPTION_YES(""), OPTION_IN, CONFIG_END };
const struct verb_options options_secret_rm = { rm_rows, sizeof(struct set_options), NULL };

static int remove_variable(struct variable_target *variable, const char *file)
{
	_cleanup_free_ char *question =
		xasprintf("Remove variable %s/%s with the next deploy?", variable->ns, variable->name);
	_cleanup_free_ char *what = xasprintf("remove variable %s/%s", variable->ns, variable->name);
	int code = 0;

	if (!session_confirm(variable->namespace.reader.ctl->options.yes, question, what, &code))
		return code;
	return variable_change(variable, file, NULL);
}

int verb_secret_rm(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_free_ char *question = NULL, *what = NULL;
	_cleanup_(target_clear) struct target target = { 0 };
	_cleanup_(variable_target_clear) struct variable_target variable = { 0 };
	int code = read_target(ctl, command, &variable, &target);
	const char *ns = target.ns, *name = target.name;

	if (code)
		return code;
	if (variable.name)
		return remove_variable(&variable, ((const struct set_options *)command->options)->in);
	if (streq(name, SECRET_BRANCH_ENV))
		terminal_line(stderr,
			      "warning: without this secret, the next deploy gives %s the values "
			      "of the project's files",
			      ns);
	question = xasprintf("Remove every version of secret %s/%s? Rollbacks to revisions that "
			     "use it will fail.",
			     ns, name);
	what = xasprintf("remove secret %s/%s", ns, name);
	if (!session_confirm(ctl->options.yes, question, what, &code))
		return code;
	return secret_delete(ctl, ns, name);
}
