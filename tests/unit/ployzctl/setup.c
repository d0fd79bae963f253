/* Tests the decisions of init, join, uninit and machine add. */
#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"
#include "tests/tap.h"

#define CREATE "write the keys and the configuration of cluster shop|"
#define DOCKER "start docker.service|connect to the container engine at " ENGINE_DEFAULT "|"
#define START "enable ployz.target|start ployz.target|confirm that every daemon is ready|"
#define CONTAINERS                                                                            \
	"stop ployz-agentd.service|remove the Ployz containers|remove the container network " \
	"ployz|"
#define UNITS "stop all Ployz units|remove the Ployz packet filter rules|remove the link mesh|"
#define RESTORE "remove the new files and settings|"
#define FILES "remove /run/ployz|remove /var/lib/ployz|remove /etc/ployz|"

struct machine {
	const char *engines, *active, *cluster, *config;
};

static struct setup setup_of(const struct machine *machine, const struct setup_options *options)
{
	struct setup setup = { .options = *options, .cluster = "shop", .lock = -1 };

	setup.options.config = SETUP_CONFIG;
	setup.survey = (struct survey){
		.system = true,
		.systemd = true,
		.config_text = xstrdup(machine->config),
		.settings = { .engine = xstrdup(ENGINE_DEFAULT),
			      .network = xstrdup("ployz"),
			      .wireguard_device = xstrdup("mesh"),
			      .gateway_http = strv_split("*:80", " ") },
		.cluster = xstrdup(machine->cluster),
		.engines = strv_split(machine->engines, " "),
		.loaded = strv_split("docker.socket docker.service " SETUP_AGENTD, " "),
		.active = strv_split(machine->active ? machine->active : "", " "),
		.paths = strv_split(machine->cluster ? SETUP_ETC : "", " "),
	};
	return setup;
}

static void steps_are(const struct steps *steps, const char *expected, const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf all = STRBUF_INIT;

	for (size_t i = 0; i < steps->count; i++) {
		_cleanup_free_ char *text = step_text(&steps->list[i]);

		strbuf_printf(&all, "%s|", text);
	}
	is(all.text, expected, name);
}

#define IPV6 "configure gateway-ipv6 = ::|"

