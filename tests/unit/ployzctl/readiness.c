/* Tests the comparison of what a manifest asks for with what the machines run. */
#include "ployzctl/client/workload/workload.h"
#include "tests/tap.h"

#define MACHINES 3
#define SLOT(n, machine) "{'slot':" #n ",'instance':'i" #n "','machine':'" machine "'}"
#define ON(slots) "'services':[{'name':'db','slots':[" slots "]}]"
#define VOLUME(machine, mode) "{'name':'data','machine':'" machine "','mode':'" mode "'}"
#define DATA(machine, mode) ",'volumes':[" VOLUME(machine, mode) "]"
#define MOUNT ",'mounts':[{'volume':'data','target':'/data'}]"
#define KEPT                                                                                     \
	"{'namespace':'shop','volume':'data','generation':3,'state':'kept','engine_name':'e3','" \
	"capture':{'kind':'standby','name':'standby','taken':'T'}}"
#define ADOPT_PINNED                                                                       \
	"to use the standby of T, run `ployzctl volume adopt shop/data --on m2 --from e3`" \
	", and deploy the namespace with a `placement` that admits machine m2"
#define ADOPT                                                                                   \
	"to use the standby of T, run `ployzctl volume adopt shop/data --on m2 --from e3` and " \
	"then `ployzctl rollback shop --to 7`"
#define GLOBAL ",'replicas':'global'"
#define ROLLBACK "run `ployzctl rollback shop --to 7` (the current revision) to "
#define SILENT \
	"instance i0 of shop/db on machine m1 unknown: its machine's agentd does not answer; "
#define REMOVED "instance i0 of shop/db on machine m1 gone: its machine was removed; "
#define LOST                                                                              \
	" lost: machine m1 was removed; `ployzctl volume show shop/data` lists other "    \
	"copies, and how to adopt one; to give up the lost one, run `ployzctl volume rm " \
	"shop/data --on m1 --yes`; "

/* `machines` has one letter for each of m1, m2 and m3. The machine lists its instances as ready
 * (r), also while it is draining (d), or lists none (n); it is silent (s), cut off (c), without an
 * engine (e) or removed (x); or only its facts can be read (f). With k, it also has a standby. The
 * facts always say `ready`. */
