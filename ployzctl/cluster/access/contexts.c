/* `ployzctl context add`, `ls`, `use` and `rm`: the clusters that a workstation knows. */
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/core/context.h"

struct context_options {
	char *operator_, *namespaces, *from;
	char **ssh;
};

static void print_json(const char *name, const struct context *context, bool current)
{
	json_t *hosts = json_array();

	for (char **host = context->hosts; host && *host; host++)
		json_array_append_new(hosts, json_utf8(*host));
	session_json_value(json_pack(
		"{s:o, s:b, s:o*, s:o}", "name", json_utf8(name), "current", current, "operator",
		context->operator_ ? json_utf8(context->operator_) : NULL, "hosts", hosts));
}

/* --- add */

static const struct config_row add_rows[] = {
	{ "operator", CONFIG_STRING, offsetof(struct context_options, operator_), NULL, "NAME",
	  "name of the new operator; by default, made from your user and host names", 0, 0 },
	{ "namespaces", CONFIG_STRING, offsetof(struct context_options, namespaces), NULL, "LIST",
	  "limit the new operator to these comma-separated namespaces", 0, 0 },
	{ "from", CONFIG_STRING, offsetof(struct context_options, from), NULL, "FILE",
	  "use the operator in this file from `operator add`; the ssh account needs no privilege\n"
	  "The account may be limited to the command ployzctl `context serve`.",
	  0, 0 },
	{ "ssh-option", CONFIG_STRV, offsetof(struct context_options, ssh), NULL, "OPTION",
	  "pass this option to ssh with -o; may be repeated\n"
	  "It overrides the options of ployzctl, which set time limits of 10 seconds and "
	  "turn off forwarding. An option such as `ControlPath=none`, which begins with "
	  "`Control`, ends the reuse of connections.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_context_add = { add_rows, sizeof(struct context_options), NULL };

int contexts_check_ssh_options(char *const *options, struct failure *failure)
{
	for (char *const *option = options; option && *option; option++)
		if (!**option || strpbrk(*option, "#\n"))
			return failure_set(failure, FAILURE_INVALID, "set it in ~/.ssh/config",
					   "cannot store ssh option '%s': it is empty, or contains "
					   "a '#' or a line break",
					   *option);
	return 0;
}

static int check_add(const char *name, const struct context_options *options,
		     struct failure *failure)
{
	const char *invalid = !name_valid(name) ? name : options->operator_;

	if (invalid && !name_valid(invalid))
		return failure_set(
			failure, FAILURE_INVALID,
			"use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
			"cannot add the context: '%s' is not a valid name", invalid);
	if (streq(name, CONTEXT_DEFAULT) || context_exists(name))
		return failure_set(
			failure, FAILURE_INVALID,
			"choose another name, or remove it with `ployzctl context rm NAME`",
			"cannot add context %s: it exists", name);
	if (options->from && (options->operator_ || options->namespaces))
		return failure_set(failure, FAILURE_INVALID, "omit --operator and --namespaces",
				   "cannot add context %s: --from names an operator that exists",
				   name);
	return contexts_check_ssh_options(options->ssh, failure);
}

/* Takes the key and the passwords; the addresses in the file are those of another computer. */
static int take_operator(const char *path, struct context *context, struct failure *failure)
{
	_cleanup_(context_clear) struct context from = { 0 };
	int r = context_read(&from, path, failure);
	_cleanup_free_ char *key = from.signing_key ? signature_public_key(from.signing_key) : NULL;

	if (r == 0)
		r = context_check_filled(&from, path, failure);
	if (r == -EINVAL && failure->hint)
		return -EINVAL;
	if (r < 0 || !key || !from.operator_ || !name_valid(from.operator_))
		return failure_set(failure, FAILURE_INVALID,
				   "pass a file that `ployzctl operator add NAME` has written",
				   "cannot read an operator from %s: %s", path,
				   r == -EINVAL ? "a line does not have the form `key = value`"
				   : r < 0 ? strerror(-r)
					   : "it has no valid `operator` and `signing-key` lines");
	context->operator_ = steal(from.operator_);
	context->signing_key = steal(from.signing_key);
	context->sign_in = steal(from.sign_in);
	context->logins = steal(from.logins);
	if (from.machine && from.user && from.password)
		strv_push(&context->logins,
			  xasprintf("%s %s %s", from.machine, from.user, from.password));
	return 0;
}

/* Saves the context if the cluster knows its key. Returns 0, or an exit code after printing an
 * error. */
static int verify_and_save(struct ployzctl *ctl, const char *name)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct context saved = ctl->context; /* without what the connection adds */
	_cleanup_free_ char *key = signature_public_key(saved.signing_key);
	const struct operator_record *record;
	int code = session_connect(ctl);

	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	record = keyring_operator(&keyring, saved.operator_);
	if (!record || !streq(operator_key(record), key))
		return session_refuse(
			FAILURE_REFUSED, "get a new file from `ployzctl operator add NAME`",
			"cannot add context %s: the cluster has no operator %s with this key", name,
			saved.operator_);
	return context_save(name, &saved, &failure) < 0 ? session_report(&failure) : 0;
}

int verb_context_add(struct ployzctl *ctl, const struct command *command)
{
	struct context_options *options = command->options;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = NULL;
	struct context *context = &ctl->context;
	int code = EXIT_DONE;

	if (check_add(command->words[0], options, &failure) < 0)
		return session_report(&failure);
	context->hosts = strv_copy(command->words + 1);
	context->ssh_options = steal(options->ssh);
	context->operator_ = steal(options->operator_);
	if (options->from
		    ? take_operator(options->from, context, &failure) < 0
		    : tunnel_enrol(command->words[0], context, options->namespaces, &failure) < 0)
		return session_report(&failure);
	code = options->from ? verify_and_save(ctl, command->words[0]) : 0;
	if (code)
		return code;
	if (ctl->options.json) {
		print_json(command->words[0], context, false);
		return EXIT_DONE;
	}
	path = context_path(command->words[0]);
	terminal_line(stdout, "context %s added, as operator %s", command->words[0],
		      context->operator_);
	terminal_line(stdout, "  key  %s", path);
	terminal_line(stdout, "  use  ployzctl context use %s", command->words[0]);
	return EXIT_DONE;
}

/* --- ls, use and rm */

int verb_context_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	static const char *const heading[] = { "CONTEXT", "CURRENT", "OPERATOR", "HOSTS", NULL };
	_cleanup_(strv_freep) char **names = context_names();
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(table_clear) struct table table = { 0 };
	_cleanup_free_ char *chosen = NULL;
	const char *current = getenv("PLOYZ_CONTEXT");
	int code = EXIT_DONE;

	if (context_current(&chosen, &failure) < 0)
		code = session_report(&failure);
	if (!current || !*current)
		current = chosen ?: CONTEXT_DEFAULT;
	strv_push_unique(&names, xstrdup(CONTEXT_DEFAULT));
	table_init(&table, heading);
	for (char **name = names; *name; name++) {
		_cleanup_(context_clear) struct context context = { 0 };
		_cleanup_free_ char *path = context_path(*name), *hosts = NULL;
		int r = context_read(&context, path, &failure);

		if (r < 0 && r != -ENOENT)
			code = session_report(&failure);
		hosts = context.hosts ? strv_join(context.hosts, " ")
				      : xstrdup(r == -ENOENT ? "this machine" : context.bus);
		if (ctl->options.json)
			print_json(*name, &context, streq(*name, current));
		else
			table_row(&table, *name, streq(*name, current) ? "*" : NULL,
				  context.operator_, hosts);
	}
	if (!ctl->options.json)
		table_print(&table);
	return code;
}

