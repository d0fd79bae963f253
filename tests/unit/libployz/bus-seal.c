/* Sealing: which messages are sealed, and who can open them. */
#include "tests/unit/fuzz/fake/bus.h"
#include "tests/lib/blocks.h"
#include "tests/tap.h"

#define SUBJECT_OF_TEST "ployz.v1.progress.m2.d1"
#define TEXT "{\"message\":\"private\"}"

static char sent[256];
static size_t sent_size;

static void on_published(_unused_ const char *subject, const char *data, size_t size)
{
	memcpy(sent, data, size);
	sent_size = size;
}

static void send_to(const char *prefix, const struct bus_headers *headers)
{
	_cleanup_free_ char *inbox = xasprintf("%s.r", prefix);

	HOLDS(bus_publish_for(&fake_bus, inbox, SUBJECT_OF_TEST, headers, TEXT) == 0);
}

/* Whether the first `size` bytes of the last message, received on `subject`, give its text. */
static bool opens(struct sealer *sealer, const char *subject, size_t size)
{
	struct fake_headers headers = { .keys = { fake_last.keys[0] },
					.values = { fake_last.values[0] } };
	struct bus_message message = { subject, NULL, sent, size, &headers };
	_cleanup_free_ char *text = bus_is_sealed(&message) ? sealer_open(sealer, &message) : NULL;

	HOLDS(!text || (streq(message.data, TEXT) && message.size == strlen(TEXT)));
	return text;
}

static void test_sealed(void)
{
	const struct bus_headers headers = { .keys = { HEADER_ERROR, HEADER_ERROR "-Code",
						       HEADER_CHALLENGE },
					     .values = { "private", "1", "c1" },
					     .count = 3 };
	struct sealer *reader = sealer_new("m2"), *other = sealer_new("m2");
	_cleanup_free_ char *inbox = sealer_inbox(reader, "operator");
	size_t accepted = 0;

	send_to(inbox, &headers);
	ok(!memmem(sent, sent_size, "private", 7), "a message for another machine is encrypted");
	ok(streq(fake_last.keys[1], HEADER_CHALLENGE) && !fake_last.keys[2],
	   "it keeps the challenge header, and omits the error headers");
	ok(opens(reader, SUBJECT_OF_TEST, sent_size), "the requesting connection opens it");
	ok(!opens(other, SUBJECT_OF_TEST, sent_size), "another connection does not");
	ok(!opens(reader, "ployz.v1.progress.m2.d2", sent_size), "it is bound to its subject");
	for (size_t i = 0; i < sent_size; i++) {
		accepted += opens(reader, SUBJECT_OF_TEST, i);
		sent[i] ^= 1;
		accepted += opens(reader, SUBJECT_OF_TEST, sent_size);
		sent[i] ^= 1;
	}
	ok(!accepted, "every truncation and every changed byte is refused");
	fake_last.values[0][0] = '!';
	ok(!opens(reader, SUBJECT_OF_TEST, sent_size), "an invalid key of the sender is refused");
	sealer_free(reader);
	sealer_free(other);
}

/* Returns how many blocks of memory the keys have added. */
static long test_many_peers(const char *user, size_t count)
{
	const long before = blocks_live;
	size_t opened = 0;

	for (size_t i = 0; i < count; i++) {
		struct sealer *reader = sealer_new("m2");
		_cleanup_free_ char *inbox = sealer_inbox(reader, user);

		send_to(inbox, NULL);
		opened += opens(reader, SUBJECT_OF_TEST, sent_size);
		sealer_free(reader);
	}
	ok(opened == count, "more connections of %s than cached keys", user);
	return blocks_live - before;
}

static void test_plain(void)
{
	_cleanup_free_ char *own = sealer_inbox(fake_bus.sealer, "operator");
	_cleanup_free_ char *reply = xasprintf("%s.r", own);
	const char *const rows[][2] = {
		{ own, "an event on the same machine" },
		{ "_INBOX.operator.m2.nats", "a standard client" },
		{ "_INBOX.leased.m2.abcdefghijkl", "an earlier version" },
		{ "_INBOX.leased.m2.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
		  "a key of zeros" },
		{ "_R_.a", "a guest" },
	};
	struct fake_headers headers = { .keys = { HEADER_SEALED }, .values = { "x" } };
	const struct bus_message entry = { "a", "$JS.ACK.a", "", 0, &headers };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		send_to(rows[i][0], NULL);
		ok(streq(fake_last.data, TEXT) && !fake_last.keys[0], "not sealed for %s",
		   rows[i][1]);
	}
	HOLDS(bus_publish_for(&fake_bus, reply, reply, NULL, TEXT) == 0);
	ok(opens(fake_bus.sealer, reply, sent_size), "a reply to an operator is sealed there too");
	ok(!bus_is_sealed(&entry), "the header has no effect on an entry of a stream");
}

int main(void)
{
	blocks_begin();
	fake_bus.sealer = sealer_new("m1");
	fake_published = on_published;
	test_sealed();
	ok(test_many_peers("operator", 1000) <= 2 * 64L, "the keys of ended commands are dropped");
	test_many_peers("leased", 1100);
	test_plain();
	sealer_free(fake_bus.sealer);
	fake_bus_end();
	return tap_done();
}
