/* `ployzctl operator add`, `ls` and `rm`: manage operators and their scopes. */
#include <unistd.h>

#include "ployzctl/access/access.h"
#include "ployzctl/context.h"

struct operator_options {
	char *namespaces;
	bool system, cluster;
	char *key;
	char *context;
};
struct operator_task {
	struct ployzctl *ctl;
	struct operator_options options;
	const char *name;
	char *private_key; /* newly generated; NULL if the operator has a key or --key is given */
	char *path;	   /* path of the new context file */
};

static void operator_task_clear(struct operator_task *task)
{
	signature_key_free(task->private_key);
	free(task->path);
}

/* --- add */

static const struct config_row add_rows[] = {
	{ "namespaces", CONFIG_STRING, offsetof(struct operator_options, namespaces), NULL, "LIST",
	  "comma-separated namespaces that the operator may deploy to; '*' for all except system",
	  0, 0 },
	{ "system", CONFIG_BOOL, offsetof(struct operator_options, system), NULL, NULL,
	  "allow deploys to namespace system, whose containers may have every privilege", 0, 0 },
	{ "cluster", CONFIG_BOOL, offsetof(struct operator_options, cluster), NULL, NULL,
	  "allow changes to the store, machines, regions, policies and other operators", 0, 0 },
	{ "key", CONFIG_STRING, offsetof(struct operator_options, key), NULL, "KEY",
	  "the operator's ed25519 public key; by default, a key is generated for a new operator", 0,
	  0 },
	{ "file", CONFIG_STRING, offsetof(struct operator_options, context), NULL, "FILE",
	  "file for the new operator's context; by default, NAME.conf", 0, 0 },
	CONFIG_END,
};

/* Returns a complete context that reaches the cluster in the same way as this session. */
static char *new_context(const struct operator_task *task)
{
	const struct ployzctl *ctl = task->ctl;
	const struct context *own = &ctl->context;
	_cleanup_(strv_freep) char **logins = ctl->tunnel ? tunnel_logins(ctl) : NULL;
	struct context context = { .hosts = own->hosts,
				   .logins = logins,
				   .operator_ = (char *)task->name,
				   .signing_key = task->private_key };

	if (!ctl->tunnel) {
		context.network = own->network;
		context.bus = ctl->options.bus ?: own->bus ?: (char *)SESSION_BUS;
		context.machine = (char *)ctl->machine;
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
static void warn_of_machine(const char *name)
{
	const char *machine = names_id(name);

	if (!machine || streq(machine, name))
		return;
	fflush(stdout);
	names_show(false);
	terminal_line(
		stderr,
		"warning: operator %s is new, and the operator of machine %s is unchanged; to "
		"change that one, repeat the command with the name %s",
		name, name, machine);
}

static void on_added(const struct failure *failure, void *answer, void *userdata)
{
	struct operator_task *task = userdata;
	const struct operator_record *record = answer;
	_cleanup_free_ char *scopes = NULL;

	if (failure) {
		/* The file has the only copy of the private key. */
		if (task->private_key && failure->code == FAILURE_UNKNOWN)
			terminal_line(stderr,
				      "context %s is kept; delete it if operator %s was not added",
				      task->path, task->name);
		else if (task->private_key)
			unlink(task->path);
		session_fail(task->ctl, failure);
		return;
	}
	scopes = scope_text(record);
	if (task->ctl->options.json)
		session_json(&operator_record_schema, record);
	else
		printf("operator %s: %s\n", record->name, scopes);
	if (task->private_key && !task->ctl->options.json)
		printf("  context  %s (contains the private key; share only with %s)\n", task->path,
		       record->name);
	if (task->private_key)
		warn_of_machine(record->name);
	session_end(task->ctl, EXIT_DONE);
}

static void send_add(struct operator_task *task)
{
	_cleanup_free_ char *key = task->private_key ? signature_public_key(task->private_key)
						     : xstrdup(task->options.key);
	_cleanup_(strv_freep) char **namespaces =
		strv_split(task->options.namespaces ? task->options.namespaces : "", ", ");
	const struct operator_record record = {
		.name = (char *)task->name,
		.key = key,
		.namespaces = namespaces,
		.system = task->options.system,
		.cluster = task->options.cluster,
	};

	bus_ask(task->ctl->bus, SUBJECT_OPERATOR_ADD, task->ctl->machine, &record, CHANGE_USEC,
		on_added, task, NULL);
}

/* An existing operator keeps its key; only a new operator gets a generated one. */
static void on_known(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct operator_task *task = userdata;
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;
	int code = EXIT_DONE;

	if (failure) {
		session_fail(task->ctl, failure);
		return;
	}
	if (entry)
		codec_parse(&operator_record_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&record, NULL);
	if (!record || !record->key) {
		task->private_key = signature_private_key();
		code = write_context(task);
	}
	if (code)
		session_end(task->ctl, code);
	else
		send_add(task);
}

static int add(struct operator_task *task)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OPERATOR, task->name, NULL);
	int code = session_open(task->ctl);

	if (code)
		return code;
	task->path = task->options.context ? xstrdup(task->options.context)
					   : xasprintf("%s.conf", task->name);
	if (task->options.key)
		send_add(task);
	else
		stream_last(task->ctl->bus, STORE_DOMAIN, STREAM_INTENT, subject, REQUEST_USEC,
			    on_known, task, NULL);
	return session_run(task->ctl);
}

