/* Tests the plan of a deploy that takes over a Compose project on machine m2. */
#pragma GCC diagnostic ignored "-Wunused-function"

#include "lib/model/namespace/approval.h"
#include "lib/model/namespace/takeover.h"
#include "tests/lib/plan-rows.h"

#define PROJECT(running, port, sources)                                                        \
	"{'machine':'m2','containers':[{'id':'c','name':'c','service':'web','image':'web:1',"  \
	"'digest':'d','running':" running ",'ports':[{'port':" port "}]}],'sources':{" sources \
	"}}"
#define RUNS(port) PROJECT("true", port, "")
#define WITH_DATA PROJECT("true", "1", "'data':'shop_data'")
#define TCP ",'routes':[{'tcp':{'port':'http','listen':5432}}]"
#define TLS ",'routes':[{'http':{'port':'http','hosts':['shop.example'],'tls':'auto'}}]"
#define MOUNT(more) ",'mounts':[{'target':'/data'," more "}]"
#define SYSTEM(more) "{'namespace':'system','services':{'web':{'image':'web:1'" more "}}}"
#define OUTSIDE "a program outside the cluster"

static const struct takeover_row {
	const char *name, *world, *project, *manifest;
	const char *part;    /* of the plan, or NULL */
	const char *refusal; /* a part of one; NULL: there is none */
	const char *source;  /* of the first volume */
	const char *before;  /* the committed manifest, or NULL */
} rows[] = {
	{ "a volume gets its data on the machine of the project", "m1; m2", WITH_DATA,
	  NS "{'web':{'image':'web:1'" DATA, "volume data m2 new", NULL, "shop_data", NULL },
	{ "its service follows", "m1; m2", WITH_DATA, NS "{'web':{'image':'web:1'" DATA,
	  "start web.0 m2", NULL, "shop_data", NULL },
	{ "a volume without a source begins empty there", "m1; m2", RUNS("1"),
	  NS "{'web':{'image':'web:1'" DATA, "volume data m2 new", NULL, NULL, NULL },
	{ "a source for no volume is ignored", "m1; m2", WITH_DATA, WEB(""), "start web.0 m1", NULL,
	  NULL, NULL },
	{ "the data of the cluster is not overwritten", "m1; m2; volume data=m2", WITH_DATA,
	  NS "{'web':{'image':'web:1'" DATA, NULL, "the cluster already has a volume data", NULL,
	  NS "{}}" },
	{ "a namespace with services takes nothing over", "m1; m2", RUNS("1"), WEB(""), NULL,
	  "namespace shop has services", NULL, WEB("") },
	{ "one without them does", "m1; m2", RUNS("1"), WEB(""), "start web.0", NULL, NULL,
	  NS "{}}" },

	{ "a service with a host path stays", "m1; m2", RUNS("1"), SYSTEM(MOUNT("'bind':'/srv'")),
	  "start web.0 m2", NULL, NULL, NULL },
	{ "so does one with a published port", "m1; m2", RUNS("1"), WEB(PORTS PUBLISH),
	  "start web.0 m2", NULL, NULL, NULL },
	{ "or on the host's network", "m1; m2", RUNS("1"), SYSTEM(",'host_network':true"),
	  "start web.0 m2", NULL, NULL, NULL },
	{ "one with a tmpfs may leave", "m1; m2", RUNS("1"), WEB(MOUNT("'tmpfs':'1M'")),
	  "start web.0 m1", NULL, NULL, NULL },
	{ "a global service runs everywhere", "m1; m2", RUNS("1"),
	  WEB(",'replicas':'global'" PORTS PUBLISH), " m1: ", NULL, NULL, NULL },
	{ "no other machine stands in", "m1; m2 life=draining", RUNS("1"), WEB(PORTS PUBLISH), NULL,
	  "the Compose project is on machine m2", NULL, NULL },

	{ "a port of the project may be published", "m2 port=8080:", RUNS("8080"),
	  WEB(PORTS PUBLISH), "start web.0 m2", NULL, NULL, NULL },
	{ "not that of another program", "m2 port=8080:", RUNS("8081"), WEB(PORTS PUBLISH), NULL,
	  OUTSIDE, NULL, NULL },
	{ "which has it if the original is stopped", "m2 port=8080:", PROJECT("false", "8080", ""),
	  WEB(PORTS PUBLISH), NULL, OUTSIDE, NULL, NULL },
	{ "a TCP route may have the project's port", "m2 port=5432:", RUNS("5432"), WEB(PORTS TCP),
	  "route add tcp/5432", NULL, NULL, NULL },
	{ "unless it is taken on another machine", "m1 port=5432:; m2 port=5432:", RUNS("5432"),
	  WEB(PORTS TCP), NULL, "listens on port 5432 of machine m1", NULL, NULL },
	{ "or by a service", "m2 port=5432:blog/db", RUNS("5432"), WEB(PORTS TCP), NULL,
	  "service blog/db listens", NULL, NULL },
	{ "HTTPS may have the project's port", "m2 port=443:", RUNS("443"), WEB(PORTS TLS),
	  "route add shop.example/", NULL, NULL, NULL },
	{ "but no other program's", "m2 port=443:", RUNS("80"), WEB(PORTS TLS), NULL,
	  "over HTTPS: " OUTSIDE, NULL, NULL },
	{ "unless that is the gateway with a fallback", "m2 port=443:", RUNS("80"), WEB(PORTS TLS),
	  "route add shop.example/", NULL, NULL, NULL },
};

static void try_takeover(const struct takeover_row *row)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		from_text(&manifest_schema, row->manifest);
	_cleanup_(takeover_freep) struct takeover *takeover =
		from_text(&takeover_schema, row->project);
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *text = NULL;
	struct world world = { .n_machines = 0 };
	struct plan_input input;

	make_world(&world, row->world);
	if (row->before)
		commit(&world, row->before, "");
	for (size_t i = 0; i < world.n_machines; i++) {
		see_image(world.probes[i], "web:1", "id-web:1");
		strv_push(&world.probes[i]->gateway_https, xstrdup("*:443"));
		world.probes[i]->passes_https = strstr(row->name, "fallback");
	}
	input = input_of(&world, manifest);
	input.takeover = takeover;
	plan = plan_make(&input);
	text = plan_text(plan);
	if (!ok(strstr(text, row->refusal ?: row->part) &&
			(plan->n_refusals != 0) == (row->refusal != NULL) &&
			streq(plan->n_volumes ? plan->volumes[0].source : NULL, row->source),
		"%s", row->name))
		tap_show("plan", text);
	end_world(&world);
}

static void approval(void)
{
	struct plan_volume volume = { .name = (char *)"data",
				      .machine = (char *)"m2",
				      .new_ = true };
	const struct plan plan = { .ns = (char *)"shop", .volumes = &volume, .n_volumes = 1 };
	_cleanup_free_ char *empty = approval_digest(&plan), *copied = NULL;

	volume.source = (char *)"shop_data";
	copied = approval_digest(&plan);
	ok(!streq(empty, copied), "the approval of a copy does not cover an empty volume");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_takeover(&rows[i]);
	approval();
	return tap_done();
}
