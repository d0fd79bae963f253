/* Fuzzes the sealing and opening of messages between two machines.
 *
 * The input is a selector byte followed by three parts. If the selector is odd, the parts are the
 * sender's key, the subject and the payload of a forged message. Otherwise they are an inbox, a
 * subject and a text that is sealed; the sealed message is then opened, intact and altered.
 *
 * covers: lib/bus/bus-seal.c
 *
 * options: -max_len=400 */
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "tests/unit/fuzz/fuzz.h"

static struct bus sender;
static struct sealer *receiver, *stranger;
static char *receiver_inbox;

/* The last message that was published. */
static struct {
	char *key; /* NULL: the message is not sealed */
	struct strbuf data;
	bool has_error;
} sent;

int bus_publish(_unused_ struct bus *bus, _unused_ const char *subject, _unused_ const char *reply,
		const struct bus_headers *headers, const void *data, size_t size)
{
	free(steal(sent.key));
	strbuf_clear(&sent.data);
	strbuf_add(&sent.data, data, size);
	sent.has_error = false;
	for (size_t i = 0; i < headers->count; i++) {
		if (streq(headers->keys[i], HEADER_SEALED))
			sent.key = xstrdup(headers->values[i]);
		sent.has_error |= streq(headers->keys[i], HEADER_ERROR);
	}
	return 0;
}

/* In this target, `native` is the value of the message's only header. */
const char *bus_header(const struct bus_message *message, const char *key)
{
	return streq(key, HEADER_SEALED) ? message->native : NULL;
}

/* Returns the plaintext or NULL. The payload is copied to a buffer of its exact size, so that ASan
 * detects a read beyond its end. */
static char *open_as(struct sealer *sealer, char *key, const char *subject, const char *data,
		     size_t size)
{
	_cleanup_free_ char *exact = xmemdup(data, size);
	struct bus_message message = {
		.subject = subject, .data = exact, .size = size, .native = key
	};
	char *text = sealer_open(sealer, &message);

	if (text)
		HOLDS(message.data == text && message.size == strlen(text));
	else
		HOLDS(message.data == exact && message.size == size);
	return text;
}

static void seal(const char *inbox, const char *subject, const char *text)
{
	const struct bus_headers headers = { { HEADER_ERROR, "Other" }, { "a", "b" }, 2 };

	HOLDS(bus_publish_for(&sender, inbox, subject, &headers, text) == 0);
	HOLDS(sent.has_error == !sent.key);
	HOLDS(sent.key ? sent.data.size > strlen(text) : sent.data.size == strlen(text));
}

/* `position` selects the bit that is flipped and the length to which the message is cut. */
static void round_trip(const char *subject, const char *text, size_t position)
{
	_cleanup_free_ char *opened = NULL, *other = xasprintf("%s.x", subject);
	char *data;
	size_t size;

	seal(receiver_inbox, subject, text);
	HOLDS(sent.key);
	data = sent.data.text;
	size = sent.data.size;
	opened = open_as(receiver, sent.key, subject, data, size);
	HOLDS(streq(opened, text));
	HOLDS(!open_as(stranger, sent.key, subject, data, size));
	HOLDS(!open_as(receiver, sent.key, other, data, size));
	HOLDS(!open_as(receiver, sent.key, subject, data, position % size));
	data[position % size] ^= (char)(1u << position % 8);
	HOLDS(!open_as(receiver, sent.key, subject, data, size));
}

static void begin(void)
{
	_cleanup_free_ char *prefix = NULL;

	sender.sealer = sealer_new("m1");
	receiver = sealer_new("m2");
	stranger = sealer_new("m3");
	prefix = sealer_inbox(receiver, "leased");
	receiver_inbox = xasprintf("%s.1", prefix);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct cursor c = { data, data + size };
	uint8_t selector = cursor_byte(&c);
	_cleanup_free_ char *first = cursor_string(&c);
	_cleanup_free_ char *subject = cursor_string(&c);
	_cleanup_free_ char *text = NULL;

	if (!receiver)
		begin();
	if (selector & 1) {
		HOLDS(!open_as(receiver, first, subject, (const char *)c.at, cursor_left(&c)));
		return 0;
	}
	text = cursor_string(&c);
	seal(first, subject, text);
	round_trip(subject, text, selector / 2);
	return 0;
}
