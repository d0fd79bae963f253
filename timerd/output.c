/* Seals and opens the output of a run, because every operator can read the store (pure). */
#include "timerd/timerd.h"

#define OUTPUT_NAMESPACE "_output" /* no secret has this namespace */

char *output_subject(const char *name, int64_t number)
{
	_cleanup_free_ char *key = schedule_key(name);

	return subject_make(SUBJECT_SCHEDULE_OUTPUT, key, NUMBER_TEXT(number % SCHEDULE_RUNS_MAX));
}

char *output_seal(const struct keyring *keyring, const char *name, int64_t number, const char *text)
{
	const struct secret_about about = { OUTPUT_NAMESPACE, name, number };
	_cleanup_(secret_version_freep) struct secret_version *entry =
		codec_new(&secret_version_schema);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };

	entry->version = number;
	entry->sealed = secret_seal(&about, text, strlen(text), &key);
	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));) {
		const struct machine_facts *facts = map_get(&keyring->facts, i->key);

		if (facts && facts->operator_key)
			*array_add(entry->recipients, entry->n_recipients) =
				(struct recipient){ .to = recipient_operator(i->key),
						    .public_key = xstrdup(facts->operator_key) };
	}
	entry->n_recipients = recipients_seal(entry->recipients, entry->n_recipients, &key);
	return codec_print(&secret_version_schema, entry);
}

char *output_open(const struct secret_version *entry, const char *name, int64_t number,
		  const char *machine, const char *private_key)
{
	const struct secret_about about = { OUTPUT_NAMESPACE, name, number };
	_cleanup_free_ char *to = recipient_operator(machine);
	const struct recipient *recipient = secret_recipient(entry, to);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	char *text = NULL;
	size_t size = 0;

	if (!recipient || !private_key || secret_unwrap(recipient->key, private_key, &key) < 0 ||
	    secret_open(&about, entry->sealed, &key, &text, &size) < 0)
		return NULL;
	return text;
}
