/* Tests who issues a host's certificate, when it is due, and what is reported about it. */
#include "certd/certd.h"

#include "tests/tap.h"

#define ISSUED_S 1800000000LL
#define LIFE_S (90 * DAY_S)
#define DIRECTORY "https://ca.test/dir"

static uint64_t sequence;

static void add_gateway_key(struct vault *vault)
{
	_cleanup_(secret_text_freep) char *key = secret_private_key();
	_cleanup_free_ char *subject = subject_make(SUBJECT_TLS_KEY, TLS_KEY, NULL), *id = id_new();
	_cleanup_free_ char *text = xasprintf("{\"namespace\":\"_tls\",\"name\":\"key\","
					      "\"versions\":[{\"version\":1,\"sealed\":\"%s\"}]}",
					      id);

	vault_take(vault, subject, ++sequence, text, strlen(text));
	vault_add_key(vault, vault_locked(vault), key);
}

/* Takes ownership of the entry. */
static void store(struct vault *vault, struct tls_entry *entry, const char *value,
		  const char *source)
{
	_cleanup_free_ char *subject = vault_subject(entry->name), *text = NULL;

	if (value) {
		if (!vault_seal(vault, entry, value, strlen(value)))
			abort();
		free(entry->source);
		entry->source = xstrdup(source);
	}
	text = codec_print(&tls_entry_schema, entry);
	vault_take(vault, subject, ++sequence, text, strlen(text));
	tls_entry_free(entry);
}

static void set_account(struct vault *vault, const char *directory)
{
	store(vault, vault_edit(vault, "", ENTRY_ACCOUNT), "{\"directory\":\"d\",\"email\":\"e\"}",
	      directory);
}

static void note(struct vault *vault, enum attempt_state state, const char *error, int64_t at_s)
{
	struct tls_entry *entry = vault_edit(vault, ENTRY_HOST, "shop.test");

	schedule_note(&entry->attempt, state, "m1", error, at_s);
	store(vault, entry, NULL, NULL);
}

static void issue(struct vault *vault)
{
	struct tls_entry *entry = vault_edit(vault, ENTRY_HOST, "shop.test");

	entry->certificate =
		(struct certificate){ xstrdup("4a"), NULL, ISSUED_S, ISSUED_S + LIFE_S };
	store(vault, entry, "pem", DIRECTORY);
}

static const struct route_options automatic = { .tls.mode = TLS_AUTO };
static const struct secure_host shop = { "shop.test", "shop", &automatic };

static int64_t due_s(const struct vault *vault)
{
	return schedule_due(&(struct schedule){ vault, false, ISSUED_S }, &shop);
}

static void reports_by(const struct schedule *schedule, const char *expected)
{
	_cleanup_(cert_view_freep) struct cert_view *view = codec_new(&cert_view_schema);
	_cleanup_free_ char *text = NULL;

	schedule_view(schedule, &shop, view);
	text = xasprintf("%s%s: %s", cert_state_names[view->state], view->usable ? ", usable" : "",
			 view->problem ?: "-");
	is(text, expected, expected);
}

static void reports(const struct vault *vault, int64_t days, const char *expected)
{
	reports_by(&(struct schedule){ vault, false, ISSUED_S + days * DAY_S }, expected);
}

static void test_issuers(void)
{
	_cleanup_(vault_clear) struct vault vault = { .gateway = NULL };
	const struct schedule fleet = { &vault, false, 0 }, dev = { &vault, true, 0 };

	is_int(schedule_issuer(&fleet, "a.localhost", TLS_AUTO), ISSUER_LOCAL,
	       ".localhost is local");
	is_int(schedule_issuer(&fleet, "*.a.internal", TLS_AUTO), ISSUER_LOCAL, "so is .internal");
	is_int(schedule_issuer(&fleet, "internal.test", TLS_AUTO), ISSUER_ACME,
	       "but only at the end");
	is_int(schedule_issuer(&dev, "a.test", TLS_AUTO), ISSUER_LOCAL, "in dev, every name is");
	ok(due_s(&vault) == SCHEDULE_NEVER, "nothing is ordered without an account");
	add_gateway_key(&vault);
	set_account(&vault, DIRECTORY);
	is_int(schedule_issuer(&dev, "a.test", TLS_AUTO), ISSUER_ACME, "acme set ends that in dev");
	is_int(due_s(&vault), 0, "a host without a certificate is due");
}

