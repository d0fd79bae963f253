/* `ployzctl operator add`, `ls` and `rm`: manage operators and their scopes. */
#include <unistd.h>

#include "lib/model/cluster/schedule.h"
#include "lib/model/recovery/offsite.h"
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/creators.h"

struct operator_options {
	char *namespaces, *branch_from;
	bool system, cluster, read_only;
	char *key;
	char *context;
};
struct operator_task {
	struct ployzctl *ctl;
	const struct operator_options *options;
	const char *name;
	char *private_key; /* newly generated; NULL if the operator has a key or --key is given */
	char *path;	   /* path of the new context file */
	struct keyring keyring;
	bool no_password; /* every bus will accept the new key */
};

static void operator_task_clear(struct operator_task *task)
{
	signature_key_free(task->private_key);
	free(task->path);
	keyring_clear(&task->keyring);
}

/* --- add */

static const struct config_row add_rows[] = {
	{ "namespaces", CONFIG_STRING, offsetof(struct operator_options, namespaces), NULL, "LIST",
	  "comma-separated namespaces or patterns, such as 'pr-*', that the operator may deploy "
	  "to; '*' for all except system\n"
	  "The operator may also read their manifests and output. No pattern matches "
	  "`system`.",
	  0, 0 },
	{ "read-only", CONFIG_BOOL, offsetof(struct operator_options, read_only), NULL, NULL,
	  "allow only reading state, plans and logs; by default, of all namespaces except system",
	  0, 0 },
	{ "branch-from", CONFIG_STRING, offsetof(struct operator_options, branch_from), NULL,
	  "LIST",
	  "allow branches of these namespaces, which disclose their data and secrets\n"
	  "The list may have patterns. A branch also freezes the writers of its source "
	  "while it copies their volumes.",
	  0, 0 },
	{ "system", CONFIG_BOOL, offsetof(struct operator_options, system), NULL, NULL,
	  "allow deploys to namespace system, whose containers may have every privilege\n"
	  "With `--cluster`, the operator may also give privileges to other namespaces.",
	  0, 0 },
	{ "cluster", CONFIG_BOOL, offsetof(struct operator_options, cluster), NULL, NULL,
	  "allow changes to the store, machines, regions, policies and other operators", 0, 0 },
	{ "key", CONFIG_STRING, offsetof(struct operator_options, key), NULL, "KEY",
	  "the operator's ed25519 public key; by default, a key is generated for a new operator\n"
	  "The key has 64 hex digits. No context is written.",
	  0, 0 },
	{ "file", CONFIG_STRING, offsetof(struct operator_options, context), NULL, "FILE",
	  "file for the new operator's context; by default, NAME.conf", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_operator_add = { add_rows, sizeof(struct operator_options),
						   NULL };

/* Returns a complete context that reaches the cluster in the same way as this session. */
static char *new_context(const struct operator_task *task)
{
	const struct ployzctl *ctl = task->ctl;
	const struct context *own = &ctl->context;
	_cleanup_(strv_freep) char **logins =
		ctl->tunnel && !task->no_password ? tunnel_logins(ctl) : NULL;
	struct context context = { .hosts = own->hosts,
				   .logins = logins,
				   .operator_ = (char *)task->name,
				   .signing_key = task->private_key,
				   .sign_in = task->no_password ? CONTEXT_BY_KEY : NULL };

	if (!ctl->tunnel) {
		context.network = own->network;
		context.bus = ctl->options.bus ?: own->bus ?: (char *)SESSION_BUS;
		context.machine = (char *)ctl->machine;
	}
	if (!ctl->tunnel && !task->no_password) {
		context.user = own->user ?: (char *)"";
		context.password = own->password ?: (char *)"";
	}
	return context_text(&context);
}

static int write_context(struct operator_task *task)
{
	_cleanup_(signature_key_freep) char *text = new_context(task);
	int r = access(task->path, F_OK) == 0
			? -EEXIST
			: file_write_atomic(task->path, text, strlen(text), 0600);

	if (r == 0)
		return EXIT_DONE;
	return session_refuse(FAILURE_FAILED, "choose another path with --file",
			      "cannot write the context of operator %s: %s", task->name,
			      strerror(-r));
}

/* `operator ls` shows a machine's operator under the machine's name, so the user may have meant
 * that one. */
static void warn_of_machine(const struct ployzctl *ctl, const char *name)
{
	const char *machine = names_id(ctl, name);

	if (!machine || streq(machine, name))
		return;
	fflush(stdout);
	names_show(ctl, false);
	terminal_line(
		stderr,
		"warning: operator %s is new, and the operator of machine %s is unchanged; to "
		"change that one, repeat the command with the name %s",
		name, name, machine);
}

/* An existing operator keeps its key; only a new operator gets a generated one. */
static int make_key(struct operator_task *task)
{
	if (keyring_operator(&task->keyring, task->name)) {
		terminal_line(
			stderr,
			"note: operator %s exists, so it keeps its key and gets no new context "
			"file; these scopes replace its earlier ones",
			task->name);
		return 0;
	}
	task->private_key = signature_private_key();
	task->no_password = true;
	return write_context(task);
}

static void print_added(const struct operator_task *task, const struct operator_record *record)
{
	_cleanup_free_ char *scopes = scope_text(record);

	if (task->ctl->options.json)
		session_json(&operator_record_schema, record);
	else
		terminal_line(stdout, "operator %s: %s", record->name, scopes);
	if (task->private_key && !task->ctl->options.json)
		terminal_line(stdout,
			      "  context  %s (contains the private key; share only with %s)",
			      task->path, record->name);
	if (task->private_key && task->no_password && !task->ctl->options.json)
		terminal_line(stdout, "  needs    ployzctl %s or later",
			      scope_has_namespace(record, NULL) ? "0.3.0" : "0.6.0");
	if (task->private_key)
		warn_of_machine(task->ctl, record->name);
}

int operator_submit(struct ployzctl *ctl, const struct operator_record *wanted, bool read_only,
		    char *const *branch_from, struct operator_record **ret, struct failure *failure)
{
	_cleanup_(operator_record_freep) struct operator_record *request =
		codec_copy(&operator_record_schema, wanted);

	operator_narrow(request, read_only, branch_from);
	return await_answer(ctl, SUBJECT_OPERATOR_ADD, request, CHANGE_USEC, ret, failure);
}

static char **split_list(const char *list)
{
	return strv_split(list ?: "", ", ");
}

/* Returns why the options contradict each other, or NULL. */
static const char *contradiction(const struct operator_options *options)
{
	_cleanup_(strv_freep) char **sources = split_list(options->branch_from);
	_cleanup_(operator_record_freep) struct operator_record *record =
		codec_new(&operator_record_schema);

	record->namespaces = split_list(options->namespaces);
	if (options->branch_from && options->read_only)
		return "a read-only key cannot branch";
	if (options->branch_from && (!sources || !record->namespaces))
		return "--branch-from needs a source, and --namespaces for the names of the "
		       "branches";
	if (strv_contains(sources, SYSTEM_NAMESPACE))
		return "a branch of namespace system would give root on the machines";
	operator_narrow(record, options->read_only, sources);
	if (record->narrow && options->cluster)
		return "the scope for the cluster can obtain every other scope, so it excludes "
		       "--read-only, --branch-from and patterns";
	if (record->narrow && options->system && !options->read_only)
		return "the scope for namespace system gives root on the machines, so it excludes "
		       "--branch-from and patterns";
	return NULL;
}

static int add(const struct operator_task *task)
{
	const struct operator_options *options = task->options;
	_cleanup_free_ char *key =
		task->private_key ? signature_public_key(task->private_key) : xstrdup(options->key);
	_cleanup_(strv_freep) char **namespaces = split_list(
		!options->namespaces && options->read_only ? EVERY_NAMESPACE : options->namespaces);
	_cleanup_(strv_freep) char **sources = split_list(options->branch_from);
	const struct operator_record request = {
		.name = (char *)task->name,
		.key = key,
		.namespaces = namespaces,
		.system = options->system,
		.cluster = options->cluster,
		.no_password = task->no_password,
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;
	const int r = operator_submit(task->ctl, &request, options->read_only, sources, &record,
				      &failure);

	if (r == 0) {
		print_added(task, record);
		logins_await_operator(task->ctl, &task->keyring, task->name);
		return EXIT_DONE;
	}
	/* The file has the only copy of the private key. */
	if (task->private_key && (r == -EINTR || failure.code == FAILURE_UNKNOWN))
		terminal_line(stderr, "context %s is kept; delete it if operator %s was not added",
			      task->path, task->name);
	else if (task->private_key)
		unlink(task->path);
	return await_report(task->ctl, &failure);
}

int operator_argument(const char *name)
{
	return name_valid(name)
		       ? 0
		       : session_refuse(FAILURE_INVALID,
					"use 1 to 63 characters from a-z, 0-9 and '-', starting "
					"with a letter",
					"cannot use operator '%s': not a valid name", name);
}

int verb_operator_add(struct ployzctl *ctl, const struct command *command)
{
	const struct operator_options *options = command->options;
	_cleanup_(operator_task_clear) struct operator_task task = { .ctl = ctl,
								     .options = options,
								     .name = command->words[0] };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *reason = contradiction(options);
	int code = 0;

	if (reason)
		return session_refuse(FAILURE_INVALID, "run `ployzctl operator add --help`",
				      "cannot add operator %s: %s", task.name, reason);
	code = session_open(ctl);
	if (!code && await_keyring(ctl, KEYRING_MACHINES, &task.keyring, &failure) < 0)
		return await_report(ctl, &failure);
	task.path = options->context ? xstrdup(options->context) : xasprintf("%s.conf", task.name);
	if (!code && !options->key)
		code = make_key(&task);
	return code ? code : add(&task);
}

/* --- ls */

/* Returns the operator (borrowed) that is shown under a machine's name, or NULL. */
static const struct operator_record *machine_operator(const struct keyring *keyring,
						      const char *name)
{
	const char *machine = reseal_member(keyring, name);

	for (struct map_item *i = NULL; !machine && (i = map_next(&keyring->removed, i));)
		if (streq(member_name(i->value), name) && keyring_operator(keyring, i->key))
			machine = i->key;
	return keyring_operator(keyring, machine);
}

/* The operator of a machine is named after the machine's id. It is shown under the machine's name,
 * unless another operator has or had that name. */
static bool has_name_clash(const struct keyring *keyring)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->operators, i));) {
		const struct operator_record *other = machine_operator(keyring, i->key);

		if (other && other != i->value)
			return true;
	}
	return false;
}

