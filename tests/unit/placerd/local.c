/* Tests the plans for services that use their machine: its loopback address, its files, its
 * firewall and port 53. */
#include "tests/lib/move-rows.h"

#define PORT ",'ports':{'p':{'port':80}}"
#define PUBLISH(port, address) \
	PORT ",'publish':[{'port':'p','host_port':" port ",'address':'" address "'}]"
#define LOOPBACK(a, b)                                                                 \
	SHOP(SERVICE("a", PUBLISH("8001", "127.0.0.1")                                 \
				  a) "," SERVICE("b", PUBLISH("8002", "127.0.0.1") b), \
	     "")
#define CREATES(path) ",'mounts':[{'bind':'" path "','target':'/d'}],'create_paths':['" path "']"
#define GLOBAL ",'replicas':'global'"
#define TCP(port) PORT ",'routes':[{'tcp':{'port':'p','listen':" port "}}]"
#define NOTHING SHOP("", "")
#define RUNS "web.0@m1=ready"
#define CHOOSE "`placement: {machines: [m1]}` (in a Compose file, under `x-ployz`)\n"
#define RULE(where, command)                                                                    \
	"warning: " where " drops a new port unless it has a rule for it; to open the port to " \
	"everyone, run `" command "` there\n"
#define DB_PORT PUBLISH("8001", "127.0.0.1")
#define DB(more) SERVICE("db", DB_PORT more)
#define PUBLIC SERVICE("a", PUBLISH("8002", "0.0.0.0"))
#define HUB(more) SERVICE("hub", ",'host_network':true" more)
#define DEVICE ",'devices':['/dev/dri']"
#define NO_NAME                                                                                    \
	"warning: service hub uses the host's network: routes and other services cannot reach it " \
	"by its name\n"
#define DB_REMOVED                                                                          \
	"warning: service db is not in the manifest: it will be removed, along with its 1 " \
	"instance\n"
#define STAYS(name, port)                                           \
	"warning: slot 0 of service " name                          \
	" stays on machine m1, because it uses the host port " port \
	"/tcp; to move it, run `ployzctl migrate shop/" name "/0 --to m2`\n"
#define RESOLVER "m1 subnet=10.101.1.0/24 gateway=* port=53:@10.101.1.1"

static void allow(struct world *world)
{
	world->policy = from_text(&policy_schema,
				  "{'namespace':'shop','host_paths':['/srv'],'ports':['53-9000'],"
				  "'host_network':true,'devices':['/dev/dri','a/b=all']}");
}

static void give_device(struct world *world)
{
	allow(world);
	strv_push(&world->probes[1]->devices, xstrdup("a/b=0"));
}

static void finish(struct world *world)
{
	for (size_t i = 0; i < world->probes[0]->n_instances; i++)
		world->probes[0]->instances[i].finished = true;
}

