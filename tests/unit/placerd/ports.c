/* Tests the published ports in plans and in planned recoveries. */
#include "tests/lib/losses.h"

#include "lib/model/namespace/published.h"

#define ENTRY(name, port, address) \
	"{'port':'" name "','host_port':" port ",'address':'" address "'}"
#define UDP(port) ENTRY("u", port, "0.0.0.0")
#define PUBLISHES(entries) \
	",'ports':{'t':{'port':80},'u':{'port':81,'protocol':'udp'}},'publish':[" entries "]"
#define VOICE PUBLISHES(UDP("9987"))
#define GLOBAL ",'replicas':'global'"
#define RUNS "web.0@m1=ready"
#define MOVES(ports, from, to)                                                                    \
	"warning: service web takes its published " ports " from machine " from " to machine " to \
	", so its clients must connect there\n"

static void put_ports(struct strbuf *text, const struct published_port *ports, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		_cleanup_free_ char *line = published_text(&ports[i]);
		_cleanup_free_ char *to = strv_join(ports[i].to, " ");

		strbuf_printf(text, "%s [%s]\n", line, to);
	}
}

/* Each port is followed by the machines that get it. */
static const struct row plans[] = {
	{ ROW("a new port", "m1", SHOP("", ""), "", WEB(VOICE),
	      "9987/udp to web on machine m1 [m1]\n") },
	{ ROW("only consecutive ports of one protocol and address are a range", "m1", SHOP("", ""),
	      "",
	      WEB(PUBLISHES(UDP("7001") "," UDP("7002") "," UDP("7003") "," UDP("7005") "," ENTRY(
		      "t", "7006", "0.0.0.0") "," ENTRY("t", "7007", "192.0.2.1"))),
	      "7001-7003/udp to web on machine m1 [m1]\n7005/udp to web on machine m1 [m1]\n"
	      "7006/tcp to web on machine m1 [m1]\n192.0.2.1:7007/tcp to web on machine m1 "
	      "[m1]\n") },
	{ ROW("loopback addresses", "m1", SHOP("", ""), "",
	      WEB(PUBLISHES(ENTRY("t", "7001", "127.0.0.2") "," ENTRY(
		      "t", "7002", "::1") ",{'port':'t','host_port':7003}")),
	      "127.0.0.2:7001/tcp (loopback) to web on machine m1 [m1]\n"
	      "[::1]:7002/tcp (loopback) to web on machine m1 [m1]\n"
	      "7003/tcp (loopback by default) to web on machine m1 [m1]\n") },
	{ ROW("a replacement on the same machine", "m1; m2", WEB(VOICE), RUNS,
	      WEB(VOICE ",'user':'7'"), "9987/udp to web on machine m1 []\n") },
	{ ROW("another number", "m1", WEB(VOICE), RUNS, WEB(PUBLISHES(UDP("9000"))),
	      "9000/udp to web on machine m1 [m1]\n9987/udp to web, no longer on machine m1 "
	      "[]\n") },
	{ ROW("no replicas", "m1", WEB(VOICE), RUNS, WEB(VOICE ",'replicas':0"),
	      "9987/udp to web, no longer on machine m1 []\n") },
	{ ROW("a further replica", "m1; m2", WEB(VOICE), RUNS, WEB(VOICE ",'replicas':2"),
	      "9987/udp to web on machines m1 and m2 [m2]\n") },
	{ ROW("a deploy moves it", "m1; m2", WEB(VOICE), RUNS, WEB(VOICE ON("m2")),
	      "9987/udp to web on machine m2, no longer on machine m1 [m2]\n" MOVES("port 9987/udp",
										    "m1", "m2")) },
	{ ROW("a migration has one warning for all ports", "m1; m2",
	      WEB(PUBLISHES(UDP("9987") "," UDP("53000"))), RUNS, "{'service':'web','to':'m2'}",
	      "9987/udp to web on machine m2, no longer on machine m1 [m2]\n"
	      "53000/udp to web on machine m2, no longer on machine m1 [m2]\n" MOVES(
		      "ports 9987/udp, 53000/udp", "m1", "m2")) },
	{ ROW("a drain moves one of two replicas", "m1 life=draining; m2; m3",
	      WEB(VOICE ",'replicas':2"), RUNS " web.1@m3=ready", "{'from':['m1']}",
	      "9987/udp to web on machines m2 and m3, no longer on machine m1 [m2]\n" MOVES(
		      "port 9987/udp", "m1", "m2")) },
	{ ROW("a refused plan", "m1", WEB(VOICE), RUNS, WEB(VOICE ON("m9")), "") },
};

static void try_plan(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	make_world(&world, row->world);
	commit(&world, row->before, row->running);
	plan = plan_request(&world, row->request);
	warnings_check(plan);
	put_ports(&text, plan->ports, plan->n_ports);
	for (size_t i = 0; i < plan->n_warning_details; i++)
		if (warning_is(&plan->warning_details[i], WARNING_PORT_MOVES))
			strbuf_printf(&text, "warning: %s\n", plan->warning_details[i].what);
	is(text.text ?: "", row->expected, row->name);
	end_world(&world);
}

/* m1 is lost. */
static const struct {
	const char *name, *world, *manifest, *running, *expected;
} losses[] = {
	{ "a failover moves the port", THREE, WEB(VOICE), RUNS,
	  "9987/udp to web on machine m2, no longer on machine m1 [m2]\n" },
	{ "a pinned service loses it", THREE, WEB(VOICE ON("m1")), RUNS,
	  "9987/udp to web, no longer on machine m1 []\n" },
	{ "a global service keeps its others", "m1; m2", WEB(VOICE GLOBAL), RUNS " web.1@m2=ready",
	  "9987/udp to web on machine m2, no longer on machine m1 []\n" },
	{ "no machine is left", "m1", WEB(VOICE), RUNS,
	  "9987/udp to web, no longer on machine m1 []\n" },
};

static void try_loss(size_t index)
{
	_cleanup_(loss_case_clear) struct loss_case c = { .request = NULL };
	_cleanup_(risk_loss_freep) struct risk_loss *loss = codec_new(&risk_loss_schema);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	loss_case_begin(&c, losses[index].world, losses[index].manifest, losses[index].running, "");
	c.request->machines = strv_split("m1", " ");
	loss_plan(loss_case_input(&c), c.request->machines, loss);
	for (size_t i = 0; i < loss->n_services; i++)
		put_ports(&text, loss->services[i].ports, loss->services[i].n_ports);
	is(text.text, losses[index].expected, losses[index].name);
}

int main(void)
{
	long blocks = 0;

	blocks_begin();
	blocks = blocks_live;
	for (size_t i = 0; i < ARRAY_SIZE(plans); i++)
		try_plan(&plans[i]);
	for (size_t i = 0; i < ARRAY_SIZE(losses); i++)
		try_loss(i);
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}
