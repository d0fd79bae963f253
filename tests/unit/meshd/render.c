/* Tests the configurations of the two nats-servers, and what each user may publish and subscribe
 * to. */
#include "meshd/meshd.h"
#include "tests/tap.h"

/* Their addresses in the mesh are fd04::, fd08:: and fd0c::. */
static struct seat seats[] = {
	{ .machine = "maaa",
	  .id = "s1",
	  .public_key = "BAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" },
	{ .machine = "mbbb",
	  .id = "s2",
	  .public_key = "CAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" },
	{ .machine = "mccc",
	  .id = "s3",
	  .public_key = "DAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" },
};
static const struct quorum alone = { .seats = &(struct seat){ .machine = "maaa" }, .n_seats = 1 };
static const struct quorum three = {
	.generation = 4,
	.cluster = "c1",
	.password = "pw",
	.seats = seats,
	.n_seats = 3,
};
/* Keys and seed from the documentation of nats-server, and made with it. */
#define SEED "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY"
#define KEY_A "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"
#define KEY_B "UCL37VAO77SVMVVHIHNKV3XER7QFF7GHSH6F3J5H4RM7BEGMPEGPET75"

static const struct leaves machines = {
	.all = (struct leaf[]){ { .machine = "maaa", .key = KEY_A },
				{ .machine = "mbbb", .key = KEY_B } },
	.count = 2,
};
static const struct render_user dnsd[] = {
	{ .name = (char *)"dnsd", .password = (char *)"secret" },
};

static const char *const bus_golden =
	"# The local bus of this machine. Written by meshd: manual changes are overwritten.\n"
	"server_name: \"maaa\"\n"
	"listen: \"127.0.0.1:4222\"\n"
	"max_payload: 8388608\n"
	"ping_interval: \"2s\"\n"
	"ping_max: 5\n"
	"no_sublist_cache: true\n"
	"logtime: false\n"
	"jetstream {\n"
	"\tdomain: \"maaa\"\n"
	"\tstore_dir: \"/var/lib/ployz/\\\"bus\\\"\"\n"
	"\tmax_file_store: 1610612736\n"
	"}\n"
	"connect_error_reports: 250\n"
	"reconnect_error_reports: 250\n"
	"leafnodes {\n"
	"\treconnect: \"100ms\"\n"
	"\tremotes: [\n"
	"\t\t{\n"
	"\t\t\taccount: PLOYZ\n"
	"\t\t\tnkey: \"" SEED "\"\n"
	"\t\t\turls: [\n"
	"\t\t\t\t\"nats-leaf://127.0.0.1:7422\"\n"
	"\t\t\t]\n"
	"\t\t}\n"
	"\t]\n"
	"}\n"
	"system_account: SYS\n"
	"accounts {\n"
	"\tSYS {\n"
	"\t\texports: [ { service: \"$SYS.REQ.SERVER.PING.HEALTHZ\" } ]\n"
	"\t}\n"
	"\tPLOYZ {\n"
	"\t\tjetstream: enabled\n"
	"\t\timports: [ { service: { account: SYS, subject: \"$SYS.REQ.SERVER.PING.HEALTHZ\" }, "
	"to: \"$HEALTH.maaa\" } ]\n"
	"\t\tusers: [\n"
	"\t\t\t{\n"
	"\t\t\t\tuser: \"dnsd\"\n"
	"\t\t\t\tpassword: \"secret\"\n"
	"\t\t\t\tpermissions: {\n"
	"\t\t\t\t\tpublish: [\n"
	"\t\t\t\t\t\t\"_INBOX.leased.>\"\n"
	"\t\t\t\t\t\t\"_INBOX.agentd.>\"\n"
	"\t\t\t\t\t\t\"_INBOX.operator.>\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.STREAM.MSG.GET.PLOYZ_INTENT\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.CONSUMER.CREATE.PLOYZ_INTENT.>\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.CONSUMER.DELETE.PLOYZ_INTENT.*\"\n"
	"\t\t\t\t\t\t\"$JS.FC.PLOYZ_INTENT.>\"\n"
	"\t\t\t\t\t\t\"$JS.FC.*.*.PLOYZ_INTENT.>\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.STREAM.INFO.PLOYZ_FACTS\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.STREAM.MSG.GET.PLOYZ_FACTS\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.CONSUMER.CREATE.PLOYZ_FACTS.>\"\n"
	"\t\t\t\t\t\t\"$JS.ployz.API.CONSUMER.DELETE.PLOYZ_FACTS.*\"\n"
	"\t\t\t\t\t\t\"$JS.FC.PLOYZ_FACTS.>\"\n"
	"\t\t\t\t\t\t\"$JS.FC.*.*.PLOYZ_FACTS.>\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.STREAM.INFO.PLOYZ_INTENT\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.STREAM.MSG.GET.PLOYZ_INTENT\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.CONSUMER.CREATE.PLOYZ_INTENT.>\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.CONSUMER.DELETE.PLOYZ_INTENT.*\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.STREAM.INFO.PLOYZ_FACTS\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.STREAM.MSG.GET.PLOYZ_FACTS\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.CONSUMER.CREATE.PLOYZ_FACTS.>\"\n"
	"\t\t\t\t\t\t\"$JS.maaa.API.CONSUMER.DELETE.PLOYZ_FACTS.*\"\n"
	"\t\t\t\t\t\t\"$JS.API.STREAM.INFO.PLOYZ_INTENT\"\n"
	"\t\t\t\t\t\t\"$JS.API.STREAM.MSG.GET.PLOYZ_INTENT\"\n"
	"\t\t\t\t\t\t\"$JS.API.CONSUMER.CREATE.PLOYZ_INTENT.>\"\n"
	"\t\t\t\t\t\t\"$JS.API.CONSUMER.DELETE.PLOYZ_INTENT.*\"\n"
	"\t\t\t\t\t\t\"$JS.API.STREAM.INFO.PLOYZ_FACTS\"\n"
	"\t\t\t\t\t\t\"$JS.API.STREAM.MSG.GET.PLOYZ_FACTS\"\n"
	"\t\t\t\t\t\t\"$JS.API.CONSUMER.CREATE.PLOYZ_FACTS.>\"\n"
	"\t\t\t\t\t\t\"$JS.API.CONSUMER.DELETE.PLOYZ_FACTS.*\"\n"
	"\t\t\t\t\t]\n"
	"\t\t\t\t\tsubscribe: [\n"
	"\t\t\t\t\t\t\"_INBOX.dnsd.maaa.>\"\n"
	"\t\t\t\t\t\t\"ployz.v1.maaa.dnsd.>\"\n"
	"\t\t\t\t\t\t\"ployz.v1.all.dnsd.>\"\n"
	"\t\t\t\t\t\t\"$SRV.>\"\n"
	"\t\t\t\t\t\t\"ployz.v1.maaa.meshd.reach\"\n"
	"\t\t\t\t\t]\n"
	"\t\t\t\t}\n"
	"\t\t\t}\n"
	"\t\t]\n"
	"\t}\n"
	"}\n";

