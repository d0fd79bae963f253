/* Tests the decisions about stored variables: which change or return, which are part of a release,
 * and which stay through a deploy, an edit, a rollback, a foreign revision and a branch. */
#include "ployzctl/client/compose/keeping.h"
#include "ployzctl/client/values/stored.h"
#include "tests/lib/value-rows.h"

constexpr int64_t REVISION = 10;

/* Reads `[FILE:]NAME=VALUE`. A value of `?` is unknown, and `VALUE<TEXT` was written as TEXT. The
 * name may end in `!` for readable, `*` for an image, `^` for by hand, and `+` for used by web. */
static void add_variable(struct variable_list *list, const char *key, const char *value)
{
	const char *colon = strchr(key, ':'), *begin = colon ? colon + 1 : key;
	_cleanup_free_ char *name = xstrndup(begin, strcspn(begin, "!*^+"));
	_cleanup_free_ char *file = colon ? xstrndup(key, (size_t)(colon - key)) : nullptr;
	_cleanup_free_ char *text = xstrndup(value, strcspn(value, "<"));

	variable_add(list,
		     &(struct variable){
			     .name = name,
			     .kind = file ? VARIABLE_PASSED : VARIABLE_SUBSTITUTED,
			     .file = file,
			     .value = streq(text, "?") ? nullptr : text,
			     .written = strchr(value, '<') ? strchr(value, '<') + 1 : nullptr,
			     .services = strchr(key, '+') ? (char *[]){ "web", nullptr } : nullptr,
			     .is_readable = strpbrk(key, "!*"),
			     .is_in_image = strchr(key, '*'),
			     .by_hand = strchr(key, '^'),
		     });
}

/* `replaced` has `NAME=VALUE`, and the last one was replaced at the revision `last`. */
static struct stored_variables *stored_of(const char *variables, const char *replaced, int64_t last)
{
	_cleanup_(pairs_free) struct pairs now = pairs_of(variables), old = pairs_of(replaced);
	struct stored_variables *stored = codec_new(&stored_variables_schema);

	for (size_t i = 0; i < now.count; i++)
		add_variable(&stored->variables, now.items[i].key, now.items[i].value);
	for (size_t i = 0; i < old.count; i++) {
		_cleanup_free_ char *digest =
			variable_hash(old.items[i].value, strlen(old.items[i].value));

		stored_add_replaced(stored, old.items[i].key, digest,
				    last + 1 - (int64_t)(old.count - i));
	}
	return stored;
}

static struct stored_variables *stored_of_words(const struct words *words)
{
	return stored_of(word(words, "has"), word(words, "had"),
			 word_number(words, "last", REVISION - 1));
}

/* Prints the variables, and the replaced values that are one digit. */
static void put_stored(struct strbuf *result, const struct stored_variables *stored)
{
	for (size_t i = 0; i < stored->variables.count; i++) {
		const struct variable *v = &stored->variables.items[i];
		_cleanup_free_ char *text = xasprintf(
			"%s%s%s%s%s%s=%s%s%s", v->is_dropped ? "-" : "", v->file ?: "",
			v->file ? ":" : "", v->name, v->by_hand ? "^" : "", v->services ? "+" : "",
			v->value ?: "?", v->written ? "<" : "", v->written ?: "");

		put(result, text);
	}
	for (size_t i = 0; i < stored->n_replaced; i++)
		for (const char *digit = "0123456789"; *digit; digit++) {
			_cleanup_free_ char *digest = variable_hash(digit, 1);
			_cleanup_free_ char *text =
				xasprintf("(%s=%c)", stored->replaced[i].name, *digit);

			put(result, streq(digest, stored->replaced[i].digest) ? text : nullptr);
		}
}

static void judge(const struct words *words, const char *const *input, struct strbuf *result)
{
	static const char *const names[] = { "same", "added", "changed", "returns" };
	_cleanup_(stored_variables_freep) struct stored_variables *stored = stored_of_words(words);
	_cleanup_(stored_variables_freep) struct stored_variables *given =
		stored_of(input[1], "", 0);

	put(result, names[stored_judge(stored, given->variables.items, REVISION)]);
}

