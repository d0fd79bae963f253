/* Stores where a project's variables are in its values. The positions show the lengths of the
 * values, so they are sealed. No manifest refers to that secret, and a new version replaces no
 * container; a hash of the values shows which manifest a version describes. */
#include "ployzctl/client/values/values.h"
#include "ployzctl/core/context.h"

static char *hash_of(const struct values *values)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	_cleanup_json_ json_t *texts = json_object();
	_cleanup_(secret_text_freep) char *text = NULL;

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];

		if (place->uses || !streq(place->kind, "files") || place->setting->field)
			json_object_set_new(texts, place->name,
					    json_utf8(place_text(values, place) ?: ""));
	}
	json_object_set_new(texts, "variables", json_strv(values->manifest->variables));
	text = json_sorted(texts);
	return hash_hex(text, strlen(text));
}

void record_read(struct values *values)
{
	const struct secret *secret = reader_secret(values->reader, SECRET_USES);

	for (size_t i = secret ? secret->n_versions : 0; !values->uses && i-- > 0;) {
		const struct plaintext *record =
			reader_open(values->reader, SECRET_USES, secret->versions[i].version);
		_cleanup_free_ char *hash = NULL;

		values->uses = record ? json_deep_copy(record->fields) : NULL;
		hash = hash_of(values);
		if (!streq(hash, json_string_value(json_object_get(values->uses, "hash"))))
			json_decref(steal(values->uses));
	}
}

static int store(struct secret_reader *reader, const char *text)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(secret_set_freep) struct secret_set *set = NULL;
	const struct secret *secret = reader_secret(reader, SECRET_USES);
	const struct plaintext *last = reader_open(reader, SECRET_USES, 0);
	struct failure *failure = &reader->failure;

	if (!reader->is_read)
		return -EREMOTEIO;
	failure_clear(failure);
	if (last && streq(last->text, text))
		return 0;
	if (strlen(text) > (size_t)SECRET_VALUE_MAX)
		return failure_set(failure, FAILURE_TOO_LARGE, NULL, "there are too many places");
	if (await_keyring(reader->ctl, KEYRING_MACHINES, &keyring, failure) < 0)
		return -EREMOTEIO;
	set = record_seal_version(
		&(struct secret_about){ reader->ns, SECRET_USES, secret ? secret->last + 1 : 1 },
		text, strlen(text), &keyring);
	set->origin = SECRET_COPIED; /* a branch that is made again need not ask for it */
	return await_answer(reader->ctl, SUBJECT_SECRET_SET, set, CHANGE_USEC, NULL, failure);
}

void record_prepare(const struct values *values)
{
	_cleanup_free_ char *hash = values->uses ? hash_of(values) : NULL;

	if (hash)
		json_object_set_new(values->uses, "hash", json_string(hash));
}

void record_store(const struct values *values)
{
	_cleanup_(reader_clear) struct secret_reader reader = { .ctl = values->reader->ctl,
								.ns = values->manifest->ns };
	_cleanup_(secret_text_freep) char *text = values->uses ? json_sorted(values->uses) : NULL;

	if (text && !reader.ctl->ended && store(&reader, text) < 0)
		terminal_line(stderr,
			      "warning: cannot record where namespace %s uses its variables: %s; a "
			      "branch may be unable to replace them until the next deploy",
			      reader.ns, reader.failure.message ?: "interrupted");
}

struct secret_set *record_seal_version(const struct secret_about *about, const char *text,
				       size_t size, const struct keyring *keyring)
{
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	struct secret_set *set = xmalloc(sizeof(*set));

	*set = (struct secret_set){ .ns = xstrdup(about->ns),
				    .name = xstrdup(about->name),
				    .version = about->version,
				    .sealed = secret_seal(about, text, size, &key),
				    .operator_ = context_user_name() };
	set->recipients = keyring_missing(keyring, NULL, &set->n_recipients);
	set->n_recipients = recipients_seal(set->recipients, set->n_recipients, &key);
	return set;
}