static const struct row {
	const char *name;
	const char *machines, *head, *spec; /* `spec` NULL: the manifest is not kept */
	const char *expected;		    /* the tally, the problems and the notes */
} rows[] = {
	{ "all is well", "rrr", ON(SLOT(0, "m1")), "", "1/1" },
	{ "no manifest", "rrr", ON(SLOT(0, "m1")), NULL, "1/1" },
	{ "no operator", "fff", ON(SLOT(0, "m1")), "", "1/1" },
	{ "no store", "crr", ON(SLOT(0, "m1")), "", "0/1" },
	{ "a silent machine", "srr", ON(SLOT(0, "m1")), "",
	  "0/1 / " SILENT
	  "start machine m1 or its agentd; if it is dead, run `ployzctl failover m1`" },
	{ "no machine to drain to", "sds", ON(SLOT(0, "m1")), "",
	  "0/1 / " SILENT "start machine m1 or its agentd" },
	{ "placement forbids the others", "srr", ON(SLOT(0, "m1")),
	  ",'placement':{'machines':['m1']}", "0/1 / " SILENT "start machine m1 or its agentd" },
	{ "a volume on a silent machine", "srr", ON(SLOT(0, "m1")) DATA("m1", "exclusive"), MOUNT,
	  "0/1 / " SILENT "start machine m1 or its agentd: the service cannot run elsewhere, "
	  "because volume shop/data is there" },
	{ "no engine", "exx", ON(SLOT(0, "m1")), "",
	  "0/1 / instance i0 of shop/db on machine m1 unknown: its machine's container engine does "
	  "not answer; start the container engine on machine m1" },
	{ "no container", "nrr", ON(SLOT(0, "m1")), "",
	  "0/1 / instance i0 of shop/db on machine m1 gone: its container no longer "
	  "exists; run `ployzctl restart shop/db` to replace the instance" },
	{ "a deploy has just replaced it", "nrr",
	  ON(SLOT(0, "m1")) ",'open':{'deploy':'d','epoch':1}", "", "0/1" },
	{ "a removed machine", "xrr", ON(SLOT(0, "m1")), "",
	  "0/1 / " REMOVED ROLLBACK "replace the instance" },
	{ "a lost volume", "xrr", ON(SLOT(0, "m1")) DATA("m1", "exclusive"), MOUNT,
	  "0/1 / volume shop/data of shop/db" LOST "then deploy the namespace again / " REMOVED
	  "adopt or remove the lost volume shop/data first" },
	{ "its standby is offered instead", "xkr", ON(SLOT(0, "m1")) DATA("m1", "exclusive"),
	  MOUNT ",'placement':{'machines':['m1']}",
	  "0/1 / volume shop/data of shop/db lost: machine m1 was removed; run `ployzctl failover "
	  "m1` / " REMOVED "run `ployzctl failover m1`" },
	{ "also after the removal of the record", "xkr", ON(SLOT(0, "m1")), MOUNT,
	  "0/1 / " REMOVED ADOPT },
	{ "and if the machine has lost the data", "nkr", ON(SLOT(0, "m1")) DATA("m1", "exclusive"),
	  MOUNT ",'placement':{'machines':['m1']}",
	  "0/1 / instance i0 of shop/db on machine m1 gone: its container no longer "
	  "exists; to use the standby of T, run `ployzctl volume adopt shop/data --on m2 --from "
	  "e3` and then `ployzctl migrate shop/db --to m1`" },
	{ "a silent machine may have a standby", "xsr", ON(SLOT(0, "m3")) DATA("m1", "exclusive"),
	  "",
	  "1/1 / volume shop/data lost: machine m1 was removed; run `ployzctl volume show "
	  "shop/data` for the command that continues on its standby or its newest copy" },
	{ "a lost volume that nothing mounts", "xrr", ON(SLOT(0, "m2")) DATA("m1", "colocated"), "",
	  "1/1 / volume shop/data" LOST "until then no deploy can mount it" },
	{ "a lost uncommitted volume", "xrr",
	  "'uncommitted':[{'name':'data','machine':'m1','uncommitted':'d'}]", "",
	  "0/0 / volume shop/data" LOST "until then no deploy can mount it" },
	{ "a volume that a member also holds", "xrr",
	  "'volumes':[" VOLUME("m1", "exclusive") "," VOLUME("m2", "exclusive") "]", "", "0/0" },
	{ "a shared volume does not bind", "xrr", ON(SLOT(0, "m1")) DATA("m1", "shared"), MOUNT,
	  "0/1 / " REMOVED ROLLBACK "replace the instance" },
	{ "too few slots", "rrr", ON(SLOT(0, "m1")), ",'replicas':3",
	  "1/3 / service shop/db has only 1 of 3 replicas; " ROLLBACK "start the others" },
	{ "a global service", "rrd", ON(SLOT(0, "m1")), GLOBAL,
	  "1/2 / global service shop/db has no instance on machine m2; run `ployzctl heal` to "
	  "start one, or to see why the machine cannot take it" },
	{ "a global service with labels", "rrr", ON(SLOT(0, "m1")),
	  GLOBAL ",'placement':{'labels':{'gpu':'yes'}}", "1/1" },
	{ "replicas on one machine", "rrx", ON(SLOT(0, "m1") "," SLOT(1, "m1")), ",'replicas':2",
	  "2/2 / all 2 replicas of shop/db are on machine m1, although other machines are free; "
	  "run `ployzctl rebalance shop`" },
	{ "no other machine is free", "rds", ON(SLOT(0, "m1") "," SLOT(1, "m1")), ",'replicas':2",
	  "2/2" },
	{ "replicas that share a volume", "rrr",
	  ON(SLOT(0, "m1") "," SLOT(1, "m1")) DATA("m1", "colocated"), MOUNT ",'replicas':2",
	  "2/2" },
	{ "replicas that are spread", "rrr", ON(SLOT(0, "m1") "," SLOT(1, "m2")), ",'replicas':2",
	  "2/2" },
};