static int refuse_unknown(const char *verb, const char *name)
{
	return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl context ls`",
			      "cannot %s context %s: no context is saved under this name", verb,
			      name);
}

void contexts_warn_overridden(void)
{
	static const char *const variables[] = { "PLOYZ_CONTEXT", "PLOYZ_DIR" };

	for (size_t i = 0; i < ARRAY_SIZE(variables); i++)
		if (*(getenv(variables[i]) ?: ""))
			terminal_line(stderr, "warning: %s overrides this choice; run `unset %s`",
				      variables[i], variables[i]);
}

int verb_context_use(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!context_exists(command->words[0]) && !streq(command->words[0], CONTEXT_DEFAULT))
		return refuse_unknown("use", command->words[0]);
	if (context_use(context_exists(command->words[0]) ? command->words[0] : NULL, &failure) < 0)
		return session_report(&failure);
	if (ctl->options.json)
		session_json_value(json_pack("{s:o, s:b}", "name", json_utf8(command->words[0]),
					     "current", 1));
	else
		terminal_line(stdout, "using context %s", command->words[0]);
	contexts_warn_overridden();
	return EXIT_DONE;
}

static int remove_context(struct ployzctl *ctl, const char *name)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = context_path(name), *current = NULL;
	_cleanup_free_ char *note = xasprintf("%s" CONTEXT_LAST_HOST, path);
	/* A damaged file is removed too. */
	bool readable = context_read(&ctl->context, path, &failure) == 0;

	if (context_current(&current, &failure) < 0 ||
	    (streq(current, name) && context_use(NULL, &failure) < 0))
		return session_report(&failure);
	if ((unlink(note) < 0 && errno != ENOENT) || unlink(path) < 0)
		return session_refuse(FAILURE_FAILED, failure_write_hint(-errno),
				      "cannot remove %s: %s", path, strerror(errno));
	if (ctl->options.json) {
		print_json(name, &ctl->context, false);
		return EXIT_DONE;
	}
	terminal_line(stdout, "context %s removed", name);
	if (readable && ctl->context.operator_)
		terminal_line(stdout,
			      "  to revoke its key, run `ployzctl operator rm %s` in that cluster",
			      ctl->context.operator_);
	return EXIT_DONE;
}

int verb_context_rm(struct ployzctl *ctl, const struct command *command)
{
	const char *name = command->words[0];
	int code = EXIT_DONE;

	if (!context_exists(name))
		return refuse_unknown("remove", name);
	if (!session_confirm(ctl->options.yes, "Remove the context and its private key?",
			     "remove the context", &code))
		return code;
	return remove_context(ctl, name);
}
