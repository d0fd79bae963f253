/* Tests that a new value never takes the number of another, and what counts as the same value. */
#include "ployzctl/client/values/values.h"
#include "tests/lib/words.h"

static void next(const struct words *options, _unused_ const char *const *input,
		 struct strbuf *result)
{
	const struct secret secret = { .last = word_number(options, "last", 0) };
	const int64_t running = word_number(options, "running", 0);
	const unsigned flags = (word(options, "lost") ? VERSIONS_LOST : 0U) |
			       (word(options, "branch") ? VERSIONS_BRANCH : 0U);

	put_number(result, "", version_next(secret.last ? &secret : NULL, running, flags));
	if (version_may_have_more(word(options, "name") ?: "compose-env-web", running, flags))
		put(result, "may-have-more");
}

static const struct row numbers[] = {
	{ "a new secret", { "" }, "1" },
	{ "after the running version", { "last=3 running=3" }, "4" },
	{ "after a rollback", { "last=3 running=1" }, "4" },
	{ "the store has lost the running version", { "last=3 running=5" }, "6" },
	{ "or the whole secret", { "running=5" }, "6" },
	{ "or the manifest, which may name a later version", { "last=3 lost" }, "1003" },
	{ "the variables of a branch", { "branch last=3 running=3" }, "4 may-have-more" },
	{ "that do not run", { "branch last=3" }, "4" },
	{ "a file of a branch", { "branch last=3 running=3 name=compose-file-env" }, "4" },
	{ "its own variables", { "branch last=3 running=3 name=ployz-branch-env-web" }, "4" },
};

/* The second input is the new value, and the third the stored one. */
static void compare(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct plaintext *value = plaintext_new(input[1], strlen(input[1]));
	struct plaintext *stored = input[2] ? plaintext_new(input[2], strlen(input[2])) : NULL;

	if (value->fields && version_has_fields(stored, value))
		put(result, "has-fields");
	if (stored && version_is_copy(word(options, "name") ?: "compose-env-web", value, stored))
		put(result, "copy");
	plaintext_free(value);
	plaintext_free(stored);
}

#define FILE_NAME "name=compose-file-f"

static const struct row comparisons[] = {
	{ "the same variables", { "", "A=1\nB=2", "B=2\nA=1" }, "has-fields copy" },
	{ "fewer variables", { "", "A=1", "A=1\nB=2" }, "has-fields copy" },
	{ "a further one", { "", "A=1\nB=2", "A=1" }, "" },
	{ "another value", { "", "A=1\nB=3", "A=1\nB=2" }, "" },
	{ "a stored value that cannot be read", { "", "A=1" }, "" },
	{ "texts without variables", { "", "one", "two" }, "" },
	{ "the same file", { FILE_NAME, "text", "text" }, "copy" },
	{ "another file", { FILE_NAME, "text", "test" }, "" },
	{ "a shorter file", { FILE_NAME, "tex", "text" }, "" },
	{ "a file with fewer variables", { FILE_NAME, "A=1", "A=1\nB=2" }, "has-fields" },
};

int main(void)
{
	ROWS_CHECK(numbers, next);
	ROWS_CHECK(comparisons, compare);
	return tap_done();
}
