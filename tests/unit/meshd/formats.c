/* Tests that entries and state files of the previous version are still read, without losing a
 * field.
 *
 * tests/lib/formats/ was written by the programs of the last version without a quorum, in a cluster of
 * two machines after a deploy. Do not regenerate it when a format changes. */
#include "meshd/meshd.h"
#include "tests/tap.h"

#define FORMATS "tests/lib/formats/"
#define FOUNDER "slm72m7cngwr"
#define FOUNDER_KEY "eN4erCzC3iL6fLX9FagNNhjxLUy4rfnHZRp0QGqjsAQ="

static const struct {
	const char *path;
	const struct codec_schema *schema;
} files[] = {
	{ FORMATS "founder/facts.json", &facts_note_schema },
	{ FORMATS "founder/guests.json", &guests_schema },
	{ FORMATS "founder/operator.json", &operator_record_schema },
	{ FORMATS "founder/peers.json", &mesh_peers_schema },
	{ FORMATS "founder/store.json", &marker_schema },
	{ FORMATS "member/peers.json", &mesh_peers_schema },
};

static char *contents(const char *path)
{
	char *text = NULL;

	if (file_read(path, 1 << 20, &text, NULL) < 0) {
		printf("Bail out! cannot read %s\n", path);
		exit(EXIT_FAILURE);
	}
	return text;
}

/* Strict decoding refuses a key that the schema no longer has. */
static void decodes(const char *name, const struct codec_schema *schema, const char *text)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;

	if (ok(schema && codec_parse(schema, text, strlen(text), CODEC_STRICT, &object, &failure) >=
				 0,
	       "%s", name))
		codec_destroy(schema, object);
	else
		tap_show("error", failure.message);
}

static const struct codec_schema *schema_of(const char *subject)
{
	for (size_t i = 0; i < SUBJECT_COUNT; i++)
		if (subject_match((enum subject_id)i, subject, NULL, NULL))
			return subjects[i].request;
	return str_starts(subject, "$KV." BUCKET_LEASES ".") ? &lease_schema : NULL;
}

static void test_entries(void)
{
	_cleanup_free_ char *text = contents(FORMATS "entries");

	for (char *rest = text, *line; (line = strsep(&rest, "\n")) && *line;) {
		const char *subject = strsep(&line, " ");

		decodes(subject, schema_of(subject), line);
	}
}

static void test_note(const char *state, const char *machine, const char *public_key)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct seat *seat;

	if (!ok(quorum_note_read(state, machine, public_key, &note, &failure) == 0,
		"%s is read without quorum.json", state))
		return;
	seat = quorum_seat(note->current, FOUNDER);
	ok(seat && note->current->n_seats == 1 && streq(seat->public_key, FOUNDER_KEY),
	   "the founder has the only seat");
	ok(seat && !seat->id, "its store keeps its name and directory");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		_cleanup_free_ char *text = contents(files[i].path);

		decodes(files[i].path, files[i].schema, text);
	}
	test_entries();
	test_note(FORMATS "founder", FOUNDER, FOUNDER_KEY);
	test_note(FORMATS "member", "ujvegi4je7if", "fiTT6edyx32gPdNyjy+9/aRt2JlrLiQzQ2Gj3rjnlAQ=");
	return tap_done();
}
