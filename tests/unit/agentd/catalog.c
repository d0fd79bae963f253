/* Tests the requests that list, adopt and remove the copies of volumes. */
#include "tests/lib/fake-helper.h"

#define MEASURED "{'state':'done','total_bytes':4096,'files':3}"

static void add_volumes(const char *names)
{
	_cleanup_(strv_freep) char **words = strv_split(names, " ");

	for (char **word = words; *word; word++)
		strv_push(&engine.volumes, xstrdup(*word));
}

static void list(const char *request, const char *check)
{
	ask(SUBJECT_COPY_LIST, "%s", request);
	job_end(job_take("\"check\""), check);
}

static void listing(void)
{
	machine_begin();
	add_volumes("other ployz.blog.nfs ployz.blog.bind ployz-old-db");
	strv_push(&agentd->migrated, xstrdup("old"));
	state_set("d0", 3, COPY_REPLACED);
	mount_by("backup", OLD, "exited");
	list("{}", "{'state':'done','total_bytes':77}");
	is_int((long long)count(answer.text, "engine_name"), 5, "only Ployz's volumes are listed");
	has_part(answer.text, "\"users\":[\"backup\"]", "with their users");
	has_part(answer.text, "\"ployz-old-db\"", "with a name of format 1");
	has_part(answer.text, "has no volume " OLD ".3", "with a state whose data is gone");
	has_part(answer.text, "driver nfs", "a foreign driver cannot move");
	has_part(answer.text, "mount of /srv", "nor can a bound directory");
	has_part(answer.text, "\"free_bytes\":77", "the helper reports the free space");
	lacks_part(answer.text, "\"bytes\"", "nothing is measured unasked");
	list("{'namespace':'blog','volumes':['nfs']}", "{'state':'failed','reason':'no rsync'}");
	is_int((long long)count(answer.text, "engine_name"), 1, "a request selects copies");
	has_part(answer.text, "\"problem\":\"no rsync\"", "each request checks the helper");
	helper_stop();
	ask(SUBJECT_COPY_LIST, "{}");
	pass(1);
	has_part(answer.text, "ployz-volume.socket", "a missing helper is a problem with a hint");
	engine.away = true;
	ask(SUBJECT_COPY_LIST, "{}");
	is_answer("ENGINE", "an engine that is down is a failure");
	machine_end();
}

static void measuring(void)
{
	struct taken slow, second;

	machine_begin();
	add_volumes("ployz.shop.b ployz.shop.c");
	ask(SUBJECT_COPY_LIST, "{'measure':true}");
	job_end(job_take("\"check\""), DONE);
	slow = job_take(OLD);
	second = job_take("shop.b");
	ok(!is_readable(helper), "two volumes are measured at a time");
	job_end(second, MEASURED);
	job_end(job_take("shop.c"), "{'state':'failed','reason':'it is a tmpfs'}");
	pass(TRANSFER_WAIT_USEC);
	has_part(answer.text, "\"measuring\":true", "a slow volume does not delay the answer");
	pass(2 * SIZES_KEEP_USEC);
	job_end(slow, MEASURED);
	ask(SUBJECT_COPY_LIST, "{'measure':true}");
	is_int((long long)count(answer.text, "\"bytes\":4096"), 2, "early sizes wait for it");
	has_part(answer.text, "it is a tmpfs", "a failure belongs to its copy");
	lacks_part(answer.text, "measuring", "the answer is complete");
	list("{'measure':true}", DONE);
	if (ok(is_readable(helper), "a volume whose failure was reported is measured again"))
		job_end(job_take("shop.c"), MEASURED);
	lacks_part(answer.text, "it is a tmpfs", "so a repair shows at once");
	is_int((long long)count(answer.text, "\"bytes\":4096"), 3, "beside the kept sizes");
	pass(SIZES_KEEP_USEC);
	list("{'measure':true,'volumes':['b']}", DONE);
	job_end(job_take("shop.b"), "{'state':'done','total_bytes':1}");
	has_part(answer.text, "\"bytes\":1,", "old sizes are measured again");
	machine_end();
}

static void mounted_below(void)
{
	static const char request[] =
		"{'namespace':'shop','volumes':['data'],'takeover':{'machine':'m1','sources':{"
		"'data':'compose'}}}";
	static const char measured[] = "{'state':'done','files':3,'mounts':['media']}";

	machine_begin();
	add_volumes("compose");
	list(request, DONE);
	job_end(job_take("compose"), measured);
	has_part(answer.text, "\"problem\":\"the copy would lack what is mounted at",
		 "a mount below a source prevents a takeover");
	list(request, DONE);
	job_end(job_take("compose"), MEASURED);
	lacks_part(answer.text, "problem", "until it is unmounted");
	order(SUBJECT_COPY_ADOPT, 6, ",'source':'compose'");
	job_end(job_take("compose"), measured);
	order(SUBJECT_COPY_ADOPT, 6, ",'source':'compose'");
	is_step("failed", "would lack what is mounted at", "it also prevents an adoption");
	machine_end();
}

