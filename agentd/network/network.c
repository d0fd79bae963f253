/* Network: creates the containers' bridge with the subnet from this machine's member record, and
 * assigns addresses to containers. */
#include "agentd/network/network.h"
#include "agentd/agentd.h"

#include <arpa/inet.h>
#include <ifaddrs.h>

#include "lib/base/address.h"

char *network_bridge_address(const char *subnet)
{
	struct prefix prefix;

	if (prefix_parse(subnet, &prefix) < 0 || prefix.family != AF_INET || prefix.bits != 24)
		return NULL;
	return ipv4_format(prefix_ipv4(&prefix) + 1);
}

static void on_retry(void *userdata)
{
	network_ensure(userdata);
}

void network_new(struct agentd *agentd, void (*on_ready)(struct agentd *agentd))
{
	agentd->network.on_ready = on_ready;
	agentd->network.mtu = MESH_MTU_DEFAULT;
	agentd->network.agentd = agentd;
	agentd->network.error =
		xstrdup("no member record of this machine has been read from the store yet");
	agentd->network.retry = timer_new(agentd->daemon->loop, on_retry, &agentd->network);
}

void network_free(struct network *network)
{
	map_clear(&network->commands, NULL);
	pairs_free(&network->macs);
	engine_cancel(network->request);
	timer_free(network->retry);
	failure_clear(&network->difference);
	free(network->differs);
	free(network->subnet);
	free(network->address);
	free(network->overlay);
	free(network->error);
	free(network->step);
}

static void _printf_(3, 4)
	set_error(struct network *network, const char *step, const char *format, ...)
{
	_cleanup_free_ char *old = steal(network->error), *reason = NULL;
	va_list args;

	va_start(args, format);
	reason = xvasprintf(format, args);
	va_end(args);
	network->ready = false;
	network->checked = true;
	network->error = next_append(reason, step);
	free(network->step);
	network->step = xstrdup(step);
	if (!streq(old, network->error))
		log_warning("cannot start containers: %s", network->error);
}

static bool is_harmless(const struct network *network)
{
	return network->verdict <= NETWORK_LARGE ||
	       (network->verdict == NETWORK_OLD && forward_reaches_engine());
}

static void is_ready(struct network *network)
{
	free(steal(network->error));
	if (is_harmless(network))
		failure_clear(&network->difference);
	if (!network->ready && !network->differs)
		log_info("containers' network %s: bridge %s, subnet %s",
			 network->agentd->config->network, network->agentd->config->bridge,
			 network->subnet);
	network->ready = true;
	network->on_ready(network->agentd);
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct network *network = userdata;

	network->request = NULL;
	if (answer->error < 0)
		return;
	free(steal(network->differs));
	network->verdict = NETWORK_GOOD;
	if (engine_ok(answer))
		is_ready(network);
	else
		set_error(network, NULL,
			  "the engine cannot create the network %s (%s, bridge %s): %s",
			  network->agentd->config->network, network->subnet,
			  network->agentd->config->bridge, answer->message);
}

/* Returns the name of another interface with the bridge's address, or NULL; owned by the caller.
 * Such an interface, perhaps left behind by an engine, would receive the containers' packets. */
static char *other_link(const struct network *network)
{
	struct ifaddrs *all = NULL;
	char *other = NULL, text[INET_ADDRSTRLEN];

	if (getifaddrs(&all) < 0)
		return NULL;
	for (const struct ifaddrs *i = all; i && !other; i = i->ifa_next) {
		const struct sockaddr_in *in =
			(const struct sockaddr_in *)(const void *)i->ifa_addr;

		if (in && in->sin_family == AF_INET &&
		    inet_ntop(AF_INET, &in->sin_addr, text, sizeof(text)) &&
		    streq(text, network->address) &&
		    !streq(i->ifa_name, network->agentd->config->bridge))
			other = xstrdup(i->ifa_name);
	}
	freeifaddrs(all);
	return other;
}

