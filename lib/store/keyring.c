/* Answers which machines hold an operator's key and which can decrypt a secret (pure). */
#include "lib/store/keyring.h"

#include "lib/base/str.h"
#include "lib/bus/scope.h"
#include "lib/bus/subjects.h"
#include "lib/base/version.h"

/* --- the log */

static void replace(struct map *map, const char *key, const struct codec_schema *schema,
		    void *object)
{
	codec_destroy(schema, object ? map_put(map, key, object) : map_remove(map, key));
}

static void *decode(const struct codec_schema *schema, const struct stream_entry *entry)
{
	void *object = NULL;

	codec_parse(schema, entry->data, entry->size, CODEC_LENIENT, &object, NULL);
	return object;
}

static void take_member(struct keyring *keyring, const char *id, struct member *member)
{
	replace(&keyring->members, id, &member_schema, NULL);
	replace(&keyring->removed, id, &member_schema, NULL);
	if (member && member_takes_part(member))
		map_put(&keyring->members, id, member);
	else if (member && member->life_cycle == MACHINE_REMOVED)
		map_put(&keyring->removed, id, member);
	else
		member_free(member);
}

/* Takes the operator's name from the subject and not from the entry, as the check of a request
 * does. */
static void take_operator(struct keyring *keyring, const char *name, struct operator_record *record)
{
	if (record) {
		free(record->name);
		record->name = xstrdup(name);
	}
	replace(&keyring->operators, name, &operator_record_schema, record);
}

void keyring_take(struct keyring *keyring, const struct stream_entry *entry)
{
	_cleanup_free_ char *name = NULL;

	if (subject_match(SUBJECT_MEMBER, entry->subject, &name, NULL))
		take_member(keyring, name, decode(&member_schema, entry));
	else if (subject_match(SUBJECT_OPERATOR, entry->subject, &name, NULL))
		take_operator(keyring, name, decode(&operator_record_schema, entry));
	else if (subject_match(SUBJECT_MACHINE_FACTS, entry->subject, &name, NULL))
		replace(&keyring->facts, name, &machine_facts_schema,
			decode(&machine_facts_schema, entry));
	else if (subject_match(SUBJECT_SECRET, entry->subject, NULL, NULL))
		replace(&keyring->secrets, entry->subject, &secret_schema,
			decode(&secret_schema, entry));
}

static void clear(struct map *map, const struct codec_schema *schema)
{
	for (struct map_item *i = NULL; (i = map_next(map, i));)
		codec_destroy(schema, i->value);
	map_clear(map, NULL);
}

void keyring_clear(struct keyring *keyring)
{
	clear(&keyring->members, &member_schema);
	clear(&keyring->removed, &member_schema);
	clear(&keyring->facts, &machine_facts_schema);
	clear(&keyring->operators, &operator_record_schema);
	clear(&keyring->secrets, &secret_schema);
}

char **keyring_older_members(const struct keyring *keyring)
{
	char **older = nullptr;

	for (struct map_item *i = nullptr; (i = map_next(&keyring->members, i));) {
		const struct machine_facts *facts = map_get(&keyring->facts, i->key);

		if (facts && version_is_older(facts->version))
			strv_push(&older, xstrdup(i->key));
	}
	return older;
}

/* --- operators */

const struct operator_record *keyring_operator(const struct keyring *keyring, const char *name)
{
	const struct operator_record *record = name ? map_get(&keyring->operators, name) : NULL;

	return operator_key(record) ? record : NULL;
}

const struct operator_record *keyring_operator_on(const struct keyring *keyring,
						  const char *machine)
{
	const struct machine_facts *facts = map_get(&keyring->facts, machine);
	const struct operator_record *record =
		facts ? keyring_operator(keyring, facts->operator_) : NULL;

	return record && streq(operator_key(record), facts->signing_key) ? record : NULL;
}

const struct operator_record *keyring_operator_of(const struct keyring *keyring,
						  const char *machine)
{
	const struct machine_facts *facts = map_get(&keyring->facts, machine);
	const struct operator_record *record = keyring_operator_on(keyring, machine);

	/* Prefers the operator that is named after the machine, so that the machine cannot save
	 * that operator from removal by changing its facts. A machine without facts has never
	 * signed in, and has no operator. */
	if (facts && keyring_operator(keyring, machine))
		return keyring_operator(keyring, machine);
	if (!facts || !record || !facts->own_operator)
		return NULL;
	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));)
		if (!streq(i->key, machine) && keyring_operator_on(keyring, i->key) == record)
			return NULL;
	return record;
}