static void test_bus(void)
{
	const struct render_bus bus = {
		.machine = "maaa",
		.listen = "127.0.0.1:4222",
		.data = "/var/lib/ployz/\"bus\"",
		.users = dnsd,
		.n_users = 1,
		.stores = (char *[]){ (char *)"127.0.0.1:7422", NULL },
		.seed = SEED,
	};
	struct render_bus many = bus;
	_cleanup_free_ char *text = render_bus(&bus), *linked = NULL, *cut = NULL;
	_cleanup_free_ char *including = NULL,
			    *remotes =
				    render_remotes(&three, "m2", (char *[]){ (char *)"m3", NULL });

	is(text, bus_golden, "the local bus of one machine");
	many.stores = (char *[]){ (char *)"[fd00::a]:7422", (char *)"[fd00::b]:7422", NULL };
	linked = render_bus(&many);
	ok(strstr(linked, "\"nats-leaf://[fd00::a]:7422\"\n") &&
		   strstr(linked, "\"nats-leaf://[fd00::b]:7422\"\n"),
	   "the leaf link knows every store");
	many.stores = NULL;
	cut = render_bus(&many);
	ok(!strstr(cut, "leafnodes"), "without a store there is no leaf link");
	many.remotes = "remotes/remotes.conf";
	including = render_bus(&many);
	ok(strstr(including, "\t\t\tinclude \"remotes/remotes.conf\"\n") &&
		   !strstr(including, "urls"),
	   "with a mesh, the list of stores is a separate file");
	is(remotes,
	   "\t\t\tno_randomize: true\n"
	   "\t\t\turls: [\n"
	   "\t\t\t\t\"nats-leaf://[fd08::]:7422\"\n"
	   "\t\t\t\t\"nats-leaf://[fd0c::]:7422\"\n"
	   "\t\t\t\t\"nats-leaf://[fd04::]:7422\"\n"
	   "\t\t\t]\n",
	   "that file lists the own store, then those of the region, then the others");
}