static void add_row(struct table *table, const struct operator_record *record)
{
	_cleanup_free_ char *scopes = scope_text(record), *key = str_cut(operator_key(record), 16);
	_cleanup_free_ char *age = age_of(record->since, time_now_usec());

	table_row(table, record->name, scopes, key, record->operator_, age);
}

int verb_operator_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	static const char *const heading[] = { "OPERATOR", "SCOPES", "KEY", "BY", "AGE", NULL };
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(table_clear) struct table table = { 0 };
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	names_show(ctl, !has_name_clash(&keyring));
	table_init(&table, heading);
	table.optional = "KEY,BY";
	for (struct map_item *i = NULL; (i = map_next(&keyring.operators, i));) {
		const struct operator_record *record = i->value;

		if (operator_key(record) && ctl->options.json)
			session_json(&operator_record_schema, record);
		else if (operator_key(record))
			add_row(&table, record);
	}
	if (!ctl->options.json)
		table_print(&table);
	return EXIT_DONE;
}

/* --- rm */

struct rm_options {
	bool keep_backups;
};
static const struct config_row rm_rows[] = {
	{ "keep-backups", CONFIG_BOOL, offsetof(struct rm_options, keep_backups), nullptr, nullptr,
	  "continue the off-site backups that this operator has set up, although it may have their "
	  "keys",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_operator_rm = { rm_rows, sizeof(struct rm_options), nullptr };

/* Takes over the backups of the removed operator, with consent. In every other case,
 * creators_removed() pauses them. The question follows the removal, so that it cannot delay that.
 */
static void offer_backups(struct ployzctl *ctl, const char *name, bool keep)
{
	const struct schedule_ref ref = { .name = OFFSITE_SCHEDULE, .action = SCHEDULE_ADD };
	_cleanup_free_ char *subject = subject_make(SUBJECT_SCHEDULE, OFFSITE_SCHEDULE, nullptr);
	_cleanup_free_ char *question =
		xasprintf("%s may have the keys of the off-site backups, and can then read later "
			  "ones too. Continue the backups?",
			  name);
	_cleanup_(schedule_record_freep) struct schedule_record *schedule = nullptr;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *command = nullptr;
	int code = 0;

	await_entry(ctl, STREAM_INTENT, subject, 0, &schedule_record_schema, &schedule, &failure);
	command = schedule ? strv_join(schedule->command, " ") : nullptr;
	if (!streq(command, "offsite backup") || !streq(schedule->creator, name) ||
	    schedule->paused)
		return;
	if (!keep && !(session_can_ask() && session_ask(false, question, "continue the backups",
							"the backups pause", &code)))
		return;
	if (await_answer(ctl, SUBJECT_SCHEDULE_CHANGE, &ref, CHANGE_USEC, nullptr, &failure) < 0)
		await_report(ctl, &failure);
	else
		terminal_line(stderr, "schedule " OFFSITE_SCHEDULE " continues");
}

int verb_operator_rm(struct ployzctl *ctl, const struct command *command)
{
	const struct rm_options *options = command->options;
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(operator_record_freep) struct operator_record *removed = NULL;
	const struct operator_record *record;
	struct operator_ref ref = { .name = NULL };
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	/* A name that an operator has ever had never means a machine, so that repeating a removal
	 * removes nothing else. */
	record = map_get(&keyring.operators, command->words[0])
			 ? NULL
			 : machine_operator(&keyring, command->words[0]);
	ref.name = record ? record->name : command->words[0];
	if (await_answer(ctl, SUBJECT_OPERATOR_RM, &ref, CHANGE_USEC, &removed, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&operator_record_schema, removed);
	else
		terminal_line(stdout, "operator %s removed", removed->name);
	fflush(stdout);
	offer_backups(ctl, removed->name, options->keep_backups);
	creators_removed(ctl, removed->name, false);
	logins_await_operator(ctl, &keyring, removed->name);
	additions_report(ctl, &keyring, removed->name);
	return EXIT_DONE;
}