static void test_life(void)
{
	_cleanup_(vault_clear) struct vault vault = { .gateway = NULL };

	add_gateway_key(&vault);
	set_account(&vault, DIRECTORY);
	issue(&vault);
	ok(due_s(&vault) >= ISSUED_S + 60 * DAY_S && due_s(&vault) < ISSUED_S + 62 * DAY_S,
	   "a certificate is due after two thirds of its life");
	reports(&vault, 59, "valid, usable: -");
	reports(&vault, 63, "pending, usable: -");
	reports(&vault, 70,
		"pending, usable: certificate of shop.test expires on 2027-04-15; run `ployzctl "
		"cert renew shop.test`");
	reports(&vault, 91,
		"pending: certificate of shop.test expired on 2027-04-15; run `ployzctl cert renew "
		"shop.test`");
	set_account(&vault, "https://other.test/dir");
	reports(&vault, 1, "pending: -");
	set_account(&vault, DIRECTORY);
	add_gateway_key(&vault);
	is_int(due_s(&vault), 0, "a rotation makes it due");
}

static void test_backoff(void)
{
	static const int64_t minutes[] = { 15, 30, 60, 120, 240, 480, 960, 1440, 1440 };
	_cleanup_(vault_clear) struct vault vault = { .gateway = NULL };

	add_gateway_key(&vault);
	set_account(&vault, DIRECTORY);
	note(&vault, ATTEMPT_UNREACHED, "elsewhere", ISSUED_S);
	is_int(due_s(&vault) - ISSUED_S, 60, "a name is tested again after a minute");
	for (size_t i = 0; i < ARRAY_SIZE(minutes); i++) {
		note(&vault, ATTEMPT_ORDERING, NULL, ISSUED_S);
		note(&vault, ATTEMPT_FAILED, "refused", ISSUED_S);
		is_int(due_s(&vault) - ISSUED_S, minutes[i] * 60,
		       "the wait after a failure doubles");
	}
	reports(&vault, 0, "failed: cannot obtain the certificate of shop.test: refused");
	set_account(&vault, DIRECTORY);
	is_int(due_s(&vault), 0, "new settings end it");
	note(&vault, ATTEMPT_ORDERING, NULL, ISSUED_S);
	is_int(due_s(&vault), ISSUED_S, "an interrupted order is repeated at once");
	note(&vault, ATTEMPT_ORDERING, NULL, ISSUED_S);
	ok(due_s(&vault) > ISSUED_S, "but not twice");
}

static void set_ca(struct vault *vault, int64_t start_days, int64_t end_days)
{
	struct tls_entry *entry = vault_edit(vault, "", ENTRY_CA);

	entry->certificate.not_before_s = ISSUED_S + start_days * DAY_S;
	entry->certificate.not_after_s = ISSUED_S + end_days * DAY_S;
	if (!entry->certificate.serial)
		entry->certificate.serial = xstrdup("ca");
	store(vault, entry, "pem", DIRECTORY);
}

static void reports_locally(const struct vault *vault, int64_t days, const char *expected)
{
	reports_by(&(struct schedule){ vault, true, ISSUED_S + days * DAY_S }, expected);
}

static void test_wrong_clock_local(void)
{
	_cleanup_(vault_clear) struct vault vault = { .gateway = NULL };

	add_gateway_key(&vault);
	set_ca(&vault, -100, 100);
	issue(&vault);
	reports_locally(&vault, 0, "valid, usable: -");
	reports_locally(&vault, -1,
			"pending: certificate of shop.test is not valid before 2027-01-15; if the "
			"clocks are right, run `ployzctl cert renew shop.test`");
	set_ca(&vault, 10, 100);
	reports_locally(
		&vault, 1,
		"failed: host shop.test has no valid certificate: the cluster's CA is not "
		"valid before 2027-01-25; if the clocks are right, run `ployzctl cert rotate`");
	is_int(schedule_due(&(struct schedule){ &vault, true, 0 }, &shop), ISSUED_S + 10 * DAY_S,
	       "a clock that is before the start of the CA signs nothing");
	set_ca(&vault, -100, -1);
	reports_locally(
		&vault, 1,
		"failed: host shop.test has no valid certificate: the cluster's CA expired on "
		"2027-01-14; if the clocks are right, run `ployzctl cert rotate`");
	add_gateway_key(&vault);
	reports_locally(&vault, 1, "pending, usable: -");
}

