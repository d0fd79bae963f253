/* Tests whether a deploy takes over a Compose project, with which data and images, and when it
 * asks.
 */
#include "ployzctl/app/project/project.h"

#include "tests/lib/takeover-rows.h"

/* Checks that the result is a failure with this part of a message, or with NULL a success. */
static void is_result(int r, const struct failure *failure, const char *part, const char *name)
{
	if (!ok(part ? r < 0 && strstr(failure->message ?: "", part)
		     : r == 0 && !failure_is_set(failure),
		"%s", name))
		tap_show("failure", failure->message);
}

#define HEAD(more) "{'namespace':'shop','revision':1" more "}"
#define DEPLOYED HEAD(",'services':[{'name':'db'}]")
#define VOLUME(name) ",'volumes':[{'name':'" name "','machine':'m1'}]"
#define UNCOMMITTED(name) ",'uncommitted':[{'name':'" name "','machine':'m1','uncommitted':'d1'}]"

/* --- the search */

static void searches(void)
{
	static struct lineage lineage;
	static const struct {
		const char *name;
		struct project_takeover takeover;
		const struct head head;
		bool expected;
	} rows[] = {
		{ "a namespace without services is searched", { 0 }, { .n_volumes = 1 }, true },
		{ "but only once", { .is_searched = true }, { 0 }, false },
		{ "and not with --no-take-over", { .is_declined = true }, { 0 }, false },
		{ "one with services is not",
		  { .is_requested = true },
		  { .n_services = 1 },
		  false },
		{ "nor is a branch", { 0 }, { .lineage = &lineage }, false },
	};

	ok(takeover_decide_search(&rows[0].takeover, NULL), "a new namespace is searched");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(takeover_decide_search(&rows[i].takeover, &rows[i].head), rows[i].expected,
		       rows[i].name);
}

static void add_answer(struct answers *answers, const char *word)
{
	struct machine_answer *answer = array_add(answers->items, answers->count);
	struct takeover *found = NULL;

	answer->machine = xasprintf("m%zu", answers->count);
	answer->subject = SUBJECT_AGENT_PROJECT;
	if (streq(word, "busy") || streq(word, "silent") || streq(word, "forbidden")) {
		failure_set(&answer->failure,
			    streq(word, "busy") ? FAILURE_NOT_READY : FAILURE_TIMEOUT, NULL,
			    "it is %s", word);
		if (streq(word, "forbidden"))
			answer->failure.cause = CAUSE_UNAUTHORISED;
		return;
	}
	answer->value = found = codec_new(&takeover_schema);
	found->machine = xstrdup(answer->machine);
	if (streq(word, "volumes"))
		pairs_add(&found->volumes, "data", "shop_data");
	else if (!streq(word, "nothing"))
		array_add(found->containers, found->n_containers)->running = streq(word, "runs");
}

