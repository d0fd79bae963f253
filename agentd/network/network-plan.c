/* Network plan (pure): describes the network that the containers need, and compares the existing
 * network against that plan. */
#include "agentd/network/network.h"

#include <stdio.h>

#define OPTION "com.docker.network."
#define OPTION_BRIDGE OPTION "bridge.name"
#define OPTION_MTU OPTION "driver.mtu"
#define OPTION_MASQUERADE OPTION "bridge.enable_ip_masquerade"
#define OPTION_MODE OPTION "bridge.gateway_mode_ipv4"
#define OPTION_TRUSTED OPTION "bridge.trusted_host_interfaces"
#define PODMAN_MTU "mtu"

/* The value that applies when a network does not set the option. */
static const struct {
	const char *key, *value;
} initial[] = {
	{ OPTION_BRIDGE, "(unnamed)" }, { OPTION_MTU, "1500" }, { PODMAN_MTU, "1500" },
	{ OPTION_MASQUERADE, "true" },	{ OPTION_MODE, "nat" }, { OPTION_TRUSTED, "none" },
};

static void set_option(json_t *options, const char *key, const char *value)
{
	json_object_set_new(options, key, json_string(value));
}

static void set_mtu(const struct network_plan *plan, json_t *options)
{
	_cleanup_free_ char *mtu = xasprintf("%d", plan->mtu);

	if (plan->mesh)
		set_option(options, plan->podman ? PODMAN_MTU : OPTION_MTU, mtu);
}

/* Docker 28 and newer drop packets to a container unless they arrive on its bridge. Since 28.2 a
 * network can list trusted interfaces; earlier versions need the mode `nat-unprotected`. The mode
 * `routed` also accepts such packets, but publishes no ports on the machine. */
static void set_trusted(const struct network_plan *plan, json_t *options)
{
	unsigned major = 0, minor = 0;

	sscanf(plan->engine, "%u.%u", &major, &minor);
	if (!plan->mesh || major < 28)
		return;
	if (major == 28 && minor < 2)
		set_option(options, OPTION_MODE, "nat-unprotected");
	else
		set_option(options, OPTION_TRUSTED, plan->mesh);
}

static json_t *options_of(const struct network_plan *plan)
{
	json_t *options = json_object();

	set_mtu(plan, options);
	if (plan->podman)
		return options;
	set_option(options, OPTION_BRIDGE, plan->bridge);
	set_option(options, OPTION_MASQUERADE, "true");
	set_trusted(plan, options);
	return options;
}

static json_t *docker_body(const struct network_plan *plan)
{
	return json_pack("{s:s, s:s, s:b, s:{s:s, s:[{s:s, s:s}]}, s:o, s:{s:s}}", "Name",
			 plan->name, "Driver", "bridge", "CheckDuplicate", 1, "IPAM", "Driver",
			 "default", "Config", "Subnet", plan->subnet, "Gateway", plan->address,
			 "Options", options_of(plan), "Labels", NETWORK_LABEL, plan->machine);
}

/* Uses Podman's native API, because the Docker API cannot disable Podman's resolver. That resolver
 * would occupy port 53 on the bridge, which dnsd needs. If the resolver is enabled but not
 * installed, Podman 5.4 fails to restart containers. */
static json_t *podman_body(const struct network_plan *plan)
{
	return json_pack("{s:s, s:s, s:s, s:b, s:[{s:s, s:s}], s:o, s:{s:s}}", "name", plan->name,
			 "driver", "bridge", "network_interface", plan->bridge, "dns_enabled", 0,
			 "subnets", "subnet", plan->subnet, "gateway", plan->address, "options",
			 options_of(plan), "labels", NETWORK_LABEL, plan->machine);
}

json_t *network_body(const struct network_plan *plan)
{
	return plan->podman ? podman_body(plan) : docker_body(plan);
}

/* --- differences */

static const char *value_of(const json_t *options, const char *key)
{
	const char *value = json_string_value(json_object_get(options, key));

	for (size_t i = 0; !value && i < ARRAY_SIZE(initial); i++)
		if (streq(initial[i].key, key))
			value = initial[i].value;
	return value;
}

static bool is_mtu(const char *key)
{
	return streq(key, OPTION_MTU) || streq(key, PODMAN_MTU);
}

static enum network_verdict verdict_of(const char *key)
{
	if (streq(key, OPTION_BRIDGE))
		return NETWORK_WRONG;
	if (streq(key, OPTION_MODE) || streq(key, OPTION_TRUSTED))
		return NETWORK_OLD;
	return is_mtu(key) ? NETWORK_LARGE : NETWORK_USABLE;
}

/* A smaller MTU is acceptable too. */
static bool suits(const char *key, const char *value, const char *wanted)
{
	int64_t is = 0, most = 0;

	if (!is_mtu(key))
		return streq(value, wanted);
	return int_parse(value, 0, INT32_MAX, &is) == 0 &&
	       int_parse(wanted, 0, INT32_MAX, &most) == 0 && is <= most;
}

static void add_difference(struct strbuf *text, const char *key, const char *value,
			   const char *wanted)
{
	const char *dot = strrchr(key, '.');

	strbuf_printf(text, "%s%s %s instead of %s", text->size ? ", " : "", dot ? dot + 1 : key,
		      value, wanted);
}

enum network_verdict network_compare(const struct network_plan *plan, const json_t *seen,
				     char **ret_difference)
{
	const json_t *pool =
		json_array_get(json_object_get(json_object_get(seen, "IPAM"), "Config"), 0);
	const char *subnet = json_string_value(json_object_get(pool, "Subnet")), *key;
	const json_t *options = json_object_get(seen, "Options");
	_cleanup_json_ json_t *wanted = options_of(plan);
	enum network_verdict verdict = NETWORK_GOOD;
	struct strbuf text = STRBUF_INIT;
	json_t *value;

	if (!streq(subnet, plan->subnet)) {
		verdict = NETWORK_WRONG;
		add_difference(&text, "subnet", subnet ? subnet : "none", plan->subnet);
	}
	json_object_foreach (wanted, key, value) {
		const char *is = value_of(options, key);

		if (suits(key, is, json_string_value(value)))
			continue;
		verdict = MAX2(verdict, verdict_of(key));
		add_difference(&text, streq(key, OPTION_BRIDGE) ? "bridge" : key, is,
			       json_string_value(value));
	}
	*ret_difference = text.size ? strbuf_steal(&text) : NULL;
	return verdict;
}