static void test_store(void)
{
	struct render_store store = {
		.machine = "maaa",
		.listen = "127.0.0.1:424",
		.admin_password = "ps",
		.data = "/data",
		.leaf = "127.0.0.1:7422",
		.quorum = &alone,
		.leaves = &machines,
	};
	_cleanup_free_ char *one = render_store(&store), *clustered = NULL, *closed = NULL;

	ok(str_starts(
		   one,
		   "# The store of the cluster. Written by meshd: manual changes are overwritten.\n"
		   "server_name: \"store-maaa\"\n"
		   "listen: \"127.0.0.1:424\"\n"
		   "max_payload: 8388608\n"
		   "ping_interval: \"2s\"\n"
		   "ping_max: 5\n"
		   "no_sublist_cache: true\n"
		   "logtime: false\n"
		   "jetstream {\n"
		   "\tdomain: \"ployz\"\n"
		   "\tstore_dir: \"/data\"\n"
		   "\tmax_file_store: 1610612736\n"
		   "\tsync_interval: always\n"
		   "}\n"
		   "leafnodes {\n"
		   "\tlisten: \"127.0.0.1:7422\"\n"
		   "\tcompression: off\n"
		   "\tauthorization { account: ANONYMOUS }\n"
		   "}\n"
		   "system_account: SYS\n"),
	   "the store of one machine: no cluster block, synced always");
	ok(strstr(one, "nkey: \"" KEY_A "\"\n"
		       "\t\t\t\tallowed_connection_types: [ \"LEAFNODE\" ]\n") &&
		   strstr(one, "nkey: \"" KEY_B "\"\n"),
	   "every machine signs in as itself, with a leaf link alone");
	ok(strstr(one, "user: \"admin\"\n\t\t\t\tpassword: \"ps\"\n"
		       "\t\t\t\tallowed_connection_types: [ \"STANDARD\" ]\n"),
	   "the administrator does not come over a leaf link");
	ok(!strstr(one, "user: \"" USER_SYSTEM "\""), "the system account has no user");
	store.quorum = &three;
	clustered = render_store(&store);
	ok(strstr(clustered, "cluster {\n"
			     "\tname: \"ployz-4-c1\"\n"
			     "\tlisten: \"[fd04::]:6222\"\n"
			     "\tpool_size: -1\n"
			     "\tcompression: off\n"
			     "\tauthorization {\n"
			     "\t\tuser: \"store\"\n"
			     "\t\tpassword: \"pw\"\n"
			     "\t}\n"
			     "\troutes: [\n"
			     "\t\t\"nats-route://store:pw@[fd04::]:6222\"\n"
			     "\t\t\"nats-route://store:pw@[fd08::]:6222\"\n"
			     "\t\t\"nats-route://store:pw@[fd0c::]:6222\"\n"
			     "\t]\n"
			     "}\n") != NULL,
	   "one store of three: named for its generation, with routes to all three");
	ok(strstr(clustered, "server_name: \"store-maaa_s1\"\n") &&
		   strstr(clustered, "store_dir: \"/data/s1\"\n"),
	   "the seat's id names the server and its directory");
	ok(strstr(clustered, "user: \"" USER_SYSTEM "\""), "the system account has a user");
	store.closed = true;
	closed = render_store(&store);
	ok(strstr(closed, KEY_B) && !strstr(closed, "LEAFNODE"),
	   "a closed store knows the machines and admits none of them");
}

/* Each row has a user (or the leaf link of maaa), an action, and whether the action is
 * permitted. */
