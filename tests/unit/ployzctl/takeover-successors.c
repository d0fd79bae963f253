/* Tests what a takeover has compared with the original containers, and which findings refuse it. */
#include "tests/lib/takeover-rows.h"

#define FOUND                                                                                      \
	"{'machine':'m1','containers':[{'id':'c','name':'shop-my_db-1','service':'my_db','image':" \
	"'i',"                                                                                     \
	"'digest':'sha256:1','running':true,'mounts':{'/d':'/srv/d','/v':'shop_v'}}]}"
#define DB(more) "services: {web: {image: i}, my_db: {image: i" more "}}\n"
#define FINDS(more) "{'originals':[{'id':'other','command':true},{'id':'c'" more "}]}"
#define CONFIG(text) DB(", configs: [c]") "configs: {c: {content: '" text "'}}\n"

static void open_project(struct project *project, const char *file)
{
	const struct compose *c = &project->compose;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	project->takeover.found = decode(&takeover_schema, FOUND);
	translate(project, file);
	if (!project->manifest || takeover_decide_data(project, &failure) < 0)
		abort();
	project->values.manifest = project->manifest;
	for (size_t i = 0; i < c->n_secrets; i++)
		values_make(&project->values, c->secrets[i].name, c->secrets[i].value,
			    c->secrets[i].size);
}

static bool is_hash(const char *hash, const char *first, const char *second)
{
	_cleanup_free_ char *expected =
		first ? takeover_hash("c", (char *[]){ (char *)first, (char *)second, NULL })
		      : NULL;

	return streq(hash, expected);
}

static const struct request_row {
	const char *name, *file;
	const char *value; /* of the only variable, A */
	const char *entrypoint, *command[2];
} request_rows[] = {
	{ "a written value is compared", DB(", environment: {A: one}"), .value = "one" },
	{ "so is that of a variable", DB(", environment: {A: 'x$SET'}"), .value = "xvalue" },
	{ "a default", DB(", environment: {A: '${UNSET:-weak}'}"), .value = "weak" },
	{ "and an emptied one", DB(", environment: {A: '${UNSET}'}"), .value = "" },
	{ "a command without variables is not", DB(", command: run it"), .value = NULL },
	{ "one with a value is", DB(", command: run $SET"), .command = { "run", "value" } },
	{ "also if its word is lost", DB(", command: 'run ${UNSET}'"), .command = { "run" } },
	{ "or depends on a variable", DB(", command: 'run ${SET:+it}'"),
	  .command = { "run", "it" } },
	{ "and so is an entry point", DB(", entrypoint: ['${UNSET:-sh}']"), .entrypoint = "sh" },
};

static void try_request(const struct request_row *row)
{
	_cleanup_(project_clear) struct project project = { 0 };
	_cleanup_(project_ref_freep) struct project_ref *request = NULL;
	const struct successor *db = NULL;

	open_project(&project, row->file);
	request = successors_request(&project);
	db = request->successors;
	ok(request->check && request->n_successors == 1 &&
		   db->variables.count == (row->value != NULL) &&
		   is_hash(pairs_get(&db->variables, "A"), row->value, NULL) &&
		   is_hash(db->entrypoint, row->entrypoint, NULL) &&
		   is_hash(db->command, row->command[0], row->command[1]),
	   "%s", row->name);
}

static const struct verdict_row {
	const char *name, *file, *findings;
	const char *refusal; /* a part of it, or NULL */
	bool accepts;
} verdict_rows[] = {
	{ "equal values pass, also with an unset variable", DB(", environment: {A: '$UNSET'}"),
	  FINDS(""), .refusal = NULL },
	{ "other values are named", DB(""), FINDS(",'variables':['A','B']"),
	  .refusal =
		  "service my-db would not get the values that container shop-my_db-1 has: A, B;" },
	{ "also one that was the whole command", DB(", command: $UNSET"), FINDS(",'command':true"),
	  .refusal = "the command with UNSET;" },
	{ "the changes may be accepted", DB(""), FINDS(",'variables':['A']"), .accepts = true },
	{ "a command is named by its variables",
	  DB(", entrypoint: $SET, command: 'a $UNSET ${B:+b}'"), FINDS(",'command':true"),
	  .refusal = ": the command with SET and UNSET and B;" },
	{ "another host path is a change", DB(", volumes: ['${UNSET}/d:/d']"), FINDS(""),
	  .refusal = ": the host path at /d;" },
	{ "the same one is not", DB(", volumes: ['/srv//d/:/d', '/new:/n', '/srv/v:/v']"),
	  FINDS(""), .refusal = NULL },
	{ "a file with an emptied variable is one", CONFIG("a=${UNSET}"), FINDS(""),
	  .refusal = ": UNSET in the file /c;" },
	{ "with a default, it is not", CONFIG("a=${UNSET:-1}"), FINDS(""), .refusal = NULL },
	{ "a lost image has its step", DB(""), FINDS(",'image_gone':true"),
	  "`docker compose up -d --force-recreate --no-deps my_db` on machine m1",
	  .accepts = true },
	{ "a removed container cannot be compared", DB(""), "{}",
	  .refusal = "has just been removed" },
};

static void try_verdict(const struct verdict_row *row)
{
	_cleanup_(project_clear) struct project project = { .takeover.accepts_variables =
								    row->accepts };
	_cleanup_(takeover_findings_freep) struct takeover_findings *findings =
		decode(&takeover_findings_schema, row->findings);
	_cleanup_(plan_freep) struct plan *plan = codec_new(&plan_schema);

	open_project(&project, row->file);
	if (findings && findings->n_originals && findings->originals[1].image_gone) {
		takeover_refuse(plan, "a useless step", "machine m1 lacks the image");
		free(plan->refusals->path);
		plan->refusals->path = xstrdup("services.my-db.image");
	}
	successors_judge(&project, findings, plan);
	is_refused(plan, row->refusal, row->name);
}

int main(void)
{
	char directory[] = "/tmp/plt-successors.XXXXXX";

	if (!mkdtemp(directory) || chdir(directory) < 0)
		abort();
	save(".env", "SET=value\n");
	for (size_t i = 0; i < ARRAY_SIZE(request_rows); i++)
		try_request(&request_rows[i]);
	for (size_t i = 0; i < ARRAY_SIZE(verdict_rows); i++)
		try_verdict(&verdict_rows[i]);
	ok(unlink(".env") == 0 && unlink("compose.yaml") == 0 && rmdir(directory) == 0,
	   "the directory is removed");
	return tap_done();
}
