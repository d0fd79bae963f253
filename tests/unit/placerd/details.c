/* The parts of a plan that leased executes (instances, images, participants), the hints of its
 * refusals, and the boundaries of the filters. */
#include "placerd/placerd.h"
#include "tests/lib/plan-rows.h"

static void field(struct strbuf *text, const char *name, const char *value)
{
	if (value)
		strbuf_printf(text, " %s=%s", name, value);
}

static char *details_text(const struct plan *plan)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		strbuf_printf(&text, "%s %s.%lld %s", slot_action_names[slot->action],
			      slot->service, (long long)slot->slot, slot->machine);
		field(&text, "from", slot->from);
		field(&text, "instance", slot->instance);
		field(&text, "old", slot->old);
		field(&text, "digest", slot->digest);
		if (slot->why_update)
			field(&text, "update",
			      slot->update == UPDATE_STOP_FIRST ? "stop" : "start");
		strbuf_puts(&text, "\n");
	}
	for (size_t i = 0; i < plan->n_images; i++)
		strbuf_printf(&text, "image of %s: %s on %s\n", plan->images[i].service,
			      plan->images[i].digest, plan->images[i].machine);
	for (size_t i = 0; i < plan->n_participants; i++) {
		strbuf_printf(&text, "needs %s", plan->participants[i].machine);
		for (char **image = plan->participants[i].fetches; image && *image; image++)
			field(&text, "fetch", *image);
		strbuf_puts(&text, "\n");
	}
	for (char **machine = plan->unreachable; machine && *machine; machine++)
		strbuf_printf(&text, "unreachable %s\n", *machine);
	for (size_t i = 0; i < plan->n_refusals; i++)
		strbuf_printf(&text, "refused %s: %s\n", plan->refusals[i].path,
			      plan->refusals[i].hint);
	return strbuf_steal(&text);
}

#define TWO(a, b) NS "{'web':{'image':'web:1'" a "},'api':{'image':'api:1'" b "}}}"
#define REPLICAS(n) ",'replicas':" #n
#define GLOBAL ",'replicas':'global'"
#define MEMORY(size) ",'resources':{'memory':'" size "'}"
#define CPUS(n) ",'resources':{'cpus':" #n "}"
#define ON(machine) ",'placement':{'machines':['" machine "']}"
#define UDP ",'ports':{'http':{'port':80,'protocol':'udp'}}"
#define STOP_FIRST ",'update':'stop-first'"
#define CHANGED ",'command':['run']"

