/* Tests the guard of a daemon's endpoints with the real client: which requests reach their handler,
 * and with which operator name. The store, the bus and the clock are faked. */
#include "lib/daemon/guard.h"

#include "lib/bus/scope.h"
#include "lib/crypto/challenge.h"
#include "lib/crypto/signature.h"
#include "lib/model/namespace/deploy.h"
#include "tests/lib/store.h"
#include "tests/tap.h"

#define ADA "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60"
#define BOB "4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb"
#define INBOX "_INBOX.operator.x.1"
#define DEPLOY "ployz.v1.m1.leased.deploy"
#define LIST "ployz.v1.m1.leased.lease.list"
#define SHOP                                                                                \
	"{\"deploy\":\"d1\",\"operator\":\"mallory\",\"manifest\":{\"namespace\":\"shop\"," \
	"\"services\":{}}}"
#define PAY "{\"deploy\":\"d1\",\"manifest\":{\"namespace\":\"pay\",\"services\":{}}}"

static struct store_stream *store, *mirror;
static struct guard *guard;
static char *served;		    /* `deploy by ada`; NULL: no handler was called */
static uint64_t reading_usec;	    /* passes before the store answers */
static void (*while_signing)(void); /* runs before a request is repeated; may be NULL */

static void on_deploy(struct bus_call *call, void *request, _unused_ void *userdata)
{
	const struct deploy_request *deploy = request;

	free(served);
	served = xasprintf("deploy by %s", deploy->operator_ ? deploy->operator_ : "nobody");
	bus_call_ok(call, &(struct deploy_accepted){ .deploy = deploy->deploy });
}

static void on_other(struct bus_call *call, _unused_ void *request, _unused_ void *userdata)
{
	free(served);
	served = xstrdup(subject_verb(bus_call_subject(call)));
	bus_call_ok(call, NULL);
}

static const struct bus_endpoint endpoints[] = {
	{ SUBJECT_DEPLOY, on_deploy },
	{ SUBJECT_LEASE_LIST, on_other },
	{ SUBJECT_AGENT_STOP, on_other },
	{ SUBJECT_AGENT_LIST, on_other },
};

static void put(struct store_stream *stream, const char *name, const char *private_key,
		const char *scopes)
{
	_cleanup_free_ char *key = private_key ? signature_public_key(private_key) : NULL;
	_cleanup_free_ char *subject = subject_make(SUBJECT_OPERATOR, name, NULL);
	_cleanup_free_ char *text =
		key ? xasprintf("{\"name\":\"%s\",\"key\":\"%s\",%s}", name, key, scopes)
		    : xasprintf("{\"name\":\"%s\"}", name);

	store_put(stream, subject, text);
}

static void begin(void)
{
	store_reset();
	fake_published = NULL;
	store = store_stream("ployz", "PLOYZ_INTENT", 256, 1);
	mirror = store_stream("m1", "PLOYZ_INTENT", 256, 1);
	put(store, "ada", ADA, "\"namespaces\":[\"*\"],\"system\":true,\"cluster\":true");
	put(store, "bob", BOB, "\"namespaces\":[\"shop\"]");
	HOLDS(bus_serve(&fake_bus, "leased", "m1", endpoints, ARRAY_SIZE(endpoints), NULL, NULL) ==
	      0);
	guard = guard_new(&fake_bus, "m1");
}

static void end(void)
{
	guard_free(steal(guard));
	bus_services_free(&fake_bus);
	while (fake_subscriptions)
		bus_subscription_free(fake_subscriptions);
	signer_free(steal(fake_bus.signer));
	free(steal(served));
	store_reset();
}

/* Delivers the last published message to the daemon; the answer then becomes the last published
 * message. */
static void deliver(const char *subject, const char *reply, const char *data,
		    const struct fake_headers *headers)
{
	struct bus_subscription *sub = fake_subscriptions;

	while (!streq(sub->subject, "ployz.v1.m1.leased.>"))
		sub = sub->next;
	free(steal(served));
	fake_log_line[0] = '\0';
	fake_last_clear();
	fake_deliver(sub, subject, reply, headers, data, strlen(data));
	fake_now += reading_usec;
	store_run();
}

