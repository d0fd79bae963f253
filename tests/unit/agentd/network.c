/* Tests the containers' network: the options that each engine version needs, and the handling of a
 * network that differs from them. */
#include "tests/lib/surroundings.h"

static struct deploy_of d1;

#define NET "com.docker.network."
#define GOOD "'" NET "bridge.name':'ployz0'"
#define SUBNET "'IPAM':{'Config':[{'Subnet':'10.101.1.0/24'}]}"

static struct network_plan plan_for(const char *version, const char *mesh, int mtu)
{
	return (struct network_plan){
		.name = "ployz",
		.bridge = "ployz0",
		.subnet = "10.101.1.0/24",
		.address = "10.101.1.1",
		.machine = "m1",
		.mesh = mesh,
		.mtu = mtu,
		.engine = version,
		.podman = str_starts(version, "podman"),
	};
}

/* Each row is one option of a new network. */
static void created(void)
{
	static const struct {
		const char *engine, *mesh, *key, *value;
	} rows[] = {
		{ "20.10.24", NULL, NET "bridge.name", "ployz0" },
		{ "20.10.24", NULL, NET "driver.mtu", NULL },
		{ "20.10.24", "wg", NET "driver.mtu", "1380" },
		{ "20.10.24", "wg", NET "bridge.enable_ip_masquerade", "true" },
		{ "26.1.5", "wg", NET "bridge.trusted_host_interfaces", NULL },
		{ "27.5.1", "wg", NET "bridge.gateway_mode_ipv4", NULL },
		{ "28.0.4", "wg", NET "bridge.gateway_mode_ipv4", "nat-unprotected" },
		{ "28.1.1", "wg", NET "bridge.trusted_host_interfaces", NULL },
		{ "28.2.2", "wg", NET "bridge.trusted_host_interfaces", "wg" },
		{ "28.5.2+dfsg4", "wg", NET "bridge.gateway_mode_ipv4", NULL },
		{ "29.0.0", "wg", NET "bridge.trusted_host_interfaces", "wg" },
		{ "29.0.0", NULL, NET "bridge.trusted_host_interfaces", NULL },
		{ "podman 4.3.1", "wg", "mtu", "1380" },
		{ "podman 4.3.1", "wg", NET "driver.mtu", NULL },
		{ "podman 4.3.1", NULL, "mtu", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct network_plan plan = plan_for(rows[i].engine, rows[i].mesh, 1380);
		_cleanup_json_ json_t *body = network_body(&plan);
		const json_t *options = json_object_get(body, plan.podman ? "options" : "Options");
		_cleanup_free_ char *name =
			xasprintf("%s %s a mesh: %s", rows[i].engine,
				  rows[i].mesh ? "with" : "without", rows[i].key);

		is(json_string_value(json_object_get(options, rows[i].key)), rows[i].value, name);
	}
}

static void compared(void)
{
	static const struct {
		const char *engine, *mesh, *seen;
		enum network_verdict verdict;
		const char *difference;
	} rows[] = {
		{ "20.10.24", NULL, SUBNET ",'Options':{" GOOD "}", NETWORK_GOOD, NULL },
		{ "20.10.24", "wg", SUBNET ",'Options':{" GOOD "}", NETWORK_LARGE,
		  "mtu 1500 instead of 1420" },
		{ "20.10.24", "wg", SUBNET ",'Options':{" GOOD ",'" NET "driver.mtu':'1420'}",
		  NETWORK_GOOD, NULL },
		{ "20.10.24", "wg", SUBNET ",'Options':{" GOOD ",'" NET "driver.mtu':'1280'}",
		  NETWORK_GOOD, NULL },
		{ "20.10.24", NULL,
		  SUBNET ",'Options':{" GOOD ",'" NET "bridge.enable_ip_masquerade':'false'}",
		  NETWORK_USABLE, "enable_ip_masquerade false instead of true" },
		{ "28.5.2", "wg", SUBNET ",'Options':{" GOOD ",'" NET "driver.mtu':'1420'}",
		  NETWORK_OLD, "trusted_host_interfaces none instead of wg" },
		{ "28.0.1", "wg", SUBNET ",'Options':{" GOOD ",'" NET "driver.mtu':'1420'}",
		  NETWORK_OLD, "gateway_mode_ipv4 nat instead of nat-unprotected" },
		{ "20.10.24", NULL, SUBNET ",'Options':{'" NET "bridge.name':'br1'}", NETWORK_WRONG,
		  "bridge br1 instead of ployz0" },
		{ "20.10.24", NULL, SUBNET, NETWORK_WRONG, "bridge (unnamed) instead of ployz0" },
		{ "20.10.24", "wg",
		  "'IPAM':{'Config':[{'Subnet':'10.9.0.0/16'}]},'Options':{" GOOD "}",
		  NETWORK_WRONG,
		  "subnet 10.9.0.0/16 instead of 10.101.1.0/24, mtu 1500 instead of 1420" },
		{ "20.10.24", NULL, "'Options':{" GOOD "}", NETWORK_WRONG,
		  "subnet none instead of 10.101.1.0/24" },
		{ "podman 4.3.1", "wg", SUBNET ",'Options':{'mtu':'1420'}", NETWORK_GOOD, NULL },
		{ "podman 4.3.1", "wg", SUBNET, NETWORK_LARGE, "mtu 1500 instead of 1420" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct network_plan plan = plan_for(rows[i].engine, rows[i].mesh, 1420);
		_cleanup_free_ char *text = xasprintf("{%s}", rows[i].seen), *difference = NULL;
		_cleanup_json_ json_t *seen = json_of(text);

		is_int(network_compare(&plan, seen, &difference), rows[i].verdict, rows[i].seen);
		is(difference, rows[i].difference, "  and its reason");
	}
}

/* --- agentd's actions */

#define WITHOUT_MASQUERADE \
	SUBNET ",'Options':{" GOOD ",'" NET "bridge.enable_ip_masquerade':'false'}"
#define OURS ",'Labels':{'ployz.machine':'m1'}"

/* The problem of the network, or "". The fake engine has no socket, which is a problem too. */
static const char *reported(void)
{
	static char text[400];
	_cleanup_json_ json_t *problems = problems_found(&agentd_health);

	text[0] = '\0';
	for (size_t i = 0; i < json_array_size(problems); i++) {
		const char *problem = json_string_value(json_array_get(problems, i));

		if (strstr(problem, "network"))
			snprintf(text, sizeof(text), "%s", problem);
	}
	return text;
}

static void unused(void)
{
	static const char *const seen[] = { "{" WITHOUT_MASQUERADE OURS "}",
					    "{'IPAM':{'Config':[]}" OURS "}" };

	for (size_t i = 0; i < ARRAY_SIZE(seen); i++) {
		engine.network = seen[i];
		world_with_deploy(&d1);
		is_asked("DELETE /networks/ployz", 1, "an unused network that differs is removed");
		is_asked("POST /networks/create", 1, "  and created");
		ok(agentd->network.ready, "  then containers can start");
		is(reported(), "", "  and no problem is reported");
		world_end();
	}
}

static void used(void)
{
	static const char network[] = "{" WITHOUT_MASQUERADE OURS "}";

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(2 * SECOND);
	engine.network = network;
	agentd_restart();
	is_asked("DELETE /networks", 0, "a network that a container uses stays");
	ok(str_starts(reported(), "cannot replace the engine's network ployz, which has "
				  "enable_ip_masquerade false "
				  "instead of true: containers use it; "),
	   "  the status has the difference");
	ok(strstr(reported(), "remove all containers"), "  and the next step");
	ok(agentd->network.ready, "  and containers can start");
	pass(2 * NETWORK_RETRY_USEC);
	is_int((long long)count(log_lines, "cannot replace"), 1, "  the log has it once");
	engine_remove(WEB);
	pass(2 * NETWORK_RETRY_USEC);
	is_asked("DELETE /networks", 1, "  after the last container it is replaced");
	is(reported(), "", "  which ends the problem");
	world_end();
}

static void strange(void)
{
	engine.network = "{" WITHOUT_MASQUERADE "}";
	world_with_deploy(&d1);
	is_asked("DELETE /networks", 0, "a network of another program is never removed");
	ok(strstr(reported(), "docker network rm ployz"), "  the next step: %s", reported());
	ok(agentd->network.ready, "  containers can start on it");
	world_end();
	engine.network = "{'IPAM':{'Config':[{'Subnet':'10.9.0.0/16'}]}}";
	world_with_deploy(&d1);
	ok(!agentd->network.ready, "  unless its subnet is another one");
	ok(strstr(reported(), "subnet 10.9.0.0/16 instead of 10.101.1.0/24") &&
		   strstr(reported(), "docker network rm ployz"),
	   "  the reason and the next step: %s", reported());
	engine.no_network = true;
	pass(2 * NETWORK_RETRY_USEC);
	ok(agentd->network.ready, "  once it is removed, agentd creates its own");
	world_end();
}

int main(void)
{
	created();
	compared();
	unused();
	used();
	strange();
	return surroundings_done();
}