/* Compared with details_text. */
static const struct row details[] = {
	{ ROW("a kept instance", "m1", WEB(""), "web.0@m1=ready", WEB(""),
	      "keep web.0 m1 instance=shop.web.0.old digest=id-web:1\n"
	      "image of web: id-web:1 on m1\n"
	      "needs m1\n") },
	{ ROW("a replaced, a restarted and a removed instance", "m1", TWO(REPLICAS(2), ""),
	      "web.0@m1=ready web.1@m1 api.0@m1=ready", WEB(REPLICAS(2) CHANGED),
	      "replace web.0 m1 old=shop.web.0.old digest=id-web:1 update=start\n"
	      "start web.1 m1 digest=id-web:1\n"
	      "remove api.0 m1 old=shop.api.0.old\n"
	      "image of web: id-web:1 on m1\n"
	      "needs m1\n") },
	{ ROW("a published port stops the old instance first", "m1", WEB(PORTS PUBLISH),
	      "web.0@m1=ready", WEB(PORTS PUBLISH CHANGED),
	      "replace web.0 m1 old=shop.web.0.old digest=id-web:1 update=stop\n"
	      "image of web: id-web:1 on m1\n"
	      "needs m1\n") },
	{ ROW("a slot that moves needs both machines, in the order of their ids",
	      "m2; m1 life=draining", WEB(""), "web.0@m1=ready", WEB(""),
	      "replace web.0 m2 from=m1 old=shop.web.0.old digest=id-web:1 update=start\n"
	      "image of web: id-web:1 on m1\n"
	      "needs m1\n"
	      "needs m2\n") },
	{ ROW("a slot without an instance does not need its old machine", "m1 life=draining; m2",
	      WEB(""), "web.0@m1", WEB(""),
	      "start web.0 m2 digest=id-web:1\n"
	      "image of web: id-web:1 on m1\n"
	      "needs m2\n") },
	{ ROW("nor does a slot of an unreachable machine", "m1 unreachable; m2", WEB(""),
	      "web.0@m1=ready", WEB(""),
	      "start web.0 m2 digest=id-web:1\n"
	      "image of web: id-web:1 on m2\n"
	      "needs m2\n"
	      "unreachable m1\n") },
	{ ROW("the image of the first machine that has it is fetched once",
	      "m1 image=web:1@; m2; m3 image=web:1@other", NULL, NULL, WEB(REPLICAS(4)),
	      "start web.0 m1\n"
	      "start web.1 m2 digest=id-web:1\n"
	      "start web.2 m3\n"
	      "start web.3 m1\n"
	      "image of web: id-web:1 on m2\n"
	      "needs m1 fetch=web:1\n"
	      "needs m2\n"
	      "needs m3 fetch=web:1\n") },
	{ ROW("the committed image is preferred", "m1 image=web:1@other; m2", WEB(""),
	      "web.0@m2=ready", WEB(""),
	      "keep web.0 m2 instance=shop.web.0.old digest=id-web:1\n"
	      "image of web: id-web:1 on m2\n"
	      "needs m2\n") },
	{ ROW("the first machine has a new image if none has the committed one",
	      "m1 image=web:1@a; m2 image=web:1@b", WEB(""), "web.0@m2=ready", WEB(""),
	      "replace web.0 m2 old=shop.web.0.old update=start\n"
	      "image of web: a on m1\n"
	      "needs m2 fetch=web:1\n") },
	{ ROW("an image that no machine has", "m1 image=web:1@", NULL, NULL, WEB(""),
	      "start web.0 m1\n"
	      "needs m1 fetch=web:1\n") },
	{ ROW("a kept instance fetches nothing", "m1 image=web:1@", WEB(""), "web.0@m1=ready",
	      WEB(""),
	      "keep web.0 m1 instance=shop.web.0.old digest=id-web:1\n"
	      "needs m1\n") },
	{ ROW("pull: always", "m1", WEB(""), "web.0@m1=ready", WEB(",'pull':'always'"),
	      "replace web.0 m1 old=shop.web.0.old update=start\n"
	      "needs m1 fetch=web:1\n") },
	{ ROW("a pinned image comes from the first machine that has it",
	      "m1; m2 image=x@pin; m3 image=y@pin; pin web=pin", NULL, NULL, WEB(""),
	      "start web.0 m1\n"
	      "image of web: pin on m2\n"
	      "needs m1 fetch=web:1\n") },
	{ ROW("services keep the manifest's order; removals are last and sorted by name", "m1",
	      NS "{'z':{'image':'z:1'},'b':{'image':'b:1','replicas':2},'web':{'image':'web:1','"
		 "replicas':2}}}",
	      "z.0@m1=ready b.1@m1=ready b.0@m1=ready web.1@m1=ready web.0@m1=ready", TWO("", ""),
	      "keep web.0 m1 instance=shop.web.0.old digest=id-web:1\n"
	      "start api.0 m1 digest=id-api:1\n"
	      "remove web.1 m1 old=shop.web.1.old\n"
	      "remove b.0 m1 old=shop.b.0.old\n"
	      "remove b.1 m1 old=shop.b.1.old\n"
	      "remove z.0 m1 old=shop.z.0.old\n"
	      "image of web: id-web:1 on m1\n"
	      "image of api: id-api:1 on m1\n"
	      "needs m1\n") },
	{ ROW("the hint is that of the filter that a machine came closest to passing",
	      "m1 life=draining; m2 mem=1G; m3 engine=down", NULL, NULL, WEB(MEMORY("2G")),
	      "image of web: id-web:1 on m1\n"
	      "refused services.web.resources.memory: deploy service web with less memory, or "
	      "remove another service from machine m2\n") },
	{ ROW("a region's hint", "m1; region r1=draining", NULL, NULL, WEB(""),
	      "image of web: id-web:1 on m1\n"
	      "refused services.web: run `ployzctl region set r1 compute`\n") },
};