/* The plan borrows from the configuration and from the engine's state. */
static struct network_plan plan_of(const struct network *network)
{
	const struct agentd *agentd = network->agentd;
	const struct agentd_config *config = agentd->config;

	return (struct network_plan){
		.name = config->network,
		.bridge = config->bridge,
		.subnet = network->subnet,
		.address = network->address,
		.machine = config->daemon.machine,
		.mesh = agentd_mesh(config),
		.mtu = network->mtu,
		.engine = agentd->engine->version,
		.podman = agentd->engine->podman,
	};
}

static void create(struct network *network)
{
	const struct agentd_config *config = network->agentd->config;
	const struct network_plan plan = plan_of(network);
	_cleanup_free_ char *other = other_link(network);
	_cleanup_json_ json_t *body = network_body(&plan);

	if (other) {
		_cleanup_free_ char *step =
			xasprintf("if the link is unused, remove it with `ip link del %s`", other);

		set_error(network, step,
			  "link %s has address %s, which the containers' network %s needs", other,
			  network->address, config->network);
		return;
	}
	engine_ask(network->agentd->engine, "POST",
		   plan.podman ? "/libpod/networks/create" : "/networks/create", body, ENGINE_USEC,
		   on_created, network, &network->request);
}

/* --- a network that differs from the plan */

/* Keeps the network and checks it again later. Containers can start if subnet and bridge match. */
static void keep(struct network *network, const char *reason, const char *hint)
{
	const char *name = network->agentd->config->network;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (is_harmless(network)) {
		is_ready(network);
		return;
	}
	failure_set(&failure, FAILURE_REFUSED, hint,
		    "cannot replace the engine's network %s, which has %s: %s", name,
		    network->differs, reason);
	timer_arm(network->retry, NETWORK_RETRY_USEC);
	if (network->verdict == NETWORK_WRONG) {
		set_error(network, hint, "%s", failure.message);
		return;
	}
	if (!streq(failure.message, network->difference.message))
		log_warning("%s; %s", failure.message, hint);
	failure_clear(&network->difference);
	failure_move(&network->difference, &failure);
	is_ready(network);
}

static void on_deleted(const struct engine_answer *answer, void *userdata)
{
	struct network *network = userdata;

	network->request = NULL;
	if (answer->error < 0)
		return;
	if (!engine_ok(answer)) {
		keep(network, answer->message, "retrying in 30 s");
		return;
	}
	log_notice("replacing the engine's network %s, which had %s",
		   network->agentd->config->network, network->differs);
	create(network);
}

/* Stopped containers count as users: they cannot start without the network. */
static void on_users(const struct engine_answer *answer, void *userdata)
{
	struct network *network = userdata;
	struct engine *engine = network->agentd->engine;
	_cleanup_free_ char *path = xasprintf("/networks/%s", network->agentd->config->network);

	network->request = NULL;
	if (answer->error < 0)
		return;
	if (!engine_ok(answer))
		keep(network, answer->message, "retrying in 30 s");
	else if (json_array_size(answer->json) || engine->creating)
		keep(network, "containers use it",
		     "remove all containers from this machine with `ployzctl machine drain MACHINE "
		     "--all`, so that agentd can replace the "
		     "network");
	else
		engine_ask(engine, "DELETE", path, NULL, ENGINE_USEC, on_deleted, network,
			   &network->request);
}

/* Replaces a network that agentd created, if no container uses it. No container is created during
 * the check and the replacement. */