static const struct {
	const char *user;
	bool publish;
	const char *subject;
	bool may;
} rows[] = {
	{ "leased", true, "_R_.ployz.v1.intent.namespace.shop", true },
	{ "leased", true, "ployz.v1.intent.namespace.shop", false },
	{ "leased", true, "_R_.ployz.v1.intent.route.shop%2Etest", true },
	{ "leased", true, "_R_.ployz.v1.manifest.shop", true },
	{ "leased", true, "_R_.ployz.v1.status.deploy.shop.d1", true },
	{ "leased", true, "_R_.$KV.PLOYZ_LEASES.shop", true },
	{ "leased", true, "ployz.v1.mbbb.agentd.start", true },
	{ "leased", true, "ployz.v1.mbbb.agentd.probe", true },
	{ "leased", true, "ployz.v1.mbbb.agentd.logs", false },
	{ "leased", true, "ployz.v1.mbbb.agentd.status", false },
	{ "leased", true, "ployz.v1.maaa.placerd.plan", true },
	{ "leased", true, "ployz.v1.maaa.placerd.probe", false },
	{ "leased", true, "ployz.v1.mbbb.meshd.store.check", true },
	{ "leased", true, "ployz.v1.mbbb.meshd.store.accept", false },
	{ "leased", true, "ployz.v1.maaa.routed.applied", true },
	{ "leased", true, "ployz.v1.maaa.routed.drained", true },
	{ "leased", true, "ployz.v1.maaa.routed.routes", false },
	{ "leased", true, "ployz.v1.maaa.dnsd.applied", true },
	{ "leased", true, "ployz.v1.maaa.dnsd.resolve", false },
	{ "leased", true, "ployz.v1.mbbb.leased.deploy", false },
	{ "leased", true, "ployz.v1.progress.maaa.d1", true },
	{ "leased", true, "ployz.v1.progress.mbbb.d1", true },
	{ "leased", false, "ployz.v1.progress.maaa.d1", true },
	{ "leased", false, "ployz.v1.progress.mbbb.d1", false },
	{ "leased", false, "ployz.v1.maaa.leased.deploy", true },
	{ "leased", false, "ployz.v1.maaa.leased.rollback", true },
	{ "leased", false, "ployz.v1.mbbb.leased.deploy", false },
	{ "leased", false, "ployz.v1.maaa.agentd.start", false },
	{ "leased", true, "_R_.ployz.v1.intent.member.maaa", false },
	{ "leased", true, "_R_.ployz.v1.facts.maaa.shop", false },
	{ "leased", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_MANIFESTS", true },
	{ "leased", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_INTENT.c", true },
	{ "leased", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_MANIFESTS", false },
	{ "leased", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_SECRETS", true },
	{ "leased", true, "_R_.ployz.v1.secret.sealed.shop.db", true },
	{ "operator", true, "$JS.ployz.API.CONSUMER.CREATE.PLOYZ_SECRETS.c", true },
	{ "operator", true, "_R_.ployz.v1.secret.sealed.shop.db", false },
	{ "placerd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_SECRETS", false },
	{ "agentd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_SECRETS", false },
	{ "dnsd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_SECRETS", false },
	{ "leased", true, "$JS.ployz.API.STREAM.CREATE.PLOYZ_INTENT", false },
	{ "leased", true, "$JS.ployz.API.STREAM.UPDATE.PLOYZ_INTENT", false },
	{ "leased", true, "$JS.ployz.API.STREAM.DELETE.PLOYZ_INTENT", false },
	{ "leased", true, "_INBOX.operator.abc.1", true },
	{ "leased", true, "_INBOX.agentd.abc.1", true },
	{ "leased", true, "_INBOX.dnsd.abc.1", false },
	{ "placerd", true, "ployz.v1.mbbb.placerd.probe", true },
	{ "placerd", true, "ployz.v1.mbbb.agentd.list", true },
	{ "placerd", true, "ployz.v1.mbbb.agentd.start", false },
	{ "placerd", true, "ployz.v1.mbbb.agentd.fence", false },
	{ "placerd", true, "$JS.ployz.API.CONSUMER.CREATE.PLOYZ_MANIFESTS.c", false },
	{ "placerd", true, "$JS.maaa.API.STREAM.MSG.GET.PLOYZ_INTENT", true },
	{ "placerd", true, "$JS.maaa.API.STREAM.MSG.GET.PLOYZ_FACTS", false },
	{ "placerd", true, "_R_.ployz.v1.intent.namespace.shop", false },
	{ "placerd", true, "_R_.$KV.PLOYZ_LEASES.shop", false },
	{ "placerd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_MANIFESTS", true },
	{ "placerd", true, "_INBOX.leased.abc.1", true },
	{ "placerd", true, "_INBOX.placerd.abc.1", true },
	{ "placerd", true, "_INBOX.meshd.abc.1", false },
	{ "agentd", true, "_R_.ployz.v1.facts.maaa.shop", true },
	{ "agentd", true, "_R_.ployz.v1.facts.mbbb.shop", false },
	{ "agentd", true, "_R_.ployz.v1.facts.maaa", false },
	{ "agentd", true, "ployz.v1.progress.mbbb.d1", true },
	{ "agentd", true, "ployz.v1.maaa.leased.deploy", false },
	{ "agentd", true, "ployz.v1.maaa.agentd.list", false },
	{ "agentd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_FACTS", true },
	{ "agentd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_INTENT", true },
	{ "agentd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_MANIFESTS", false },
	{ "agentd", true, "$JS.maaa.API.STREAM.INFO.PLOYZ_INTENT", true },
	{ "agentd", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_INTENT.c", true },
	{ "agentd", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_FACTS.c", true },
	{ "agentd", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_MANIFESTS.c", false },
	{ "agentd", true, "$JS.maaa.API.STREAM.DELETE.PLOYZ_INTENT", false },
	{ "agentd", true, "_INBOX.leased.abc.1", true },
	{ "agentd", true, "_INBOX.placerd.abc.1", true },
	{ "agentd", true, "_INBOX.dnsd.abc.1", false },
	{ "routed", true, "$JS.ployz.API.CONSUMER.CREATE.PLOYZ_INTENT.c", true },
	{ "routed", true, "$JS.ployz.API.CONSUMER.CREATE.PLOYZ_FACTS.c1.ployz.v1.facts.>", true },
	{ "routed", true, "$JS.ployz.API.CONSUMER.CREATE.PLOYZ_MANIFESTS", false },
	{ "routed", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_MANIFESTS", false },
	{ "routed", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_MANIFESTS", false },
	{ "routed", true, "$JS.API.CONSUMER.CREATE.PLOYZ_MANIFESTS", false },
	{ "routed", true, "$JS.ployz.API.CONSUMER.CREATE.KV_PLOYZ_LEASES", false },
	{ "routed", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_INTENT.c", true },
	{ "routed", true, "ployz.v1.maaa.agentd.remove", false },
	{ "meshd", true, "ployz.v1.maaa.meshd.reach", true },
	{ "meshd", true, "ployz.v1.mbbb.meshd.reach", false },
	{ "meshd", true, "ployz.v1.mbbb.meshd.peers", true },
	{ "leased", true, "ployz.v1.mbbb.meshd.peers", true },
	{ "routed", true, "ployz.v1.mbbb.meshd.peers", false },
	{ "leased", true, "ployz.v1.maaa.meshd.reach", false },
	{ "leased", false, "ployz.v1.maaa.meshd.reach", true },
	{ "routed", false, "ployz.v1.maaa.meshd.reach", true },
	{ "agentd", false, "ployz.v1.maaa.meshd.reach", false },
	{ "leased", true, "ployz.v1.maaa.leased.log", true },
	{ "leased", true, "ployz.v1.mbbb.leased.log", false },
	{ "timerd", true, "ployz.v1.maaa.leased.log", false },
	{ "timerd", false, "ployz.v1.maaa.leased.log", true },
	{ "dnsd", false, "_INBOX.dnsd.maaa.1", true },
	{ "dnsd", false, "_INBOX.leased.maaa.1", false },
	{ "dnsd", false, "_INBOX.dnsd.mbbb.1", false },
	{ "dnsd", true, "_INBOX.operator.abc.1", true },
	{ "dnsd", true, "_INBOX.leased.abc.1", true },
	{ "dnsd", true, "_INBOX.routed.abc.1", false },
	{ "dnsd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_MANIFESTS", false },
	{ "meshd", true, "_R_.ployz.v1.intent.member.maaa", true },
	{ "meshd", true, "_R_.ployz.v1.intent.member.mbbb", true },
	{ "meshd", true, "_R_.ployz.v1.facts.maaa", true },
	{ "meshd", true, "_R_.ployz.v1.facts.mbbb", false },
	{ "meshd", true, "_R_.ployz.v1.facts.maaa.shop", false },
	{ "meshd", true, "_R_.ployz.v1.intent.subnet.10-101-7", true },
	{ "meshd", true, "_R_.ployz.v1.intent.region.default", true },
	{ "meshd", true, "_R_.ployz.v1.intent.name.web", true },
	{ "leased", true, "_R_.ployz.v1.intent.name.web", false },
	{ "leased", true, "_R_.ployz.v1.intent.member.maaa", false },
	{ "leased", true, "ployz.v1.mbbb.meshd.machine.state", false },
	{ "meshd", true, "_R_.ployz.v1.intent.namespace.shop", false },
	{ "meshd", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_FACTS", true },
	{ "meshd", true, "$JS.ployz.API.STREAM.CREATE.PLOYZ_INTENT", false },
	{ "meshd", true, "$JS.ployz.API.STREAM.UPDATE.KV_PLOYZ_LEASES", false },
	{ "meshd", true, "$JS.API.STREAM.CREATE.PLOYZ_INTENT", true },
	{ "meshd", true, "$JS.maaa.API.STREAM.DELETE.PLOYZ_FACTS", true },
	{ "meshd", true, "$JS.ployz.API.STREAM.DELETE.PLOYZ_INTENT", false },
	{ "meshd", true, "$JS.ployz.API.STREAM.PURGE.PLOYZ_INTENT", false },
	{ "meshd", true, "$JS.ployz.API.STREAM.MSG.DELETE.PLOYZ_INTENT", false },
	{ "meshd", true, "$JS.maaa.API.STREAM.PURGE.PLOYZ_INTENT", false },
	{ "meshd", true, "$JS.maaa.API.CONSUMER.CREATE.PLOYZ_MANIFESTS", false },
	{ "meshd", true, "ployz.v1.mbbb.agentd.start", false },
	{ "meshd", true, "_INBOX.leased.abc.1", true },
	{ "operator", true, "ployz.v1.mbbb.leased.lease.break", true },
	{ "operator", true, "ployz.v1.mbbb.leased.rollback", true },
	{ "operator", true, "ployz.v1.mbbb.leased.sweep", true },
	{ "operator", true, "ployz.v1.mbbb.leased.cancel", true },
	{ "operator", true, "ployz.v1.mbbb.meshd.status", true },
	{ "operator", true, "ployz.v1.mbbb.meshd.store.usage", true },
	{ "operator", true, "ployz.v1.mbbb.meshd.machine.set", true },
	{ "operator", true, "ployz.v1.mbbb.meshd.machine.state", true },
	{ "operator", true, "ployz.v1.mbbb.meshd.region.set", true },
	{ "operator", true, "ployz.v1.mbbb.meshd.region.rm", true },
	{ "operator", true, "_R_.ployz.v1.intent.member.mbbb", false },
	{ "operator", true, "ployz.v1.mbbb.meshd.store.compact", true },
	{ "operator", true, "ployz.v1.mbbb.meshd.store.accept", true },
	{ "operator", true, "ployz.v1.mbbb.placerd.plan", true },
	{ "operator", true, "ployz.v1.mbbb.placerd.status", true },
	{ "operator", true, "ployz.v1.mbbb.placerd.probe", false },
	{ "operator", true, "ployz.v1.mbbb.agentd.list", true },
	{ "operator", true, "ployz.v1.mbbb.agentd.logs", true },
	{ "operator", true, "ployz.v1.mbbb.agentd.status", true },
	{ "operator", true, "ployz.v1.mbbb.agentd.start", false },
	{ "operator", true, "ployz.v1.mbbb.agentd.run", false },
	{ "operator", true, "ployz.v1.mbbb.agentd.remove", false },
	{ "operator", true, "ployz.v1.mbbb.routed.routes", true },
	{ "operator", true, "ployz.v1.mbbb.dnsd.resolve", true },
	{ "operator", true, "$SRV.PING", true },
	{ "operator", false, "ployz.v1.progress.maaa.d1", true },
	{ "operator", false, "ployz.v1.progress.mbbb.d1", false },
	{ "operator", true, "ployz.v1.progress.maaa.d1", false },
	{ "operator", true, "_R_.ployz.v1.intent.namespace.shop", false },
	{ "operator", true, "_R_.ployz.v1.manifest.shop", false },
	{ "operator", true, "$JS.ployz.API.STREAM.MSG.GET.PLOYZ_MANIFESTS", true },
	{ "operator", true, "_R_.$KV.PLOYZ_LEASES.shop", false },
	{ "operator", false, "ployz.v1.maaa.leased.deploy", false },
	{ "leaf", true, "_R_.ployz.v1.intent.namespace.shop", true },
	{ "leaf", true, "_R_.ployz.v1.manifest.shop", true },
	{ "leaf", true, "_R_.ployz.v1.intent.member.mbbb", true },
	{ "leaf", true, "_R_.ployz.v1.facts.maaa", true },
	{ "leaf", true, "_R_.ployz.v1.facts.mbbb", false },
	{ "leaf", true, "_R_.ployz.v1.facts.maaa.shop", true },
	{ "leaf", true, "_R_.ployz.v1.facts.mbbb.shop", false },
	{ "leaf", true, "$JS.ployz.API.STREAM.DELETE.PLOYZ_INTENT", false },
	{ "leaf", true, "$JS.API.STREAM.DELETE.PLOYZ_INTENT", false },
	{ "leaf", true, "$JS.ployz.API.STREAM.PURGE.PLOYZ_INTENT", false },
	{ "leaf", true, "$JS.ployz.API.STREAM.MSG.DELETE.PLOYZ_INTENT", false },
	{ "leaf", true, "_R_.$KV.PLOYZ_LEASES.shop", true },
	{ "leaf", true, "$JS.ployz.API.STREAM.UPDATE.PLOYZ_INTENT", false },
	{ "leaf", true, "$JS.ployz.API.STREAM.CREATE.PLOYZ_INTENT", false },
	{ "leaf", true, "$JS.ployz.API.STREAM.SNAPSHOT.PLOYZ_INTENT", true },
	{ "admin", true, "$JS.API.STREAM.CREATE.PLOYZ_INTENT", true },
	{ "admin", true, "$JS.API.STREAM.UPDATE.KV_PLOYZ_LEASES", true },
	{ "admin", true, "$JS.API.STREAM.CREATE.OTHER", false },
	{ "admin", true, "$JS.API.STREAM.DELETE.PLOYZ_INTENT", false },
	{ "admin", true, "$JS.API.STREAM.PURGE.PLOYZ_INTENT", false },
	{ "admin", true, "$JS.API.STREAM.MSG.GET.PLOYZ_SECRETS", false },
	{ "admin", true, "_R_.ployz.v1.intent.namespace.shop", false },
	{ "admin", true, "$JS.API.STREAM.LEADER.STEPDOWN.PLOYZ_INTENT", true },
	{ "admin", true, "$JS.API.STREAM.RESTORE.PLOYZ_INTENT", false },
	{ "admin of a closed store", true, "$JS.API.STREAM.RESTORE.PLOYZ_INTENT", true },
	{ "admin of a closed store", true, "$JS.API.STREAM.DELETE.PLOYZ_INTENT", false },
	{ "admin of a closed store", true, "_R_.ployz.v1.intent.member.mbbb", true },
	{ "admin", true, "_R_.ployz.v1.intent.member.mbbb", false },
	{ "system", true, "$JS.API.SERVER.REMOVE", true },
	{ "system", true, "$JS.API.ACCOUNT.PURGE.PLOYZ", false },
	{ "system", false, "$SYS.ACCOUNT.PLOYZ.CONNECT", false },
	{ "meshd", true, "_R_.$KV.PLOYZ_LEASES._cluster", true },
	{ "meshd", true, "_R_.$KV.PLOYZ_LEASES.shop", false },
	{ "operator", true, "ployz.v1.mbbb.meshd.quorum.change", true },
	{ "leased", true, "ployz.v1.mbbb.meshd.quorum.change", false },
	{ "leaf", true, "$JS.ployz.API.STREAM.LEADER.STEPDOWN.PLOYZ_INTENT", false },
	{ "admin", false, "_INBOX.admin.store-maaa.1", true },
	{ "admin", false, "_INBOX.leased.maaa.1", false },
	{ "leaf", false, "ployz.v1.maaa.agentd.start", true },
	{ "leaf", false, "ployz.v1.mbbb.agentd.start", false },
	{ "leaf", false, "ployz.v1.all.placerd.probe", true },
	{ "leaf", false, "ployz.v1.intent.namespace.shop", false },
	{ "leaf", true, "ployz.v1.progress.mbbb.d1", true },
	{ "leaf", true, "ployz.v1.progress.maaa.d1", false },
	{ "leaf", true, "ployz.v1.maaa.agentd.start", false },
	{ "leaf", true, "_INBOX.operator.maaa.c.1", false },
	{ "leaf", false, "ployz.v1.progress.maaa.d1", true },
	{ "leaf", false, "ployz.v1.progress.mbbb.d1", false },
	{ "leaf", false, "_INBOX.leased.maaa.1", true },
	{ "leaf", false, "_INBOX.leased.mbbb.1", false },
	{ "leaf", true, "_INBOX.leased.mbbb.c.1", true },
	{ "leaf", true, "_INBOX.leased.mbbb.c.x.1", false },
	{ "leaf", true, "_INBOX.routed.mbbb.c.1", false },
	{ "leaf", true, "_INBOX.operator.mbbb.c.x.1", true },
};

/* Whether a subject matches a pattern with `*` and `>`. */
static bool fits(const char *pattern, const char *subject)
{
	for (;;) {
		size_t p = strcspn(pattern, "."), s = strcspn(subject, ".");

		if (streq(pattern, ">"))
			return *subject != '\0';
		if (!(p == 1 && *pattern == '*' && s > 0) &&
		    (p != s || strncmp(pattern, subject, p) != 0))
			return false;
		pattern += p;
		subject += s;
		if (!*pattern || !*subject)
			return *pattern == *subject;
		pattern++;
		subject++;
	}
}

static bool any_fits(char *const *patterns, const char *subject)
{
	for (; patterns && *patterns; patterns++)
		if (fits(*patterns, subject))
			return true;
	return false;
}

static void test_permissions(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(permissions_clear) struct permissions may;

		if (streq(rows[i].user, "leaf"))
			permissions_leaf("maaa", &may);
		else if (streq(rows[i].user, "admin"))
			permissions_admin(false, &may);
		else if (streq(rows[i].user, "admin of a closed store"))
			permissions_admin(true, &may);
		else if (streq(rows[i].user, "system"))
			permissions_system(&may);
		else
			permissions_local(rows[i].user, "maaa", &may);
		ok((rows[i].publish ? any_fits(may.publish, rows[i].subject) &&
					      !any_fits(may.withheld, rows[i].subject)
				    : any_fits(may.subscribe, rows[i].subject)) == rows[i].may,
		   "%s %s %s %s", rows[i].user, rows[i].may ? "may" : "may not",
		   rows[i].publish ? "publish" : "subscribe to", rows[i].subject);
	}
}

/* No user may change or delete a stream of the store through the local bus; meshd replaces the
 * mirrors of its own machine. */
static void test_nothing_changes(void)
{
	static const struct {
		const char *verb;
		bool store, mirror; /* whether meshd may */
	} verbs[] = {
		{ "STREAM.CREATE.", false, true },	{ "STREAM.UPDATE.", false, true },
		{ "STREAM.DELETE.", false, true },	{ "STREAM.PURGE.", false, false },
		{ "STREAM.MSG.DELETE.", false, false }, { "STREAM.RESTORE.", false, true },
		{ "STREAM.SNAPSHOT.", true, true },
	};

	for (const char *const *user = permission_users; *user; user++) {
		_cleanup_(permissions_clear) struct permissions may, leaf;
		bool meshd = streq(*user, "meshd");
		const char *found = NULL;

		permissions_local(*user, "maaa", &may);
		permissions_leaf("maaa", &leaf);
		for (size_t i = 0; i < STREAMS_COUNT * ARRAY_SIZE(verbs); i++) {
			size_t verb = i / STREAMS_COUNT;
			const struct streams_row *row = &streams_rows[i % STREAMS_COUNT];
			_cleanup_free_ char *store =
				xasprintf("$JS.ployz.API.%s%s", verbs[verb].verb, row->name);
			_cleanup_free_ char *mirror =
				xasprintf("$JS.maaa.API.%s%s", verbs[verb].verb, row->name);
			bool on_store = verbs[verb].store;
			bool on_mirror = verbs[verb].mirror &&
					 (row->mirrored || row == &streams_rows[STREAMS_LEASES]);

			if (any_fits(may.publish, store) != (meshd && on_store) ||
			    any_fits(leaf.publish, store) != on_store ||
			    any_fits(may.publish, mirror) != (meshd && on_mirror) ||
			    any_fits(leaf.publish, mirror))
				found = verbs[verb].verb;
		}
		ok(!found, "%s changes no stream%s%s", *user, found ? ": " : "",
		   found ? found : "");
	}
}

/* Every request of lib/bus/subjects.def may be sent by at least one user, and answered by its
 * owner. */
static void test_verbs(void)
{
	for (size_t i = 0; i < SUBJECT_COUNT; i++) {
		_cleanup_free_ char *subject = subject_make((enum subject_id)i, "maaa", "x");
		bool asked = false;

		if (subjects[i].kind != SUBJECT_REQUEST)
			continue;
		for (const char *const *user = permission_users; *user; user++) {
			_cleanup_(permissions_clear) struct permissions may;

			permissions_local(*user, "maaa", &may);
			asked |= any_fits(may.publish, subject);
			ok(any_fits(may.subscribe, subject) == streq(*user, subjects[i].owner),
			   "%s: answered by %s alone (%s)", subject, subjects[i].owner, *user);
		}
		ok(asked, "%s may be asked", subject);
	}
}

/* The leaf link passes whatever a local user sends to the store or to other machines. */
static void test_leaf_covers(void)
{
	_cleanup_(permissions_clear) struct permissions leaf;

	permissions_leaf("maaa", &leaf);
	ok(!any_fits(leaf.publish, "ployz.v1.maaa.meshd.reach"),
	   "what a machine observes stays on it");
	for (const char *const *user = permission_users; *user; user++) {
		_cleanup_(permissions_clear) struct permissions may;
		const char *missing = NULL;

		permissions_local(*user, "maaa", &may);
		for (char **p = may.publish; *p; p++)
			if (!str_starts(*p, "$JS.maaa.") && !str_starts(*p, "$JS.API.") &&
			    !str_starts(*p, "_INBOX.") && !streq(*p, "$JS.SNAPSHOT.RESTORE.>") &&
			    !streq(*p, "$HEALTH.maaa") && !streq(*p, "ployz.v1.maaa.meshd.reach") &&
			    !streq(*p, "ployz.v1.maaa.leased.log") &&
			    !strv_contains(leaf.publish, *p))
				missing = *p;
		ok(!missing, "the leaf link passes what %s publishes%s%s", *user,
		   missing ? ", not " : "", missing ? missing : "");
	}
}

static void test_guest(void)
{
	_cleanup_(permissions_clear) struct permissions may;
	_cleanup_free_ char *publish = NULL, *subscribe = NULL, *config = NULL;
	const struct render_user user = { .name = (char *)"meshd", .password = (char *)"secret" };
	char *const stores[] = { (char *)"[fd00::a]:7422", NULL };
	const struct render_bus bus = {
		.machine = "i1",
		.listen = "127.0.0.1:1",
		.users = &user,
		.n_users = 1,
		.stores = stores,
		.seed = SEED,
	};

	permissions_guest("maaa", "i1", &may);
	publish = strv_join(may.publish, " ");
	subscribe = strv_join(may.subscribe, " ");
	is(publish, "ployz.v1.maaa.meshd.admit", "a guest may ask one machine to be admitted");
	is(subscribe, "_INBOX.meshd.i1.>", "and receive its own answers");
	config = render_guest(&bus);
	ok(strstr(config, "nats-leaf://[fd00::a]:7422") && strstr(config, SEED),
	   "its server connects to the store");
	ok(!strstr(config, "jetstream"), "and stores nothing");
}

static void test_order_of_stores(void)
{
	size_t to_second = 0, to_third = 0;

	for (int i = 0; i < 200; i++) {
		_cleanup_free_ char *machine = xasprintf("m%d", i);
		_cleanup_free_ char *remotes = render_remotes(&three, machine, NULL);
		const char *second = strstr(remotes, "fd08"), *third = strstr(remotes, "fd0c");

		if (!strstr(remotes, "fd04") || !second || !third)
			continue;
		to_second += second < third;
		to_third += third < second;
	}
	ok(to_second + to_third == 200, "each of 200 machines lists every store");
	ok(MIN2(to_second, to_third) >= 80, "without the first store, the other two share them");
}

static void test_environment(void)
{
	is(render_store_environment(31), "", "the store of a small cluster keeps its footprint");
	is(render_store_environment(32), "GOGC=100\n", "that of a large one collects less often");
}

int main(void)
{
	test_bus();
	test_store();
	test_environment();
	test_permissions();
	test_nothing_changes();
	test_verbs();
	test_leaf_covers();
	test_guest();
	test_order_of_stores();
	return tap_done();
}