static const struct row judgements[] = {
	{ "the stored value", { "has=A=2 had=A=1,A=2", "A=2" }, "same" },
	{ "a new value", { "has=A=2 had=A=1", "A=3" }, "changed" },
	{ "a replaced value", { "has=A=2 had=A=1", "A=1" }, "returns" },
	{ "that of another variable", { "has=A=2 had=B=1", "A=1" }, "changed" },
	{ "a removed variable", { "had=A=1", "A=1" }, "returns" },
	{ "a new variable", { "has=B=1", "A=1" }, "added" },
	{ "a new and empty one", { "", "A=" }, "same" },
	{ "an emptied one", { "has=A=1", "A=" }, "changed" },
	{ "an unknown stored value", { "has=A=? had=A=1", "A=1" }, "same" },
	{ "an unknown given value", { "has=A=1", "A=?" }, "same" },
	{ "only a variable within it differs", { "has=A=x1<x$B", "A=x2<x$B" }, "same" },
	{ "its written text differs", { "has=A=x1<x$B", "A=y1<y$B" }, "changed" },
	{ "a line that has moved", { "has=a:A=1,b:A=2", "c:A=2" }, "same" },
	{ "the value of another file", { "has=a:A=1,b:A=2", "a:A=2" }, "changed" },
	{ "a readable key", { "has=A=2 had=A=1", "A!=1" }, "changed" },
	{ "a token in a readable key", { "has=TOKEN=2 had=TOKEN=1", "TOKEN!=1" }, "returns" },
	{ "the hash of a commit", { "has=GIT_SHA=2 had=GIT_SHA=1", "GIT_SHA=1" }, "changed" },
	{ "a name that only begins so", { "has=TAG_URL=2 had=TAG_URL=1", "TAG_URL=1" }, "returns" },
	{ "an address with a password", { "has=DB=x://u:p@h had=DB=1", "DB!=1" }, "returns" },
	{ "who deploys", { "has=USER=2 had=USER=1", "USER=1" }, "changed" },
	{ "two recent changes", { "has=A=3 had=A=1,A=2", "A=1" }, "returns" },
	{ "three recent changes", { "has=A=4 had=A=1,A=2,A=3 last=8", "A=1" }, "changed" },
	{ "three earlier changes", { "has=A=4 had=A=1,A=2,A=3 last=7", "A=1" }, "returns" },
	{ "a key that changes often", { "has=KEY=4 had=KEY=1,KEY=2,KEY=3", "KEY=1" }, "returns" },
};

static void deploy(const struct words *words, const char *const *input, struct strbuf *result)
{
	_cleanup_(stored_variables_freep) struct stored_variables *stored = stored_of_words(words);
	_cleanup_(stored_variables_freep) struct stored_variables *given =
		stored_of(input[1], "", 0);
	_cleanup_(stored_variables_freep) struct stored_variables *next = nullptr;

	given->env_files = strv_split(word(words, "read") ?: "", ",");
	next = stored_next(stored, given, word(words, "no-file"), REVISION);
	put_stored(result, next);
}

static const struct row deploys[] = {
	{ "a value is replaced", { "has=A^=1", "A=2" }, "A=2 (A=1)" },
	{ "one returns on purpose", { "has=A=2 had=A=1", "A=1" }, "A=1 (A=2)" },
	{ "an equal one stays by hand", { "has=A^=1", "A+=1" }, "A^+=1" },
	{ "a line that .env lacks goes", { "has=A=1,B^+=2", "" }, "-A=1 B^=2" },
	{ "a new value replaces that of a dropped line",
	  { "has=a:A=1 read=a", "b:A=2" },
	  "b:A=2 (A=1)" },
	{ "and that of a file that is not read",
	  { "has=a:A=1,b:A=1", "b:A=2" },
	  "b:A=2 a:A=2 (A=1)" },
	{ "without .env it stays", { "has=A+=1 no-file", "" }, "A=1" },
	{ "so do the lines of a file that is not read",
	  { "has=a:A=1,b:B=2 read=b", "" },
	  "a:A=1 -b:B=2" },
};

static void edit(const struct words *words, const char *const *input, struct strbuf *result)
{
	_cleanup_(stored_variables_freep) struct stored_variables *stored = stored_of_words(words);

	*array_add(stored->edits, stored->n_edits) =
		(struct variable_edit){ xstrdup("A"), xstrdup(word(words, "in")), xstrdup(input[1]),
					.number = 1 };
	if (word(words, "branch"))
		stored_for_branch(stored, &(struct own_values){},
				  &(struct values){ .manifest = &(struct manifest){} });
	else
		stored_apply_edits(stored, REVISION);
	put_stored(result, stored);
	put(result, stored->applied ? "applied" : nullptr);
}

static const struct row edits[] = {
	{ "all places change", { "has=A=1<$B,a:A=1,B=1", "2" }, "A^=2 a:A^=2 B=1 (A=1) applied" },
	{ "one file", { "has=a:A=1,b:A=3 in=b", "2" }, "a:A=1 b:A^=2 (A=3) applied" },
	{ "a new line", { "has=A=1 in=b", "2" }, "A=1 b:A^=2 applied" },
	{ "an earlier value is meant", { "has=A=2 had=A=1", "1" }, "A^=1 (A=2) applied" },
	{ "a removal", { "has=A=1,B=2" }, "B=2 (A=1) applied" },
	{ "a branch gets a new variable", { "branch has=B=2 had=B=1", "1" }, "B=2 A^=1" },
	{ "but no new value", { "branch has=A=1", "2" }, "A=1" },
};