static const struct row rows[] = {
	{ ROW("the users of loopback start together", "m1; m2", NOTHING, "", LOOPBACK("", ""),
	      "start a.0 m1\nstart b.0 m1\nwarning: service a uses the ports, devices or "
	      "files of machine m1, one of several eligible machines; choose with " CHOOSE
	      "needs m1") },
	{ ROW("a second one joins the first", "m1; m2",
	      SHOP(SERVICE("a", PUBLISH("8001", "127.0.0.1")), ""), "a.0@m2=ready",
	      LOOPBACK("", ""), "start b.0 m2\nneeds m2") },
	{ ROW("a migration separates them", "m1; m2", LOOPBACK("", ""), "a.0@m1=ready b.0@m1=ready",
	      "{'service':'b','to':'m2'}",
	      "replace b.0 m2 from m1 stop-first\nwarning: services a and b both use the ports, "
	      "devices or files of their machine, but run on m1 and m2; if they belong on one "
	      "machine, give both " CHOOSE
	      "warning: service b takes its published port 127.0.0.1:8002/tcp (loopback) from "
	      "machine m1 to machine m2, so its clients must connect there\nneeds m1 m2") },
	{ ROW("two placements are intent", "m1; m2", NOTHING, "", LOOPBACK(ON("m1"), ON("m2")),
	      "start a.0 m1\nstart b.0 m2\nneeds m1 m2") },
	{ ROW("the host's network joins a port on loopback, and not the first bound service",
	      "m1; m2", SHOP(PUBLIC "," DB(""), ""), "a.0@m1=ready db.0@m2=ready",
	      SHOP(PUBLIC "," DB("") "," HUB(""), ""), "start hub.0 m2\n" NO_NAME "needs m1 m2"),
	  .edit = allow },
	{ ROW("also if that service is placed later", "m1; m2", NOTHING, "",
	      SHOP(HUB("") "," DB(ON("m2")), ""),
	      "start hub.0 m2\nstart db.0 m2\n" NO_NAME "needs m2"),
	  .edit = allow },
	{ ROW("and the port follows the host's network", "m1; m2", NOTHING, "",
	      SHOP(DB("") "," HUB(ON("m2")), ""),
	      "start db.0 m2\nstart hub.0 m2\n" NO_NAME "needs m2"),
	  .edit = allow },

	{ ROW("a renamed service gets its port", "m1 port=8001:shop/db", SHOP(DB(""), ""),
	      "db.0@m1=ready", WEB(DB_PORT),
	      "start web.0 m1\nremove db.0 m1 stop-first\n" DB_REMOVED "needs m1") },
	{ ROW("a removed service with another port keeps running", "m1", SHOP(DB(""), ""),
	      "db.0@m1=ready", WEB(PUBLISH("8002", "127.0.0.1")),
	      "start web.0 m1\nremove db.0 m1\n" DB_REMOVED "needs m1") },
	{ ROW("a service passes its port to another", "m1 port=8001:shop/db", SHOP(DB(""), ""),
	      "db.0@m1=ready", SHOP(SERVICE("db", "") "," SERVICE("web", DB_PORT), ""),
	      "replace db.0 m1 stop-first\nstart web.0 m1\nneeds m1") },
	{ ROW("a service of another namespace keeps its port", "m1 port=8001:blog/db",
	      SHOP(DB(""), ""), "db.0@m1=ready", WEB(DB_PORT),
	      "refused: cannot place slot 0 of service web: m1: host port 8001/tcp is taken by "
	      "blog/db => deploy service web with another host_port, or stop the program that uses "
	      "this port on machine m1\n") },

	{ ROW("a rebalance leaves bound services, and names the command", "m1; m2",
	      LOOPBACK("", ""), "a.0@m1=ready b.0@m1=ready", "{'spread':true}",
	      STAYS("a", "8001") STAYS("b", "8002") "no changes\n") },
	{ ROW("it is silent if they would not move", "m1; m2", WEB(DB_PORT), RUNS,
	      "{'spread':true}", "no changes\n") },
	{ ROW("the key lets one move", "m1; m2", WEB(DEVICE ",'replicas':2,'movable':true"),
	      RUNS " web.1@m1=ready", "{'spread':true}", "replace web.1 m2 from m1\nneeds m1 m2"),
	  .edit = allow },
	{ ROW("a finished service is not run again", "m1; m2",
	      WEB(",'replicas':2,'may_finish':true"), RUNS " web.1@m1=ready", "{'spread':true}",
	      "no changes\n"),
	  .edit = finish },

	{ ROW("the first deploy of a mount creates its path", "m1", WEB(""), RUNS,
	      WEB(CREATES("/srv/a")), "replace web.0 m1 creates /srv/a\nneeds m1"),
	  .edit = allow },
	{ ROW("a later one does not", "m1", WEB(CREATES("/srv/a")), RUNS,
	      WEB(CREATES("/srv/a") ",'user':'7'"), "replace web.0 m1\nneeds m1"),
	  .edit = allow },
	{ ROW("nor does a service with a new name", "m1", WEB(CREATES("/srv/a")), RUNS,
	      SHOP(SERVICE("web", CREATES("/srv/a")) "," SERVICE("new", CREATES("/srv/a")), ""),
	      "start new.0 m1\nneeds m1"),
	  .edit = allow },
	{ ROW("nor a migration", "m1; m2", WEB(CREATES("/srv/a")), RUNS,
	      "{'service':'web','to':'m2'}",
	      "replace web.0 m2 from m1\nwarning: service web mounts the host path /srv/a, which "
	      "is not copied to machine m2\nneeds m1 m2"),
	  .edit = allow },
	{ ROW("a global service creates it on a new machine", "m1; m2",
	      WEB(CREATES("/srv/a") GLOBAL), RUNS, WEB(CREATES("/srv/a") GLOBAL),
	      "start web.1 m2 creates /srv/a\nneeds m1 m2"),
	  .edit = allow },

	{ ROW("a new tcp route behind firewalls",
	      "m1 gateway=* firewall=ufw; m2 gateway=* firewall=firewalld; m3 gateway=*", WEB(PORT),
	      RUNS, WEB(TCP("8000")),
	      RULE("ufw on machine m1", "ufw allow 8000/tcp") RULE(
		      "firewalld on machine m2", "firewall-cmd --add-port=8000/tcp && firewall-cmd "
						 "--add-port=8000/tcp --permanent") "needs m1") },
	{ ROW("a committed one", "m1 gateway=* firewall=ufw", WEB(TCP("8000")), RUNS,
	      WEB(TCP("8000")), "no changes\n") },
	{ ROW("Docker opens a published port", "m1 firewall=ufw version=docker", NOTHING, "",
	      WEB(PUBLISH("8000", "0.0.0.0")), "start web.0 m1\nneeds m1") },
	{ ROW("Podman does not", "m1 firewall=ufw version=podman subnet=10.101.1.0/24", NOTHING, "",
	      WEB(PUBLISH("8000", "0.0.0.0")),
	      "start web.0 m1\n" RULE(
		      "ufw on machine m1",
		      "ufw route allow proto tcp to 10.101.1.0/24 port 80") "needs m1") },

	{ ROW("a CDI device decides the machine", "m1; m2", NOTHING, "",
	      WEB(",'devices':['a/b=0']"), "start web.0 m2\nneeds m2"),
	  .edit = give_device },
	{ ROW("no machine has it", "m1; m2", NOTHING, "", WEB(",'devices':['a/b=1']"),
	      "refused: cannot place slot 0 of service web: m1: it has no device a/b=1; m2: it has "
	      "no device a/b=1, only a/b=0 => on machine m1, describe the device in a file in "
	      "/etc/cdi that all users can read, and use Podman 5.4, Docker 28.2 or a later "
	      "version; "
	      "Docker's daemon.json must not turn `features.cdi` off, and with Docker 25 to 28.1 "
	      "must "
	      "turn it on\n"),
	  .edit = give_device },
	{ ROW("an instance stays without it", "m1; m2", WEB(",'devices':['a/b=0']"), RUNS,
	      WEB(",'devices':['a/b=0']"), "no changes\n"),
	  .edit = give_device },

	{ ROW("a route on port 53", RESOLVER, NOTHING, "", WEB(TCP("53")),
	      "refused: cannot serve route tcp/53: " RESOLVER_OWNER
	      ", has that port on every machine => " NEXT_RESOLVER "\n"),
	  .edit = allow },
	{ ROW("port 53 on the machine's own address", RESOLVER, NOTHING, "",
	      WEB(PUBLISH("53", "192.0.2.1")), "start web.0 m1\nneeds m1"),
	  .edit = allow },
};

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	return tap_done();
}