static void copy_headers(struct fake_headers *to, char *keys[4], char *values[4])
{
	*to = (struct fake_headers){ .status = NULL };
	for (size_t i = 0; i < ARRAY_SIZE(to->keys); i++) {
		to->keys[i] = fake_last.keys[i];
		to->values[i] = fake_last.values[i];
		keys[i] = steal(fake_last.keys[i]);
		values[i] = steal(fake_last.values[i]);
	}
}

static void free_headers(char *keys[4], char *values[4])
{
	for (size_t i = 0; i < 4; i++) {
		free(keys[i]);
		free(values[i]);
	}
}

/* Carries the published request to the daemon. */
static void carry(const char *subject, const char *reply, const char *data)
{
	struct fake_headers headers;
	char *keys[4], *values[4];

	copy_headers(&headers, keys, values);
	deliver(subject, reply, data, &headers);
	free_headers(keys, values);
}

/* A whole request as lib/bus/bus.c sends it: signed again when the answer is a challenge. */
static void request_as(const char *operator_, const char *key, const char *subject,
		       const char *data)
{
	static int requests;
	_cleanup_free_ char *reply = xasprintf("_INBOX.operator.y.%d", requests++);
	struct signed_message *message;
	struct fake_headers headers;
	char *keys[4], *values[4];
	struct bus_message answer = { .subject = reply, .native = &headers };
	bool again;

	HOLDS(bus_sign_as(&fake_bus, operator_, key) == 0);
	message = signed_message_new(&fake_bus, subject, reply, data, strlen(data), NULL);
	HOLDS(signed_message_send(&fake_bus, message) == 0);
	carry(subject, reply, data);
	copy_headers(&headers, keys, values);
	again = signed_message_retry(&fake_bus, message, &answer);
	free_headers(keys, values);
	if (again && while_signing)
		while_signing();
	if (again)
		carry(subject, reply, data);
	signed_message_free(message);
}

static bool answer_has(const char *text)
{
	return fake_last.data && strstr(fake_last.data, text);
}

static const struct {
	const char *what, *operator_, *key, *subject, *data, *served, *answer, *protection;
} rows[] = {
	{ "a deploy by an operator", "ada", ADA, DEPLOY, PAY, "deploy by ada", "\"ok\"", NULL },
	{ "a deploy under another name", "bob", BOB, DEPLOY, SHOP, "deploy by bob", "\"ok\"",
	  NULL },
	{ "reading the leases", "bob", BOB, LIST, "{}", "lease.list", "\"ok\"", NULL },
	{ "a deploy of another namespace", "bob", BOB, DEPLOY, PAY, NULL,
	  "operator bob has no scope for namespace pay", "scope" },
	{ "the key of another operator", "ada", BOB, DEPLOY, SHOP, NULL,
	  "the signature does not match the key of operator ada", "signature" },
	{ "an operator without a record", "eve", ADA, DEPLOY, SHOP, NULL,
	  "operator eve does not exist", "signature" },
	{ "a request that only daemons send", "ada", ADA, "ployz.v1.m1.leased.stop",
	  "{\"namespace\":\"shop\",\"epoch\":1,\"deploy\":\"d\",\"generation\":1,\"opened\":1,"
	  "\"instance\":\"i\"}",
	  NULL, "only daemons may send it", "scope" },
};

static void test_requests(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin();
		request_as(rows[i].operator_, rows[i].key, rows[i].subject, rows[i].data);
		if (!ok(streq(served, rows[i].served) && answer_has(rows[i].answer),
			rows[i].protection ? "refused: %s (%s)" : "served: %s%s", rows[i].what,
			rows[i].protection ? rows[i].protection : ""))
			tap_show("answer", fake_last.data);
		if (rows[i].protection)
			ok(strstr(fake_log_line, rows[i].operator_) != NULL, "the log names %s",
			   rows[i].operator_);
		end();
	}
}

