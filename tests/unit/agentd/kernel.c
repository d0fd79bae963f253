/* agentd against the kernel, in a network namespace of its own: the bridge and its ports, the
 * packet filter's tables, forwarding rules, TCP probes, and the health checks of the network. */
#include "tests/unit/fuzz/fake/projection.h"
#include "tests/lib/fake-ask.h"
#include "tests/lib/surroundings.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/netlink.h>
#include <net/if.h>
#include <nftables/libnftables.h>
#include <sched.h>
#include <spawn.h>
#include <sys/resource.h>
#include <sys/wait.h>

#define FORWARDING(link) "/proc/sys/net/ipv4/conf/" link "/forwarding"
#define MAC "02:42:0a:65:01:02" /* of 10.101.1.2, the first container */
#define PORT "'ports':{'http':{'port':8000}}"

static struct deploy_of d1;
static void log_entry(const char *subject, const char *text)
{
	_cleanup_json_ json_t *json = json_of(text);
	_cleanup_free_ char *data = json_text(json);

	fake_entry(agentd->projection, subject, 7, data);
	fake_settled(agentd->projection);
	pass(2 * SECOND);
}

static bool run_ip(const char *arguments)
{
	_cleanup_free_ char *line = xasprintf("ip %s", arguments);
	_cleanup_(strv_freep) char **argv = strv_split(line, " ");
	int status;
	pid_t pid;

	return posix_spawnp(&pid, "ip", NULL, NULL, argv, environ) == 0 &&
	       waitpid(pid, &status, 0) == pid && status == 0;
}

static void ip(const char *arguments)
{
	if (!run_ip(arguments)) {
		printf("Bail out! cannot run ip %s\n", arguments);
		exit(1);
	}
	if (agentd)
		pass(2 * SECOND);
}

/* Runs nft commands, and returns their output, borrowed until the next call; NULL: they failed. */
static const char *nft(const char *commands)
{
	static char *output;
	struct nft_ctx *context = nft_ctx_new(NFT_CTX_DEFAULT);

	nft_ctx_buffer_output(context);
	nft_ctx_buffer_error(context);
	free(steal(output));
	if (nft_run_cmd_from_buffer(context, commands) == 0)
		output = xstrdup(nft_ctx_get_output_buffer(context));
	nft_ctx_free(context);
	return output;
}

static void change_rules(const char *commands)
{
	if (!nft(commands)) {
		printf("Bail out! cannot run nft %s\n", commands);
		exit(1);
	}
	pass(2 * SECOND);
}

static bool is_on(const char *path)
{
	_cleanup_free_ char *value = NULL;

	return file_read(path, 16, &value, NULL) == 0 && *value == '1';
}

static void set_sysctl(const char *path, const char *value)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);

	if (fd < 0 || fd_write(fd, value, 1) < 0) {
		printf("Bail out! cannot write %s\n", path);
		exit(1);
	}
	close(fd);
}

static void begin(void)
{
	if (unshare(CLONE_NEWNET) < 0) {
		printf("Bail out! cannot create a network namespace\n");
		exit(1);
	}
	set_sysctl(FORWARDING("all"), "0");
	set_sysctl(FORWARDING("default"), "0");
	ip("link set lo up");
	ip("link add ployz0 type bridge");
	ip("address add 10.101.1.1/24 dev ployz0");
	ip("link set ployz0 up");
	world_with_deploy(&d1);
	fake_settled(agentd->projection);
	pass(2 * SECOND);
}

static void start_web(const char *more)
{
	ask_start(&d1, "web", 0, more);
	pass(4 * SECOND);
}