static const struct adoption {
	const char *name, *source;
	int generation;
	int state;	     /* of generation 1 */
	const char *user;    /* state of a container that mounts `compose` */
	const char *refusal; /* NULL: it is adopted */
} adoptions[] = {
	{ "a copy that exists", NULL, 1, COPY_LIVE, NULL, NULL },
	{ "a missing copy", NULL, 6, COPY_LIVE, NULL, "no volume " NEW },
	{ "a replaced copy", NULL, 1, COPY_REPLACED, NULL, "--from " OLD },
	{ "an incomplete copy", NULL, 1, COPY_RECEIVING, NULL, "incomplete" },
	{ "a volume of Compose", "compose", 6, COPY_LIVE, "exited", NULL },
	{ "a volume in use", "compose", 6, COPY_LIVE, "running", "docker stop app" },
	{ "a volume of a paused container", "compose", 6, COPY_LIVE, "paused", "mounts compose" },
	{ "a missing source", "../none", 6, COPY_LIVE, NULL, "no volume ../none" },
	{ "a source with another driver", "nfs", 6, COPY_LIVE, NULL, "driver nfs" },
	{ "another Ployz volume", "ployz.blog.db", 6, COPY_LIVE, NULL, "blog/db" },
	{ "a replaced source", OLD, 6, COPY_REPLACED, NULL, NULL },
	{ "an incomplete source", OLD, 6, COPY_RECEIVING, NULL, "incomplete" },
	{ "a source for a name that exists", "compose", 1, COPY_LIVE, NULL, "already has" },
};

/* The source has 100 MiB, and the disk 10,000 MiB. */
static void report_room(const char *source, long long free_mib)
{
	_cleanup_free_ char *disk =
		xasprintf("{'state':'done','done_bytes':%lld,'total_bytes':%lld}",
			  (10000 - free_mib) << 20, free_mib << 20);

	job_end(job_take(source), "{'state':'done','total_bytes':104857600}");
	job_end(job_take("\"disk\""), disk);
}

static void adopt(const struct adoption *row)
{
	_cleanup_free_ char *more =
		row->source ? xasprintf(",'source':'%s'", row->source) : xstrdup("");

	machine_begin();
	add_volumes("compose nfs ployz.blog.db");
	if (row->state != COPY_LIVE)
		state_set("d1", 1, (enum copy_state)row->state);
	if (row->user)
		mount_by("app", "compose", row->user);
	order(SUBJECT_COPY_ADOPT, row->generation, more);
	if (row->source && !row->refusal) {
		is(state_of(6), "receiving", "a copy is receiving while it is filled");
		report_room(row->source, 5000);
		job_end(job_take(row->source), DONE);
		order(SUBJECT_COPY_ADOPT, row->generation, more);
	}
	is_step(row->refusal ? "failed" : "done", row->refusal, row->name);
	/* A live copy stays live, so that a failed adoption leaves it usable. */
	ok(streq(state_of(row->generation), "confirmed") == (row->source && !row->refusal),
	   "  with its state");
	if (row->state != COPY_RECEIVING) {
		order(SUBJECT_COPY_ABORT, row->generation, "");
		is_int((long long)strv_count(engine.volumes), 4, "  an abort deletes no old data");
	}
	machine_end();
}

static const struct adoption_room {
	const char *name, *source;
	long long free_mib;
	const char *state, *text;
} rooms[] = {
	{ "a takeover warns below a tenth", "compose", 612, "done", "only 512 MiB" },
	{ "and leaves the reserve", "compose", 611, "failed", "512 MiB must stay free" },
	{ "which a recovery may use", OLD, 101, "done", "only 1.0 MiB" },
};

static void adopt_with_room(const struct adoption_room *row)
{
	_cleanup_free_ char *more = xasprintf(",'source':'%s'", row->source);

	machine_begin();
	add_volumes("compose");
	state_set("d1", 1, COPY_REPLACED);
	order(SUBJECT_COPY_ADOPT, 6, more);
	report_room(row->source, row->free_mib);
	if (streq(row->state, "done"))
		job_end(job_take(row->source), DONE);
	order(SUBJECT_COPY_ADOPT, 6, more);
	is_step(row->state, row->text, row->name);
	machine_end();
}