static void roll_back(const struct words *words, const char *const *input, struct strbuf *result)
{
	_cleanup_(stored_variables_freep) struct stored_variables *stored = stored_of_words(words);
	_cleanup_(stored_variables_freep) struct stored_variables *old = stored_of(input[1], "", 0);
	_cleanup_(stored_variables_freep) struct stored_variables *next = stored_rolled_back(
		stored, old, (enum earlier_values)word_number(words, "how", 0), REVISION);

	put_stored(result, next);
}

static const struct row rollbacks[] = {
	{ "the newest value stays", { "has=A+=2,B+=1 had=A=1", "A=1" }, "A+=2 B=1 (A=1)" },
	{ "a release returns", { "has=A!=2 had=A=1", "A=1" }, "A=1" },
	{ "also an unknown one", { "has=A!=2", "A=?" }, "A=?" },
	{ "accepted", { "how=1 has=A=2 had=A=1", "A^=1" }, "A^=1 (A=2)" },
	{ "with the data, the newer one may come again",
	  { "how=2 has=A=2 had=A=1", "A=1" },
	  "A=1" },
	{ "a variable that was dropped", { "", "A=1" }, "A=1" },
	{ "one that was revoked", { "had=A=1", "A=1" }, "(A=1)" },
	{ "that one with the data", { "how=2 had=A=1", "A=1" }, "A=1" },
};

static void forget(const struct words *words, const char *const *input, struct strbuf *result)
{
	_cleanup_(stored_variables_freep) struct stored_variables *stored =
		stored_of("A=1,B!=2,C*=3", "", 0);
	_cleanup_(strv_freep) char **ours = strv_split("a b c d", " "),
				   **theirs = strv_split(input[1], " ");

	(void)words;
	stored->selection = codec_new(&selection_schema);
	stored_forget(stored, stored_marks_compare(theirs, ours));
	put_stored(result, stored);
	put(result, stored->selection ? "selection" : nullptr);
}

static const struct row marks[] = {
	{ "the same manifest", { "", "a b c d" }, "A=1 B=2 C=3 selection" },
	{ "other images", { "", "a b c x" }, "A=1 B=2 C=? selection" },
	{ "other settings", { "", "a b x d" }, "A=1 B=? C=? selection" },
	{ "other services", { "", "x b c d" }, "A=1 B=? C=?" },
	{ "no marks", { "", "" }, "A=1 B=? C=?" },
};

/* The version is for the manifest `new` after revision 3. The inputs are the head's words. */
static void failed(const struct words *words, const char *const *input, struct strbuf *result)
{
	const struct stored_variables stored = { .revision = 3, .hash = (char *)input[1] };
	struct head_revision fourth = { .revision = 4, .hash = word(words, "fourth") };
	const struct head head = { .revision = word_number(words, "revision", 0),
				   .hash = word(words, "hash"),
				   .earlier = &fourth,
				   .n_earlier = fourth.hash != nullptr };

	put(result,
	    stored_has_failed(&stored, &head, word(words, "manifest")) ? "failed" : nullptr);
}

static const struct row failures[] = {
	{ "nothing has committed", { "revision=3 hash=old", "new" }, "failed" },
	{ "a version that needs no commit", { "revision=3 hash=old" }, "" },
	{ "its deploy has committed", { "revision=4 hash=new", "new" }, "" },
	{ "another one has", { "revision=4 hash=other", "new" }, "failed" },
	{ "a scale has followed", { "revision=5 hash=other fourth=new", "new" }, "" },
	{ "and has followed another", { "revision=5 hash=x fourth=other", "new" }, "failed" },
	{ "a restored namespace has other numbers", { "revision=3 manifest=new", "new" }, "" },
	{ "the head does not remember", { "revision=20 hash=other", "new" }, "" },
};

static void conceal(const struct words *words, const char *const *input, struct strbuf *result)
{
	_cleanup_(stored_variables_freep) struct stored_variables *stored = stored_of_words(words);
	_cleanup_(own_clear) struct own_values own = { .readable = pairs_of(input[1]) };

	stored_conceal(&stored->variables, &own,
		       &(struct values){ .manifest = &(struct manifest){} });
	put_stored(result, stored);
}