static void machines(void)
{
	static const struct {
		const char *name, *answers; /* of m1, m2 and so on */
		const char *machine, *unsearched, *failure;
	} rows[] = {
		{ "no machine has the project", "nothing nothing", NULL, "", NULL },
		{ "one runs it", "nothing runs nothing", "m2", "", NULL },
		{ "one has its stopped containers", "stopped nothing", "m1", "", NULL },
		{ "or only its volumes", "nothing volumes", "m2", "", NULL },
		{ "a running project precedes remains", "volumes stopped runs stopped", "m3", "",
		  NULL },
		{ "two running ones are refused", "runs volumes runs", NULL, "",
		  "machines m1 and m3 both have it" },
		{ "and so are two remains", "stopped volumes", NULL, "",
		  "machines m1 and m2 both have it" },
		{ "a silent machine is unknown", "silent runs silent", "m2", "m1 m3", NULL },
		{ "a key that may not search leaves no doubt", "forbidden", NULL, "", NULL },
		{ "a machine that cannot answer yet stops the deploy", "runs busy", NULL, "",
		  "it is busy" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(takeover_clear) struct project_takeover takeover = { 0 };
		_cleanup_(answers_clear) struct answers answers = { 0 };
		_cleanup_(strv_freep) char **words = strv_split(rows[i].answers, " ");
		_cleanup_free_ char *unsearched = NULL;

		for (char **word = words; *word; word++)
			add_answer(&answers, *word);
		is_result(takeover_decide_machine(&takeover, &answers, &failure), &failure,
			  rows[i].failure, rows[i].name);
		unsearched = strv_join(takeover.unsearched, " ");
		is(takeover.found ? takeover.found->machine : NULL, rows[i].machine,
		   "the chosen machine");
		is(unsearched, rows[i].unsearched, "the machines without an answer");
	}
}

/* --- the data, from a Compose file in the current directory */

#define HEX16 "0123456789abcdef"
#define ANONYMOUS HEX16 HEX16 HEX16 HEX16
#define ORIGINAL(service, running, more)                                                    \
	"{'id':'c','name':'shop-" service "-1','service':'" service "','image':'i:latest'," \
	"'digest':'id-" service "','running':" running more "}"
#define RUNS(service, mounts) ORIGINAL(service, "true", ",'mounts':{" mounts "}")
#define STOPPED(service, mounts) ORIGINAL(service, "false", ",'mounts':{" mounts "}")
#define FOUND(containers, volumes) \
	"{'machine':'m1','containers':[" containers "],'volumes':{" volumes "}}"
#define DB(more) "services: {db: {image: i" more "}}\n"
#define DB_DATA DB(", volumes: ['data:/d']") "volumes: {data: {}}\n"
#define DB_BIND(mount) DB(", volumes: ['" mount "']")
#define AT_D "'/d':'shop_data'"
#define LABELLED "'data':'shop_data'"

/* The result has `VOLUME<SOURCE`, `SERVICE=IMAGE@ID`, `SLOT:HOSTNAME`, `+BUILD` and the stage of
 * each container. The remark is the only one; a failure or an error of the file counts as a remark.
 */
static const struct data_row {
	const char *name, *file, *found, *head;
	const char *result; /* NULL: nothing is taken over */
	const char *remark; /* a part of it, or NULL */
} data_rows[] = {
	{ "without a project, nothing is taken over", DB_DATA, NULL, NULL, NULL, NULL },
	{ "a volume gets the data that the container mounts", DB_DATA,
	  FOUND(RUNS("db", AT_D), LABELLED), NULL, "data<shop_data db=i@id-db 0", NULL },
	{ "which precedes the volume with its label", DB_DATA,
	  FOUND(RUNS("db", "'/d':'other'"), LABELLED), NULL, "data<other db=i@id-db 0",
	  "no service mounts shop_data, so it is not copied" },
	{ "the label suffices after `compose down`",
	  DB(", volumes: ['my_data:/d']") "volumes: {my_data: {}}\n",
	  FOUND("", "'a':'/a','my_data':'v','my-data':'/b'"), NULL, "my-data<v", NULL },
	{ "a stopped project has data too", DB_DATA, FOUND(STOPPED("db", AT_D), ""), NULL,
	  "data<shop_data db=i@id-db 0", NULL },
	{ "each volume has its own source",
	  DB(", volumes: ['a:/a', 'b:/b']") "volumes: {a: {}, b: {}}\n",
	  FOUND(RUNS("db", "'/b':'vb','/a':'va'"), ""), NULL, "a<va b<vb db=i@id-db 0", NULL },
	{ "any service may show it",
	  "services: {a: {image: i, volumes: ['data:/d']}, b: {image: i, volumes: ['data:/d']},"
	  " c: {image: i, volumes: ['data:/d']}}\nvolumes: {data: {}}\n",
	  FOUND(RUNS("b", AT_D), ""), NULL, "data<shop_data b=i@id-b 0", NULL },
	{ "an external volume is taken over",
	  DB(", volumes: ['data:/d']") "volumes: {data: {external: true}}\n",
	  FOUND(RUNS("db", "'/d':'data'"), ""), NULL, "data<data db=i@id-db 0", NULL },
	{ "but does not begin empty",
	  DB(", volumes: ['data:/d']") "volumes: {data: {external: true}}\n",
	  FOUND(RUNS("db", ""), ""), NULL, NULL, "volume data is external" },
	{ "a new volume of a running service is no surprise", DB_DATA, FOUND(RUNS("db", ""), ""),
	  NULL, "db=i@id-db 0", NULL },
	{ "a stopped project without data is ignored", DB(""), FOUND(STOPPED("db", ""), ""), NULL,
	  NULL, NULL },

	{ "the cluster's volume precedes a stopped project", DB_DATA,
	  FOUND(STOPPED("db", AT_D), LABELLED), HEAD(VOLUME("data")), NULL,
	  "volume data keeps the cluster's data, and not what Compose has left in shop_data" },
	{ "with a running one, placerd gets both, and the image is not held back", DB_DATA,
	  FOUND(RUNS("db", AT_D), LABELLED), HEAD(VOLUME("data")), "data<shop_data 0", NULL },
	{ "the volume of a failed deploy does not precede it", DB_DATA,
	  FOUND(STOPPED("db", AT_D), ""), HEAD(UNCOMMITTED("data")), "data<shop_data db=i@id-db 0",
	  NULL },
	{ "data that the cluster has adopted is not missed",
	  DB(", volumes: ['data:/d', 'b:/b']") "volumes: {data: {}, b: {}}\n",
	  FOUND(STOPPED("db", "'/b':'vb'," AT_D), LABELLED), HEAD(VOLUME("data")), "b<vb 0",
	  "volume data keeps the cluster's data" },

	{ "a directory without files here gets those of the machine", DB_BIND("./uploads:/u"),
	  FOUND(RUNS("db", "'/u':'/srv/u'"), ""), NULL, "dir-uploads</srv/u db=i@id-db 0", NULL },
	{ "so does a writable one with files", DB_BIND("./conf:/u"),
	  FOUND(RUNS("db", "'/u':'/srv/u'"), ""), NULL, "dir-conf</srv/u db=i@id-db 0", NULL },
	{ "not a read-only one", DB_BIND("./conf/a.txt:/u:ro"),
	  FOUND(RUNS("db", "'/u':'/srv/u'"), ""), NULL, "db=i@id-db 0", NULL },
	{ "nor the context of a build",
	  "services: {db: {image: i, volumes: ['./conf:/u']}, web: {build: conf}}\n",
	  FOUND(RUNS("db", "'/u':'/srv/u'"), ""), NULL, "db=i@id-db +web 0", "/srv/u" },
	{ "a service with a container is not built", DB(", build: conf, volumes: ['./conf:/u']"),
	  FOUND(RUNS("db", ""), ""), NULL, "db=i:latest@id-db 0", "the next deploy builds it" },
	{ "what a container has written to a file is lost",
	  DB(", volumes: ['./conf/a.txt:/r:ro', './conf/a.txt:/u']"),
	  FOUND(RUNS("db", "'/r':'/srv/a','/u':'/srv/a'"), ""), NULL, "db=i@id-db 0",
	  "service db gets /u from this directory, without what its container has written to "
	  "/srv/a on machine m1" },
	{ "without a container, the directory is unknown", DB_BIND("./uploads:/u"),
	  FOUND("", "'old':'/old'"), NULL, NULL, "volume dir-uploads begins empty" },
	{ "unless the cluster has its data", DB_BIND("./uploads:/u"), FOUND("", "'old':'/old'"),
	  HEAD(VOLUME("dir-uploads")), NULL, NULL },
	{ "a path of the machine stays in use", DB_BIND("/srv/u:/u"),
	  FOUND(RUNS("db", "'/u':'/srv/u'"), ""), NULL, "db=i@id-db 0", NULL },
	{ "a mount that the file lacks is named", DB_BIND("/srv/u:/u"),
	  FOUND(RUNS("db", "'/etc/localtime':'/etc/localtime','/x':'/srv/x'"), ""), NULL,
	  "db=i@id-db 0",
	  "the data that container shop-db-1 has at /x is not copied, and stays in /srv/x" },
	{ "so is one whose volume gets other data", DB_DATA,
	  FOUND(RUNS("db", AT_D) "," RUNS("db", "'/d':'second'"), ""), NULL,
	  "data<shop_data db=i@id-db 0 0", "is not copied, and stays in second" },

	{ "an anonymous volume is kept", DB(""), FOUND(RUNS("db", "'/var/db':'" ANONYMOUS "'"), ""),
	  NULL, "anon-db-var-db<" ANONYMOUS " db=i@id-db 0", NULL },
	{ "or goes to the volume that is mounted there", DB_DATA,
	  FOUND(RUNS("db", "'/d':'" ANONYMOUS "'"), ""), NULL, "data<" ANONYMOUS " db=i@id-db 0",
	  NULL },
	{ "later deploys keep it mounted", DB(""), NULL,
	  HEAD(",'services':[{'name':'db'}]" VOLUME("anon-db-var-db")), "later anon-db-var-db",
	  NULL },
	{ "a service does not come back without it",
	  "services: {db: {image: i}, web: {image: i}}\n", NULL,
	  HEAD(",'volumes':[{'name':'a','machine':'m1'},{'name':'anon-db-var-db','machine':'m1'}]"),
	  NULL, "cannot start service db: it would lack its data in volume anon-db-var-db" },
	{ "also if there is a project", DB(""), FOUND(RUNS("db", ""), ""),
	  HEAD(VOLUME("anon-db-var-db")), NULL, "would lack its data" },
	{ "unless the file declares it",
	  DB_BIND("anon-db-var-db:/d") "volumes: {anon-db-var-db: {}}\n", NULL,
	  HEAD(VOLUME("anon-db-var-db")), NULL, NULL },
	{ "a committed service may give it up", DB_BIND("/srv:/var/db"), NULL,
	  HEAD(",'services':[{'name':'db'}]" VOLUME("anon-db-var-db")), NULL, NULL },
	{ "that of another service does not matter", DB(""), NULL, HEAD(VOLUME("anon-web-x")), NULL,
	  NULL },

	{ "a service keeps its running image", "services: {db: {image: 'i:2'}}\n",
	  FOUND(RUNS("db", ""), ""), NULL, "db=i:latest@id-db 0",
	  "keeps the image i:latest of its container; the next deploy changes to i:2" },
	{ "one without a container is built", "services: {db: {image: i}, web: {build: conf}}\n",
	  FOUND(RUNS("db", ""), ""), NULL, "db=i@id-db +web 0", NULL },
	{ "one with data keeps its host name", DB_DATA,
	  FOUND(ORIGINAL("db", "true", ",'hostname':'0123456789ab'"), ""), NULL,
	  "db=i@id-db db.0:0123456789ab 0", NULL },
	{ "if the engine has chosen it", DB_DATA,
	  FOUND(ORIGINAL("db", "true", ",'hostname':'chosen'"), ""), NULL, "db=i@id-db 0", NULL },
	{ "others get a new one", DB(""),
	  FOUND(ORIGINAL("db", "true", ",'hostname':'0123456789ab'"), ""), NULL, "db=i@id-db 0",
	  NULL },
	{ "a service stops before its dependencies",
	  "services: {a: {image: i, depends_on: [b, c]}, b: {image: i, depends_on: [c]}, c: "
	  "{image: i}}\n",
	  FOUND(RUNS("a", "") "," RUNS("b", "") "," RUNS("c", ""), ""), NULL,
	  "a=i@id-a b=i@id-b c=i@id-c 2 1 0", NULL },
	{ "a container without a service stops first", DB(""),
	  FOUND(RUNS("old", "") "," STOPPED("older", "") "," RUNS("db", ""), ""), NULL,
	  "db=i@id-db 1 1 0", "container shop-old-1 is stopped too, and no service replaces it" },
};

static char *describe(const struct project *project)
{
	const struct project_takeover *takeover = &project->takeover;
	const struct service *db = manifest_service(project->manifest, "db");
	_cleanup_(strv_freep) char **words = NULL;

	if (!takeover->found)
		return get_committed((void *)project) && db->n_mounts && db->mounts[0].volume
			       ? xasprintf("later %s", db->mounts[0].volume)
			       : NULL;
	for (size_t i = 0; i < takeover->found->sources.count; i++) {
		const struct pair *source = &takeover->found->sources.items[i];

		strv_push(&words, xasprintf("%s<%s", source->key, source->value));
	}
	for (size_t i = 0; i < takeover->digests.count; i++) {
		const struct pair *digest = &takeover->digests.items[i];

		strv_push(&words, xasprintf("%s=%s@%s", digest->key,
					    manifest_service(project->manifest, digest->key)->image,
					    digest->value));
	}
	for (size_t i = 0; i < takeover->hostnames.count; i++)
		strv_push(&words, xasprintf("%s:%s", takeover->hostnames.items[i].key,
					    takeover->hostnames.items[i].value));
	NODE_EACH (build, project->compose.builds)
		strv_push(&words, xasprintf("+%s", build->key));
	for (size_t i = 0; i < takeover->found->n_containers; i++)
		strv_push(&words,
			  xasprintf("%lld", (long long)takeover->found->containers[i].stage));
	return strv_join(words, " ");
}

#define REFUSED "cannot take over the Compose project on machine m1: "

/* These run without --accept-hidden-data. */
static const struct data_row strict_rows[] = {
	{ "data that a service would lack is refused", DB(""),
	  FOUND(RUNS("db", "'/x':'/srv/x'"), ""), NULL, NULL,
	  REFUSED "the data that container shop-db-1 has at /x is not copied" },
	{ "so is that of a second replica", DB_DATA,
	  FOUND(RUNS("db", AT_D) "," RUNS("db", "'/d':'second'"), ""), NULL, NULL,
	  REFUSED "the data" },
	{ "and a directory that no container shows", DB_BIND("./uploads:/u"),
	  FOUND("", "'old':'/old'"), NULL, NULL, REFUSED "volume dir-uploads begins empty" },
	{ "and a source in which the container sees other files", DB_DATA,
	  FOUND(ORIGINAL("db", "true", ",'mounts':{" AT_D "},'changed':['/d']"), ""), NULL, NULL,
	  REFUSED "container shop-db-1 has other files at /d than the machine has in shop_data" },
	{ "or for which that is not known", DB_DATA,
	  FOUND(ORIGINAL("db", "true", ",'mounts':{" AT_D "},'view_error':'why'"), ""), NULL, NULL,
	  REFUSED "the copy of shop_data may lack what container shop-db-1 has at /d: why" },
	{ "a path that is not copied may have changed", DB_BIND("/srv/u:/u"),
	  FOUND(ORIGINAL("db", "true", ",'mounts':{'/u':'/srv/u'},'changed':['/u']"), ""), NULL,
	  "db=i@id-db 0", NULL },
	{ "a read-only mount may be dropped", DB(""),
	  FOUND(ORIGINAL("db", "true", ",'mounts':{'/x':'/srv/x'},'read_only':['/x']"), ""), NULL,
	  "db=i@id-db 0", "warning: the data" },
	{ "so may a socket", DB(""), FOUND(RUNS("db", "'/x':'/run/a.sock'"), ""), NULL,
	  "db=i@id-db 0", "warning: the data" },
	{ "and a whole service", DB(""),
	  FOUND(STOPPED("old", "'/x':'/srv/x'") "," RUNS("db", ""), ""), NULL, "db=i@id-db 1 0",
	  "warning: the data" },
	{ "an engine that remaps users is refused", DB(""),
	  "{'machine':'m1','remaps':true,'containers':[" RUNS("db", "") "]}", NULL, NULL,
	  REFUSED "its engine runs with userns-remap" },
	{ "unless there is nothing to take over", DB(""),
	  "{'machine':'m1','remaps':true,'containers':[" STOPPED("db", "") "]}", NULL, NULL, NULL },
};

static void try_data(const struct data_row *row, bool keeps_data)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(project_clear) struct project project = { .head = decode(&head_schema, row->head),
							    .takeover.found = decode(
								    &takeover_schema, row->found) };
	_cleanup_free_ char *result = NULL, *all = NULL;
	char ***remarks = &project.takeover.remarks;

	project.keeps_data = keeps_data;
	translate(&project, row->file);
	if (!project.manifest)
		*remarks = compose_lines(&project.compose.errors);
	else if (takeover_decide_data(&project, &failure) != 0)
		strv_push(remarks, xstrdup(failure.message ?: "no message"));
	else
		result = describe(&project);
	is(result, row->result, row->name);
	all = strv_join(*remarks, "\n");
	if (!ok(strv_count(*remarks) == (row->remark != NULL) && strstr(all, row->remark ?: ""),
		"its remark"))
		tap_show("remarks", all);
}

