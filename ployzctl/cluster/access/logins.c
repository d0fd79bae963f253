/* Waits until the buses know of a change of the operators, and `ployzctl operator rotate`. */
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/core/context.h"

#define APPLY_USEC (12 * 1000000ULL) /* includes the restart of a bus */
#define APPLY_MAX_USEC (60 * 1000000ULL)
#define STATUS_USEC (2 * 1000000ULL)
#define PAUSE_USEC 100000ULL

static char **members_of(const struct keyring *keyring)
{
	char **machines = NULL;

	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));)
		strv_push(&machines, xstrdup(i->key));
	return machines;
}

/* Removes the machines whose buses have the last entry of the subject. */
static void ask_machines(struct ployzctl *ctl, const char *subject, char ***machines)
{
	const struct entry_query query = { .stream = STREAM_INTENT,
					   .subject = subject,
					   .timeout_usec = STATUS_USEC };
	_cleanup_(answers_clear) struct answers answers = { 0 };

	answers_ask_entry(ctl, &answers, &query);
	for (char **machine = *machines; *machine; machine++)
		answers_ask_status(ctl, &answers, *machine, "meshd", STATUS_USEC);
	if (await_answers(ctl, &answers) < 0 || !answers.items[0].entry)
		return;
	strv_free(steal(*machines));
	for (size_t i = 1; i < answers.count; i++) {
		const json_t *applied = json_object_get(answers.items[i].status, "logins");

		if ((uint64_t)json_integer_value(applied) < answers.items[0].entry->sequence)
			strv_push(machines, xstrdup(answers.items[i].machine));
	}
}

/* A slow restart of the session's own bus is awaited, because the next command needs that bus. */
static void extend_wait(bool connected, void *userdata)
{
	uint64_t *end_usec = userdata;

	*end_usec = connected ? boot_now_usec() + APPLY_USEC : UINT64_MAX;
}

/* Takes ownership of `asked`. Returns a phrase for those machines that have not confirmed the
 * entry, or NULL. The loss of the connection is not reported, because a bus may have to restart. */
static char *await_buses(struct ployzctl *ctl, char **asked, const char *subject)
{
	_cleanup_(strv_freep) char **machines = asked;
	const uint64_t last_usec = boot_now_usec() + APPLY_MAX_USEC;
	uint64_t end_usec = boot_now_usec() + APPLY_USEC;

	log_set_level(LOG_ERR);
	bus_watch_state(ctl->bus, extend_wait, &end_usec);
	while (machines && boot_now_usec() < MIN2(end_usec, last_usec) &&
	       await_pause(ctl, PAUSE_USEC) == 0)
		ask_machines(ctl, subject, &machines);
	bus_unwatch_state(ctl->bus, &end_usec);
	log_set_level(LOG_WARNING);
	return machines ? machines_phrase(machines) : NULL;
}

void logins_await_operator(struct ployzctl *ctl, const struct keyring *keyring, const char *name)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OPERATOR, name, NULL);
	_cleanup_free_ char *late = NULL;

	fflush(stdout);
	/* An operator who gives itself another key is disconnected. */
	if (!streq(name, ctl->context.operator_))
		late = await_buses(ctl, members_of(keyring), subject);
	if (late)
		terminal_line(stderr,
			      "warning: the change is not confirmed on %s, where operator %s keeps "
			      "its earlier access until it is; run `ployzctl doctor`",
			      late, name);
}

void logins_await_own_bus(struct ployzctl *ctl, const char *what)
{
	_cleanup_free_ char *subject = subject_filter(SUBJECT_OPERATOR), *late = NULL;
	char **machines = NULL;

	strv_push(&machines, xstrdup(ctl->machine));
	late = await_buses(ctl, machines, subject);
	if (late)
		terminal_line(stderr,
			      "warning: the bus of %s has not confirmed %s; run `ployzctl doctor`",
			      late, what);
}

/* --- operator rotate */

static const struct config_row rotate_rows[] = {
	OPTION_DRY_RUN("only name the operators that it affects"),
	OPTION_YES(""),
	CONFIG_END,
};
const struct verb_options options_operator_rotate = { rotate_rows, 0, NULL };

static bool is_of_machine(const struct keyring *keyring, const struct operator_record *record)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));)
		if (keyring_operator_on(keyring, i->key) == record)
			return true;
	return false;
}

static void name_affected(const struct keyring *keyring)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *list = NULL;

	for (struct map_item *i = NULL; (i = map_next(&keyring->operators, i));) {
		const struct operator_record *record = i->value;

		if (operator_key(record) && !record->no_password && !is_of_machine(keyring, record))
			strv_push(&names, xstrdup(i->key));
	}
	list = strv_join(names, ", ");
	if (names) {
		terminal_line(stderr,
			      "the contexts of these operators may have the old password: %s",
			      list);
		terminal_line(stderr, "  they keep working, and sign in with their keys");
	} else {
		terminal_line(stderr, "no operator needs a new file");
	}
	terminal_line(stderr, "standard NATS clients need the new password, and commands that have "
			      "signed in with the old one end, also scheduled ones");
}

/* The bus may accept the key only after it has the change. */
static int sign_in_with_key(struct ployzctl *ctl, struct failure *failure)
{
	const uint64_t end_usec = boot_now_usec() + APPLY_USEC;
	int r = -EINTR;

	if (!ctl->context.password)
		return 0;
	bus_free(steal(ctl->bus));
	free(steal(ctl->context.password));
	config_set(context_rows, &ctl->context, "sign-in", CONTEXT_BY_KEY, NULL);
	while (r < 0 && boot_now_usec() < end_usec && await_pause(ctl, 5 * PAUSE_USEC) == 0)
		r = session_sign_in(ctl, ctl->loop, &ctl->bus, failure);
	return r;
}

int verb_operator_rotate(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(password_change_freep) struct password_change *change = NULL;
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *subject = subject_make(SUBJECT_PASSWORD, NULL, NULL), *late = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	name_affected(&keyring);
	if (ctl->options.dry_run ||
	    !session_confirm(ctl->options.yes, "Replace the password on every machine?",
			     "replace the password", &code))
		return code;
	machines = members_of(&keyring);
	if (await_answer(ctl, SUBJECT_OPERATOR_ROTATE,
			 &(struct password_change){ .machines = machines }, CHANGE_USEC, &change,
			 &failure) < 0)
		return await_report(ctl, &failure);
	if (sign_in_with_key(ctl, &failure) < 0)
		late = machines_phrase(machines);
	else
		late = await_buses(ctl, steal(machines), subject);
	if (late)
		return session_refuse(
			FAILURE_UNKNOWN,
			"run `ployzctl doctor`; a machine that is down replaces it when it returns",
			"cannot confirm the new password on %s: the old one may still work there",
			late);
	if (ctl->options.json)
		session_json(&password_change_schema, change);
	else
		terminal_line(stdout, "every machine has replaced the password of its bus");
	return EXIT_DONE;
}