static void ports(void)
{
	static const char links[] = "list map bridge ployz0 links";

	begin();
	ok(is_on(FORWARDING("ployz0")), "agentd enables forwarding on the bridge");
	lacks_part(log_lines, "cannot", "it logs no error");
	is_int((long long)count(log_lines, "packet filter installed"), 1,
	       "it logs the installation once");
	has_part(nft("list chain bridge ployz0 other"), "ether daddr set",
		 "the rules have the bridge's MAC address");
	start_web(RUNNING);
	has_part(nft("list map bridge ployz0 addresses"), MAC " . 10.101.1.2 : goto from-shop",
		 "an instance is in the tables");
	ip("link add port0 type veth peer name peer0 address " MAC);
	lacks_part(nft(links), "port0", "an interface outside the bridge is ignored");
	ip("link add other0 type bridge");
	ip("link set port0 master other0");
	lacks_part(nft(links), "port0", "so is a port of another bridge");
	ip("link set port0 master ployz0");
	has_part(nft(links), "\"port0\" . " MAC " . 10.101.1.2",
		 "a port is bound to its container's addresses");
	agentd_restart();
	fake_settled(agentd->projection);
	pass(2 * SECOND);
	has_part(nft(links), "\"port0\"", "a restarted agentd finds the port");
	ip("link set port0 nomaster");
	lacks_part(nft(links), "elements", "a port that leaves the bridge is dropped");
	ip("link set port0 master ployz0");
	ip("link delete port0");
	lacks_part(nft(links), "elements", "so is a deleted one");
	ip("link add port1 type veth peer name peer1 address 02:42:0a:65:01:09");
	ip("link set port1 master ployz0");
	lacks_part(nft(links), "elements", "a port with an unknown MAC address is not bound");
	ip("link delete ployz0");
	lacks_part(nft("list chain bridge ployz0 other"), "ether daddr set",
		   "a deleted bridge has no MAC address");
	ip("link add ployz0 address 02:01:02:03:04:05 type bridge");
	has_part(nft("list chain bridge ployz0 other"), "ether daddr set 02:01:02:03:04:05",
		 "a new bridge has its own");
	ok(is_on(FORWARDING("ployz0")), "and forwarding is enabled again");
	world_end();
}

static void removed_tables(void)
{
	static const struct {
		const char *commands;
		size_t warnings;
	} rows[] = {
		{ "add table inet other; delete table inet other", 0 },
		{ "add chain inet ployz0 extra", 0 },
		{ "delete table inet ployz0", 1 },
		{ "delete table bridge ployz0", 1 },
		{ "flush chain inet ployz0 input", 1 },
		{ "delete table bridge ployz0; delete table inet ployz0; add table inet ployz0",
		  1 },
	};
	_cleanup_free_ char *path = NULL;

	begin();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		free(steal(log_lines));
		change_rules(rows[i].commands);
		is_int((long long)count(log_lines, "another process has removed"),
		       (long long)rows[i].warnings, rows[i].commands);
		has_part(nft("list chain inet ployz0 input"), "goto container",
			 "  the inet table is complete");
		ok(nft("list chain bridge ployz0 prerouting"), "  and so is the bridge table");
	}
	start_web(RUNNING);
	agentd_kill();
	nft("flush ruleset");
	is_int(filter_restore(&config_), 0, "the saved tables are restored");
	has_part(nft("list map bridge ployz0 addresses"), "10.101.1.2", "with the instance");
	nft("flush ruleset");
	path = xasprintf("%s/filter.nft", state_directory);
	if (file_write_atomic(path, "nonsense", 8, 0600) < 0)
		abort();
	is_int(filter_restore(&config_), -EIO, "a damaged file is an error");
	has_part(log_lines, "filter.nft: syntax error", "with the reason");
	unlink(path);
	is_int(filter_restore(&config_), 0, "a missing file is not");
	agentd_begin();
	world_end();
}

