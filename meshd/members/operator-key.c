/* Generates the key of this machine's operator, so that root on the machine needs no further setup.
 *
 * The private key stays in the operator's credentials; meshd writes the record with the public key
 * to the store. */
#include "meshd/members/members.h"

#define FILE_MAX 4096
#define FILE_MODE 0600
#define UNNAMED "operator"
#define OPERATOR_FILE "operator.json"

struct operator_key {
	char *name, *private_key;
};
static const struct config_row rows[] = {
	{ "operator", CONFIG_STRING, offsetof(struct operator_key, name), NULL, NULL, NULL, 0, 0 },
	{ "signing-key", CONFIG_STRING, offsetof(struct operator_key, private_key), NULL, NULL,
	  NULL, 0, 0 },
	CONFIG_END,
};

int first_operator_read(const char *state, struct operator_record **ret, struct failure *failure)
{
	return read_object(state, OPERATOR_FILE, &operator_record_schema,
			   "run `ployzctl init NAME` again", (void **)ret, failure);
}

int first_operator_write(const char *state, const struct operator_record *record)
{
	int r = private_directory(state, 0700);

	if (r >= 0)
		r = write_object(state, OPERATOR_FILE, &operator_record_schema, record);
	return r < 0 ? r : give_to_owner(state, OPERATOR_FILE);
}

static void key_clear(struct operator_key *key)
{
	signature_key_free(steal(key->private_key));
	config_clear(rows, key);
}

/* Appends the `operator` and `signing-key` lines to the credentials file, which already contains
 * the user and password. */
static int key_append(const char *path, const struct operator_key *key)
{
	_cleanup_(signature_key_freep) char *text = NULL;
	_cleanup_(signature_key_freep) char *whole = NULL;
	int r = file_read(path, FILE_MAX, &text, NULL);

	if (r < 0)
		return r;
	whole = xasprintf("%soperator = %s\nsigning-key = %s\n", text, key->name, key->private_key);
	return file_write_atomic(path, whole, strlen(whole), FILE_MODE);
}

/* Reads the key from the credentials, or generates one if there is none. */
static int key_open(const char *path, const char *name, struct operator_key *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = config_read(rows, ret, path, true, &failure);

	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	if (ret->name && ret->private_key)
		return 0;
	key_clear(ret);
	ret->name = plan_name(name ? name : UNNAMED);
	ret->private_key = signature_private_key();
	r = key_append(path, ret);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot write %s", path) : 0;
}

int operator_key_make(const char *credentials, const char *state, const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/" USER_OPERATOR ".conf", credentials);
	_cleanup_(operator_record_freep) struct operator_record *record =
		codec_new(&operator_record_schema);
	_cleanup_(key_clear) struct operator_key key = { NULL, NULL };
	int r = key_open(path, name, &key);

	if (r < 0)
		return r;
	record->name = xstrdup(key.name);
	record->key = signature_public_key(key.private_key);
	if (!record->key || !name_valid(record->name)) {
		log_error("cannot use the operator's key in %s: it is damaged; remove the lines "
			  "`operator` and `signing-key` to generate a new key",
			  path);
		return -EINVAL;
	}
	strv_push(&record->namespaces, xstrdup(EVERY_NAMESPACE));
	record->system = record->cluster = true;
	r = first_operator_write(state, record);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot write the record of operator %s to %s",
				 record->name, state)
		     : 0;
}

int operator_key_make_joined(const char *credentials, const char *machine)
{
	_cleanup_free_ char *path = xasprintf("%s/" USER_OPERATOR ".conf", credentials);
	_cleanup_(key_clear) struct operator_key key = { NULL, NULL };

	return key_open(path, machine, &key);
}

bool operator_key_is_named(const char *credentials, const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/" USER_OPERATOR ".conf", credentials);
	_cleanup_(key_clear) struct operator_key key = { NULL, NULL };

	return config_read(rows, &key, path, true, NULL) >= 0 && streq(key.name, name);
}

/* The earlier lines stay, because they may be the only copy of a key; the last ones take effect. */
int operator_key_renew(const char *credentials, const char *machine, struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf("%s/" USER_OPERATOR ".conf", credentials);
	_cleanup_(key_clear) struct operator_key key = { NULL, NULL };
	int r = config_read(rows, &key, path, true, failure);

	if (r < 0 || !key.name || streq(key.name, machine))
		return r;
	key_clear(&key);
	key.name = xstrdup(machine);
	key.private_key = signature_private_key();
	r = key_append(path, &key);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
				   "cannot write %s: %s", path, strerror(-r))
		     : 0;
}

/* A damaged key is not published; ployzctl reports it when it is used. */
void operator_key_publish(const char *credentials, struct strbuf *text)
{
	_cleanup_free_ char *path = xasprintf("%s/" USER_OPERATOR ".conf", credentials);
	_cleanup_(key_clear) struct operator_key key = { NULL, NULL };
	_cleanup_free_ char *public_key = NULL;

	if (config_read(rows, &key, path, true, NULL) < 0 || !key.name || !key.private_key)
		return;
	public_key = signature_public_key(key.private_key);
	if (public_key && name_valid(key.name))
		strbuf_printf(text, "signer = %s\nsigning = %s\n", key.name, public_key);
}
