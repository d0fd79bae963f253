/* Fuzzes the messages that other machines send to meshd outside the bus. Every request and answer
 * is decoded or refused. A quorum from a machine without a seat changes nothing; after one from a
 * seat the note can be read again, and is not older than before.
 *
 * The first byte chooses between JSON for every schema and changes to a valid exchange of notes.
 *
 * covers: meshd/state/note.c
 *
 * options: -max_len=1024 */
#include "meshd/meshd.h"
#include "tests/unit/fuzz/generate.h"
#include "tests/lib/quorums.h"

#define EXCHANGES_MAX 4

static void holds_readable(const struct codec_schema *schema, const void *object)
{
	_cleanup_free_ char *text = codec_print(schema, object), *again = NULL;
	void *same = NULL;

	HOLDS(codec_parse(schema, text, strlen(text), CODEC_LENIENT, &same, NULL) == 0);
	again = codec_print(schema, same);
	HOLDS(streq(text, again));
	codec_destroy(schema, same);
}

static void decode(struct cursor *c, const struct codec_schema *schema)
{
	_cleanup_json_ json_t *json = cursor_byte(c) % 4
					      ? generate(c, schema)
					      : json_bounded(c->at, cursor_left(c), 0, NULL);
	void *object = NULL;

	if (codec_decode_new(schema, json, CODEC_LENIENT, &object, NULL) == 0)
		holds_readable(schema, object);
	codec_destroy(schema, object);
}

/* A valid quorum, in which generated fields may replace some. */
static json_t *make_quorum(struct cursor *c)
{
	static const char *const seats[] = { "abc", "abd", "d", "b", "abcde", "" };
	uint8_t kind = cursor_byte(c), age = cursor_byte(c);
	_cleanup_(quorum_freep) struct quorum *quorum =
		quorum_of(seats[kind % ARRAY_SIZE(seats)], age % 8, age / 8);
	_cleanup_json_ json_t *changes = kind & 0x80 ? generate(c, &quorum_schema) : json_object();
	json_t *json = codec_encode(&quorum_schema, quorum);

	json_object_update(json, changes);
	return json;
}

static void exchange(struct cursor *c, struct quorum_note *note)
{
	static const struct map operators;
	uint8_t kind = cursor_byte(c);
	const char from[] = { (char)('a' + kind % 5), '\0' };
	_cleanup_json_ json_t *json =
		json_pack("{s:o, s:b}", "current", make_quorum(c), "unsynced", kind & 0x40);
	_cleanup_(quorum_freep) struct quorum *old = note_share(note->current, from);
	_cleanup_(quorum_sync_freep) struct quorum_sync *sync = NULL;
	_cleanup_free_ char *before = codec_print(&quorum_note_schema, note), *after = NULL;
	bool changed;

	if (kind & 0x80)
		json_object_set_new(json, "next", make_quorum(c));
	if (codec_decode_new(&quorum_sync_schema, json, CODEC_LENIENT, (void **)&sync, NULL) < 0)
		return;
	changed = note_merge(note, "store", &operators, from, sync);
	after = codec_print(&quorum_note_schema, note);
	HOLDS(changed || streq(before, after));
	HOLDS(quorum_seat(old, from) || (!changed && !old->password));
	HOLDS(note->current->n_seats && quorum_compare(note->current, old) >= 0);
	holds_readable(&quorum_note_schema, note);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct cursor c = { data, data + size };
	_cleanup_(quorum_note_freep) struct quorum_note *note = codec_new(&quorum_note_schema);
	uint8_t kind = cursor_byte(&c);
	const struct direct_endpoint *endpoint = &direct_endpoints[kind / 4 % DIRECT_VERBS];
	const struct codec_schema *schemas[] = { endpoint->request, endpoint->answer,
						 &quorum_note_schema };

	if (kind % 4 < ARRAY_SIZE(schemas)) {
		decode(&c, schemas[kind % 4]);
		return 0;
	}
	note->current = quorum_of("abc", 2, 4);
	for (int i = 0; i < EXCHANGES_MAX && cursor_left(&c); i++)
		exchange(&c, note);
	return 0;
}