static void test_settings(void)
{
	static const struct {
		struct setup_options options;
		struct machine machine;
		enum failure_code code;
		const char *changes;
	} rows[] = {
		{ .machine = { .engines = "docker podman" }, .changes = IPV6 },
		{ .machine = { "", .config = "gateway-ipv6 = ::1" } },
		{ .machine = { .engines = "podman" },
		  .changes = "configure engine = unix:///run/ployz-podman.sock|" IPV6 },
		{ .machine = { "podman", .config = "engine = " ENGINE_DEFAULT }, .changes = IPV6 },
		{ { .gateway = ":81" },
		  { .engines = "" },
		  0,
		  "configure gateway-http = *:81|" IPV6 },
		{ { .gateway = "::1" },
		  { .engines = "" },
		  0,
		  "configure gateway-http = [::1]:80|" },
		{ { .gateway = "*" }, { "", .cluster = "shop" }, 0, NULL },
		{ { .gateway = ":81" }, { "", .cluster = "shop" }, FAILURE_REFUSED, NULL },
		{ { .gateway = ":81" },
		  { "", .config = "gateway-http = *:80" },
		  FAILURE_REFUSED,
		  NULL },
		{ { .gateway = ":0" }, { .engines = "" }, FAILURE_INVALID, NULL },
		{ { .gateway = ":65536" }, { .engines = "" }, FAILURE_INVALID, NULL },
		{ { .gateway = "" }, { .engines = "" }, FAILURE_INVALID, NULL },
		{ { .engine = "lxc" }, { .engines = "" }, FAILURE_INVALID, NULL },
		{ { .engine = "unix:///a\nbus=b" }, { .engines = "" }, FAILURE_INVALID, NULL },
		{ { .name = "A b" }, { .engines = "" }, FAILURE_INVALID, NULL },
		{ { .wireguard = "yes" }, { .engines = "" }, FAILURE_INVALID, NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(setup_clear) struct setup setup =
			setup_of(&rows[i].machine, &rows[i].options);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (plan_check_options(&setup.options, &failure) >= 0)
			plan_settings(&setup, &failure);
		ok(failure.code == (int)rows[i].code, "settings %zu: %s", i,
		   failure_code_names[rows[i].code]);
		steps_are(&setup.changes, rows[i].changes, "  its changes");
	}
}

static void test_init(void)
{
	static const struct {
		const char *name;
		struct machine machine;
		size_t begun;
		const char *steps, *undo;
	} rows[] = {
		{ "nothing begun", { .engines = "docker" }, 0, CREATE DOCKER START, NULL },
		{ "files written", { .engines = "docker" }, 1, CREATE DOCKER START, RESTORE },
		{ "an engine whose socket was active",
		  { "docker", .active = "docker.socket" },
		  2,
		  CREATE DOCKER START,
		  "stop docker.service|" RESTORE },
		{ "a running engine",
		  { "docker", .active = "docker.service" },
		  4,
		  CREATE START,
		  "disable ployz.target|" CONTAINERS UNITS RESTORE },
		{ "a member keeps its data",
		  { "docker", "docker.service", "shop", NULL },
		  3,
		  START,
		  "disable ployz.target|stop ployz.target|" },
		{ "units that wait for init",
		  { "docker", .active = "docker.service ployz.target" },
		  2,
		  "stop all Ployz units|" CREATE START,
		  RESTORE "start ployz.target|" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(setup_clear) struct setup setup =
			setup_of(&rows[i].machine, &(struct setup_options){ 0 });
		_cleanup_(steps_clear) struct steps steps = { NULL, 0 }, undo = { NULL, 0 };

		plan_setup(&setup, &steps);
		steps_are(&steps, rows[i].steps, rows[i].name);
		plan_undo(&setup, steps.list, rows[i].begun, &undo);
		steps_are(&undo, rows[i].undo, "  its undoing");
	}
}

static void test_uninit(void)
{
	static const struct {
		const char *name;
		struct machine machine;
		struct setup_options options;
		const char *steps;
	} rows[] = {
		{ "no cluster", { .engines = "docker" }, { 0 }, NULL },
		{ "a stopped engine",
		  { "docker", .cluster = "shop" },
		  { 0 },
		  DOCKER CONTAINERS UNITS "stop docker.socket|stop docker.service|" FILES },
		{ "a removed engine", { "", .cluster = "shop" }, { 0 }, UNITS FILES },
		{ "everything kept",
		  { "docker", .cluster = "shop" },
		  { .keep_containers = true, .keep_state = true },
		  UNITS "remove /run/ployz|" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(setup_clear) struct setup setup =
			setup_of(&rows[i].machine, &rows[i].options);
		_cleanup_(steps_clear) struct steps steps = { NULL, 0 };

		plan_removal(&setup, &steps);
		steps_are(&steps, rows[i].steps, rows[i].name);
	}
}

static void test_lost_state(void)
{
	const struct machine machine = { "docker", .active = "docker.service ployz.target" };
	_cleanup_(setup_clear) struct setup setup =
		setup_of(&machine, &(struct setup_options){ 0 });
	_cleanup_(steps_clear) struct steps steps = { NULL, 0 }, undo = { NULL, 0 };

	setup.survey.identity = setup.survey.bridge = true;
	plan_setup(&setup, &steps);
	plan_undo(&setup, steps.list, steps.count, &undo);
	steps_are(&undo, "disable ployz.target|" UNITS RESTORE "start ployz.target|",
		  "a failed init keeps the containers of a machine that has lost its state");
	steps_clear(&steps);
	plan_removal(&setup, &steps);
	steps_are(&steps,
		  "connect to the container engine at " ENGINE_DEFAULT "|" CONTAINERS UNITS FILES,
		  "  and uninit removes them");
}

static void test_rules(void)
{
	const struct site_config settings = { .bridge = "br", .wireguard_device = "mesh" };
	_cleanup_json_ json_t *ruleset = json_pack("{s:[]}", "nftables");
	json_t *items = json_object_get(ruleset, "nftables");
	_cleanup_free_ char *commands = NULL;
	int handle = 0;

	for (const char *const *name = ARGV("br", "br1", "mesh-ports", "mesh-own", "m"); *name;
	     name++)
		json_array_append_new(items, json_pack("{s:{s:s, s:s}}", "table", "family", "inet",
						       "name", *name));
	for (const char *const *text = ARGV("ployz: br1 to mesh", "ployz: mesh to br"); *text;
	     text++)
		json_array_append_new(items, json_pack("{s:{s:s, s:s, s:s, s:i}}", "rule", "table",
						       "filter", "chain", "FORWARD", "comment",
						       *text, "handle", ++handle));
	commands = rules_removal(ruleset, &settings);
	is(commands,
	   "delete table inet br\ndelete table inet mesh-ports\ndelete rule ip filter FORWARD "
	   "handle 2\n",
	   "tables and rules of other programs stay");
}

static void test_hosts(void)
{
	static const struct {
		const char *output, *refusal;
	} rows[] = {
		{ "Welcome\nTERM=x\nglibc=2.36\nsystemd=252\napt=yes\n", NULL },
		{ "glibc=2.100\nsystemd=258\nversion=0.10.0\n", NULL },
		{ "glibc=2.9\nsystemd=252\napt=yes\n", "glibc 2.9" },
		{ "glibc=2.39\nsystemd=249\napt=yes\n", "systemd 252" },
		{ "", "systemd 252" },
		{ "systemd=252\nversion=0.1.9\n", "version 0.1.9 is too old" },
		{ "systemd=252\n", "neither Ployz nor apt-get" },
		{ "systemd=252\nversion=0.2.0\nmachine=abc\n", "another cluster" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		struct host host = { .label = "a" };
		const char *refusal = rows[i].refusal;
		int r;

		host_facts_read(&host.facts, rows[i].output);
		r = host_check_new(&host, "0.2.0", &failure);
		ok(refusal ? r < 0 && strstr(failure.message, refusal) : r == 0, "host %zu: %s", i,
		   refusal ? refusal : "accepted");
		host_facts_clear(&host.facts);
	}
	for (const char *const *text = ARGV("a", "root@fd00::1", "ssh://u@a.test:2222"); *text;
	     text++)
		ok(host_check_destination(*text, NULL) == 0, "destination %s", *text);
	for (const char *const *text =
		     ARGV("", "u@", "@a", "-oX", "u@-a", "ssh://-a", "a b", "$(a)", "a;b");
	     *text; text++)
		ok(host_check_destination(*text, NULL) < 0, "no destination: '%s'", *text);
}

#define SUM "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static void test_dist(void)
{
	static const struct {
		const char *name, *sums, *file;
	} rows[] = {
		{ "a package", SUM "  ployz_0.2.0_arm64.deb\n", "ployz_0.2.0_arm64.deb" },
		{ "binary mode and CRLF", SUM " *ployz_0.2.0_arm64.deb\r\n",
		  "ployz_0.2.0_arm64.deb" },
		{ "the highest version",
		  SUM "  ployz_0.10.0_arm64.deb\n" SUM "  ployz_0.9.0_arm64.deb",
		  "ployz_0.10.0_arm64.deb" },
		{ "the client's package", SUM "  ployzctl_0.2.0_arm64.deb\n", NULL },
		{ "a path", SUM "  ployz_/../x_arm64.deb\n", NULL },
		{ "a short digest", "0123  ployz_0.2.0_arm64.deb\n", NULL },
		{ "other lines", "\n \n" SUM "\n" SUM " a b\n", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(dist_clear) struct dist dist = { NULL };

		dist_parse(&dist, rows[i].sums);
		is(dist.n_packages == 1 ? dist.packages[0].file : NULL, rows[i].file, rows[i].name);
	}
}

int main(void)
{
	test_settings();
	test_init();
	test_uninit();
	test_lost_state();
	test_rules();
	test_hosts();
	test_dist();
	return tap_done();
}