#define TCP(port) ",'routes':[{'tcp':{'port':'http','listen':" #port "}}]"
#define AT(address) ",'publish':[{'port':'http','host_port':8080,'address':'" address "'}]"
#define VOLUME(mounts, fields) WEB(",'mounts':[" mounts "]}},'volumes':{'data':{" fields)
#define MOUNT "{'volume':'data','target':'/d'}"
#define TMPFS "{'tmpfs':'1M','target':'/t'}"

/* `expected` is a part of plan_text; after `!`, it must be absent. */
static const struct row parts[] = {
	{ ROW("a tmpfs is not a reason to prefer a region for data",
	      "m1 region=a; m2 region=b; region a=home_data; region b=compute", NULL, NULL,
	      WEB(",'mounts':[" TMPFS "]"), "start web.0 m2") },
	{ ROW("a volume after a tmpfs is",
	      "m1 region=a; m2 region=b; region a=compute; region b=home_data", NULL, NULL,
	      VOLUME(TMPFS "," MOUNT, ""), "volume data m2 new") },
	{ ROW("a machine without a known number of cores has no free capacity", "m1 cpus=0; m2",
	      NULL, NULL, WEB(""), "start web.0 m2") },
	{ ROW("nor has one without known memory", "m1 mem=0; m2", NULL, NULL, WEB(""),
	      "start web.0 m2") },
	{ ROW("a difference of one twentieth of the memory counts", "m1 free=3890M; m2 free=3892M",
	      NULL, NULL, WEB(""), "start web.0 m2") },
	{ ROW("a published port conflicts with a tcp route", "m1 gateway=10.0.0.1", NULL, NULL,
	      WEB(PORTS AT("10.0.0.1")), "tcp/8080"),
	  .other = OTHER(PORTS TCP(8080)) },
	{ ROW("but not on another address", "m1 gateway=10.0.0.1", NULL, NULL,
	      WEB(PORTS AT("10.0.0.2")), "!refused"),
	  .other = OTHER(PORTS TCP(8080)) },
	{ ROW("or with another port", "m1", NULL, NULL, WEB(PORTS PUBLISH), "!refused"),
	  .other = OTHER(PORTS TCP(8081)) },
	{ ROW("no cpus are available on an overcommitted machine", "m1 cpus=1", NULL, NULL,
	      WEB(CPUS(1)), " 0 "),
	  .other = OTHER(CPUS(2)), .other_running = "blog.0@m1=ready" },
	{ ROW("a replacement uses capacity too", "m1", WEB(MEMORY("1G")), "web.0@m1=ready",
	      WEB(MEMORY("2G") REPLICAS(2)), "refused services.web.resources.memory") },
	{ ROW("a cluster without machines refuses a slot", "", NULL, NULL, WEB(""), "slot 0") },
	{ ROW("and a global service", "", NULL, NULL, WEB(GLOBAL), "refused services.web: ") },
	{ ROW("a route's port is taken on one machine", "m1 port=9:a/b; m2", NULL, NULL,
	      WEB(PORTS TCP(9)), "machine m1\n") },
	{ ROW("on two", "m1 port=9:a/b; m2 port=9:a/b", NULL, NULL, WEB(PORTS TCP(9)),
	      "1 other machine)") },
	{ ROW("on three", "m1 port=9:a/b; m2 port=9:a/b; m3 port=9:a/b", NULL, NULL,
	      WEB(PORTS TCP(9)), "2 other machines)") },
	{ ROW("a refusal names the route with that port", "m1 port=9:a/b", NULL, NULL,
	      WEB(PORTS ",'routes':[{'tcp':{'port':'http','listen':8}},{'tcp':{'port':'http','"
			"listen':9}}]"),
	      "routes[1].tcp.listen") },
	{ ROW("a driver may be named", "m1", VOLUME(MOUNT, ""), "web.0@m1=ready",
	      VOLUME(MOUNT, "'driver':'dir'"), "!refused") },
	{ ROW("one service may mount an exclusive volume twice", "m1", NULL, NULL,
	      VOLUME(MOUNT ",{'volume':'data','target':'/e'}", ""), "!refused") },
	{ ROW("a volume that was never created is dropped without a warning", "m1", VOLUME("", ""),
	      "web.0@m1=ready", WEB(""), "!warning") },
	{ ROW("a removed service on an unreachable machine has no row", "m1; m2 unreachable",
	      TWO("", ""), "web.0@m1=ready api.0@m2=ready", WEB(""), "!remove api") },
	{ ROW("a repeated slot number is kept once", "m1; m2; m3", WEB(REPLICAS(2)),
	      "web.0@m1=ready web.0@m1=ready", WEB(REPLICAS(2)), "unchanged\nstart web.1") },
	{ ROW("also if one of the slots is lost", "m1; m2 unreachable", WEB(REPLICAS(2)),
	      "web.0@m1=ready web.0@m2=ready", WEB(REPLICAS(2)), "unchanged\nstart web.1") },
	{ ROW("lost slots are placed in the order of their numbers", "m1; m2 unreachable",
	      WEB(REPLICAS(3)), "web.4@m2=ready web.2@m2=ready web.3@m2=ready", WEB(""),
	      "start web.2") },
	{ ROW("a slot that must move is kept last", "m1 life=draining; m2", WEB(REPLICAS(2)),
	      "web.0@m1=ready web.1@m2=ready", WEB(""), "keep web.1") },
	{ ROW("in any order", "m1; m2 life=draining", WEB(REPLICAS(2)),
	      "web.1@m1=ready web.0@m2=ready", WEB(""), "keep web.1") },
	{ ROW("a removed slot keeps its port without the committed manifest", "m1; m2; missing",
	      TWO(PORTS PUBLISH REPLICAS(2), REPLICAS(0)), "web.0@m1=ready web.1@m2=ready",
	      TWO(PORTS PUBLISH, PORTS PUBLISH), "refused services.api.publish") },
};