static void *parse(const struct codec_schema *schema, const char *before, const char *text,
		   const char *after)
{
	_cleanup_free_ char *json = xasprintf("%s%s%s", before, text, after);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	if (codec_parse(schema, json, strlen(json), CODEC_LENIENT, &object, &failure) < 0)
		tap_show(failure.message, json);
	assert(object);
	return object;
}

static void add_response(struct workload *workload, const char *machine, char letter,
			 const struct instances *facts)
{
	struct response *response = array_add(workload->responses, workload->n_responses);
	const struct agent_listed listed = { .instances = facts->instances,
					     .n_instances =
						     letter == 'n' ? 0 : facts->n_instances };

	response->machine = xstrdup(machine);
	response->contact = letter == 's'   ? CONTACT_SILENT
			    : letter == 'c' ? CONTACT_CUT_OFF
			    : letter == 'e' ? CONTACT_NO_ENGINE
			    : letter == 'f' ? CONTACT_FACTS
					    : CONTACT_LISTED;
	if (response->contact != CONTACT_LISTED)
		return;
	response->listed = codec_copy(&agent_listed_schema, &listed);
	response->copies =
		parse(&volume_listed_schema, "{'copies':[", letter == 'k' ? KEPT : "", "]}");
}

static char *describe(const struct workload *workload, const struct head *head)
{
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };
	const struct tally tally = readiness_namespace(workload, head, &problems);
	struct strbuf text = STRBUF_INIT;

	readiness_crowding(workload, &problems);
	strbuf_printf(&text, "%zu/%zu", tally.ready, tally.wanted);
	for (size_t i = 0; i < problems.n_problems; i++)
		strbuf_printf(&text, " / %s; %s", problems.problems[i].what,
			      problems.problems[i].next);
	return strbuf_steal(&text);
}

static void check(const struct row *row)
{
	static char ids[MACHINES][3] = { "m1", "m2", "m3" };
	_cleanup_(head_freep) struct head *head =
		parse(&head_schema, "{'namespace':'shop','revision':7,", row->head, "}");
	struct instance ready[] = { { .id = (char *)"i0", .state = INSTANCE_READY },
				    { .id = (char *)"i1", .state = INSTANCE_READY } };
	struct instances list = { .machine = ids[0], .instances = ready, .n_instances = 2 };
	struct snapshot_facts facts = { .list = &list };
	struct snapshot_head at = { .head = head };
	struct member records[MACHINES], *members[MACHINES];
	const struct snapshot snapshot = { .heads = &at,
					   .n_heads = 1,
					   .members = members,
					   .n_members = MACHINES,
					   .instances = &facts,
					   .n_instances = 1 };
	_cleanup_(workload_clear) struct workload workload = { .snapshot = &snapshot };
	_cleanup_free_ char *text = NULL;

	for (size_t i = 0; i < MACHINES; i++) {
		char letter = row->machines[i];

		records[i] = (struct member){ .id = ids[i],
					      .life_cycle = letter == 'x'   ? MACHINE_REMOVED
							    : letter == 'd' ? MACHINE_DRAINING
									    : MACHINE_ACTIVE };
		members[i] = &records[i];
		if (letter != 'x')
			add_response(&workload, ids[i], letter, &list);
	}
	if (row->spec)
		map_put(&workload.releases, "shop",
			parse(&release_schema,
			      "{'namespace':'shop','revision':7,'manifest':{'namespace':'shop',"
			      "'services':{'db':{'image':'db'",
			      row->spec, "}}}}"));
	text = describe(&workload, head);
	is(text, row->expected, row->name);
}

