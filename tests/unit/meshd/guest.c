/* Tests what an invite permits, for every order of issuing, use, expiry, restart and repeated
 * requests. */
#include "meshd/meshd.h"
#include "tests/tap.h"

#define TOKEN "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo="
#define OTHER_TOKEN "3p7bfXt9wbTTW2HC7OQ1Nz+DQ8hbeGdNrfx+FG+IK08="
#define KEY "MuUKMQyY7XzNF4Bzo3FdMaCkwYQGJNkzNoEGp5GLvUo="
#define OTHER_KEY "hSDwCYkwp1R0i33ctD73Wg2/Og0mOBr066SpjqqbTmo="
#define EXPIRES 1000

static const struct {
	const char *what;
	bool known;	     /* the queried machine has issued it, and it is still valid */
	int state;	     /* of its record; -1: the log has none */
	const char *machine; /* the machine that has used it */
	const char *boot;
	uint64_t now;
	const char *token; /* with whose key the request is signed */
	const char *asks;  /* id of the machine that asks */
	const char *key;   /* its key */
	enum admit_step step;
	const char *why; /* a part of the refusal */
} rows[] = {
	{ "issued", true, INVITE_ISSUED, NULL, "b1", 999, TOKEN, "ma", KEY, ADMIT_CONSUME, NULL },
	{ "expired this moment", true, INVITE_ISSUED, NULL, "b1", EXPIRES, TOKEN, "ma", KEY,
	  ADMIT_REFUSE, "the invite has expired" },
	{ "expired, and recorded", true, INVITE_EXPIRED, NULL, "b1", 999, TOKEN, "ma", KEY,
	  ADMIT_REFUSE, "the invite has expired" },
	{ "ended, and its machine asks again", true, INVITE_USED, "ma", "ended", 999, TOKEN, "ma",
	  KEY, ADMIT_REFUSE, "the invite has expired" },
	{ "ended, and another machine asks", true, INVITE_USED, "mb", "ended", 999, TOKEN, "ma",
	  KEY, ADMIT_REFUSE, "another machine has used the invite" },
	{ "its issuer was rebooted", true, INVITE_ISSUED, NULL, "b2", 1, TOKEN, "ma", KEY,
	  ADMIT_REFUSE, "the invite has expired" },
	{ "used by this machine: an answer was lost", true, INVITE_USED, "ma", "b1", 999, TOKEN,
	  "ma", KEY, ADMIT_CONTINUE, NULL },
	{ "the same after its time", true, INVITE_USED, "ma", "b1", 5000, TOKEN, "ma", KEY,
	  ADMIT_CONTINUE, NULL },
	{ "used by another machine", true, INVITE_USED, "mb", "b1", 999, TOKEN, "ma", KEY,
	  ADMIT_REFUSE, "another machine has used the invite" },
	{ "used by one with this id and another key", true, INVITE_USED, "ma", "b1", 999, TOKEN,
	  "ma", OTHER_KEY, ADMIT_REFUSE, "another machine has used the invite" },
	{ "of another machine, or ended", false, INVITE_ISSUED, NULL, "b1", 999, TOKEN, "ma", KEY,
	  ADMIT_REFUSE, "the invite is no longer valid, or it was issued by another machine" },
	{ "lost by the store", true, -1, NULL, "b1", 999, TOKEN, "ma", KEY, ADMIT_REFUSE,
	  "the store has no record of the invite" },
	{ "without its token", true, INVITE_ISSUED, NULL, "b1", 999, OTHER_TOKEN, "ma", KEY,
	  ADMIT_REFUSE, "the request is not signed with the token's key" },
	{ "without its token, and used", true, INVITE_USED, "ma", "b1", 999, OTHER_TOKEN, "ma", KEY,
	  ADMIT_REFUSE, "the request is not signed with the token's key" },
};

#define CLUSTER "00112233445566778899aabbccddeeff"

/* As meshd does it. */
static enum admit_step ask(const struct guest *guest, const struct invite *record,
			   const struct admit_request *request, const char *boot, uint64_t now,
			   struct failure *failure)
{
	if (guest_check(guest, CLUSTER, request, failure) < 0)
		return ADMIT_REFUSE;
	return guest_admit(guest, record, request, boot, now, failure);
}

static char *sign(const char *token, const struct admit_request *request)
{
	_cleanup_(signature_key_freep) char *key = token_signing_key(token);
	_cleanup_free_ char *text = admit_text(request);

	return signature_make(key, text);
}

static struct guest guest_of_token(void)
{
	_cleanup_(signature_key_freep) char *seed = token_bus_seed(TOKEN);

	return (struct guest){
		.invite = (char *)"i1",
		.boot = (char *)"b1",
		.expires_usec = EXPIRES,
		.bus_key = nkey_public(seed),
	};
}

static void test_admit(void)
{
	struct guest guest = guest_of_token();

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct invite record = {
			.id = (char *)"i1",
			.state = MAX2(rows[i].state, 0),
			.machine = (char *)rows[i].machine,
			.public_key = (char *)KEY,
		};
		struct admit_request request = {
			.version = (char *)version_current,
			.invite = (char *)"i1",
			.fingerprint = (char *)CLUSTER,
			.machine = (char *)rows[i].asks,
			.name = (char *)"web",
			.public_key = (char *)rows[i].key,
			.bus_key = (char *)"UA",
		};
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		enum admit_step step;

		request.signature = sign(rows[i].token, &request);
		guest.ended = streq(rows[i].boot, "ended");
		step = ask(rows[i].known ? &guest : NULL, rows[i].state < 0 ? NULL : &record,
			   &request, guest.ended ? "b1" : rows[i].boot, rows[i].now, &failure);
		free(request.signature);
		is_int(step, rows[i].step, rows[i].what);
		if (rows[i].why)
			ok(failure.message && strstr(failure.message, rows[i].why) && failure.hint,
			   "refused: %s", rows[i].why);
		else
			ok(!failure_is_set(&failure), "without a failure");
	}
	free(guest.bus_key);
}

