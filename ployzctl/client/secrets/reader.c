/* Decrypts the secrets of a project. An operator usually has no key for them, so agentd seals each
 * to a key that exists only in this process. */
#include "ployzctl/client/compose/compose.h"
#include "ployzctl/client/secrets/reader.h"

static json_t *fields_of(const char *text, size_t size)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
	_cleanup_json_ json_t *json = json_bounded(text, size, 0, NULL);

	if (json)
		return json_is_object(json) ? steal(json) : NULL;
	/* A file may have other lines too. One of base64 looks like a name without a value. */
	dotenv_parse("", text, size, &variables, &failure);
	json = json_object();
	for (size_t i = 0; i < variables.count; i++)
		if (variables.items[i].value[strspn(variables.items[i].value, "=")])
			json_object_set_new(json, variables.items[i].key,
					    json_utf8(variables.items[i].value));
	return json_object_size(json) ? steal(json) : NULL;
}

struct plaintext *plaintext_new(const char *text, size_t size)
{
	struct plaintext *plaintext = xmalloc(sizeof(*plaintext));

	*plaintext = (struct plaintext){ memcpy(xcalloc(size + 1, 1), text, size), size,
					 fields_of(text, size) };
	return plaintext;
}

void plaintext_free(void *plaintext)
{
	struct plaintext *p = plaintext;

	if (!p)
		return;
	secret_value_free(p->text, p->size);
	json_decref(p->fields);
	free(p);
}

void reader_clear(struct secret_reader *reader)
{
	secrets_clear(&reader->stored);
	secret_text_free(reader->private_key);
	map_clear(&reader->opened, plaintext_free);
	failure_clear(&reader->failure);
}

static bool read_list(struct secret_reader *reader)
{
	if (!reader->is_read && !failure_is_set(&reader->failure))
		reader->is_read = secrets_read(reader->ctl, reader->ns, NULL, &reader->stored,
					       &reader->failure) >= 0;
	return reader->is_read;
}

int reader_list(struct secret_reader *reader)
{
	return read_list(reader) ? 0 : await_report(reader->ctl, &reader->failure);
}

const struct secret *reader_secret(struct secret_reader *reader, const char *name)
{
	return read_list(reader) ? secrets_find(&reader->stored, reader->ns, name) : NULL;
}

static struct plaintext *decrypt(const struct secret_set *set, const char *private_key)
{
	const struct secret_version version = { .recipients = set->recipients,
						.n_recipients = set->n_recipients };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	struct plaintext *plaintext = NULL;
	char *text = NULL;
	size_t size = 0;

	if (set->sealed && version_open(&version, private_key, &key) &&
	    secret_open(&(struct secret_about){ set->ns, set->name, set->version }, set->sealed,
			&key, &text, &size) == 0)
		plaintext = plaintext_new(text, size);
	secret_value_free(text, size);
	return plaintext;
}

static struct plaintext *ask_agent(struct secret_reader *reader, struct secret_set *original)
{
	_cleanup_(secret_set_freep) struct secret_set *answer = NULL;
	_cleanup_free_ char *public_key = NULL;

	if (failure_is_set(&reader->failure))
		return NULL;
	if (!reader->private_key)
		reader->private_key = secret_private_key();
	public_key = secret_public_key(reader->private_key);
	if (await_answer(reader->ctl, SUBJECT_AGENT_OPEN,
			 &(struct secret_rebind){ (char *)(reader->branch ?: reader->ns),
						  original->version, original, public_key },
			 CHANGE_USEC, &answer, &reader->failure) < 0)
		return NULL;
	return answer->content == SECRET_WITHHELD ? NULL : decrypt(answer, reader->private_key);
}

const struct plaintext *reader_open(struct secret_reader *reader, const char *name, int64_t version)
{
	const struct secret *secret =
		secret_is_generated(name) ? reader_secret(reader, name) : NULL;
	const struct secret_version *stored = secret ? secret_version(secret, version) : NULL;
	_cleanup_free_ char *key = xasprintf("%s %lld", name, (long long)version);
	struct plaintext *plaintext = map_get(&reader->opened, key);
	struct secret_set original;

	if (plaintext || !stored)
		return plaintext;
	original = (struct secret_set){ .ns = secret->ns,
					.name = secret->name,
					.version = stored->version,
					.sealed = stored->sealed,
					.recipients = stored->recipients,
					.n_recipients = stored->n_recipients };
	plaintext = decrypt(&original, reader->ctl->context.key) ?: ask_agent(reader, &original);
	if (plaintext)
		map_put(&reader->opened, key, plaintext);
	return plaintext;
}

int reader_report(const struct secret_reader *reader, const char *name)
{
	if (failure_is_set(&reader->failure) || reader->ctl->ended)
		return await_report(reader->ctl, &reader->failure);
	return session_refuse(FAILURE_REFUSED, "deploy that namespace's files again",
			      "cannot read secret %s/%s: the version in use is gone, lacks a "
			      "variable, or has a certificate that this key may not copy",
			      reader->ns, name);
}

bool reader_only_plans(const struct ployzctl *ctl, const struct failure *failure)
{
	return failure->cause == CAUSE_UNAUTHORISED &&
	       (ctl->verb->effect == VERB_READS || ctl->options.dry_run);
}
