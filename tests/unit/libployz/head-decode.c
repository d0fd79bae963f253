/* Tests that a head that cannot be decoded is unknown, and that a view keeps the previous one. */
#include "lib/bus/head-decode.h"
#include "lib/store/view.h"

#include "tests/tap.h"

#define SHOP "ployz.v1.intent.namespace.shop"
#define GOOD "{\"namespace\":\"shop\",\"revision\":1}"

static const struct row {
	const char *name, *text;
	int result;
} rows[] = {
	{ "a head", "{\"namespace\":\"shop\",\"revision\":2}", 0 },
	{ "a later field", "{\"namespace\":\"shop\",\"revision\":2,\"later\":1}", 0 },
	{ "no text", "", -EBADMSG },
	{ "truncated text", "{", -EBADMSG },
	{ "no namespace", "{}", -EBADMSG },
	{ "a field of another type", "{\"namespace\":\"shop\",\"revision\":\"x\"}", -EBADMSG },
	{ "another namespace", "{\"namespace\":\"blog\",\"revision\":2}", -EBADMSG },
};

static void check(const struct row *row)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(head_freep) struct head *head = NULL, *parsed = NULL;
	_cleanup_json_ json_t *json = json_loads(row->text, 0, NULL);
	_cleanup_(view_clear) struct view view = { 0 };
	const size_t size = strlen(row->text);
	const bool unknown = row->result < 0;

	ok(head_decode(SHOP, row->text, size, &head, &failure) == row->result, "%s", row->name);
	ok((head == NULL) == unknown && failure_is_set(&failure) == unknown,
	   "%s: has either a head or a reason", row->name);
	ok(head_decode_json(SHOP, json, &parsed, NULL) == row->result, "%s: as JSON", row->name);
	view_take(&view, SHOP, 1, GOOD, strlen(GOOD));
	view_apply(&view, NULL);
	view_take(&view, SHOP, 2, row->text, size);
	view_apply(&view, NULL);
	ok(view_head(&view, "shop")->revision == (unknown ? 1 : 2),
	   "%s: a view has the last decodable head", row->name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
