/* `ployzctl token ls` and `rm`: the join tokens that can still admit a machine. */
#include "lib/crypto/token.h"
#include "ployzctl/cluster/access/access.h"

static void take_invite(const struct stream_entry *entry, void *invites)
{
	struct invite *invite = NULL;

	if (codec_parse(&invite_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&invite,
			NULL) == 0)
		invite_free(map_put(invites, invite->id, invite));
}

int tokens_read(struct ployzctl *ctl, struct map *ret, struct failure *failure)
{
	_cleanup_free_ char *filter = subject_filter(SUBJECT_INVITE_RECORD);
	struct stream_scan scan = { .stream = STREAM_INTENT,
				    .filters = (const char *const[]){ filter, NULL },
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .take = take_invite,
				    .target = ret };

	return await_scan(ctl, &scan, failure);
}

void tokens_clear(struct map *invites)
{
	for (struct map_item *i = NULL; (i = map_next(invites, i));)
		invite_free(i->value);
	map_clear(invites, NULL);
}

static bool is_open(const struct invite *invite, const struct keyring *keyring)
{
	return invite->state == INVITE_ISSUED && map_get(&keyring->members, invite->issuer) &&
	       !invite_revocation(invite, &keyring->operators);
}

int verb_token_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	static const char *const heading[] = { "TOKEN", "BY", "MACHINE", "AGE", "EXPIRES", NULL };
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(tokens_clear) struct map invites = MAP_INIT;
	_cleanup_(table_clear) struct table table = { 0 };
	const int code = session_open(ctl);

	if (code)
		return code;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0 ||
	    tokens_read(ctl, &invites, &failure) < 0)
		return await_report(ctl, &failure);
	table_init(&table, heading);
	for (struct map_item *i = NULL; (i = map_next(&invites, i));) {
		const struct invite *invite = i->value;
		_cleanup_free_ char *age = age_of(invite->since, time_now_usec());

		if (!is_open(invite, &keyring))
			continue;
		if (ctl->options.json)
			session_json(&invite_schema, invite);
		else
			table_row(&table, invite->id, invite->operator_, invite->issuer, age,
				  invite->expires);
	}
	if (!ctl->options.json)
		table_print(&table);
	return EXIT_DONE;
}

int verb_token_rm(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(invite_freep) struct invite *invite = NULL;
	_cleanup_(token_freep) struct token *token = NULL;
	const struct invite_ref request = {
		.id = token_parse(command->words[0], &token, NULL) == 0 ? token->invite
									: command->words[0],
	};
	int code = 0;

	/* The argument may be most of a token, which is a password. */
	if (!name_valid(request.id))
		return session_refuse(
			FAILURE_INVALID, "take the id from `ployzctl token ls`",
			"cannot revoke the token: the argument is neither a token nor an id");
	code = session_open(ctl);
	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_INVITE_RM, &request, CHANGE_USEC, &invite, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&invite_schema, invite);
	else
		terminal_line(stdout, "token %s %s", invite->id,
			      invite->revoked_by ? "revoked" : "has expired");
	return EXIT_DONE;
}