/* The standbys come with the status of agentd, so its list of instances is not needed. */
static void check_lost_standby(char letter, long long expected, const char *name)
{
	_cleanup_(head_freep) struct head *head =
		parse(&head_schema, "{'namespace':'shop'", DATA("m1", "exclusive"), "}");
	struct member record = { .id = (char *)"m1", .life_cycle = MACHINE_ACTIVE },
		      *member = &record;
	struct snapshot_head at = { .head = head };
	const struct snapshot snapshot = {
		.heads = &at, .n_heads = 1, .members = &member, .n_members = 1
	};
	const struct volume_copy copy = { .ns = head->ns,
					  .volume = head->volumes[0].name,
					  .generation = head->volumes[0].generation,
					  .guarded = true };
	_cleanup_(workload_clear) struct workload workload = { .snapshot = &snapshot };
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };

	add_response(&workload, "m1", letter, &(struct instances){ .n_instances = 0 });
	*array_add(workload.standbys, workload.n_standbys) =
		(struct standby){ xstrdup("m1"), codec_copy(&volume_copy_schema, &copy) };
	readiness_problems(&workload, &problems);
	is_int((long long)problems.n_problems, expected, name);
}

/* Returns `KIND OBJECT: WHAT | NEXT` of the only slot, on a machine that has `restart`. */
static char *problem_of(const char *instance)
{
	_cleanup_(head_freep) struct head *head =
		parse(&head_schema, "{'namespace':'shop','revision':7,", ON(SLOT(0, "m1")), "}");
	_cleanup_(instances_freep) struct instances *list =
		parse(&instances_schema,
		      "{'machine':'m1','namespace':'shop','instances':[{'id':'i0','namespace':'"
		      "shop','service':'db',",
		      instance, "}]}");
	struct member record = { .id = (char *)"m1", .life_cycle = MACHINE_ACTIVE },
		      *member = &record;
	struct machine_facts own = { .machine = record.id }, *facts = &own;
	const struct snapshot snapshot = {
		.members = &member, .n_members = 1, .machine_facts = &facts, .n_machine_facts = 1
	};
	_cleanup_(workload_clear) struct workload workload = { .snapshot = &snapshot };
	_cleanup_(problem_list_clear) struct problem_list found = { NULL, 0 };

	add_response(&workload, "m1", 'r', list);
	readiness_namespace(&workload, head, &found);
	if (!found.n_problems)
		return NULL;
	return xasprintf("%s %s: %s | %s", found.problems->kind, found.problems->object,
			 found.problems->what, found.problems->next);
}

#define I0 " i0: instance i0 of shop/db on machine m1 "
#define LOGS " | run `ployzctl logs shop/db`"

static void check_exits(void)
{
	static const struct {
		const char *name, *instance, *expected;
	} exits[] = {
		{ "two exits are no problem", "'state':'ready','recent_exits':2", NULL },
		{ "nor are old restarts", "'state':'ready','restarts':9", NULL },
		{ "repeated exits are, also while it is ready",
		  "'state':'ready','recent_exits':3,'ended':'it ended'",
		  "instance-restarting" I0
		  "restarts repeatedly (3 exits in a row): the last time, it ended" LOGS },
		{ "the same problem while it is down; the reason is no part of the step",
		  "'state':'unready','recent_exits':4,'reason':'it ended; restart pending'",
		  "instance-restarting" I0
		  "restarts repeatedly (4 exits in a row), and is unready: it ended; restart "
		  "pending" LOGS },
		{ "`restart` replaces an instance that has ended",
		  "'state':'failed','recent_exits':4,'reason':'it ended'",
		  "instance-not-ready" I0 "failed: it ended" LOGS
		  ", then `ployzctl restart shop/db` to replace the instance" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(exits); i++) {
		_cleanup_free_ char *text = problem_of(exits[i].instance);

		is(text, exits[i].expected, exits[i].name);
	}
}

int main(void)
{
	check_exits();
	check_lost_standby('r', 1, "a lost standby is a problem");
	check_lost_standby('f', 1, "also if a list of instances is late or refused");
	check_lost_standby('s', 0, "a silent machine may have the standby");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
