/* Tests which image gets a name, and which namespace learns an id. */
#include "tests/lib/surroundings.h"

static struct deploy_of d1;

/* The fake engine answers every name with the image sha256:1. */
static void prepare(const char *fields)
{
	for (int i = 0; i < 2; i++)
		ask(SUBJECT_AGENT_PREPARE, "{%s,%s}", command(&d1), fields);
}

static void sources(void)
{
	static const struct {
		const char *name;
		struct image_seen source;
		bool named;
	} rows[] = {
		{ "the same id under the name", { .image = "x:1", .digest = "sha256:1" }, true },
		{ "the same id under no name",
		  { .image = "sha256:1", .digest = "sha256:1" },
		  false },
		{ "the same id under another name",
		  { .image = "y:1", .digest = "sha256:1" },
		  false },
		{ "another image under the name", { .image = "x:1", .digest = "sha256:2" }, false },
		{ "the same fingerprint",
		  { .image = "x:1", .digest = "sha256:2", .content = "c" },
		  false },
		{ "the same digest in its repository",
		  { .image = "x:1", .digest = "sha256:2", .reference = "x@sha256:r" },
		  true },
		{ "the same digest in another one",
		  { .image = "x:1", .digest = "sha256:2", .reference = "y@sha256:r" },
		  false },
		{ "an id that a copy has proved", { .image = "x:1", .digest = "sha256:3" }, true },
		{ "an id that a namespace has claimed",
		  { .image = "x:1", .digest = "sha256:4" },
		  false },
	};
	const struct image_seen seen = { .image = "sha256:2",
					 .digest = "sha256:1",
					 .content = "c",
					 .references =
						 (char *[]){ "x@sha256:r", "y@sha256:r", NULL } };

	world_with_deploy(&d1);
	HOLDS(image_ids_set(&agentd->image_ids, NULL, "sha256:3", "sha256:1") == 0);
	HOLDS(image_ids_set(&agentd->image_ids, "shop", "sha256:4", "sha256:1") == 0);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		ok(naming_is_source(&agentd->image_ids, &seen, &rows[i].source, "x:1") ==
			   rows[i].named,
		   "a source with %s gives %s name", rows[i].name, rows[i].named ? "the" : "no");
	world_end();
}

static void claimed_ids(void)
{
	_cleanup_(strv_freep) char **aliases = NULL;

	world_with_deploy(&d1);
	engine.no_image = true;
	prepare("'image':'sha256:2','name':'x:1','digest':'sha256:2','reference':'x@sha256:r'");
	has_part(answer.text, "\"ready\"", "a digest in the repository stands for the wanted id");
	is_asked("/tag?", 0, "  and gets no name");
	agentd_restart();
	is(image_ids_local(&agentd->image_ids, "shop", "sha256:2"), "sha256:1",
	   "the namespace keeps the id");
	is(image_ids_local(&agentd->image_ids, "pay", "sha256:2"), "sha256:2",
	   "another one does not get it");
	is(image_ids_local(&agentd->image_ids, NULL, "sha256:2"), "sha256:2", "nor does an export");
	aliases = image_ids_aliases(&agentd->image_ids, "sha256:1");
	ok(strv_count(aliases) == 1 && streq(aliases[0], "sha256:2"), "a prune knows it");
	world_end();
}

static void passed_over(void)
{
	struct image_ids *ids = NULL;
	const struct image_seen older = { .image = "x:1", .digest = "sha256:0" },
				other = { .image = "x:1", .digest = "sha256:5" };

	world_with_deploy(&d1);
	ids = &agentd->image_ids;
	naming_note_passed_over(ids, "shop", &older);
	ok(naming_is_passed_over(ids, "shop", &older), "a build that has kept its name is noted");
	ok(!naming_is_passed_over(ids, "pay", &older), "only for that namespace");
	ok(!naming_is_passed_over(ids, "shop", &other), "and until another build gets the name");
	naming_note_use(ids, "shop", "x:1", "sha256:0");
	ok(!naming_is_passed_over(ids, "shop", &older), "or the namespace uses it");
	world_end();
}

static bool is_foreign(const char *ns, const char *name, const char *id)
{
	return naming_is_foreign(
		&agentd->image_ids, ns,
		&(struct image_seen){ .image = (char *)name, .digest = (char *)id });
}

static void take_pull_event(uint64_t usec)
{
	_cleanup_json_ json_t *event =
		json_pack("{s:s, s:I, s:{s:s, s:{s:s}}}", "Action", "pull", "timeNano",
			  (json_int_t)usec * 1000, "Actor", "ID", "x:1", "Attributes", "name", "x");

	images_take_event(agentd->images, event);
}