static void try_new_build(void)
{
	const struct row row = { ROW("a new build is one difference", "m1 image=web:1@built",
				     WEB(REPLICAS(2)), "web.0@m1=ready web.1@m1=ready",
				     WEB(REPLICAS(2)),
				     "\"differences\":[{\"part\":\"services.web\",\"field\":"
				     "\"digest\",\"from\":\"id-web:1\",\"to\":\"built\"}]") };
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = plan_of(&world, &row);
	_cleanup_free_ char *text = codec_print(&plan_schema, plan);

	ok(strstr(text, row.expected), "%s", row.name);
	end_world(&world);
}

static void try_part(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = plan_of(&world, row);
	_cleanup_free_ char *text = plan_text(plan);
	bool absent = *row->expected == '!';

	if (!ok(!strstr(text, row->expected + absent) == absent, "%s", row->name))
		tap_show("got", text);
	end_world(&world);
}

/* Compared with plan_text. */
static const struct row rows[] = {
	/* regions, placement */
	{ ROW("a draining region", "m1; region r1=draining", NULL, NULL, WEB(""),
	      "refused services.web: cannot place slot 0 of service web: m1: its region r1 is "
	      "draining\n") },
	{ ROW("the role of another region does not matter",
	      "m1; region x=disabled; region r1=compute", NULL, NULL, WEB(""),
	      "start web.0 m1: new service; the only machine\n") },
	{ ROW("a disabled region loses its slots", "m1 region=x; m2; region x=disabled", WEB(""),
	      "web.0@m1=ready", WEB(""),
	      "replace web.0 m2 from m1: cannot stay on machine m1: its region x is disabled; the "
	      "only eligible machine\n") },
	{ ROW("placement by region", "m1; m2 region=eu", NULL, NULL,
	      WEB(",'placement':{'regions':['us','eu']}"),
	      "start web.0 m2: new service; the only eligible machine\n") },
	{ ROW("no machine in the region, or in the zone", "m1; m2 region=eu; m3 region=eu zone=a",
	      NULL, NULL, WEB(",'placement':{'regions':['us','eu'],'zones':['b']}"),
	      "refused services.web.placement: cannot place slot 0 of service web: m1: its region "
	      "is r1, but the service requires us, eu; m2: its zone is unknown, but the service "
	      "requires b; m3: its zone is a, but the service requires b\n") },
	{ ROW("every label must match", "m1 label=a:1; m2 label=a:1 label=b:3; m3 label=b:2", NULL,
	      NULL, WEB(",'placement':{'labels':{'a':'1','b':'2'}}"),
	      "refused services.web.placement: cannot place slot 0 of service web: m1: it has no "
	      "label b; m2: its label b is 3, not 2; m3: it has no label a\n") },
	{ ROW("the label arch overrides the engine's", "m1 label=arch:x86; m2 label=arch:arm; m3",
	      NULL, NULL, WEB(",'placement':{'labels':{'arch':'arm'}}"),
	      "start web.0 m2: new service; the only eligible machine\n") },
	{ ROW("three machines with one reason are all named",
	      "m1 life=standby; m2 life=standby; m3 life=standby", NULL, NULL, WEB(""),
	      "refused services.web: cannot place slot 0 of service web: m1, m2, m3: it is "
	      "standby\n") },
	{ ROW("zones of different regions are different zones",
	      "m1 zone=a; m2 zone=a; m3 zone=a region=x", NULL, NULL, WEB(REPLICAS(2)),
	      "start web.0 m1: new service; best of 3 eligible machines: it has the lowest id "
	      "among equally suitable machines\n"
	      "start web.1 m3: new service; best of 3 eligible machines: spread over zones\n") },

	/* published ports */
	{ ROW("a udp port does not conflict with tcp ports",
	      "m1 port=8080:blog/x port=8080:@0.0.0.0 http=*:8080", NULL, NULL, WEB(UDP PUBLISH),
	      "start web.0 m1: new service; the only machine\n") },
	{ ROW("nor with a tcp port of the same plan", "m1", NULL, NULL,
	      TWO(UDP PUBLISH, PORTS PUBLISH),
	      "start web.0 m1: new service; the only machine\n"
	      "start api.0 m1: new service; the only machine\n") },
	{ ROW("two udp ports do conflict", "m1", NULL, NULL, WEB(UDP PUBLISH REPLICAS(2)),
	      "start web.0 m1: new service; the only machine\n"
	      "refused services.web.publish: cannot place slot 1 of service web: m1: host port "
	      "8080/udp is taken by shop/web\n") },
	{ ROW("other ports do not matter", "m1 port=8081:blog/x port=8079:@0.0.0.0 http=*:80", NULL,
	      NULL, WEB(PORTS PUBLISH), "start web.0 m1: new service; the only machine\n") },
	{ ROW("a service's own port is free for its replacement", "m1 port=8080:shop/web",
	      WEB(PORTS PUBLISH), "web.0@m1=ready", WEB(PORTS PUBLISH CHANGED),
	      "replace web.0 m1 stop-first: changed: command\n") },
	{ ROW("a kept instance keeps its port", "m1 port=8080:shop/web", WEB(PORTS PUBLISH),
	      "web.0@m1=ready", WEB(PORTS PUBLISH REPLICAS(2)),
	      "keep web.0 m1: needs no new container\n"
	      "refused services.web.publish: cannot place slot 1 of service web: m1: host port "
	      "8080/tcp is taken by shop/web\n") },
	{ ROW("a global service skips machines that lack something",
	      "m1 port=8080:blog/x; m2 mem=1M; m3 cpus=1; m4 image=web:1@; m5 life=standby; m6",
	      NULL, NULL,
	      WEB(PORTS PUBLISH GLOBAL ",'pull':'never','resources':{'memory':'1G','cpus':2}"),
	      "start web.0 m6: new service; one on each eligible machine\n"
	      "warning: service web gets no instance on machine m1: host port 8080/tcp is taken by "
	      "blog/x\n"
	      "warning: service web gets no instance on machine m2: the service requests 1.0 GiB "
	      "of memory, but only 1.0 MiB is available\n"
	      "warning: service web gets no instance on machine m3: the service requests 2 CPUs, "
	      "but the machine has 1 available\n"
	      "warning: service web gets no instance on machine m4: it does not have image web:1, "
	      "and the service sets `pull: never`\n") },
	{ ROW("and is refused without any machine", "m1 life=standby", NULL, NULL, WEB(GLOBAL),
	      "refused services.web: cannot place service web: m1: it is standby\n") },

	/* capacity */
	{ ROW("slots of the same plan use up memory", "m1", NULL, NULL,
	      WEB(MEMORY("2G") REPLICAS(3)),
	      "start web.0 m1: new service; the only machine\n"
	      "start web.1 m1: new service; the only machine\n"
	      "refused services.web.resources.memory: cannot place slot 2 of service web: m1: the "
	      "service requests 2.0 GiB of memory, but only 0 B is available\n") },
	{ ROW("and cpus", "m1", NULL, NULL, WEB(CPUS(1.5) REPLICAS(3)),
	      "start web.0 m1: new service; the only machine\n"
	      "start web.1 m1: new service; the only machine\n"
	      "refused services.web.resources.cpus: cannot place slot 2 of service web: m1: the "
	      "service requests 1.5 CPUs, but the machine has 1 available\n") },
	{ ROW("an overcommitted machine has nothing available", "m1 mem=1G", NULL, NULL,
	      WEB(MEMORY("1G")),
	      "refused services.web.resources.memory: cannot place slot 0 of service web: m1: the "
	      "service requests 1.0 GiB of memory, but only 0 B is available\n"),
	  .other = OTHER(MEMORY("2G")), .other_running = "blog.0@m1=ready" },
	{ ROW("but takes a service without requests", "m1 mem=1G cpus=1", NULL, NULL, WEB(""),
	      "start web.0 m1: new service; the only machine\n"),
	  .other = OTHER(",'resources':{'memory':'2G','cpus':2}"),
	  .other_running = "blog.0@m1=ready" },
	{ ROW("a stopped instance keeps its reservation, a failed one does not", "m1; m2", NULL,
	      NULL, WEB(MEMORY("3G")), "start web.0 m2: new service; the only eligible machine\n"),
	  .other = OTHER(MEMORY("2G") REPLICAS(2)),
	  .other_running = "blog.0@m1=stopped blog.1@m2=failed" },
	{ ROW("stop-first frees the old instance's cpus", "m1", WEB(CPUS(3)), "web.0@m1=ready",
	      WEB(CPUS(4) STOP_FIRST), "replace web.0 m1 stop-first: changed: resources\n") },
	{ ROW("unless the new instance does not fit anyway", "m1; m2 mem=8G",
	      TWO(MEMORY("3G"), REPLICAS(0)), "web.0@m1=ready",
	      TWO(MEMORY("5G") STOP_FIRST, MEMORY("2G") ON("m1")),
	      "replace web.0 m2 from m1 stop-first: cannot stay on machine m1: the service "
	      "requests 5.0 GiB of memory, but only 1.0 GiB is available; changed: resources; "
	      "the only eligible machine\n"
	      "refused services.api.resources.memory: cannot place slot 0 of service api: m1: the "
	      "service requests 2.0 GiB of memory, but only 1.0 GiB is available; m2: its name is "
	      "m2, but the service requires m1\n") },
	{ ROW("a failed instance frees nothing", "m1", WEB(MEMORY("3G")), "web.0@m1=failed",
	      WEB(MEMORY("5G") STOP_FIRST),
	      "refused services.web.resources.memory: cannot place slot 0 of service web: m1: the "
	      "service requests 5.0 GiB of memory, but only 4.0 GiB is available\n") },
	{ ROW("the machine with the most free cpus is chosen", "m1; m2", NULL, NULL, WEB(""),
	      "start web.0 m2: new service; best of 2 eligible machines: it has the most free "
	      "capacity\n"),
	  .other = OTHER(CPUS(2)), .other_running = "blog.0@m1=ready" },
	{ ROW("a small difference in free memory is ignored", "m1 free=3000M; m2 free=3020M", NULL,
	      NULL, WEB(""),
	      "start web.0 m1: new service; best of 2 eligible machines: it has the lowest id "
	      "among equally suitable machines\n") },
	{ ROW("the reason compares the best machine with the second best",
	      "m1 free=1G; m2; m3 free=2G; m4", NULL, NULL, WEB(""),
	      "start web.0 m2: new service; best of 4 eligible machines: it has the lowest id "
	      "among equally suitable machines\n") },
	{ ROW("also if the second best came first", "m1; m2 free=1G; m3", NULL, NULL, WEB(""),
	      "start web.0 m3: new service; best of 3 eligible machines: it has the fewest "
	      "instances\n"),
	  .other = OTHER(""), .other_running = "blog.0@m1=ready" },

	/* images */
	{ ROW("images differ between machines", "m1; m2 image=web:1@b; m3 image=web:1@c", NULL,
	      NULL, WEB(REPLICAS(3)),
	      "start web.0 m1: new service; best of 3 eligible machines: it has the lowest id "
	      "among equally suitable machines\n"
	      "start web.1 m2: new service; best of 3 eligible machines: it has the lowest id "
	      "among equally suitable machines\n"
	      "start web.2 m3: new service; best of 3 eligible machines: spread over machines\n"
	      "warning: service web: image web:1 differs between machines m1 and m2; all instances "
	      "run the image from machine m1\n") },
	{ ROW("a machine that only keeps or loses an instance is no reason to warn",
	      "m1; m2 image=web:1@b; m3 image=web:1@c", WEB(REPLICAS(3)),
	      "web.0@m1=ready web.1@m2=ready web.2@m3=ready", WEB(REPLICAS(2)),
	      "keep web.0 m1: needs no new container\n"
	      "keep web.1 m2: needs no new container\n"
	      "remove web.2 m3: the service now has 2 replicas\n") },
	{ ROW("nor is a slot of another service", "m1; m2 image=web:1@b", NULL, NULL,
	      TWO(ON("m1"), ON("m2")),
	      "start web.0 m1: new service; the only eligible machine\n"
	      "start api.0 m2: new service; the only eligible machine\n") },
	{ ROW("pull: never excludes a machine with another image of that name",
	      "m1; m2 image=web:1@b", NULL, NULL, WEB(",'pull':'never'" ON("m2")),
	      "refused services.web.image: cannot place slot 0 of service web: m1: its name is m1, "
	      "but the service requires m2; m2: its image web:1 differs from the one on machine "
	      "m1, and the service sets `pull: never`\n") },

	/* descriptions of changes */
	{ ROW("labels and sysctls", "m1",
	      WEB(",'labels':{'a':'1','b':'2','c':'3','d':'4'},'sysctls':{'net.x':'1'}"),
	      "web.0@m1=ready", WEB(",'labels':{'a':'1','b':'7','e':'5'}"),
	      "replace web.0 m1: changed: labels, sysctls\n") },
	{ ROW("a removed key and an unchanged variable", "m1", WEB(CHANGED ",'env':{'A':'1'}"),
	      "web.0@m1=ready", WEB(",'env':{'A':'1'}" REPLICAS(2)),
	      "replace web.0 m1: changed: command\n"
	      "start web.1 m1: new slot; the only machine\n") },
	{ ROW("files", "m1", WEB(",'files':{'/a':'1'}"), "web.0@m1=ready",
	      WEB(",'files':{'/b':'1'}"), "replace web.0 m1: changed: files\n") },
	{ ROW("a secret", "m1", WEB(""), "web.0@m1=ready",
	      WEB(",'env':{'A':{'secret':'s','version':2}}"), "replace web.0 m1: changed: env\n") },
};