/* Only its owner may change a table with the flag `owner`. */
static void locked_tables(void)
{
	struct nft_ctx *owner;

	begin();
	owner = nft_ctx_new(NFT_CTX_DEFAULT);
	nft("delete table inet ployz0");
	ok(nft_run_cmd_from_buffer(owner, "table inet ployz0 { flags owner; }") == 0,
	   "another process owns the table");
	filter_touch(agentd->filter);
	ask_start(&d1, "web", 0, RUNNING);
	pass(5 * SECOND);
	is(engine_state(WEB), "created", "no container starts without the tables");
	is_int((long long)count(log_lines,
				"cannot change the packet filter's tables ployz0: Could not"),
	       1, "the error is logged once");
	has_part(problems_after(0), "cannot change the packet filter's tables", "it is a problem");
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("NOT_READY", "further starts are refused");
	nft_ctx_free(owner);
	pass(5 * SECOND);
	is_state(WEB, "ready", "agentd retries, and starts the container");
	lacks_part(problems_after(0), "packet filter", "the problem has ended");
	world_end();
}

/* The peer of a real container's port is in another network namespace. */
static void port_of_namespace(void)
{
	int other = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	_cleanup_free_ char *add = xasprintf("link add port0 type veth peer name peer0 address " MAC
					     " netns /proc/%d/fd/%d",
					     getpid(), other);

	begin();
	start_web(RUNNING);
	ip(add);
	ip("link set port0 master ployz0");
	has_part(nft("list map bridge ployz0 links"), "\"port0\" . " MAC,
		 "the MAC address is read from the peer's namespace");
	world_end();
	close(other);
}

/* After a reboot the store is unreachable, and the kernel has no tables. */
static void reboot(void)
{
	_cleanup_free_ char *path = NULL;

	for (int saved = 1; saved >= 0; saved--) {
		begin();
		start_web(RUNNING);
		agentd_kill();
		nft("flush ruleset");
		free(path);
		path = xasprintf("%s/filter.nft", state_directory);
		if (!saved)
			unlink(path);
		container_end(engine_find(WEB), 255, "exited");
		ok(agentd_new(&daemon_, &config_, &agentd) == 0, "agentd starts without the bus");
		pass(SECOND);
		is(engine_state(WEB), saved ? "running" : "exited",
		   "a container starts only with the saved tables");
		is_int(nft("list table inet ployz0") != NULL, saved, "which agentd loads");
		is_int((long long)count(log_lines, "tables do not exist"), !saved,
		       "otherwise it logs why");
		world_end();
	}
}