static bool is_of_removed(const struct keyring *keyring, const struct operator_record *record)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->removed, i));)
		if (keyring_operator_of(keyring, i->key) == record)
			return true;
	return false;
}

bool keyring_can_spare(const struct keyring *keyring, const struct operator_record *record)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->operators, i));) {
		const struct operator_record *other = i->value;

		if (other != record && other->key && scope_covers(other, record) &&
		    !is_of_removed(keyring, other))
			return true;
	}
	return !record->cluster;
}

struct operator_record *keyring_grant(const struct keyring *keyring, const char *machine,
				      const struct operator_record *by, struct failure *failure)
{
	const struct machine_facts *facts = map_get(&keyring->facts, machine);
	const struct operator_record *taken = NULL;
	struct operator_record *record = NULL;

	if (!facts || !facts->operator_ || !facts->signing_key) {
		failure_set(failure, FAILURE_REFUSED,
			    "upgrade Ployz on that machine, and repeat the command",
			    "cannot give machine %s an operator: it has published no key", machine);
		return NULL;
	}
	taken = keyring_operator(keyring, facts->operator_);
	if (!facts->own_operator || (taken && !streq(taken->name, machine) &&
				     !streq(operator_key(taken), facts->signing_key))) {
		failure_set(
			failure, FAILURE_REFUSED,
			"remove the lines `operator` and `signing-key` from its operator.conf, "
			"restart ployz.target there, and repeat the command",
			"cannot give machine %s an operator: it signs as operator %s, whose key "
			"was not generated there",
			machine, facts->operator_);
		return NULL;
	}
	record = codec_new(&operator_record_schema);
	record->name = xstrdup(facts->operator_);
	record->key = xstrdup(facts->signing_key);
	record->namespaces = strv_copy(by->namespaces);
	record->system = by->system;
	record->cluster = by->cluster;
	record->operator_ = xstrdup(by->name);
	return record;
}

/* --- secrets */

static bool is_sealed_to(const struct secret_version *version, const char *to,
			 const char *public_key)
{
	const struct recipient *recipient = version ? secret_recipient(version, to) : NULL;

	return recipient && streq(recipient->public_key, public_key);
}

char **keyring_holders(const struct keyring *keyring, const struct secret_version *version)
{
	char **holders = NULL;

	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));) {
		const struct machine_facts *facts = map_get(&keyring->facts, i->key);
		_cleanup_free_ char *operators = recipient_operator(i->key);

		if (facts && (is_sealed_to(version, i->key, facts->agentd_key) ||
			      is_sealed_to(version, operators, facts->operator_key)))
			strv_push(&holders, xstrdup(i->key));
	}
	return holders;
}

static void add_missing(const struct secret_version *version, const char *to,
			const char *public_key, struct recipient **list, size_t *count)
{
	if (public_key && !is_sealed_to(version, to, public_key))
		*array_add(*list, *count) =
			(struct recipient){ .to = xstrdup(to), .public_key = xstrdup(public_key) };
}

void keyring_add_missing(const struct machine_facts *facts, const char *machine,
			 const struct secret_version *version, struct recipient **list,
			 size_t *count)
{
	_cleanup_free_ char *operators = recipient_operator(machine);

	if (!facts)
		return;
	add_missing(version, machine, facts->agentd_key, list, count);
	add_missing(version, operators, facts->operator_key, list, count);
}

struct recipient *keyring_missing(const struct keyring *keyring,
				  const struct secret_version *version, size_t *ret_count)
{
	struct recipient *list = NULL;

	*ret_count = 0;
	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));)
		keyring_add_missing(map_get(&keyring->facts, i->key), i->key, version, &list,
				    ret_count);
	return list;
}

bool keyring_can_share(const struct keyring *keyring, const struct secret *secret)
{
	for (size_t i = 0; i < secret->n_versions; i++) {
		_cleanup_(strv_freep) char **holders =
			keyring_holders(keyring, &secret->versions[i]);
		struct secret_set missing = { .ns = NULL };
		bool found = false;

		missing.recipients =
			keyring_missing(keyring, &secret->versions[i], &missing.n_recipients);
		found = holders && missing.n_recipients;
		codec_clear(&secret_set_schema, &missing);
		if (found)
			return true;
	}
	return false;
}