static void moved_tags(void)
{
	struct image_ids *ids = NULL;

	world_with_deploy(&d1);
	ids = &agentd->image_ids;
	naming_note_pull(ids, "x:1", "sha256:1");
	naming_note_result(ids, "pr", "x:1", "sha256:1", "sha256:1");
	ok(!is_foreign("shop", "x:1", "sha256:1"), "a pull that brings nothing moves no tag");
	naming_note_pull(ids, "x:1", "sha256:1");
	ok(is_foreign("shop", "x:1", "sha256:2") && !is_foreign("shop", "x:1", "sha256:1"),
	   "during a pull, only the earlier image has the tag for all");
	naming_note_result(ids, "pr", "x:1", "sha256:1", "sha256:2");
	agentd_restart();
	ids = &agentd->image_ids;
	ok(is_foreign("shop", "docker.io/library/x:1", "sha256:2"),
	   "the pulled image is foreign in every spelling, also after a restart");
	ok(!is_foreign("pr", "x:1", "sha256:2"), "but not for the namespace that has asked");
	ok(!is_foreign("shop", "x:1", "sha256:3"), "a user's later build is for all");
	naming_note_pull(ids, "x:1", "sha256:2");
	naming_note_result(ids, "pay", "x:1", "sha256:2", "sha256:2");
	ok(!is_foreign("pay", "x:1", "sha256:2") && is_foreign("shop", "x:1", "sha256:2"),
	   "a second pull counts only for its namespace");
	take_pull_event(1);
	ok(is_foreign("shop", "x:1", "sha256:2"), "the late event of that pull changes nothing");
	take_pull_event(time_now_usec() + 1000000);
	ok(!is_foreign("shop", "x:1", "sha256:2"), "a user's pull of the same image is for all");
	naming_note_move(ids, "pr", "x:1", "sha256:4");
	ok(is_foreign("shop", "x:1", "sha256:4"), "a copy for a namespace is foreign too");
	naming_note_move(ids, NULL, "x:1", "sha256:4");
	ok(!is_foreign("shop", "x:1", "sha256:4"), "until it is pushed");
	world_end();
}

static void name_as_id(void)
{
	world_with_deploy(&d1);
	prepare("'image':'x@sha256:1','digest':'greedy:1'");
	has_part(answer.text, "'greedy:1' is not an image id", "a name cannot stand for an id");
	world_end();
}

static void flood(void)
{
	struct image_ids *ids = NULL;

	world_with_deploy(&d1);
	ids = &agentd->image_ids;
	HOLDS(image_ids_set(ids, "pay", "sha256:2", "sha256:1") == 0);
	for (int i = 0; i < 4000; i++) {
		_cleanup_free_ char *key = xasprintf("evil/sha256:%0512d", i);

		map_put(&ids->local, key, xstrdup("sha256:1"));
	}
	for (int i = 0; i < 100; i++) {
		_cleanup_free_ char *id = xasprintf("sha256:%d", 100 + i);

		HOLDS(image_ids_set(ids, "evil", id, "sha256:1") == 0);
	}
	agentd_restart();
	is(image_ids_local(&agentd->image_ids, "pay", "sha256:2"), "sha256:1",
	   "a namespace that fills the table displaces no other, and agentd starts with it");
	world_end();
}

static void digests(void)
{
	static const char *const refused[] = { "x@1", "x@", "a@5000/x:1", "x@sha256:1@2" };

	ok(naming_is_pullable("x:1") && naming_is_pullable("x:1@sha256:0a"),
	   "a tag and a digest are pulled");
	for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
		ok(!naming_is_pullable(refused[i]), "%s is not", refused[i]);
}

static void spellings(void)
{
	static const struct {
		bool podman;
		const char *name, *expected;
	} rows[] = {
		{ false, "web:1", "web:1" },
		{ false, "db", "db:latest" },
		{ false, "0123456789ab", "0123456789ab" },
		{ true, "0123456789ab", "0123456789ab" },
		{ true, "sha256:1", "sha256:1" },
		{ true, "db", "docker.io/library/db localhost/db" },
		{ true, "dir:srv", "docker.io/library/dir:srv localhost/dir:srv" },
		{ true, "ada/web:1", "docker.io/ada/web:1 localhost/ada/web:1" },
		{ true, "a.test/web:1", "a.test/web:1" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **list = naming_spellings(
			&(struct engine){ .podman = rows[i].podman }, rows[i].name);
		_cleanup_free_ char *text = strv_join(list, " ");

		is(text, rows[i].expected, rows[i].name);
	}
}

int main(void)
{
	sources();
	claimed_ids();
	passed_over();
	moved_tags();
	name_as_id();
	flood();
	digests();
	spellings();
	return tap_done();
}
