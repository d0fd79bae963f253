/* Tests that the short status of a large cluster fits one screen, and hides nothing unusual. */
#include "ployzctl/report/inspect/inspect.h"
#include "tests/tap.h"

#define COUNT 200

/* Namespace nN has one instance, on machine mN. */
static struct {
	char id[8], ns[8];
	struct member member;
	struct slot slot;
	struct head_service service;
	struct head head;
} parts[COUNT];
static struct member *members[COUNT];
static struct snapshot_head heads[COUNT];
static struct observed observed[COUNT];
static struct response responses[COUNT];
static struct instance instance = { .id = (char *)"i", .state = INSTANCE_READY };
static struct agent_listed listed = { .instances = &instance, .n_instances = 1 };
static struct problem_list problems;

static void build(unsigned i, json_t *answer)
{
	char *id = parts[i].id;

	snprintf(id, sizeof(parts[i].id), "m%u", i % COUNT);
	snprintf(parts[i].ns, sizeof(parts[i].ns), "n%u", i % COUNT);
	parts[i].member = (struct member){ .id = id, .life_cycle = MACHINE_ACTIVE };
	parts[i].slot = (struct slot){ .instance = instance.id, .machine = id };
	parts[i].service = (struct head_service){ .name = (char *)"web",
						  .slots = &parts[i].slot,
						  .n_slots = 1 };
	parts[i].head =
		(struct head){ .ns = parts[i].ns, .services = &parts[i].service, .n_services = 1 };
	members[i] = &parts[i].member;
	heads[i].head = &parts[i].head;
	observed[i] =
		(struct observed){ .machine = id, .daemon = (char *)"meshd", .answer = answer };
	responses[i] =
		(struct response){ .machine = id, .contact = CONTACT_LISTED, .listed = &listed };
}

/* In `part`, one blank separates columns and | separates lines. Returns the number of lines. */
static size_t shows(size_t machines, size_t namespaces, const char *part)
{
	struct ployzctl ctl = { .machine = "m0", .local = "m0" };
	const struct snapshot snapshot = {
		.heads = heads, .n_heads = namespaces, .members = members, .n_members = machines
	};
	const struct status status = {
		.ctl = &ctl,
		.snapshot = &snapshot,
		.observed = observed,
		.n_observed = machines,
		.workload = { .snapshot = &snapshot,
			      .responses = responses,
			      .n_responses = machines },
	};
	_cleanup_(strbuf_clear) struct strbuf line = STRBUF_INIT;
	_cleanup_free_ char *text = NULL;
	FILE *before = stdout;
	size_t size, lines = 0;

	stdout = open_memstream(&text, &size);
	status_print_brief(&status, &problems);
	fclose(stdout);
	stdout = before;
	for (const char *c = text; *c; c++) {
		lines += *c == '\n';
		if (c[0] != ' ' || c[1] != ' ')
			strbuf_printf(&line, "%c", *c == '\n' ? '|' : *c);
	}
	if (!ok(line.size && strstr(line.text, part), "%s", part))
		tap_show("got", text);
	return lines;
}

int main(void)
{
	_cleanup_json_ json_t *answer =
		json_pack("{s:[], s:{s:[{s:s}]}}", "problems", "quorum", "seats", "machine", "m0");

	for (unsigned i = 0; i < COUNT; i++)
		build(i, answer);
	shows(1, 1, "no problems; 1 machine, 1 namespace, 1 of 1 replica ready||MACHINE");
	ok(shows(12, 2, "|m11 active ok 0/0 -||") < 23, "the most rows fit one screen");
	shows(13, 2, "|13 machines active ok 2/2 -||");
	ok(shows(COUNT, COUNT, "|200 machines active ok 200/200 -||") < 23,
	   "200 machines and namespaces fit one screen");
	shows(COUNT, COUNT, "|188 more 188/188 - - - -||the store runs on m0");

	parts[70].member.life_cycle = parts[71].member.life_cycle = MACHINE_DRAINING;
	parts[199].head.open = &(struct open_deploy){ .deploy = (char *)"d2" };
	observed[150].answer = NULL;
	responses[150] = (struct response){ .machine = parts[150].id, .error = (char *)"silent" };
	problem_add(&problems, PROBLEM_MACHINE_UNREACHABLE, OBJECT_OF("m150"), NEXT_NONE,
		    "m150 is down");
	shows(COUNT, COUNT,
	      "1 problem; 200 machines, 200 namespaces, 199 of 200 replicas ready||PROBLEMS| m150 "
	      "is down||MACHINE");
	shows(COUNT, COUNT,
	      "|197 machines active ok 197/197 -|m70, m71 draining ok 2/2 -|m150 active no answer "
	      "0/1 -|");
	shows(COUNT, COUNT, "|n150 0/1 0 - - -|n199 1/1 0 - - d2|190 more 190/190 ");
	parts[199].head.open = NULL;
	problem_list_clear(&problems);
	return tap_done();
}