static void data(void)
{
	char directory[] = "/tmp/plt-takeover.XXXXXX";

	if (!mkdtemp(directory) || chdir(directory) < 0 || mkdir("conf", 0700) < 0)
		abort();
	save("conf/a.txt", "text\n");
	committed = decode(
		&manifest_schema,
		"{'namespace':'shop','volumes':{'anon-db-var-db':{}},'services':{'db':{'image':'i',"
		"'mounts':[{'volume':'anon-db-var-db','target':'/var/db'}]}}}");
	for (size_t i = 0; i < ARRAY_SIZE(data_rows); i++)
		try_data(&data_rows[i], false);
	for (size_t i = 0; i < ARRAY_SIZE(strict_rows); i++)
		try_data(&strict_rows[i], true);
	manifest_free(steal(committed));
	remove("conf/a.txt");
	remove("conf");
	remove("compose.yaml");
	remove(directory);
}

/* --- the deploy */

static void options(void)
{
	static const struct {
		const char *name, *head, *option;
		bool found, requested;
		const char *failure;
		bool warns;
	} rows[] = {
		{ "an ordinary deploy may pull", NULL, "--pull", false, false, NULL, false },
		{ "a takeover may not", NULL, "--pull", true, false, "cannot use --pull", false },
		{ "it needs no option yet", NULL, NULL, true, false, NULL, false },
		{ "and may have --take-over", NULL, NULL, true, true, NULL, false },
		{ "which does not deploy empty volumes instead", NULL, NULL, false, true,
		  "cannot take over Compose project shop", false },
		{ "also not after a failed attempt", HEAD(""), NULL, false, true,
		  "cannot take over Compose project shop", false },
		{ "a script may keep that option", DEPLOYED, NULL, false, true, NULL, true },
	};
	struct takeover found = { 0 };
	struct manifest manifest = { .ns = (char *)"shop" };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(head_freep) struct head *head = decode(&head_schema, rows[i].head);
		struct project project = { .manifest = &manifest,
					   .head = head,
					   .takeover = { .is_requested = rows[i].requested,
							 .found = rows[i].found ? &found : NULL } };

		is_result(takeover_decide_options(&project, rows[i].option, &failure), &failure,
			  rows[i].failure, rows[i].name);
		is_int((long long)strv_count(project.takeover.remarks), rows[i].warns,
		       "its warnings");
		strv_free(project.takeover.remarks);
	}
}