static void test_wrong_clock_acme(void)
{
	_cleanup_(vault_clear) struct vault vault = { .gateway = NULL };

	add_gateway_key(&vault);
	set_account(&vault, DIRECTORY);
	issue(&vault);
	reports(&vault, -1,
		"failed: certificate of shop.test is not valid before 2027-01-15; if the clocks "
		"are "
		"right, run `ployzctl cert renew shop.test`");
	reports_by(&(struct schedule){ &vault, false, ISSUED_S - 60 }, "valid, usable: -");
	note(&vault, ATTEMPT_FAILED, "refused", ISSUED_S + HOUR_S);
	ok(due_s(&vault) > ISSUED_S, "a wait counts if the clocks differ a little");
	note(&vault, ATTEMPT_FAILED, "refused", ISSUED_S + 1000 * DAY_S);
	is_int(due_s(&vault), 0, "but not if it begins in the future");
}

static int64_t challenges_s(const struct vault *vault)
{
	return schedule_challenges_from(&(struct schedule){ vault, false, ISSUED_S }, &shop);
}

static void test_rate_limit(void)
{
	_cleanup_(vault_clear) struct vault vault = { .gateway = NULL };
	struct tls_entry *entry = NULL;

	add_gateway_key(&vault);
	set_account(&vault, DIRECTORY);
	is_int(challenges_s(&vault), 0, "the gateways answer for a host without a certificate");
	issue(&vault);
	is_int(challenges_s(&vault), due_s(&vault) - 300, "and from shortly before a renewal");
	note(&vault, ATTEMPT_UNREACHED, "elsewhere", ISSUED_S);
	is_int(challenges_s(&vault), 0, "and whatever their clock shows after a failed test");

	note(&vault, ATTEMPT_FAILED, "rateLimited", ISSUED_S);
	entry = vault_edit(&vault, ENTRY_HOST, "shop.test");
	schedule_postpone(&entry->attempt, ISSUED_S - 1, ISSUED_S);
	is_int(entry->attempt.next_s, ISSUED_S + 900, "a limit that has ended changes nothing");
	schedule_postpone(&entry->attempt, ISSUED_S + 3 * DAY_S, ISSUED_S);
	store(&vault, entry, NULL, NULL);
	is_int(due_s(&vault), ISSUED_S + 3 * DAY_S + 60, "a rate limit is waited out");
}

/* Returns the item of shop.test (borrowed) after an update; *.test has a route too. */
static const struct supply_item *supplied(struct supplier *supplier, const struct vault *vault)
{
	_cleanup_(map_clear_borrowed) struct map hosts = MAP_INIT;
	struct secure_host own = shop, wildcard = { "*.test", "shop", &automatic };

	map_put(&hosts, own.host, &own);
	map_put(&hosts, wildcard.host, &wildcard);
	items_update(supplier, &(struct schedule){ vault, false, ISSUED_S },
		     &(struct view){ .heads = MAP_INIT }, &hosts);
	return map_get(&supplier->items, shop.host);
}

