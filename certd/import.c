/* Takes the account, the CA or a host's certificate from an off-site backup. */
#include "certd/certd.h"

static int check_account(const struct certd *certd, const struct value *value,
			 struct failure *failure)
{
	_cleanup_(acme_wipep) struct acme *acme = NULL;
	const int r = codec_parse(&acme_schema, value->text, value->size, CODEC_LENIENT,
				  (void **)&acme, failure);

	return r < 0 ? r : settings_check(acme, certd->config, failure);
}

/* A new cluster may have made a CA by itself, but the clients trust the one of the backup. */
static bool keeps_own(const struct vault *vault, const struct tls_entry *wanted)
{
	const struct stored *stored = vault_get(vault, "", wanted->name);

	if (!vault_is_current(vault, stored))
		return false;
	return !streq(wanted->name, ENTRY_CA) || streq(stored->entry->source, wanted->source);
}

static int fill(const struct certd *certd, const struct tls_entry *wanted, struct tls_entry *entry,
		struct failure *failure)
{
	const struct secret_about about = { TLS_NAMESPACE, wanted->name, 0 };
	const struct sealed sealed = { .value = wanted->sealed, .key = wanted->key };
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_(bundle_clear) struct bundle bundle = { .leaf = NULL };
	bool filled = false;

	if (!wanted->sealed || !wanted->key ||
	    !value_open(&about, &sealed, certd->private_key, &value))
		return failure_set(failure, FAILURE_INVALID, NEXT_STATUS,
				   "cannot import %s: it is not sealed to this certd",
				   wanted->name);
	if (streq(wanted->name, ENTRY_ACCOUNT)) {
		if (check_account(certd, &value, failure) < 0)
			return -EINVAL;
		free(entry->source);
		entry->source = xstrdup(wanted->source);
		filled = vault_seal(&certd->vault, entry, value.text, value.size);
	} else if (streq(wanted->name, ENTRY_CA) || str_starts(wanted->name, ENTRY_HOST)) {
		filled = bundle_read(value.text, value.size, &bundle, NULL) == 0 &&
			 keys_fill(&certd->vault, entry, &bundle, wanted->source);
	}
	if (!filled)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "cannot import %s: its value is not valid", wanted->name);
	entry->unchecked = wanted->unchecked;
	return 0;
}

void import_entry(struct task *task)
{
	const struct vault *vault = &task->certd->vault;
	const struct tls_entry *wanted = bus_call_request(task->call);
	_cleanup_(tls_entry_freep) struct tls_entry *entry = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!keys_ensure_gateway(task))
		return;
	if (task->written || keeps_own(vault, wanted)) {
		task_ok(task, NULL);
		return;
	}
	entry = codec_new(&tls_entry_schema);
	entry->name = xstrdup(wanted->name);
	if (fill(task->certd, wanted, entry, &failure) < 0)
		task_fail(task, &failure);
	else
		task_write(task, entry, true);
}