static const struct row concealments[] = {
	{ "an own value", { "has=A+=1,B+=2", "A=own" }, "A+=? B+=2" },
	{ "an unused one, unless it is new", { "has=B=1,C^=2", "A=own" }, "B=? C^=2" },
	{ "a text with variables may have it", { "has=B+=x1<x$A", "A=own" }, "B+=?<x$A" },
	{ "that of the only service", { "has=a:A+=1", "web/A=own" }, "a:A+=?" },
	{ "that of another service", { "has=a:A+=1", "db/A=own" }, "a:A+=1" },
	{ "a readable key needs it", { "has=A!+=1", "web/A=own" }, "A+=1" },
	{ "no own values", { "has=B=x1<x$A", "" }, "B=x1<x$A" },
};

/* The inputs are the words, the text of variable URL in an earlier revision, and its uses. */
static void newest(const struct words *words, const char *const *input, struct strbuf *result)
{
	_cleanup_(stored_variables_freep) struct stored_variables *stored = stored_of_words(words);
	_cleanup_json_ json_t *uses = json_of(input[2]);
	struct newest found = { .stored = stored, .revision = REVISION };
	const struct place place = { .service = &(struct service){ .name = "web" },
				     .kind = "env",
				     .setting = &(struct setting){ .key = "URL" },
				     .uses = uses };
	_cleanup_free_ char *text = newest_text(&found, &place, input[1], word(words, "today"));

	put(result, text);
	put_list(result, "for ", found.names);
	strv_free(found.names);
}

#define URL "u:1@h", "[['A',2,3,0]]"
#define NESTED "u:1@h", "[['URL',0,5,0],['A',2,3,1]]"
static const struct row texts[] = {
	{ "the same value", { "has=A=1", URL }, "" },
	{ "a replaced part", { "has=A=22", URL }, "u:22@h for A" },
	{ "a part of a release", { "has=A!=22", URL }, "" },
	{ "an unknown value", { "has=A=?", URL }, "" },
	{ "a variable that is not used any more", { "has=B=2", URL }, "" },
	{ "a revoked one", { "had=A=1", URL }, "u:@h for A (removed, so empty)" },
	{ "a replaced line of another service", { "has=a:URL=2 had=URL=1", "1" }, "2 for URL" },
	{ "one that was not set", { "has=A=2", "u:@h", "[['A',2,2,0]]" }, "" },
	{ "within another variable", { "has=A=2,URL=u:2@h<$A", NESTED }, "u:2@h for A" },
	{ "that one has changed", { "has=A=1,URL=v:1<$A had=URL=x", NESTED }, "v:1 for URL" },
	{ "a line of an env file", { "has=a:URL+=2", "1" }, "2 for URL" },
	{ "a line of another service", { "has=a:URL=2", "1" }, "" },
	{ "no record of the uses", { "today=u:2@h", "u:1@h" }, "u:2@h for URL" },
};

static void choose(const struct words *words, const char *const *input, struct strbuf *result)
{
	static const char *const names[] = { "own", "stored", "refused" };
	struct selection_facts facts = { .source = SELECTION_DEFAULT,
					 .is_equal = word(words, "equal"),
					 .was_searched = word(words, "searched"),
					 .has_equal_count = word(words, "count"),
					 .is_present = word(words, "present") };

	if (input[1])
		facts.source = streq(input[1], ".env") ? SELECTION_ENV_FILE : SELECTION_NAMED;
	put(result, names[selection_choose(&facts)]);
}

static const struct row selections[] = {
	{ "an option", { "present", "-f" }, "own" },
	{ "the same in .env", { "equal", ".env" }, "own" },
	{ "others in .env", { "present", ".env" }, "refused" },
	{ "none", { "present" }, "stored" },
	{ "a stored file is absent", { "" }, "refused" },
	{ "an override file has appeared", { "searched present" }, "refused" },
	{ "the file has another usual name", { "searched count" }, "own" },
};

static void frequent_changes_displace_no_key(void)
{
	constexpr int changes = 1000;
	_cleanup_(stored_variables_freep) struct stored_variables *stored =
		stored_of("", "KEY=1", 1);

	for (int i = 0; i < changes; i++) {
		_cleanup_free_ char *digest = xasprintf("%d", i);

		stored_add_replaced(stored, "STAMP", digest, i);
	}
	ok(stored->n_replaced == 33 && stored_has_replaced(stored, "KEY", nullptr) &&
		   stored_has_replaced(stored, "STAMP", "999") &&
		   !stored_has_replaced(stored, "STAMP", "0"),
	   "a variable that changes often displaces only its own oldest values");
}

int main(void)
{
	ROWS_CHECK(judgements, judge);
	ROWS_CHECK(deploys, deploy);
	ROWS_CHECK(edits, edit);
	ROWS_CHECK(rollbacks, roll_back);
	ROWS_CHECK(marks, forget);
	ROWS_CHECK(failures, failed);
	ROWS_CHECK(concealments, conceal);
	ROWS_CHECK(texts, newest);
	ROWS_CHECK(selections, choose);
	frequent_changes_displace_no_key();
	return tap_done();
}