static void published_ports(void)
{
	static const struct {
		const char *publish, *protocol, *set, *element;
	} rows[] = {
		{ "'address':'0.0.0.0'", "tcp", "published", "10.101.1.2 . tcp . 8080" },
		{ "'address':'0.0.0.0'", "udp", "published", "10.101.1.2 . udp . 8080" },
		{ "'address':'192.0.2.1'", "tcp", "published-at",
		  "10.101.1.2 . 192.0.2.1 . tcp . 8080" },
		{ "'address':'127.0.0.1'", "tcp", "published-at", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *more =
			xasprintf(RUNNING ",'ports':{'a':{'port':80,'protocol':'%s'}},'publish':[{'"
					  "port':'a','host_port':8080,%s}]",
				  rows[i].protocol, rows[i].publish);
		_cleanup_free_ char *list = xasprintf("list set inet ployz0 %s", rows[i].set);

		begin();
		store_put(STREAM_INTENT, "ployz.v1.intent.policy.shop",
			  "{\"namespace\":\"shop\",\"ports\":[\"8080\"]}");
		agentd_restart();
		fake_settled(agentd->projection);
		start_web(more);
		is_state(WEB, "ready", rows[i].publish);
		if (rows[i].element)
			has_part(nft(list), rows[i].element,
				 "  containers of its namespace may connect to the port");
		else
			lacks_part(nft(list), "8080", "  no container can reach the port");
		ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
		pass(2 * SECOND);
		lacks_part(nft(list), "8080", "  a stopped instance has no port");
		world_end();
	}
}

static void configured_ports(void)
{
	static char *gateway[] = { (char *)"*:80", (char *)"127.0.0.1:81", NULL };
	static char *more[] = { (char *)"5432", (char *)"1/udp", (char *)"65535/tcp", NULL };
	static const char *const open[] = { "tcp . 53",	  "udp . 53", "tcp . 80",
					    "tcp . 5432", "udp . 1",  "tcp . 65535" };

	config_.gateway_http = gateway;
	config_.machine_port = more;
	begin();
	for (size_t i = 0; i < ARRAY_SIZE(open); i++)
		has_part(nft("list set inet ployz0 ports"), open[i], open[i]);
	lacks_part(nft("list set inet ployz0 ports"), ". 81",
		   "a gateway on loopback is not opened");
	world_end();
	config_.gateway_http = config_.machine_port = NULL;
}

static void remote_containers(void)
{
	static const char sources[] = "list map inet ployz0 sources";

	begin();
	start_web(RUNNING);
	log_entry("ployz.v1.intent.member.m2",
		  "{'id':'m2','name':'m2','life_cycle':'active','subnet':'10.101.2.0/24'}");
	log_entry(
		"ployz.v1.facts.m2.shop",
		"{'machine':'m2','namespace':'shop','instances':[{'id':'shop.db.0.d1','namespace':'"
		"shop','service':'db','state':'ready','address':'10.101.2.5'},{'id':'shop.db.1.d1',"
		"'namespace':'shop','service':'db','state':'ready','address':'10.101.3.5'}]}");
	has_part(nft(sources), "10.101.2.5 : goto from-shop",
		 "another machine's container is known");
	lacks_part(nft(sources), "10.101.3.5", "but not outside that machine's subnet");
	lacks_part(log_lines, "cannot decode", "valid entries are not logged");
	log_entry("ployz.v1.facts.m2.shop", "{'instances':7}");
	has_part(log_lines, "cannot decode entry 7 on ployz.v1.facts.m2.shop",
		 "an invalid entry is");
	has_part(nft(sources), "10.101.2.5", "and changes nothing");
	log_entry("ployz.v1.intent.member.m2",
		  "{'id':'m2','name':'m2','life_cycle':'removed','subnet':'10.101.2.0/24'}");
	lacks_part(nft(sources), "10.101.2.5", "a removed machine has no containers");
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d1));
	has_part(nft(sources), "10.101.1.3",
		 "a pre_deploy command is in the tables before it starts");
	engine_die("shop.web.-1.d1", 0);
	pass(2 * SECOND);
	lacks_part(nft(sources), "10.101.1.3", "until it has ended");
	world_end();
}

static struct sockaddr_in address_of(const char *text, int port)
{
	return (struct sockaddr_in){ .sin_family = AF_INET,
				     .sin_port = htons((uint16_t)port),
				     .sin_addr.s_addr = inet_addr(text) };
}

/* Sends a datagram from the first container's address through a rule that logs it. */
static void refusals(void)
{
	const struct sockaddr_in from = address_of("10.101.1.2", 0),
				 to = address_of("10.101.1.1", 9);
	int fd;

	begin();
	if (strstr(log_lines, "cannot log refused packets")) {
		skip("refused packets are logged", "the kernel has no nfnetlink_log");
		world_end();
		return;
	}
	start_web(RUNNING);
	ip("address add 10.101.1.2/32 dev lo");
	change_rules("insert rule inet ployz0 input udp dport 9 goto refuse-machine");
	fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	ok(bind(fd, (const struct sockaddr *)&from, sizeof(from)) == 0 &&
		   sendto(fd, "x", 1, 0, (const struct sockaddr *)&to, sizeof(to)) == 1,
	   "a packet is sent");
	close(fd);
	/* The kernel batches its reports for up to a second. */
	for (int i = 0; i < 10 && !strstr(log_lines, "refused udp"); i++)
		sd_event_run(socket_loop, SECOND);
	has_part(log_lines,
		 "refused udp port 9 to the machine (10.101.1.1) from shop/web (10.101.1.2): "
		 "containers may not",
		 "a refused packet is logged");
	has_part(status_now(), "\"refused\":1", "and counted");
	world_end();
}