static void test_temporary(void)
{
	_cleanup_(vault_clear) struct vault vault = { .gateway = NULL };
	_cleanup_(supply_clear) struct supplier supplier = { .config = NULL };
	_cleanup_free_ char *first = NULL;
	const struct supply_item *item = NULL;
	struct supply_item *wildcard = NULL;

	add_gateway_key(&vault);
	ok(!supplied(&supplier, &vault)->temporary, "no temporary certificate without an account");
	store(&vault, vault_edit(&vault, "", ENTRY_ACCOUNT),
	      "{\"directory\":\"d\",\"email\":\"e\",\"thumbprint\":\"t\"}", DIRECTORY);
	item = supplied(&supplier, &vault);
	ok(item->temporary && !item->pem && !item->serial,
	   "a new host has one, in no field that an older routed reads");
	first = xstrdup(item->temporary);
	note(&vault, ATTEMPT_FAILED, "refused", ISSUED_S);
	ok(streq(supplied(&supplier, &vault)->temporary, first), "it outlasts a failed order");

	wildcard = map_get(&supplier.items, "*.test");
	ok(!wildcard->temporary, "a wildcard has none");
	wildcard->pem = xstrdup("pem");
	ok(!supplied(&supplier, &vault)->temporary, "it does not hide a wildcard's certificate");
	free(steal(wildcard->pem));
	ok(supplied(&supplier, &vault)->temporary, "and returns without that");

	issue(&vault);
	item = supplied(&supplier, &vault);
	ok(streq(item->pem, "pem") && !item->temporary, "the real certificate replaces it");
	store(&vault, vault_edit(&(struct vault){ .gateway = NULL }, ENTRY_HOST, shop.host), NULL,
	      NULL);
	item = supplied(&supplier, &vault);
	ok(streq(item->pem, "pem") && !item->temporary, "and stays if the store loses it");
}

/* Returns the cookie key (borrowed) of a branch whose route has this version of its passwords. */
static const char *supplied_key(struct supplier *supplier, const struct vault *vault,
				int64_t version)
{
	struct setting auth = { .secret = (char *)SECRET_BRANCH_AUTH, .version = version };
	struct head head = { .ns = (char *)"pr",
			     .routes = &(struct head_route){ .options.auth = &auth },
			     .n_routes = 1 };
	_cleanup_free_ char *name = tls_secret_name(head.ns, &auth);
	struct view_item item = { .object = &head };
	struct view view = { .heads = MAP_INIT };

	map_put(&view.heads, head.ns, &item);
	items_update(supplier, &(struct schedule){ vault, false, ISSUED_S }, &view,
		     &(struct map)MAP_INIT);
	map_clear(&view.heads, nullptr);
	return ((const struct supply_item *)map_get(&supplier->items, name))->cookie_key;
}

static void test_cookie_key(void)
{
	static const char name[] = "pr/" SECRET_BRANCH_AUTH "/1";
	_cleanup_(vault_clear) struct vault vault = { .gateway = nullptr };
	_cleanup_(supply_clear) struct supplier one = { .private_key = (char *)"one" };
	_cleanup_(supply_clear) struct supplier other = { .private_key = (char *)"other" };
	_cleanup_free_ char *first = nullptr;

	add_gateway_key(&vault);
	store(&vault, vault_edit(&vault, ENTRY_SECRET, name), "ann:sesame", nullptr);
	first = xstrdup(supplied_key(&one, &vault, 1));
	ok(first && streq(supplied_key(&other, &vault, 1), first),
	   "all machines have the same cookie key");
	free(steal(((struct supply_item *)map_get(&one.items, name))->cookie_key));
	ok(streq(supplied_key(&one, &vault, 1), first),
	   "an item that was saved without it gets it");

	store(&vault, vault_edit(&vault, ENTRY_SECRET, "pr/" SECRET_BRANCH_AUTH "/2"), "ann:sesame",
	      nullptr);
	ok(!streq(supplied_key(&one, &vault, 2), first), "another version has another key");
	store(&vault, vault_edit(&vault, ENTRY_SECRET, name), "bob:swordfish", nullptr);
	ok(!streq(supplied_key(&one, &vault, 1), first),
	   "so have other passwords under the same name and version");
	store(&vault, vault_edit(&vault, ENTRY_SECRET, name), "ann:sesame", nullptr);
	ok(!streq(supplied_key(&one, &vault, 1), first), "the passwords do not determine the key");
}

int main(void)
{
	test_issuers();
	test_life();
	test_backoff();
	test_rate_limit();
	test_wrong_clock_local();
	test_wrong_clock_acme();
	test_temporary();
	test_cookie_key();
	return tap_done();
}