#define PLAN(volumes, more) "{'namespace':'shop','volumes':[" volumes "]" more "}"
#define NEW "{'name':'a','machine':'m1','new':true}"
#define OLD "{'name':'b','machine':'m1'}"

static void plans(void)
{
	static const struct {
		const char *name, *plan, *unsearched;
		bool found;
		const char *failure;
	} rows[] = {
		{ "volumes may begin empty after a complete search", PLAN(NEW, ""), "", false,
		  NULL },
		{ "but not if a machine may have their data", PLAN(NEW "," OLD, ""), "m2", false,
		  "project on machine m2" },
		{ "an unreachable machine blocks no deploy", PLAN(NEW, ",'unreachable':['m2']"),
		  "m2", false, NULL },
		{ "another one still does", PLAN(OLD "," NEW, ",'unreachable':['m2']"), "m2 m3",
		  false, "project on machine m3" },
		{ "existing volumes need no search", PLAN(OLD, ""), "m2", false, NULL },
		{ "nor does a project that was found", PLAN(NEW, ""), "m2", true, NULL },
	};
	struct takeover found = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(plan_freep) struct plan *plan = decode(&plan_schema, rows[i].plan);
		_cleanup_(strv_freep) char **unsearched = strv_split(rows[i].unsearched, " ");
		const struct project_takeover takeover = { .unsearched = unsearched,
							   .found = rows[i].found ? &found : NULL };

		is_result(takeover_decide_plan(&takeover, plan, &failure), &failure,
			  rows[i].failure, rows[i].name);
	}
}

static void consents(void)
{
	static struct takeover found;
	static const struct {
		const char *name;
		struct project_takeover takeover;
		bool has_terminal;
		enum takeover_consent expected;
	} rows[] = {
		{ "an ordinary deploy does not ask", { 0 }, true, TAKEOVER_PROCEEDS },
		{ "a takeover asks", { .found = &found }, true, TAKEOVER_ASKS },
		{ "and is refused in a script",
		  { .found = &found },
		  false,
		  TAKEOVER_LACKS_CONSENT },
		{ "unless that has --take-over",
		  { .found = &found, .is_requested = true },
		  false,
		  TAKEOVER_PROCEEDS },
		{ "which also replaces the question",
		  { .found = &found, .is_requested = true },
		  true,
		  TAKEOVER_PROCEEDS },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(takeover_decide_consent(&rows[i].takeover, rows[i].has_terminal),
		       rows[i].expected, rows[i].name);
}

int main(void)
{
	searches();
	machines();
	data();
	options();
	plans();
	consents();
	return tap_done();
}
