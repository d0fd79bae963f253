/* `ployzctl operator grant` and `prune`: manage the operators of machines. */
#include "ployzctl/cluster/access/access.h"

/* --- grant */

static void print_granted(const struct ployzctl *ctl, const struct operator_record *record)
{
	_cleanup_free_ char *scopes = scope_text(record);

	if (ctl->options.json)
		session_json(&operator_record_schema, record);
	else
		terminal_line(stdout, "operator %s: %s", record->name, scopes);
}

/* Without a record of its own, the session sends the request anyway, so that meshd gives the reason
 * for the refusal. Returns 0, or an exit code after printing an error. */
static int grant(struct ployzctl *ctl, const struct keyring *keyring, const char *machine)
{
	static const struct operator_record nobody = { .name = NULL };
	const struct operator_record *by = keyring_operator(keyring, ctl->context.operator_);
	const struct operator_record *has = keyring_operator_on(keyring, machine);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;

	if (by && by->cluster && has && scope_covers(has, by)) {
		print_granted(ctl, has);
		return 0;
	}
	record = keyring_grant(keyring, machine, by ? by : &nobody, &failure);
	if (!record)
		return session_report(&failure);
	if (await_answer(ctl, SUBJECT_OPERATOR_ADD, record, CHANGE_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	print_granted(ctl, record);
	return 0;
}

int verb_operator_grant(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_ALL, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	for (char **word = command->words; *word; word++)
		if (!reseal_member(&keyring, *word))
			return machine_unknown(*word);
	for (char **word = command->words; !code && *word; word++)
		code = grant(ctl, &keyring, reseal_member(&keyring, *word));
	return code ? code : reseal_all(ctl, &keyring, NULL, NULL);
}

/* --- prune */

int verb_operator_prune(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	for (struct map_item *i = NULL; (i = map_next(&keyring.removed, i));) {
		const struct operator_record *record = keyring_operator_of(&keyring, i->key);
		_cleanup_(operator_record_freep) struct operator_record *removed = NULL;

		if (!record || !keyring_can_spare(&keyring, record))
			continue;
		if (await_answer(ctl, SUBJECT_OPERATOR_RM,
				 &(struct operator_ref){ .name = record->name }, CHANGE_USEC,
				 (void *)&removed, &failure) < 0)
			return await_report(ctl, &failure);
		if (ctl->options.json)
			session_json(&operator_record_schema, removed);
		else
			terminal_line(stdout, "operator %s removed", removed->name);
	}
	return EXIT_DONE;
}