static void mesh(void)
{
	static const char user[] = "list chain ip filter DOCKER-USER",
			  forward[] = "list chain ip filter FORWARD";

	config_.wireguard = (char *)"auto";
	config_.wireguard_device = (char *)"mesh0";
	config_.temporary_filter = true;
	begin();
	is_int(agentd->network.mtu, MESH_MTU_DEFAULT,
	       "the default MTU applies without the mesh device");
	start_web(RUNNING "," PORT
			  ",'publish':[{'port':'http','host_port':8080,'address':'0.0.0.0'}]");
	has_part(nft("list set inet ployz0 open-ports"), "tcp . 8080",
		 "other machines may connect to a published port");
	engine.hold = "/networks/";
	ip("link add mesh0 mtu 1300 type veth peer name peer0");
	ok(is_on(FORWARDING("mesh0")), "agentd enables forwarding on the mesh device");
	is_int(agentd->network.mtu, 1300, "it takes the device's MTU");
	ok(pending("/networks/ployz"), "and checks the engine's network");
	ip("link set mesh0 mtu 1280");
	is_int(agentd->network.mtu, 1280, "it follows a change of the MTU");
	change_rules("add table ip filter; add chain ip filter FORWARD");
	is_int((long long)count(nft(forward), "accept"), 2,
	       "FORWARD gets two rules if there is no DOCKER-USER");
	change_rules("add chain ip filter DOCKER-USER");
	has_part(nft(user), "iifname \"mesh0\" oifname \"ployz0\"",
		 "DOCKER-USER gets them when it appears");
	is_int((long long)count(log_lines, "added rules that accept"), 2,
	       "both changes are logged");
	change_rules("flush chain ip filter DOCKER-USER; flush chain ip filter FORWARD");
	is_int((long long)count(nft(user), "accept"), 2, "flushed rules are added again");
	is_int((long long)count(nft(forward), "accept"), 0, "to the first chain only");
	change_rules("add rule ip filter FORWARD accept comment \"ployz: mesh0 to ployz0\"");
	lacks_part(log_lines, "cannot change", "no change has failed");
	world_end();
	lacks_part(nft("list ruleset"), "ployz", "a temporary filter leaves nothing behind");
	config_.wireguard = NULL;
	config_.temporary_filter = false;
}

static void tcp_probe(void)
{
	const struct sockaddr_in at = address_of("10.101.1.2", 8000);
	_cleanup_free_ char *reason = NULL;
	int fd;

	begin();
	ip("address add 10.101.1.2/32 dev lo");
	fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	start_web(PORT ",'ready':{'tcp':{'port':'http'},'interval':'1s','retries':30}");
	is_state(WEB, "starting", "an instance is not ready while its port is closed");
	ok(bind(fd, (const struct sockaddr *)&at, sizeof(at)) == 0 && listen(fd, 64) == 0,
	   "it listens");
	pass(2 * SECOND);
	is_state(WEB, "ready", "then it is ready");
	close(fd);
	pass(10 * SECOND);
	reason = published_field("shop", WEB, "reason");
	is(reason, "\"port 8000: Connection refused\"", "a closed port makes it unready");
	world_end();
}