static void adopt_without_inodes(void)
{
	machine_begin();
	add_volumes("compose");
	order(SUBJECT_COPY_ADOPT, 6, ",'source':'compose'");
	job_end(job_take("compose"), "{'state':'done','files':30,'links':20}");
	job_end(job_take("\"disk\""),
		"{'state':'done','total_bytes':1000000,'disk_inodes':100,'free_inodes':34}");
	order(SUBJECT_COPY_ADOPT, 6, ",'source':'compose'");
	is_step("failed", "25 must stay free, but the copy needs 10", "an adoption leaves inodes");
	machine_end();
}

#define ROW(machine, generation) \
	"[{'name':'data','machine':'" machine "','driver':'dir','generation':" #generation "}]"

static const struct removal {
	const char *name;
	const char *head; /* more fields; NULL: the head is that of the open deploy d1 */
	int state;
	bool mounted;
	const char *refusal; /* NULL: it is removed */
} removals[] = {
	{ "the current copy", "'volumes':" ROW("m1", 1), .refusal = "current copy" },
	{ "an uncommitted copy", "'uncommitted':" ROW("m1", 1), .refusal = "current copy" },
	{ "a replaced copy that a restored head names", "'volumes':" ROW("m1", 1), COPY_REPLACED,
	  .refusal = "current copy" },
	{ "a replaced copy with a reused name", "'uncommitted':" ROW("m1", 1),
	  .state = COPY_REPLACED },
	{ "an earlier generation", "'volumes':" ROW("m1", 6), .state = COPY_REPLACED },
	{ "a copy of a volume on another machine", "'volumes':" ROW("m2", 1), .refusal = NULL },
	{ "a mounted copy", "'volumes':[]", COPY_REPLACED, true, "docker rm -f backup" },
	{ "a copy of the open deploy", NULL, COPY_CONFIRMED, .refusal = "deploy attach d1" },
	{ "a replaced copy during a deploy", NULL, .state = COPY_REPLACED },
};

static void ask_remove(void)
{
	ask(SUBJECT_COPY_REMOVE, "{'namespace':'shop','volume':'data','generation':1}");
}

static uint64_t put_head(const char *fields)
{
	_cleanup_free_ char *row =
		xasprintf("{'namespace':'shop','writer':'d1','epoch':5,'generation':1,%s}", fields);
	_cleanup_json_ json_t *json = json_of(row);
	_cleanup_free_ char *text = json_text(json);

	return store_put(STREAM_INTENT, "ployz.v1.intent.namespace.shop", text);
}

static void remove_copy(const struct removal *row)
{
	machine_begin();
	if (row->state == COPY_CONFIRMED)
		state_set("d1", 1, COPY_RECEIVING);
	if (row->state != COPY_LIVE)
		state_set("d1", 1, (enum copy_state)row->state);
	if (row->mounted)
		mount_by("backup", OLD, "exited");
	if (row->head)
		put_head(row->head);
	ask_remove();
	is_step(row->refusal ? "failed" : "done", row->refusal, row->name);
	ok(strv_contains(engine.volumes, OLD) == !!row->refusal, "  with its data");
	is(state_of(1), row->refusal && row->state ? copy_state_names[row->state] : "none",
	   "  and its state");
	machine_end();
}

#define KEEPER "'record':'shop/data/m2/4/0'"
#define COMMIT(sequence) "'revision':1,'committed':" #sequence ",'volumes':"

/* The operator has seen copy 1 at sequence 7. With `same`, the request has its real `since`. */
static const struct change {
	const char *name, *shown, *head;
	int state;
	bool same;
	const char *refusal; /* NULL: it is removed */
} changes[] = {
	{ "a replaced copy as it was shown", "'state':'replaced'," KEEPER, COMMIT(7) ROW("m2", 4),
	  COPY_REPLACED, true, NULL },
	{ "after a deploy that has kept the volume", "'state':'replaced'," KEEPER,
	  COMMIT(9) ROW("m2", 4), COPY_REPLACED, true, NULL },
	{ "after a restore", "'state':'replaced'," KEEPER, COMMIT(9) ROW("m2", 8), COPY_REPLACED,
	  true, "its namespace has changed" },
	{ "after the removal of the record", "'state':'replaced'," KEEPER, COMMIT(9) "[]",
	  COPY_REPLACED, true, "its namespace has changed" },
	{ "beside a later volume of that name", "'state':'replaced'," KEEPER,
	  COMMIT(9) "[{'name':'data','machine':'m2','generation':4,'gaps':[{'before':3}]}]",
	  COPY_REPLACED, true, "its namespace has changed" },
	{ "a copy that was replaced at another time", "'state':'replaced','since':'then'," KEEPER,
	  COMMIT(7) ROW("m2", 4), COPY_REPLACED, false, "the state of the copy has changed" },
	{ "a replaced copy that is live again", "'state':'replaced'," KEEPER,
	  COMMIT(7) ROW("m2", 4), COPY_LIVE, false, "the state of the copy has changed" },
	{ "an unrecorded copy as it was shown", "'state':'live'," KEEPER, COMMIT(7) ROW("m2", 4),
	  COPY_LIVE, false, NULL },
	{ "one that a commit may have used", "'state':'live'," KEEPER, COMMIT(9) ROW("m2", 4),
	  COPY_LIVE, false, "its namespace has changed" },
	{ "one that a deploy has sealed", "'state':'live'", COMMIT(7) "[]", COPY_SEALED, false,
	  "another deploy has changed the copy" },
};