static void replace(struct network *network, const json_t *seen)
{
	const char *name = network->agentd->config->network;
	_cleanup_free_ char *filters = xasprintf("{\"network\":[\"%s\"]}", name);
	_cleanup_free_ char *escaped = http_escape(filters, NULL);
	_cleanup_free_ char *path = xasprintf("/containers/json?all=1&filters=%s", escaped);
	_cleanup_free_ char *hint =
		xasprintf("remove the network with `%s network rm %s`",
			  network->agentd->engine->podman ? "podman" : "docker", name);

	if (!json_object_get(json_object_get(seen, "Labels"), NETWORK_LABEL)) {
		keep(network, "it was created by another program", hint);
		return;
	}
	network->ready = false;
	engine_ask(network->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_users, network,
		   &network->request);
}

static void on_seen(const struct engine_answer *answer, void *userdata)
{
	struct network *network = userdata;
	const struct network_plan plan = plan_of(network);

	network->request = NULL;
	if (answer->error < 0)
		return;
	free(steal(network->differs));
	network->verdict = NETWORK_GOOD;
	if (answer->status == 404)
		create(network);
	else if (!engine_ok(answer))
		set_error(network, NULL, "the engine cannot inspect network %s: %s",
			  network->agentd->config->network, answer->message);
	else
		network->verdict = network_compare(&plan, answer->json, &network->differs);
	if (network->verdict != NETWORK_GOOD)
		replace(network, answer->json);
	else if (engine_ok(answer))
		is_ready(network);
}

bool network_is_unchanged(const struct network *network, const json_t *seen)
{
	const struct network_plan plan = plan_of(network);
	_cleanup_free_ char *differs = NULL;
	bool usable = network_compare(&plan, seen, &differs) != NETWORK_WRONG;

	return usable == network->ready && streq(differs, network->differs);
}

void network_ensure(struct network *network)
{
	_cleanup_free_ char *path = NULL;

	if (!network->started || !network->subnet || !network->agentd->engine->up ||
	    network->request)
		return;
	path = xasprintf("/networks/%s", network->agentd->config->network);
	engine_ask(network->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_seen, network,
		   &network->request);
}

const char network_full[] = "all 253 addresses of this machine's network are in use";

struct visit {
	network_address_fn fn;
	void *userdata;
};

static void visit_fact(struct instance *fact, void *userdata)
{
	const struct visit *visit = userdata;

	if (fact->state != INSTANCE_GONE)
		visit->fn(fact->ns, fact->service, fact->address, visit->userdata);
}

void network_each_address(const struct network *network, network_address_fn fn, void *userdata)
{
	facts_each(network->agentd->facts, visit_fact, &(struct visit){ fn, userdata });
	for (struct map_item *i = NULL; (i = map_next(&network->commands, i));) {
		const struct agent_run *order = i->value;

		fn(order->command.ns, order->service->name, i->key, userdata);
	}
}

struct taken {
	struct address_use use;
	const char *bridge;
};

static void take(_unused_ const char *ns, _unused_ const char *service, const char *address,
		 void *userdata)
{
	struct taken *taken = userdata;

	address_take(&taken->use, taken->bridge, address);
}

char *network_assign_address(struct network *network)
{
	struct taken taken = { .bridge = network->address };

	network_each_address(network, take, &taken);
	return address_choose(&taken.use, network->address, &network->last);
}

void network_set_member(struct network *network, const struct member *member)
{
	_cleanup_free_ char *address =
		member->subnet ? network_bridge_address(member->subnet) : NULL;

	free(network->overlay);
	network->overlay = xstrdup(member->overlay);
	if (!address) {
		set_error(network, NULL,
			  "this machine's member record has no subnet of the "
			  "form a.b.c.0/24 (found: %s)",
			  member->subnet ? member->subnet : "none");
	} else if (!streq(member->subnet, network->subnet)) {
		network->ready = false;
		free(network->subnet);
		free(network->address);
		network->subnet = xstrdup(member->subnet);
		network->address = steal(address);
		network_ensure(network);
	}
}

void network_start(struct network *network)
{
	if (!network->started) {
		network->started = true;
		network_ensure(network);
	}
	if (!network->subnet)
		log_info("%s; waiting for the record", network->error);
}