static int name_argument(const char *name)
{
	return name_valid(name)
		       ? 0
		       : session_refuse(FAILURE_INVALID,
					"use 1 to 63 characters from a-z, 0-9 and '-', starting "
					"with a letter",
					"cannot use operator '%s': not a valid name", name);
}

int verb_operator_add(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(operator_task_clear) struct operator_task task = { .ctl = ctl };
	CLEANUP_OPTIONS(add_rows, &task.options);
	int code = arguments_take(ctl, "operator add", add_rows, NULL, &task.options, argc, argv, 1,
				  1, &words);

	if (!code)
		code = name_argument(words[0]);
	if (!code) {
		task.name = words[0];
		code = add(&task);
	}
	return MAX2(code, 0);
}

/* --- ls */

/* Returns the operator (borrowed) that is shown under a machine's name, or NULL. */
static const struct operator_record *machine_operator(const struct keyring *keyring,
						      const char *name)
{
	const char *machine = custody_member(keyring, name);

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
	_cleanup_free_ char *scopes = scope_text(record), *key = str_cut(record->key, 16);
	_cleanup_free_ char *age = age_of(record->since, time_now_usec());

	table_row(table, record->name, scopes, key, record->operator_, age);
}

int verb_operator_ls(struct ployzctl *ctl, int argc, char **argv)
{
	static const char *const heading[] = { "OPERATOR", "SCOPES", "KEY", "BY", "AGE", NULL };
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(table_clear) struct table table = { 0 };
	int code = session_begin(ctl, "operator ls", argc, argv, 0, 0, NULL, NULL);

	if (code)
		return MAX2(code, 0);
	if (custody_read(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	names_show(!has_name_clash(&keyring));
	table_init(&table, heading);
	table.optional = "KEY,BY";
	for (struct map_item *i = NULL; (i = map_next(&keyring.operators, i));) {
		const struct operator_record *record = i->value;

		if (record->key && ctl->options.json)
			session_json(&operator_record_schema, record);
		else if (record->key)
			add_row(&table, record);
	}
	if (!ctl->options.json)
		table_print(&table);
	return EXIT_DONE;
}

/* --- rm */

static void on_removed(const struct failure *failure, void *answer, void *userdata)
{
	struct ployzctl *ctl = userdata;
	const struct operator_record *record = answer;

	if (failure) {
		session_fail(ctl, failure);
		return;
	}
	if (ctl->options.json)
		session_json(&operator_record_schema, record);
	else
		terminal_line(stdout, "operator %s removed", record->name);
	session_end(ctl, EXIT_DONE);
}

int verb_operator_rm(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct operator_record *record;
	struct operator_ref ref = { .name = NULL };
	int code = session_begin(ctl, "operator rm", argc, argv, 1, 1, name_argument, &words);

	if (code)
		return MAX2(code, 0);
	if (custody_read(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	/* A name that an operator has ever had never means a machine, so that repeating a removal
	 * removes nothing else. */
	record =
		map_get(&keyring.operators, words[0]) ? NULL : machine_operator(&keyring, words[0]);
	ref.name = record ? record->name : words[0];
	bus_ask(ctl->bus, SUBJECT_OPERATOR_RM, ctl->machine, &ref, CHANGE_USEC, on_removed, ctl,
		NULL);
	return session_run(ctl);
}
