/* Tests which values are a branch's own, what they replace, and when they are refused. */
#include "ployzctl/client/values/values.h"
#include "tests/lib/value-rows.h"

/* `env`, `file` and `fields` are the variables of --env, of the env file and of the services' own
 * secrets. `at` is the time of the branch; without it, the branch is being created. */
static struct own_values own_of(const struct words *words)
{
	return (struct own_values){ .branched_at = word(words, "at"),
				    .is_unbranched = word(words, "unbranched"),
				    .readable = pairs_of(word(words, "env")),
				    .sealed = pairs_of(word(words, "file")),
				    .fields = pairs_of(word(words, "fields")),
				    .secrets = strv_split(word(words, "secrets") ?: "", ",") };
}

/* --- the values */

static void version(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	_cleanup_(own_clear) struct own_values own = own_of(options);
	_cleanup_(secret_freep) struct secret *secret =
		secret_of(word(options, "name") ?: "compose-secret-key", word(options, "versions"),
			  origin_of(options));
	const struct secret_version *found = own_version(&own, secret);

	if (found)
		put_number(result, "version=", found->version);
	put(result, own_is_stored(&own, secret) ? "stored" : NULL);
}

static const struct row versions[] = {
	{ "`secret set` has stored it", { "at=5 versions=6h own" }, "version=1 stored" },
	{ "a later deploy does not replace that",
	  { "at=5 versions=6h7 copied" },
	  "version=1 stored" },
	{ "a later `secret set` does", { "at=5 versions=46h7h8 own" }, "version=3 stored" },
	{ "outside a branch too", { "unbranched versions=46h own" }, "version=2 stored" },
	{ "but not after a deploy has replaced it there", { "unbranched versions=6h7 own" }, "" },
	{ "a deploy has stored it", { "at=5 versions=6 own" }, "" },
	{ "or the branch itself", { "at=5 versions=5 own" }, "" },
	{ "an older ployzctl has stored it before the branch",
	  { "at=5 versions=34 own" },
	  "version=2 stored" },
	{ "only its last version counts", { "at=5 versions=46 own" }, "" },
	{ "the branch is being created", { "versions=6 own" }, "version=1 stored" },
	{ "a copy of the source's", { "at=5 versions=4 copied" }, "" },
	{ "an unknown origin", { "at=5 versions=4" }, "" },
	{ "a removed secret", { "at=5 own" }, "" },
	{ "a secret that no file provides", { "at=5 name=key versions=6h own" }, "" },
	{ "the env file", { "at=5 name=ployz-branch-env versions=6 own" }, "stored" },
	{ "a removed env file", { "at=5 name=ployz-branch-env own" }, "" },
	{ "a secret that a deploy has made of it",
	  { "at=5 name=ployz-branch-env-web versions=4 own" },
	  "" },
};

static void get(const struct words *options, _unused_ const char *const *input,
		struct strbuf *result)
{
	_cleanup_(own_clear) struct own_values own = own_of(options);

	put(result, own_get(&own, "web", "A") ?: "-");
	put(result, own_get(&own, NULL, "A") ?: "-");
	put(result, own_conflict(&own));
}

/* The result has the value of A in service web, its value in the project, and a conflict. */
static const struct row variables[] = {
	{ "other names", { "env=B=1 file=C=2 fields=web/D=3" }, "- -" },
	{ "--env", { "env=A=1" }, "1 1" },
	{ "the env file", { "file=A=2" }, "2 2" },
	{ "the service's secret", { "fields=web/A=3" }, "3 -" },
	{ "other services", { "env=db/A=1 fields=db/A=3" }, "- -" },
	{ "--env for the service precedes that for all", { "env=A=1,web/A=4" }, "4 1" },
	{ "and the env file", { "env=web/A=4 file=A=2" }, "4 2" },
	{ "which precedes the service's secret", { "file=A=2 fields=web/A=3" }, "2 2" },
	{ "--env and the env file conflict", { "env=A=1 file=A=2" }, "1 1 A" },
	{ "also in a later variable", { "env=B=1,C=1 file=D=2,C=2" }, "- - C" },
};

/* --- the new texts */

/* The second and third inputs are the text and the uses of a variable of service web, which has the
 * name `key`. Without that, they are those of a word of its command. */
static void text(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(own_clear) struct own_values own = own_of(options);
	_cleanup_json_ json_t *uses = json_of(input[2]);
	struct service service = { .name = "web" };
	struct setting setting = { .key = word(options, "key"), .secret = word(options, "secret") };
	const struct place place = { .service = &service,
				     .setting = setting.key ? &setting : NULL,
				     .uses = uses };
	_cleanup_free_ char *changed = NULL;
	bool is_whole = false;

	put(result, own_changes(&own, &place, input[1]) ? "changes" : "stays");
	changed = own_text(&own, &place, input[1], &is_whole);
	put(result, is_whole ? "whole" : NULL);
	put(result, changed);
}

#define URL "key@db", "[['KEY',0,3,0],['HOST',4,6,0]]"

