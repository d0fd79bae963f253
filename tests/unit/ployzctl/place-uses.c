/* Tests that a variable is replaced exactly where it is in a text, and that the others stay known.
 */
#include "ployzctl/client/values/values.h"
#include "tests/lib/value-rows.h"

/* The inputs are the words, the text and its uses. `set` has the replacements in their order, as
 * INDEX=VALUE. The result has the new text, and the part of it that each use has. */
static void replace(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(pairs_free) struct pairs steps = pairs_of(word(options, "set"));
	_cleanup_json_ json_t *uses = json_of(input[2]);
	_cleanup_free_ char *text = xstrdup(input[1]);
	struct use use;

	for (size_t i = 0; i < steps.count; i++) {
		_cleanup_free_ char *old = text;

		text = place_replace(uses, strtoul(steps.items[i].key, NULL, 10), old,
				     steps.items[i].value);
	}
	put(result, text);
	for (size_t i = 0; place_use(uses, i, text, &use); i++)
		strbuf_printf(result, " %s=%.*s", use.name, (int)(use.end - use.begin),
			      text + use.begin);
}

#define URL "u:key@db/", "[['KEY',2,5,0],['HOST',6,8,0]]"
#define TOUCHING "aabb", "[['A',0,2,0],['B',2,4,0]]"
/* OUT is `(${IN}:${LAST})`. */
#define NESTED "<(ii:l)>z", "[['OUT',1,7,0],['IN',2,4,1],['LAST',5,6,1],['Z',8,9,0]]"

static const struct row replacements[] = {
	{ "without a replacement", { "", URL }, "u:key@db/ KEY=key HOST=db" },
	{ "a longer value moves the later uses",
	  { "set=0=longer", URL },
	  "u:longer@db/ KEY=longer HOST=db" },
	{ "so does an empty one", { "set=0=", URL }, "u:@db/ KEY= HOST=db" },
	{ "an earlier use stays", { "set=1=other", URL }, "u:key@other/ KEY=key HOST=other" },
	{ "both are replaced", { "set=0=k,1=other", URL }, "u:k@other/ KEY=k HOST=other" },
	{ "a value is replaced again",
	  { "set=0=,0=second", URL },
	  "u:second@db/ KEY=second HOST=db" },
	{ "a use that does not exist changes nothing",
	  { "set=2=x", URL },
	  "u:key@db/ KEY=key HOST=db" },
	{ "the first of two without a gap", { "set=0=x", TOUCHING }, "xbb A=x B=bb" },
	{ "the second of them", { "set=1=x", TOUCHING }, "aax A=aa B=x" },
	{ "an empty use at the end of another is not within it",
	  { "set=0=x,1=y", "aa", "[['A',0,2,0],['B',2,2,0]]" },
	  "xy A=x B=y" },
	{ "an outer value removes the uses within it", { "set=0=o", NESTED }, "<o>z OUT=o Z=z" },
	{ "an inner value changes the outer one",
	  { "set=1=inner", NESTED },
	  "<(inner:l)>z OUT=(inner:l) IN=inner LAST=l Z=z" },
	{ "but not its neighbour",
	  { "set=2=last", NESTED },
	  "<(ii:last)>z OUT=(ii:last) IN=ii LAST=last Z=z" },
	{ "a later value changes neither",
	  { "set=3=end", NESTED },
	  "<(ii:l)>end OUT=(ii:l) IN=ii LAST=l Z=end" },
	{ "an inner use may be all of the outer one",
	  { "set=1=x", "aa", "[['OUT',0,2,0],['IN',0,2,1]]" },
	  "x OUT=x IN=x" },
	{ "three levels",
	  { "set=2=xx", "[(a)]", "[['A',0,5,0],['B',1,4,1],['C',2,3,2]]" },
	  "[(xx)] A=[(xx)] B=(xx) C=xx" },
	{ "an empty inner use does not extend one that ends there",
	  { "set=3=x", "a", "[['A',0,1,0],['B',0,1,1],['C',1,1,0],['D',1,1,1]]" },
	  "ax A=a B=a C=x D=x" },
	{ "a use beyond the text is ignored", { "set=0=x", "ab", "[['A',1,3,0]]" }, "ab" },
	{ "so is one that ends before it begins", { "set=0=x", "ab", "[['A',2,1,0]]" }, "ab" },
	{ "and one that is incomplete", { "set=0=x", "ab", "[['A',0,1]]" }, "ab" },
	{ "a text that cannot be read has no use", { "", NULL, "[['A',0,0,0]]" }, "" },
};

static void list(_unused_ const struct words *options, const char *const *input,
		 struct strbuf *result)
{
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
	_cleanup_json_ json_t *uses = json_of(input[2]);

	place_variables(uses, input[1], &variables);
	put_pairs(result, "", &variables);
}

static const struct row lists[] = {
	{ "each variable has its value", { "", URL }, "HOST=db,KEY=key" },
	{ "one that contains another is left out", { "", NESTED }, "IN=ii,LAST=l,Z=z" },
	{ "so is an empty one", { "", "a", "[['A',0,0,0],['B',0,1,0]]" }, "B=a" },
};

int main(void)
{
	ROWS_CHECK(replacements, replace);
	ROWS_CHECK(lists, list);
	return tap_done();
}