static void bridge_problems(void)
{
	static const struct {
		const char *fault, *problem, *repair;
	} rows[] = {
		{ "link set ployz0 down", "bridge ployz0 down", "link set ployz0 up" },
		{ "address flush dev ployz0", "bridge ployz0 has lost its address",
		  "address add 10.101.1.1/24 dev ployz0" },
		{ "link delete ployz0",
		  "bridge ployz0 missing: containers have no network; run `systemctl restart "
		  "docker`",
		  NULL },
	};

	begin();
	lacks_part(problems_after(3), "containers", "a healthy network has no problem");
	set_sysctl(FORWARDING("ployz0"), "0");
	has_part(problems_after(2), "IP forwarding off on ployz0",
		 "forwarding is off on the bridge");
	change_rules("add table ip filter; add chain ip filter FORWARD; add rule ip filter FORWARD "
		     "accept");
	has_part(problems_after(2),
		 "IP forwarding off: ", "an engine with rules needs it globally");
	lacks_part(problems_after(0), "off on ployz0", "which is then the only problem");
	set_sysctl(FORWARDING("all"), "1");
	lacks_part(problems_after(2), "forwarding", "forwarding is on again");
	lacks_part(problems_after(0), "flushed", "chains that never had rules are no problem");
	change_rules("flush chain ip filter FORWARD");
	has_part(problems_after(2), "firewall rules of the container engine flushed",
		 "flushed rules are");
	agentd_restart();
	has_part(problems_after(2), "flushed", "also after a restart of agentd");
	engine.away = true;
	pass(SECOND);
	lacks_part(problems_after(1), "flushed", "but not while the engine is stopped");
	engine.away = false;
	pass(SECOND);
	lacks_part(problems_after(2), "flushed", "a restarted engine may use another firewall");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		ip(rows[i].fault);
		lacks_part(problems_after(1), rows[i].problem, "one poll is not enough");
		has_part(problems_after(1), rows[i].problem, rows[i].fault);
		if (!rows[i].repair)
			continue;
		ip(rows[i].repair);
		lacks_part(problems_after(1), "bridge", "  the problem ends with the repair");
	}
	engine.no_network = true;
	problems_after(1);
	is_asked("/networks/create", 0,
		 "without a bridge, the network is inspected every third poll");
	problems_after(1);
	is_asked("/networks/create", 1, "and created again if it was removed");
	world_end();
}

static void podman_bridge(void)
{
	engine.podman = true;
	begin();
	ip("link delete ployz0");
	lacks_part(problems_after(2), "bridge", "Podman needs no bridge without containers");
	start_web(RUNNING);
	has_part(problems_after(2), "run `podman network reload --all`", "but with a running one");
	ask_unlock(&d1);
	engine.hold = "/start";
	engine_die(WEB, 1);
	pass(5 * SECOND);
	ok(pending("/start"), "the container has exited, and its start is slow");
	lacks_part(problems_after(2), "bridge", "a container that is being started needs none yet");
	engine.hold = NULL;
	pass(60 * SECOND);
	has_part(problems_after(2), "bridge ployz0 missing", "but it does after the start");
	engine.hold = WEB "/json";
	agentd_restart();
	lacks_part(problems_after(2), "bridge", "a new agentd first inspects the container");
	engine.hold = NULL;
	pass(60 * SECOND);
	has_part(problems_after(2), "bridge ployz0 missing", "and then reports the bridge");
	world_end();
}

static void access_rules(void)
{
	static const char subnet[] = "{'id':'m2','life_cycle':'active','subnet':'10.101.2.0/24'}";
	struct filter_view view = { 0 };
	static const char facts[] =
		"{\"machine\":\"m2\",\"namespace\":\"blog\",\"instances\":[{\"id\":\"a\","
		"\"namespace\":"
		"\"blog\",\"service\":\"db\",\"state\":\"ready\",\"address\":\"10.101.2.5\"}]}";
	_cleanup_free_ char *owner = NULL, *unknown = NULL;

	begin();
	start_web(RUNNING);
	log_entry("ployz.v1.intent.member.m2", subnet);
	log_entry("ployz.v1.intent.member.m3", "{'id':'m3','life_cycle':'joining'}");
	log_entry("ployz.v1.facts.m2.blog", facts);
	ok(!nft("list set inet ployz0 to-blog"), "another namespace cannot connect");
	log_entry("ployz.v1.intent.namespace.shop",
		  "{'namespace':'shop','services':[{'name':'web','reachable_from':['blog']}]}");
	has_part(nft("list set inet ployz0 to-blog"), "10.101.1.2", "until the head permits it");
	log_entry("ployz.v1.intent.member.m2", "{'id':7}");
	is_logged("member.m2", 1, "an invalid member record is logged");
	filter_view_take(&view, "ployz.v1.facts.m2.blog", facts, strlen(facts));
	owner = filter_owner(agentd, &view, "10.101.2.5");
	unknown = filter_owner(agentd, &view, "10.101.2.6");
	ok(streq(owner, "blog/db") && !unknown, "a refusal can name a remote container");
	filter_view_clear(&view);
	state_replace("filter.nft", NULL);
	log_entry("ployz.v1.intent.namespace.shop", "{'namespace':'shop'}");
	is_logged("filter.nft", 1, "a failure to save the tables is logged");
	world_end();
}