/* No part of a signed request can be changed. */
static void test_signature(void)
{
	const struct invite record = { .id = (char *)"i1", .state = INVITE_ISSUED };
	struct guest guest = guest_of_token();
	const struct admit_request signed_ = {
		.invite = (char *)"i1",
		.fingerprint = (char *)CLUSTER,
		.machine = (char *)"ma",
		.name = (char *)"web",
		.public_key = (char *)KEY,
		.bus_key = (char *)"UA",
	};
	struct admit_request changed[] = { signed_, signed_, signed_, signed_, signed_, signed_ };
	_cleanup_free_ char *signature = sign(TOKEN, &signed_);

	changed[0].invite = (char *)"i2";
	changed[1].machine = (char *)"mb";
	changed[2].name = (char *)"api";
	changed[3].public_key = (char *)OTHER_KEY;
	changed[4].bus_key = (char *)"UB";
	changed[5].fingerprint = (char *)"ff";
	for (size_t i = 0; i < ARRAY_SIZE(changed); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		changed[i].signature = signature;
		is_int(ask(&guest, &record, &changed[i], "b1", 1, &failure), ADMIT_REFUSE,
		       "a changed request");
	}
	free(guest.bus_key);
}

static void test_cluster(void)
{
	struct guest guest = guest_of_token();
	struct admit_request request = {
		.version = (char *)version_current,
		.invite = (char *)"i1",
		.fingerprint = (char *)"ff",
		.machine = (char *)"ma",
		.name = (char *)"web",
		.public_key = (char *)KEY,
		.bus_key = (char *)"UA",
	};
	_cleanup_free_ char *signature = sign(TOKEN, &request);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	request.signature = signature;
	is_int(guest_admit(NULL, NULL, &request, "b1", 1, &failure), ADMIT_REFUSE,
	       "a guest whose keys were removed meanwhile");
	ok(guest_check(&guest, CLUSTER, &request, &failure) < 0, "a token of another cluster");
	ok(failure.message && strstr(failure.message, "the token belongs to another cluster"),
	   "is refused with the reason");
	free(guest.bus_key);
}

/* Each guest is a peer with only its own address, and can reach only one port. */
static void test_reach(void)
{
	struct guest list[] = { { .invite = (char *)"i1", .public_key = (char *)KEY },
				{ .invite = (char *)"i2", .public_key = (char *)OTHER_KEY } };
	const struct guests guests = { .list = list, .n_list = 2 }, none = { .n_list = 0 };
	_cleanup_free_ char *rules = guest_rules("mesh0", "fd00::1", &guests);
	_cleanup_free_ char *removal = guest_rules("mesh0", "fd00::1", &none);
	_cleanup_free_ char *address = overlay_of_key(KEY), *other = overlay_of_key(OTHER_KEY);
	_cleanup_(mesh_peers_freep) struct mesh_peers *own = codec_new(&mesh_peers_schema);
	_cleanup_(mesh_peers_freep) struct mesh_peers *all = guest_peers(own, &guests);
	_cleanup_(wireguard_device_clear) struct wireguard_device device = { .port = 0 };
	const struct wireguard_key key = { .bytes = { 1 } };

	ok(strstr(rules, address) && strstr(rules, other), "the table has both guests");
	ok(strstr(rules, "ip6 daddr fd00::1 tcp dport 7422 accept"), "and the store's port");
	ok(strstr(rules, "iifname \"mesh0\" ip6 saddr @guests drop"), "and refuses the rest");
	is(removal, "table inet mesh0-guests\ndelete table inet mesh0-guests\n",
	   "without guests it is removed");
	is_int((long long)own->n_peers, 0, "the peers stay as they were");
	mesh_device(all, &key, 1, &device);
	is_int((long long)device.n_peers, 2, "each guest is a peer of the device");
	for (size_t i = 0; i < device.n_peers; i++) {
		_cleanup_free_ char *allowed = prefix_text(device.peers[i].allowed);

		is_int((long long)device.peers[i].n_allowed, 1, "with one address");
		ok(str_starts(allowed, i ? other : address), "which belongs to its key");
	}
}

static void test_end(void)
{
	static const struct {
		const char *what, *boot, *machine;
		uint64_t now;
		enum guest_step step;
	} steps[] = {
		{ "not used yet", "b1", NULL, 999, GUEST_KEEP },
		{ "not used in its time", "b1", NULL, EXPIRES, GUEST_EXPIRE },
		{ "not used before a reboot", "b2", NULL, 1, GUEST_EXPIRE },
		{ "its machine can still sign in", "b1", "ma", 999, GUEST_KEEP },
		{ "its machine has not signed in", "b1", "ma", EXPIRES, GUEST_ABANDON },
		{ "the same before a reboot", "b2", "ma", 1, GUEST_ABANDON },
		{ "ended just now", "ended", NULL, 999, GUEST_KEEP },
		{ "ended long ago", "ended", NULL, EXPIRES, GUEST_DROP },
	};

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		const struct guest guest = {
			.boot = (char *)"b1",
			.expires_usec = EXPIRES,
			.machine = (char *)steps[i].machine,
			.ended = streq(steps[i].boot, "ended"),
		};
		const char *boot = guest.ended ? "b1" : steps[i].boot;

		is_int(guest_decide(&guest, boot, steps[i].now), steps[i].step, steps[i].what);
	}
}

int main(void)
{
	test_admit();
	test_signature();
	test_cluster();
	test_reach();
	test_end();
	return tap_done();
}