static void test_unsigned(void)
{
	begin();
	deliver(DEPLOY, INBOX, SHOP, NULL);
	ok(!served && answer_has("not signed by an operator"),
	   "refused: an unsigned deploy (signature)");
	deliver(DEPLOY, "_INBOX.leased.x.1", SHOP, NULL);
	ok(!served, "refused: the same with the inbox of a daemon (signature)");
	deliver(DEPLOY, NULL, SHOP, NULL);
	ok(!served, "refused: the same without a reply subject (signature)");
	deliver(LIST, INBOX, "{}", NULL);
	ok(!served, "refused: an operator who reads without a signature (signature)");
	deliver(LIST, "_INBOX..operator.x.c.1", "{}", NULL);
	ok(!served, "refused: the same with an empty token in the inbox (reply subject)");
	deliver(LIST, "_INBOX.placerd.x.1", "{}", NULL);
	is(served, "lease.list", "a daemon reads without one");
	deliver("ployz.v1.m1.leased.stop", "_INBOX.leased.x.1",
		"{\"namespace\":\"shop\",\"epoch\":1,\"deploy\":\"d\",\"generation\":1,\"opened\":"
		"1,"
		"\"instance\":\"i\"}",
		NULL);
	is(served, "stop", "and sends what only daemons send");
	deliver("ployz.v1.m1.leased.status", INBOX, "", NULL);
	ok(answer_has("\"ok\""), "the status needs no signature: there may be no store yet");
	end();
}

static void test_again(void)
{
	struct signed_message *message;
	struct fake_headers headers;
	char *keys[4], *values[4];

	begin();
	request_as("ada", ADA, DEPLOY, PAY);
	/* The signer now has the challenge, so this request is accepted at once. */
	message = signed_message_new(&fake_bus, DEPLOY, "_INBOX.operator.x.2", PAY, strlen(PAY),
				     NULL);
	signed_message_send(&fake_bus, message);
	copy_headers(&headers, keys, values);
	deliver(DEPLOY, "_INBOX.operator.x.2", PAY, &headers);
	is(served, "deploy by ada", "a signed request");
	deliver(DEPLOY, "_INBOX.operator.x.2", PAY, &headers);
	ok(!served && answer_has("was already accepted"),
	   "refused: the same request again (challenge)");
	deliver(DEPLOY, "_INBOX.operator.x.3", PAY, &headers);
	ok(!served && answer_has("the signature does not match"),
	   "refused: the same with another reply subject (signature)");
	deliver(DEPLOY, "_INBOX.operator.x.2", SHOP, &headers);
	ok(!served && answer_has("the signature does not match"),
	   "refused: another body (signature)");
	fake_now += 3 * CHALLENGE_TERM_USEC;
	deliver(DEPLOY, "_INBOX.operator.x.2", PAY, &headers);
	ok(!served && answer_has("its signature has expired"),
	   "refused: the same after minutes (challenge)");
	free_headers(keys, values);
	signed_message_free(message);
	/* Its own next request is signed again. */
	message = signed_message_new(&fake_bus, "ployz.v1.intent", "x", "", 0, NULL);
	ok(!message, "what is no request to a daemon is not signed");
	ok(bus_sign_as(&fake_bus, "ada", "no key") < 0 && bus_sign_as(&fake_bus, NULL, ADA) < 0,
	   "without a key or a name nothing is signed");
	end();
}

static void test_expiry(void)
{
	struct signed_message *message;
	struct fake_headers headers;
	char *keys[4], *values[4];

	begin();
	request_as("ada", ADA, DEPLOY, PAY);
	fake_now += 2 * CHALLENGE_TERM_USEC - 1;
	message = signed_message_new(&fake_bus, DEPLOY, INBOX, PAY, strlen(PAY), NULL);
	HOLDS(signed_message_send(&fake_bus, message) == 0);
	reading_usec = 1;
	carry(DEPLOY, INBOX, PAY);
	reading_usec = 0;
	copy_headers(&headers, keys, values);
	if (ok(!served && signed_message_retry(&fake_bus, message,
					       &(struct bus_message){ .native = &headers }),
	       "a request whose challenge expires during its check gets the new one"))
		carry(DEPLOY, INBOX, PAY);
	is(served, "deploy by ada", "and is then served");
	free_headers(keys, values);
	signed_message_free(message);
	end();
}