static void mesh_failures(void)
{
	struct nft_ctx *owner;

	config_.wireguard = (char *)"auto";
	config_.isolation = (char *)FILTER_OFF;
	begin();
	is_logged("not isolated", 1, "disabled isolation is logged");
	has_part(nft("list table inet ployz0"), "snat", "the mesh still gets its rule");
	ip("link add mesh0 index 50 type veth peer name peer0");
	ip("link delete mesh0");
	ip("link add mesh0 index 50 type veth peer name peer0");
	ok(is_on(FORWARDING("mesh0")), "a new mesh device with the same index is configured again");
	set_sysctl(FORWARDING("mesh0"), "0");
	ip("link set mesh0 up");
	has_part(problems_after(2), "off on mesh0", "but only once; a later change is a problem");
	owner = nft_ctx_new(NFT_CTX_DEFAULT);
	nft_run_cmd_from_buffer(owner, "table ip filter { flags owner; chain FORWARD { }; }");
	pass(FILTER_FORWARD_USEC + FILTER_RETRY_USEC);
	is_logged("chain ip filter FORWARD", 2,
		  "a refused change of the engine's chain is retried");
	nft_ctx_free(owner);
	change_rules("add table ip filter; add chain ip filter FORWARD");
	free(steal(log_lines));
	agentd_restart();
	pass(SECOND);
	is_logged("chain FORWARD", 0, "existing rules are not added again");
	world_end();
	is_int((long long)count(nft("list chain ip filter FORWARD"), "accept"), 2,
	       "the rules stay when agentd exits");
	config_.wireguard = NULL;
	config_.isolation = (char *)FILTER_CLOSED;
}

static void lose_facts(void)
{
	const struct failure failure = { .code = FAILURE_TIMEOUT, .message = (char *)"no answer" };
	const struct stream_follow *follow = store.follows;

	while (!streq(follow->stream, STREAM_FACTS))
		follow = follow->next;
	follow->ops->lost(&failure, follow->userdata);
}

static void temporary_tables(void)
{
	begin();
	agentd_kill();
	config_.temporary_filter = true;
	agentd_begin();
	fake_settled(agentd->projection);
	start_web(RUNNING);
	has_part(nft("list table inet ployz0"), "owner", "temporary tables replace permanent ones");
	agentd_kill();
	ok(!nft("list table bridge ployz0"), "and end with agentd");
	for (int temporary = 0; temporary <= 1; temporary++) {
		config_.temporary_filter = temporary;
		nft("add table inet ployz0; add table bridge ployz0");
		HOLDS(agentd_new(&daemon_, &config_, &agentd) == 0 && agentd_start(agentd) == 0);
		lose_facts();
		is_int(!!nft("list chain inet ployz0 input"), temporary,
		       "without the store, only temporary tables are loaded from the file");
		if (temporary) {
			pass(SECOND);
			ok(nft("list chain inet ployz0 input"), "they stay until the log is read");
		}
		agentd_kill();
	}
	config_.temporary_filter = false;
	world_end();
}

static void command_without_tables(void)
{
	begin();
	agentd_restart();
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d1));
	is_asked("/start", 0, "no pre_deploy command starts before the tables are up to date");
	has_part(log_lines, "shop/web: failed", "it fails");
	world_end();
}

static void on_links(_unused_ void *userdata)
{
}

