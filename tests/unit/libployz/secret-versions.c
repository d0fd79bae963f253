/* Tests the versions of a secret in the store, and the choice of those that a manifest names. */
#include "lib/ployz.h"
#include "tests/tap.h"

#define RECIPIENT(to, key) "{\"to\":\"" to "\",\"public_key\":\"p" key "\",\"key\":\"" key "\"}"
#define VERSION(number, recipients)                                                           \
	"{\"version\":" number ",\"sealed\":\"s" number "\",\"recipients\":[" recipients "]," \
	"\"operator\":\"ann\",\"since\":\"now\"}"
#define SECRET(last, versions)                                                              \
	"{\"namespace\":\"shop\",\"name\":\"db\",\"last\":" last ",\"versions\":[" versions \
	"],\"nonce\":\"n\"}"
#define SET(more) \
	"{\"namespace\":\"shop\",\"name\":\"db\",\"operator\":\"ann\",\"version\":" more "}"

static void *parse(const struct codec_schema *schema, const char *text)
{
	struct failure failure = FAILURE_INIT;
	void *object = NULL;

	if (text && codec_parse(schema, text, strlen(text), CODEC_LENIENT, &object, &failure) < 0) {
		printf("Bail out! %s: %s\n", failure.path ? failure.path : "", failure.message);
		exit(1);
	}
	return object;
}

static const struct {
	const char *name, *before, *set;
	const char *after; /* or a part of the error */
} changes[] = {
	{ "the first version", NULL,
	  SET("1,\"sealed\":\"s1\",\"recipients\":[" RECIPIENT("m1", "a") "]"),
	  SECRET("1", VERSION("1", RECIPIENT("m1", "a"))) },
	{ "the next one", SECRET("1", VERSION("1", RECIPIENT("m1", "a"))),
	  SET("2,\"sealed\":\"s2\",\"recipients\":[" RECIPIENT("m1", "b") "]"),
	  SECRET("2", VERSION("1", RECIPIENT("m1", "a")) "," VERSION("2", RECIPIENT("m1", "b"))) },
	{ "a number may be skipped", SECRET("1", VERSION("1", RECIPIENT("m1", "a"))),
	  SET("3,\"sealed\":\"s3\",\"recipients\":[" RECIPIENT("m1", "b") "]"),
	  SECRET("3", VERSION("1", RECIPIENT("m1", "a")) "," VERSION("3", RECIPIENT("m1", "b"))) },
	{ "another recipient", SECRET("1", VERSION("1", RECIPIENT("m1", "a"))),
	  SET("1,\"recipients\":[" RECIPIENT("m2", "b") "]"),
	  SECRET("1", VERSION("1", RECIPIENT("m1", "a") "," RECIPIENT("m2", "b"))) },
	{ "another key of a recipient", SECRET("1", VERSION("1", RECIPIENT("m1", "a"))),
	  SET("1,\"recipients\":[" RECIPIENT("m1", "b") "]"),
	  SECRET("1", VERSION("1", RECIPIENT("m1", "b"))) },
	{ "refused: a version that another operator has stored meanwhile (numbers in order)",
	  SECRET("1", VERSION("1", RECIPIENT("m1", "a"))),
	  SET("1,\"sealed\":\"s1\",\"recipients\":[" RECIPIENT("m1", "b") "]"),
	  "the secret has changed, and its next version" },
	{ "refused: a number that was used before a removal (numbers in order)",
	  "{\"namespace\":\"shop\",\"name\":\"db\",\"last\":4}",
	  SET("1,\"sealed\":\"s1\",\"recipients\":[" RECIPIENT("m1", "b") "]"),
	  "its next version is 5" },
	{ "refused: a number that would use up the others",
	  "{\"namespace\":\"shop\",\"name\":\"db\",\"last\":4}",
	  SET("9000000000000,\"sealed\":\"s1\",\"recipients\":[" RECIPIENT("m1", "b") "]"),
	  "it is too far ahead of the next version, 5" },
	{ "refused: a recipient of a version that does not exist (the check of versions)", NULL,
	  SET("1,\"recipients\":[" RECIPIENT("m1", "b") "]"), "it does not exist" },
};

static void test_changes(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
		_cleanup_(secret_freep) struct secret *before =
			parse(&secret_schema, changes[i].before);
		_cleanup_(secret_set_freep) struct secret_set *set =
			parse(&secret_set_schema, changes[i].set);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(secret_freep) struct secret *after =
			secret_change(before, set, "now", "n", &failure);
		_cleanup_free_ char *text = after ? codec_print(&secret_schema, after) : NULL;

		if (after)
			is(text, changes[i].after, changes[i].name);
		else if (!ok(strstr(failure.message, changes[i].after), "%s", changes[i].name))
			tap_show("error", failure.message);
	}
}

/* An entry must fit in one message of the bus. */
static void test_limits(void)
{
	_cleanup_free_ char *large = xcalloc(1, SECRET_ENTRY_MAX / 3 + 1);
	struct secret_set set = { .ns = (char *)"shop", .name = (char *)"db" };
	struct secret *secret = NULL;

	set.sealed = (char *)"s";
	for (set.version = 1; set.version <= SECRET_VERSIONS_MAX + 2; set.version++) {
		struct secret *next = secret_change(secret, &set, "now", "n", NULL);

		secret_free(secret);
		secret = next;
	}
	ok(secret->n_versions == SECRET_VERSIONS_MAX && secret->versions[0].version == 3,
	   "later versions replace the oldest");
	memset(large, 'x', SECRET_ENTRY_MAX / 3);
	set.sealed = large;
	for (int i = 0; i < 4; i++, set.version++) {
		struct secret *next = secret_change(secret, &set, "now", "n", NULL);

		secret_free(secret);
		secret = next;
	}
	ok(secret->n_versions == 2 && secret_version(secret, 0)->version == set.version - 1,
	   "large ones are kept as far as they fit into an entry");
	secret_free(secret);
}

static void test_keep(void)
{
	struct secret_set set = { .ns = (char *)"shop", .name = (char *)"db", .keep = 2 };
	_cleanup_(secret_freep) struct secret *secret = NULL;

	set.sealed = (char *)"s";
	for (set.version = 1; set.version <= SECRET_VERSIONS_MAX + 3; set.version++) {
		_cleanup_(secret_freep) struct secret *before = secret;

		secret = secret_change(before, &set, "now", "n", NULL);
	}
	ok(secret->n_versions == SECRET_VERSIONS_MAX && secret->versions[0].version == 2 &&
		   secret->versions[1].version == 5,
	   "the version in use is not dropped");
}

static void test_remove(void)
{
	_cleanup_(secret_freep) struct secret *before =
		parse(&secret_schema, SECRET("1", VERSION("1", RECIPIENT("m1", "a"))));
	const struct secret_ref ref = { (char *)"shop", (char *)"db", NULL };
	_cleanup_(secret_freep) struct secret *after = secret_remove(before, &ref, "n", NULL);
	_cleanup_free_ char *text = codec_print(&secret_schema, after);

	is(text, "{\"namespace\":\"shop\",\"name\":\"db\",\"last\":1,\"nonce\":\"n\"}",
	   "a removal leaves the number of the last version");
	ok(!secret_remove(after, &ref, "n", NULL), "there is nothing to remove then");
	ok(!secret_remove(NULL, &ref, "n", NULL), "nor where there never was one");
}

int main(void)
{
	test_changes();
	test_limits();
	test_keep();
	test_remove();
	return tap_done();
}