static struct operator_record *local(const char *name, _unused_ void *userdata)
{
	struct operator_record *record = codec_new(&operator_record_schema);

	record->name = xstrdup(name);
	record->key = signature_public_key(ADA);
	record->system = record->cluster = true;
	strv_push(&record->namespaces, xstrdup(EVERY_NAMESPACE));
	return record;
}

static void test_store(void)
{
	begin();
	put(store, "bob", NULL, NULL);
	request_as("bob", BOB, LIST, "{}");
	ok(!served && answer_has("operator bob does not exist"),
	   "refused: a removed operator (signature)");
	store_reads = STORE_GONE;
	request_as("ada", ADA, LIST, "{}");
	ok(!served && answer_has("NO_QUORUM") &&
		   answer_has("cannot read the record of operator ada"),
	   "without store and local mirror nobody is known");
	guard_set_local(guard, local, NULL);
	request_as("ada", ADA, LIST, "{}");
	is(served, "lease.list", "but for the operator of this machine, where there is one");
	guard_set_local(guard, NULL, NULL);
	store_reads = STORE_ANSWERS;
	store_stream_clear(store);
	put(mirror, "ada", ADA, "\"namespaces\":[\"*\"]");
	request_as("ada", ADA, DEPLOY, SHOP);
	is(served, "deploy by ada", "a store that has lost the record: the local mirror has it");
	store_put(store, "ployz.v1.intent.operator.ada", "{");
	request_as("ada", ADA, DEPLOY, SHOP);
	ok(!served && answer_has("cannot read the record"), "a record that cannot be decoded");
	end();
	/* The guard is freed while it reads a record. */
	begin();
	store_reads = STORE_SILENT;
	request_as("ada", ADA, LIST, "{}");
	ok(!served && !fake_last.data, "no answer while the record is read");
	end();
	ok(!fake_requests, "and nothing is left behind");
}

/* No key is needed to get this far, because the signature is checked against the record. */
static void test_crowd(void)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	int pending = 0;

	strbuf_puts(&text, "{\"deploy\":\"d1\",\"manifest\":{\"namespace\":\"shop\",\"services\":{"
			   "\"web\":{\"image\":\"");
	while (text.size < 500000)
		strbuf_puts(&text, "aaaaaaaaaa");
	strbuf_puts(&text, "\"}}}}");
	begin();
	store_reads = STORE_SILENT;
	do
		request_as("mallory", BOB, DEPLOY, text.text);
	while (!fake_last.data && ++pending < 100);
	ok(pending == 8 && answer_has("8 other requests (4000"),
	   "refused: requests that fill a daemon while the store is silent (limit of checks)");
	end();
	begin();
	request_as("ada", ADA, DEPLOY, text.text);
	is(served, "deploy by ada", "one of them is served");
	end();
}

static void remove_ada(void)
{
	put(store, "ada", NULL, NULL);
}

static void remove_ada_and_wait(void)
{
	remove_ada();
	store_pass(SECONDS(1.1));
}

static void test_early(void)
{
	static const char listing[] = "ployz.v1.m1.leased.list";

	begin();
	request_as("ada", ADA, listing, "{}");
	ok(served && store_n_reads == 1,
	   "a listing uses the record that was read during its challenge");
	request_as("ada", BOB, listing, "{}");
	ok(!served, "refused: a listing with another key (signature)");
	remove_ada();
	request_as("ada", ADA, listing, "{}");
	ok(!served, "refused: the next listing of a removed operator (signature)");
	end();
	begin();
	while_signing = remove_ada_and_wait;
	request_as("ada", ADA, listing, "{}");
	ok(!served && answer_has("does not exist"),
	   "refused: a listing whose signature is held back until after the removal (signature)");
	end();
	begin();
	while_signing = remove_ada;
	request_as("ada", ADA, DEPLOY, SHOP);
	ok(!served && answer_has("does not exist"),
	   "refused: a change whose operator is removed during the challenge (signature)");
	while_signing = NULL;
	end();
}

int main(void)
{
	test_requests();
	test_unsigned();
	test_again();
	test_expiry();
	test_store();
	test_crowd();
	test_early();
	return tap_done();
}