/* Lets the first or the second socket fail. */
static void without_descriptors(void)
{
	static const struct filter_events_ops ops = { 0 };
	int lowest = dup(0), before;
	struct rlimit usual;

	close(lowest);
	before = files_open();
	HOLDS(getrlimit(RLIMIT_NOFILE, &usual) == 0);
	for (int spare = 0; spare <= 1; spare++) {
		struct filter_events *events = NULL;
		struct filter_links *links = NULL;
		unsigned group = 1;
		int r[2];

		HOLDS(setrlimit(RLIMIT_NOFILE,
				&(struct rlimit){ (rlim_t)(lowest + spare), usual.rlim_max }) == 0);
		r[0] = filter_links_new(socket_loop, "ployz0", NULL, on_links, NULL, &links);
		r[1] = filter_events_new(socket_loop, "ployz0", &group, &ops, NULL, &events);
		HOLDS(setrlimit(RLIMIT_NOFILE, &usual) == 0);
		ok(r[0] == -EMFILE && r[1] == -EMFILE && !links && !events,
		   "the monitors fail with %d spare descriptors", spare);
		is_int(files_open(), before, "  and close their sockets");
	}
}

static bool keeps_memory;

void daemon_keep_memory(bool keep)
{
	keeps_memory = keep;
}

static void updates(void)
{
	begin();
	pass(FILTER_IDLE_USEC);
	ok(!keeps_memory, "memory is released while the tables do not change");
	filter_touch(agentd->filter);
	pass(0);
	ok(!keeps_memory, "unchanged rules are not installed again");
	ask_start(&d1, "web", 0,
		  RUNNING "," PORT
			  ",'publish':[{'port':'http','host_port':8080,'address':'0.0.0.0'}]");
	pass(FACTS_GATHER_USEC);
	ok(keeps_memory, "memory is kept after a change");
	has_part(nft("list map bridge ployz0 addresses"), MAC,
		 "which is applied after the release too");
	pass(4 * SECOND);
	ask_ref(SUBJECT_AGENT_DRAIN, &d1, WEB);
	pass(SECOND);
	has_part(nft("list set inet ployz0 published"), "8080",
		 "a draining instance keeps its port");
	if (!strstr(log_lines, "nfnetlink_log"))
		has_part(nft("list chain inet ployz0 refuse-machine"), "group 20481",
			 "the nflog group follows from the subnet");
	ip("link set ployz0 address 02:01:02:03:04:06");
	has_part(nft("list chain bridge ployz0 other"), "02:01:02:03:04:06",
		 "a new MAC address of the bridge is followed");
	ask_start(&d1, "web", 1, RUNNING);
	pass(FACTS_GATHER_USEC);
	agentd_kill();
	nft("flush ruleset");
	filter_restore(&config_);
	has_part(nft("list map bridge ployz0 addresses"), "10.101.1.3",
		 "a pending save is made at exit");
	world_end();
}

int main(void)
{
	_cleanup_close_ int netlink =
		socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);

	/* libnftables would end the process. */
	if (netlink < 0 && getenv("SLOWDOWN")) {
		printf("1..0 # SKIP qemu-user has no netlink for the packet filter\n");
		return 0;
	}
	if (unshare(CLONE_NEWNET) < 0 || sd_event_new(&socket_loop) < 0 ||
	    !run_ip("link add test0 type bridge") || !run_ip("link add test1 type veth") ||
	    !nft("add table bridge t; add table inet t")) {
		printf("1..0 # SKIP needs a network namespace with bridge, veth and nftables\n");
		return 0;
	}
	config_.isolation = (char *)FILTER_CLOSED;
	ports();
	removed_tables();
	locked_tables();
	port_of_namespace();
	reboot();
	published_ports();
	configured_ports();
	remote_containers();
	refusals();
	mesh();
	tcp_probe();
	bridge_problems();
	podman_bridge();
	access_rules();
	mesh_failures();
	temporary_tables();
	command_without_tables();
	without_descriptors();
	updates();
	sd_event_unref(socket_loop);
	is_int(files_open(), files_at_start, "no file descriptor is leaked");
	return tap_done();
}
