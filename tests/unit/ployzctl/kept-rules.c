/* Tests which value a variable keeps, where it may keep it, and when an earlier one returns. */
#include "ployzctl/client/values/values.h"
#include "tests/lib/value-rows.h"

#define URL "u:password@db", "[['KEY',2,10,0],['HOST',11,13,0]]"

static struct service web = { .name = "web" };
static struct setting url = { .key = "URL" };

/* The inputs are the words, the text and its uses. */
static void part(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_json_ json_t *uses = json_of(input[2]);
	_cleanup_free_ char *value = kept_part(uses, input[1], word(options, "name"));

	put(result, value);
}

static const struct row parts[] = {
	{ "a part of a value", { "name=KEY", URL }, "password" },
	{ "another variable", { "name=USER", URL }, "" },
	{ "an empty use is passed over", { "name=A", "x", "[['A',0,0,0],['A',0,1,0]]" }, "x" },
	{ "a variable within another", { "name=IN", "(i)", "[['OUT',0,3,0],['IN',1,2,1]]" }, "i" },
	{ "a record that does not fit the text", { "name=A", "x", "[['A',0,9,0]]" }, "" },
};

/* `was` is the committed text, and `env` has the variables of `branch --env`. */
static void unchanged(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(own_clear) struct own_values own = { .readable = pairs_of(word(options, "env")) };
	_cleanup_json_ json_t *uses = json_of(input[2]);
	const struct place place = { .service = &web, .setting = &url, .uses = uses };

	put(result,
	    kept_is_unchanged(&own, &place, input[1], word(options, "was")) ? "kept" : NULL);
}

static const struct row places[] = {
	{ "the same text", { "was=u:password@db", URL }, "kept" },
	{ "a new entry", { "", URL }, "" },
	{ "the password goes to another host", { "was=u:password@old", URL }, "" },
	{ "the service's own host", { "was=u:password@own env=web/HOST=own", URL }, "kept" },
	{ "another service's own host", { "was=u:password@own env=db/HOST=own", URL }, "" },
	{ "an own value replaces the entry", { "env=URL=own", URL }, "kept" },
};

static void returning(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_json_ json_t *uses = json_of(input[2]);
	const struct place place = { .service = &web, .setting = &url, .uses = uses };
	_cleanup_(strv_freep) char **names =
		kept_returning(&place, input[1], word(options, "was"), word(options, "earlier"));

	put_list(result, "", names);
}

static const struct row returns[] = {
	{ "the earlier text", { "was=u:new@db earlier=u:password@db", URL }, "KEY" },
	{ "an earlier part", { "was=u:new@x earlier=u:password@y", URL }, "KEY" },
	{ "a short part by chance", { "was=u:password@x earlier=db", URL }, "" },
	{ "a new value", { "was=u:new@db earlier=u:old@db", URL }, "" },
	{ "an unchanged one", { "was=u:password@db earlier=u:password@db", URL }, "" },
	{ "a line of an env file", { "was=new earlier=old", "old" }, "URL" },
	{ "a part of the committed value", { "was=10 earlier=1", "1", "[['N',0,1,0]]" }, "N" },
	{ "a key that cannot decrypt", { "", URL }, "" },
};

int main(void)
{
	ROWS_CHECK(parts, part);
	ROWS_CHECK(places, unchanged);
	ROWS_CHECK(returns, returning);
	return tap_done();
}