static void remove_shown(const struct change *row)
{
	_cleanup_free_ char *since = NULL;

	machine_begin();
	if (row->state != COPY_LIVE)
		state_set("d1", 1, (enum copy_state)row->state);
	if (row->same)
		since = xasprintf(",'since':'%s'",
				  copies_get(agentd->copies, "shop", "data", 1)->since);
	put_head(row->head);
	ask(SUBJECT_COPY_REMOVE,
	    "{'namespace':'shop','volume':'data','generation':1,'shown':{'sequence':7,%s%s}}",
	    row->shown, since ?: "");
	if (row->refusal)
		has_part(answer.failure.message, row->refusal, row->name);
	else
		is_step("done", NULL, row->name);
	ok(strv_contains(engine.volumes, OLD) == !!row->refusal, "  with its data");
	machine_end();
}

static void repeated_request(void)
{
	machine_begin();
	put_head("'volumes':[]");
	ask(SUBJECT_COPY_REMOVE,
	    "{'namespace':'shop','volume':'data','generation':3,'shown':{'state':'kept'}}");
	is_step("done", NULL, "a copy that was shown and is gone counts as removed");
	machine_end();
}

static void guard(void)
{
	static const char request[] =
		"{'namespace':'shop','volume':'data','generation':1,'guard':true,'entry':%llu}";
	unsigned long long entry;

	machine_begin();
	HOLDS(marks_set(agentd, MARK_GUARDED, OLD) == 0);
	entry = put_head("'volumes':" ROW("m1", 1));
	ask(SUBJECT_COPY_REMOVE, request, entry + 1);
	is_step("failed", "a new standby",
		"a guard is not released for another entry than the last");
	ok(marks_has(agentd, MARK_GUARDED, OLD), "  and stays");
	ask(SUBJECT_COPY_REMOVE, request, entry);
	ok(!marks_has(agentd, MARK_GUARDED, OLD), "it is released for the last one");
	machine_end();
}

static void slow_removal(void)
{
	machine_begin();
	state_set("d0", 1, COPY_REPLACED);
	store_put(STREAM_INTENT, "ployz.v1.intent.namespace.shop", "[");
	ask_remove();
	ok(answer.given && !answer.text, "nothing is removed without a readable head");
	put_head("'volumes':[]");
	engine.refuse = "DELETE";
	ask_remove();
	pass(SECOND);
	is_step("failed", NULL, "the engine's refusal is reported");
	engine.refuse = NULL;
	engine.hold = "DELETE";
	ask_remove();
	pass(TRANSFER_WAIT_USEC);
	is_step("running", NULL, "a slow removal is repeated");
	is(state_of(1), "replaced", "the state stays as long as the data");
	engine.hold = NULL;
	settle();
	ask_remove();
	is_step("done", NULL, "removing what is absent succeeds");
	is(state_of(1), "none", "and the state is gone");
	add_volumes("ployz.gone.data");
	ask(SUBJECT_COPY_REMOVE, "{'namespace':'gone','volume':'data','generation':1}");
	ok(!strv_count(engine.volumes), "a namespace needs no head");
	machine_end();
}

int main(void)
{
	unsetenv("PLOYZ_DISK_AMPLE");
	listing();
	measuring();
	mounted_below();
	adopt_without_inodes();
	for (size_t i = 0; i < ARRAY_SIZE(adoptions); i++)
		adopt(&adoptions[i]);
	for (size_t i = 0; i < ARRAY_SIZE(rooms); i++)
		adopt_with_room(&rooms[i]);
	for (size_t i = 0; i < ARRAY_SIZE(removals); i++)
		remove_copy(&removals[i]);
	for (size_t i = 0; i < ARRAY_SIZE(changes); i++)
		remove_shown(&changes[i]);
	repeated_request();
	guard();
	slow_removal();
	return surroundings_done();
}
