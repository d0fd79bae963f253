/* Tests that certd replaces no key, CA or account that is in use, and drops no version of the
 * gateway key that something still needs. */
#include "certd/certd.h"

#include "tests/tap.h"
#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"

#define HOST "shop.test"

static struct certd certd;
static struct task task = { .certd = &certd };
static void *request;
static size_t writes;

/* --- the task; each write reaches the vault at once, and has no conflict */

static void store(const char *subject, const struct codec_schema *schema, const void *object)
{
	_cleanup_free_ char *text = codec_print(schema, object);

	vault_take(&certd.vault, subject, ++writes, text, strlen(text));
}

void task_write(struct task *, struct tls_entry *entry, bool)
{
	_cleanup_free_ char *subject = vault_subject(entry->name);

	store(subject, &tls_entry_schema, entry);
}

void task_write_key(struct task *, struct secret *gateway, bool)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_TLS_KEY, TLS_KEY, nullptr);

	store(subject, &secret_schema, gateway);
}

bool task_has_keyring(struct task *)
{
	return true;
}

void task_ok(struct task *, const void *)
{
}

void task_fail(struct task *, const struct failure *)
{
}

void *bus_call_request(struct bus_call *)
{
	return request;
}

/* --- the state before each case */

static void take(const char *subject, const char *text)
{
	keyring_take(
		&task.keyring,
		&(struct stream_entry){ .subject = subject, .data = text, .size = strlen(text) });
}

static void end(void)
{
	vault_clear(&certd.vault);
	map_clear(&certd.hosts, nullptr);
	map_clear(&certd.view.errors, nullptr);
	keyring_clear(&task.keyring);
	secret_text_free(certd.private_key);
	certd = (struct certd){ 0 };
}

/* Begins with one machine, and the first version of the gateway key. */
static void begin(void)
{
	_cleanup_free_ char *public_key = nullptr, *facts = nullptr;

	end();
	certd.private_key = secret_private_key();
	public_key = secret_public_key(certd.private_key);
	facts = xasprintf("{\"machine\":\"m1\",\"agentd_key\":\"%s\"}", public_key);
	take(SUBJECT_PREFIX "intent.member.m1", "{\"id\":\"m1\",\"life_cycle\":\"active\"}");
	take(SUBJECT_PREFIX "facts.m1", facts);
	keys_ensure_gateway(&task);
}

static void add_entry(const char *name)
{
	_cleanup_(tls_entry_freep) struct tls_entry *entry = vault_edit(&certd.vault, "", name);

	if (!vault_seal(&certd.vault, entry, "value", strlen("value")))
		abort();
	task_write(&task, entry, false);
}

/* As after a restart, before agentd has lent the keys. */
static void lock(void)
{
	map_clear(&certd.vault.opened, free);
}

/* --- the cases */

static void test_creation(void)
{
	size_t before = 0;

	begin();
	ok(vault_key(&certd.vault), "a cluster without a gateway key gets one");
	keys_ensure_ca(&task);
	ok(vault_get(&certd.vault, "", ENTRY_CA), "  and a CA");
	before = writes;
	keys_ensure_ca(&task);
	ok(keys_ensure_all(&task) && writes == before, "  which are then not replaced");
	lock();
	ok(!keys_ensure_all(&task) && writes == before, "  nor while the key cannot be opened");
}

static void has_ca(void)
{
	add_entry(ENTRY_CA);
}

static void has_unused_host(void)
{
	add_entry(ENTRY_HOST HOST);
}

static void has_routed_host(void)
{
	has_unused_host();
	map_put(&certd.hosts, HOST, &certd);
}

static void has_undecodable_head(void)
{
	map_put(&certd.view.errors, "a subject", &certd);
}

static void test_rotation(void)
{
	static const struct {
		void (*prepare)(void);
		bool stays;
		const char *name;
	} rows[] = {
		{ has_unused_host, false, "a rotation drops an old key that no route needs" },
		{ has_ca, true, "  not that of the CA" },
		{ has_routed_host, true, "  not that of a route's certificate" },
		{ has_undecodable_head, true, "  not while some routes are unknown" },
		{ lock, true, "  not one that a member can open, although this certd cannot" },
	};
	size_t before = 0;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin();
		rows[i].prepare();
		keys_rotate(&task);
		keys_rotate(&task);
		ok(certd.vault.gateway->last == 3 &&
			   (secret_version(certd.vault.gateway, 1) != nullptr) == rows[i].stays,
		   "%s", rows[i].name);
	}
	begin();
	before = writes;
	keyring_clear(&task.keyring);
	keys_rotate(&task);
	ok(writes == before, "no key is stored that no machine could open");
}

/* Returns whether the import has written an entry. */
static bool import(const char *name, const char *value, const char *private_key)
{
	_cleanup_(tls_entry_freep) struct tls_entry *entry = codec_new(&tls_entry_schema);
	_cleanup_free_ char *public_key = secret_public_key(private_key);
	const size_t before = writes;
	struct secret_value_key key;

	entry->name = xstrdup(name);
	entry->source = xstrdup("backup");
	entry->sealed = secret_seal(&(struct secret_about){ TLS_NAMESPACE, name, 0 }, value,
				    strlen(value), &key);
	entry->key = secret_wrap(&key, public_key);
	request = entry;
	import_entry(&task);
	request = nullptr;
	return writes != before;
}

static void test_import(void)
{
	_cleanup_(secret_text_freep) char *pem = x509_issue(nullptr, nullptr, now_s());
	_cleanup_(secret_text_freep) char *other_key = secret_private_key();

	begin();
	keys_ensure_ca(&task);
	ok(!import(ENTRY_CA, pem, other_key), "a CA is not replaced by one that cannot be opened");
	ok(!import(ENTRY_CA, "no certificate", certd.private_key), "  nor by an invalid one");
	ok(import(ENTRY_CA, pem, certd.private_key), "  but by that of the backup");
	ok(import(ENTRY_HOST HOST, pem, certd.private_key), "a host gets the saved certificate");
	ok(!import(ENTRY_HOST HOST, pem, certd.private_key), "  unless it has one");
	ok(!import(ENTRY_ACCOUNT, "no account", certd.private_key),
	   "an invalid account is not imported");
	lock();
	ok(!import(ENTRY_HOST HOST, pem, certd.private_key),
	   "nothing is replaced while the gateway key cannot be opened");
}

int main(void)
{
	test_creation();
	test_rotation();
	test_import();
	end();
	return tap_done();
}