static void try_details(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = plan_of(&world, row);
	_cleanup_free_ char *text = details_text(plan);

	is(text, row->expected, row->name);
	end_world(&world);
}

/* Plans a manifest in a prepared world. */
static void is_planned(struct world *world, const char *self, const char *text,
		       const char *expected, const char *name)
{
	_cleanup_(manifest_freep) struct manifest *manifest = from_text(&manifest_schema, text);
	struct plan_input input = input_of(world, manifest);
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *got = NULL;

	input.self = self;
	plan = plan_make(&input);
	got = plan_text(plan);
	is(got, expected, name);
}

static void own_image(void)
{
	struct world world = { .n_machines = 0 };

	make_world(&world, "m1 image=web:1@id-web:1; m2 image=web:1@built");
	commit(&world, WEB(""), "web.0@m1=ready");
	is_planned(&world, "m2", WEB(""),
		   "replace web.0 m1: changed: image; "
		   "the image is fetched first\n"
		   "warning: service web: image web:1 differs between machines m2 and m1; all "
		   "instances run the image from machine m2\n",
		   "the image of the planning machine is preferred");
	end_world(&world);
}

static void reserved_ports(void)
{
	struct world world = { .n_machines = 0 };

	make_world(&world, "m1 reserved=blog:d2,0; m2 reserved=blog:d2,0; m3 reserved=blog:d1,0");
	for (size_t i = 0; i < world.n_machines; i++) {
		struct reservation *reservation = world.probes[i]->reservations;

		*array_add(reservation->host_ports, reservation->n_host_ports) =
			(struct host_port){ .port = 8080, .owner = xstrdup(i ? "blog/x" : NULL) };
	}
	is_planned(&world, NULL, WEB(PORTS PUBLISH REPLICAS(2)),
		   "start web.0 m3: new service; the only eligible machine\n"
		   "refused services.web.publish: cannot place slot 1 of service web: m1: host "
		   "port 8080/tcp is taken by blog/…; m2: host port 8080/tcp is taken by blog/x; "
		   "m3: host port 8080/tcp is taken by shop/web\n",
		   "ports that other deploys have reserved are taken");
	end_world(&world);
}

