/* Builds the member and secret records that a backup stores and a restore appends (pure). */
#include "ployzctl/client/secrets/secrets.h"

#define RECIPIENT_BACKUP "backup"

void *record_decode(const struct backup_record *record, enum subject_id subject)
{
	void *object = NULL;

	if (subject_match(subject, record->subject, NULL, NULL))
		codec_decode_new(subjects[subject].request, record->value, CODEC_LENIENT, &object,
				 NULL);
	return object;
}

static void remove_operator(struct record_list *list, const struct record_list *saved,
			    const char *name, const char *operator_)
{
	const struct operator_record removed = { .name = (char *)name,
						 .operator_ = (char *)operator_ };
	_cleanup_free_ char *subject = subject_make(SUBJECT_OPERATOR, name, NULL);

	for (size_t i = 0; i < saved->count; i++)
		if (streq(saved->items[i].subject, subject))
			record_list_add(list, subject,
					codec_encode(&operator_record_schema, &removed));
}

void record_list_remove_members(struct record_list *list, const struct record_list *saved,
				const char *operator_)
{
	for (size_t i = 0; i < saved->count; i++) {
		_cleanup_(member_freep) struct member *member =
			record_decode(&saved->items[i], SUBJECT_MEMBER);
		struct member removed;

		if (!member)
			continue;
		/* Append the record even for a member that is already marked as removed, because
		 * the stream's snapshot may predate the removal. */
		removed = *member;
		if (member->life_cycle != MACHINE_REMOVED) {
			removed.life_cycle = MACHINE_REMOVED;
			removed.seat = false;
			removed.operator_ = (char *)operator_;
			removed.why = (char *)"a backup was restored on a new machine";
		}
		record_list_add(list, saved->items[i].subject,
				codec_encode(&member_schema, &removed));
		remove_operator(list, saved, member->id, operator_);
	}
}

/* --- secrets */

/* Returns 1 if the recipient was added, 0 if it was already present, and -1 on failure. */
static int seal_version(struct secret_version *version, const char *private_key, const char *to,
			const char *public_key)
{
	struct recipient *recipient = (struct recipient *)secret_recipient(version, to);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	char *wrapped = NULL;

	if (recipient && streq(recipient->public_key, public_key))
		return 0;
	if (version_open(version, private_key, &key))
		wrapped = secret_wrap(&key, public_key);
	if (!wrapped)
		return -1;
	if (recipient)
		codec_clear(&recipient_schema, recipient);
	else
		recipient = array_add(version->recipients, version->n_recipients);
	*recipient = (struct recipient){ xstrdup(to), xstrdup(public_key), wrapped };
	return 1;
}

/* Seals every version to the recipient. Returns whether the secret was modified. */
static bool seal_secret(struct secret *secret, const char *private_key, const char *to,
			const char *public_key, char ***unopened)
{
	_cleanup_free_ char *name = xasprintf("%s/%s", secret->ns, secret->name);
	bool changed = false;

	for (size_t i = 0; i < secret->n_versions; i++) {
		int r = seal_version(&secret->versions[i], private_key, to, public_key);

		if (r < 0 && !strv_contains(*unopened, name))
			strv_push(unopened, xstrdup(name));
		changed |= r > 0;
	}
	return changed;
}

void record_list_seal(struct record_list *list, const char *private_key, const char *backup_key,
		      char ***unopened)
{
	for (size_t i = 0; i < list->count; i++) {
		struct backup_record *record = &list->items[i];
		_cleanup_(secret_freep) struct secret *secret =
			record_decode(record, SUBJECT_SECRET);

		if (!secret ||
		    !seal_secret(secret, private_key, RECIPIENT_BACKUP, backup_key, unopened))
			continue;
		json_decref(record->value);
		record->value = codec_encode(&secret_schema, secret);
	}
}

static void drop_recipient(struct secret_version *version, const char *to)
{
	struct recipient *recipient = (struct recipient *)secret_recipient(version, to);

	if (!recipient)
		return;
	codec_clear(&recipient_schema, recipient);
	*recipient = version->recipients[--version->n_recipients];
}

void record_list_share_secrets(struct record_list *list, const struct record_list *saved,
			       const char *private_key, const struct machine_facts *facts,
			       char ***unopened)
{
	_cleanup_free_ char *operator_ = recipient_operator(facts->machine);

	for (size_t i = 0; i < saved->count; i++) {
		_cleanup_(secret_freep) struct secret *secret =
			record_decode(&saved->items[i], SUBJECT_SECRET);
		bool changed;

		if (!secret)
			continue;
		changed = seal_secret(secret, private_key, facts->machine, facts->agentd_key,
				      unopened);
		changed |=
			seal_secret(secret, private_key, operator_, facts->operator_key, unopened);
		for (size_t k = 0; k < secret->n_versions; k++)
			drop_recipient(&secret->versions[k], RECIPIENT_BACKUP);
		if (changed)
			record_list_add(list, saved->items[i].subject,
					codec_encode(&secret_schema, secret));
	}
}