static const struct row texts[] = {
	{ "no own value", { "key=URL env=A=1 file=B=2", URL }, "stays" },
	{ "a variable within a value", { "key=URL file=KEY=own", URL }, "changes own@db" },
	{ "a later one", { "key=URL env=HOST=test", URL }, "changes key@test" },
	{ "both", { "key=URL file=KEY=longer env=web/HOST=test", URL }, "changes longer@test" },
	{ "an empty value", { "key=URL file=KEY=", URL }, "changes @db" },
	{ "that of another service", { "key=URL env=db/HOST=test", URL }, "stays" },
	{ "within a word", { "file=KEY=own", URL }, "changes own@db" },
	{ "a word without variables", { "file=KEY=own", "key" }, "stays" },
	{ "the env file has the whole value",
	  { "key=URL file=URL=all,KEY=own", URL },
	  "changes whole all" },
	{ "a value without variables", { "key=URL file=URL=all", "old" }, "changes whole all" },
	{ "the service's secret has it",
	  { "key=KEY fields=web/KEY=all", URL },
	  "changes whole all" },
	{ "a value of --env is not sealed",
	  { "key=URL env=URL=all file=KEY=own", URL },
	  "changes whole" },
	{ "KEY=${KEY}@${HOST} keeps its form", { "key=KEY file=KEY=own", URL }, "changes own@db" },
	{ "so does HOST=${KEY}@${HOST}", { "key=HOST file=HOST=own", URL }, "changes key@own" },
	{ "unless --env sets it",
	  { "key=KEY file=KEY=own env=web/KEY=all", URL },
	  "changes whole" },
	{ "or its text cannot be read",
	  { "key=KEY file=KEY=own", NULL, "[['KEY',0,3,0]]" },
	  "changes whole own" },
	{ "a file with an own version",
	  { "key=/f secret=compose-f secrets=compose-f", "old" },
	  "changes" },
	{ "another file", { "key=/f secret=compose-f secrets=compose-g", "old" }, "stays" },
};

/* --- the reasons for a refusal */

/* The second input is the record of the uses. */
static void fixed(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(own_clear) struct own_values own = own_of(options);
	_cleanup_json_ json_t *uses = json_of(input[1]);

	put(result, own_fixed_place(&own, uses, &own.readable.items[0]));
}

#define IMAGE "'fixed':{'TAG':'web image'}"
#define TESTED "{'fixed':{'+TAG':'web env MODE'}}"

static const struct row fixed_places[] = {
	{ "a variable selects the image", { "env=TAG=2", "{" IMAGE "}" }, "web image" },
	{ "also with an empty value", { "env=TAG=", "{" IMAGE "}" }, "web image" },
	{ "another variable", { "env=KEY=2", "{" IMAGE "}" }, "" },
	{ "it is only for one service", { "env=web/TAG=2", "{" IMAGE "}" }, "" },
	{ "no record", { "env=TAG=2" }, "" },
	{ "the source is a branch with the same value",
	  { "env=TAG=2", "{" IMAGE ",'own':{'TAG':'2'}}" },
	  "" },
	{ "or with another", { "env=TAG=2", "{" IMAGE ",'own':{'TAG':'3'}}" }, "web image" },
	{ "a rollback to the branch's earlier value",
	  { "at=5 env=TAG=2", "{" IMAGE ",'own':{'TAG':'3'}}" },
	  "" },
	{ "a rollback to the source's value", { "at=5 env=TAG=2", "{" IMAGE "}" }, "web image" },
	{ "${TAG:+TEXT} stays with another value", { "env=TAG=2", TESTED }, "" },
	{ "but not with an empty one", { "env=TAG=", TESTED }, "web env MODE" },
};

static void record(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_json_ json_t *uses = json_of(input[1]);
	struct manifest manifest = { .variables = (char *[]){ "KEY", NULL } };
	const struct values values = { .manifest = &manifest, .uses = uses };

	put(result, own_needs_record(&values, word(options, "name"), word(options, "alone"))
			    ? "refused"
			    : NULL);
}

static const struct row records[] = {
	{ "a variable of the project, without a record", { "name=KEY" }, "refused" },
	{ "with a record", { "name=KEY", "{}" }, "" },
	{ "its value is nowhere else", { "name=KEY alone" }, "" },
	{ "the project does not use it", { "name=OTHER" }, "" },
};

/* The second input has the variables of a file of service web. */
static void file(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(own_clear) struct own_values own = own_of(options);
	_cleanup_json_ json_t *fields = json_of(input[1]);
	const struct setting setting = { .secret = word(options, "secret"),
					 .field = word(options, "field") };

	put(result, own_shares_file(&own, &setting) ? "shared" : NULL);
	put(result, own_stale_field(&own, "web", fields));
}

#define DOTENV "{'HOST':'db','KEY':'old'}"

static const struct row files[] = {
	{ "a file has the source's value",
	  { "secret=compose-f env=KEY=own", DOTENV },
	  "shared KEY" },
	{ "of a variable for its service",
	  { "secret=compose-f env=web/KEY=own", DOTENV },
	  "shared KEY" },
	{ "for another service", { "secret=compose-f env=db/KEY=own", DOTENV }, "shared" },
	{ "the same value", { "secret=compose-f file=KEY=old", DOTENV }, "shared" },
	{ "it is no env file", { "secret=compose-f env=KEY=own" }, "shared" },
	{ "the branch has its own version", { "secret=compose-f secrets=compose-f" }, "" },
	{ "a variable is no file", { "secret=compose-env-web field=KEY" }, "" },
	{ "a secret of the operator", { "secret=key" }, "" },
	{ "a plain text", { "" }, "" },
};

int main(void)
{
	ROWS_CHECK(versions, version);
	ok(!own_version(&(struct own_values){ 0 }, NULL), "a secret that does not exist");
	ROWS_CHECK(variables, get);
	ROWS_CHECK(texts, text);
	ROWS_CHECK(fixed_places, fixed);
	ROWS_CHECK(records, record);
	ROWS_CHECK(files, file);
	return tap_done();
}