/* A first deploy that was opened and aborted leaves such a head. */
static void never_committed(void)
{
	struct world world = { .n_machines = 0 };

	make_world(&world, "m1");
	commit(&world, NS "{}}", NULL);
	world.head->revision = 0;
	free(steal(world.head->hash));
	is_planned(&world, NULL, NS "{}}", "no changes\n",
		   "an empty manifest changes nothing in a namespace without a commit");
	end_world(&world);
}

static void open_deploys(void)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(manifest_freep) struct manifest *manifest = from_text(&manifest_schema, NS "{}}");
	struct open_deploy open = { .deploy = (char *)"d1",
				    .since = (char *)"noon",
				    .machine = (char *)"m7",
				    .operator_ = (char *)"ada" };

	make_world(&world, "m1");
	commit(&world, NS "{}}", NULL);
	world.head->open = &open;
	for (int own = 0; own <= 1; own++) {
		struct plan_input input = input_of(&world, manifest);
		_cleanup_(plan_freep) struct plan *plan = NULL;
		const char *warning;

		input.deploy = own ? "d1" : NULL;
		plan = plan_make(&input);
		warning = plan->warnings ? plan->warnings[0] : "";
		is_int(strstr(warning, "noon") && strstr(warning, "m7") && strstr(warning, "ada"),
		       !own, "only another open deploy is described in a warning");
		ok(plan->head == 43 && plan->sequence == 41 && plan->revision == 3,
		   "  the plan names the state that it is based on");
	}
	world.head->open = NULL;
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(details); i++)
		try_details(&details[i]);
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		try_part(&parts[i]);
	try_rows(rows, ARRAY_SIZE(rows));
	own_image();
	reserved_ports();
	never_committed();
	open_deploys();
	try_new_build();
	return tap_done();
}
