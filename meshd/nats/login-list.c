/* Decides which keys a local bus accepts (pure). */
#include "meshd/nats/logins.h"

#include "lib/bus/scope.h"

#define TAG_DIGITS 16

static int check_list(const void *object, struct failure *failure)
{
	const struct login_list *list = object;

	for (char **key = list->keys; key && *key; key++)
		if (!nkey_valid(*key) || strv_contains(key + 1, *key))
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "keys must be different public nkeys");
	return 0;
}

static const struct codec_field login_list_fields[] = {
	FIELD(struct login_list, keys, CODEC_STRV),
	FIELD(struct login_list, restricted, CODEC_STRV),
	FIELD(struct login_list, password, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema login_list_schema = SCHEMA(login_list, .check = check_list);

static void *decode(const struct codec_schema *schema, const char *data, size_t size)
{
	void *object = NULL;

	if (data)
		codec_parse(schema, data, size, CODEC_LENIENT, &object, NULL);
	return object;
}

void login_records_take(struct login_records *records, const char *subject, const char *data,
			size_t size)
{
	_cleanup_free_ char *name = NULL;

	if (subject_match(SUBJECT_MEMBER, subject, NULL, NULL) ||
	    subject_match(SUBJECT_MACHINE_FACTS, subject, NULL, NULL))
		keyring_take(&records->versions, &(struct stream_entry){ .subject = subject,
									 .data = data ?: "",
									 .size = data ? size : 0 });
	if (subject_match(SUBJECT_MEMBER, subject, &name, NULL)) {
		strv_push_unique(&records->machines, steal(name));
	} else if (subject_match(SUBJECT_OPERATOR, subject, &name, NULL)) {
		struct operator_record *record = decode(&operator_record_schema, data, size);

		operator_record_free(record ? map_put(&records->operators, name, record)
					    : map_remove(&records->operators, name));
	} else if (subject_match(SUBJECT_PASSWORD, subject, NULL, NULL)) {
		password_change_free(records->change);
		records->change = decode(&password_change_schema, data, size);
	}
}

void login_records_clear(struct login_records *records)
{
	for (struct map_item *i = NULL; (i = map_next(&records->operators, i));)
		operator_record_free(i->value);
	map_clear(&records->operators, NULL);
	strv_free(records->machines);
	keyring_clear(&records->versions);
	password_change_free(records->change);
}

/* The operators of the machines have the passwords, and are left out so that a join reloads no bus.
 * A command that replaces the passwords needs its key to see the result. */
static bool is_listed(const struct login_records *records, const struct map_item *operator_,
		      const char *machine, bool replaced)
{
	const bool is_first = !((const struct operator_record *)operator_->value)->operator_;

	if (is_first || streq(operator_->key, machine))
		return replaced;
	return !strv_contains(records->machines, operator_->key);
}

/* A ployzctl of version 0.5.0 cannot deploy with a restricted key, so no key is restricted before
 * the end of an upgrade. */
struct login_list *login_list_of(const struct login_records *records, const char *machine)
{
	_cleanup_(strv_freep) char **older = keyring_older_members(&records->versions);
	struct login_list *list = codec_new(&login_list_schema);

	if (records->change && strv_contains(records->change->machines, machine))
		list->password = xstrdup(records->change->nonce);
	for (struct map_item *i = NULL; (i = map_next(&records->operators, i));) {
		const char *key = operator_key(i->value);

		if (!key || !is_listed(records, i, machine, list->password))
			continue;
		strv_push_unique(&list->keys, nkey_of_operator(key));
		if (!older && !scope_has_namespace(i->value, nullptr))
			strv_push_unique(&list->restricted, nkey_of_operator(key));
	}
	if (list->keys)
		strv_sort(list->keys);
	if (list->restricted)
		strv_sort(list->restricted);
	return list;
}

char *login_list_tag(const struct login_list *list)
{
	_cleanup_free_ char *text = NULL, *hash = NULL;

	if (!list || (!strv_count(list->keys) && !list->password))
		return NULL;
	text = codec_print(&login_list_schema, list);
	hash = hash_hex(text, strlen(text));
	return xasprintf("logins-%.*s", TAG_DIGITS, hash);
}
