/* Address watch: gives the packet filter the MAC addresses that the engine has chosen itself.
 * Docker 28 gives a random one to a container that Docker 20.10 has created, at each start. */
#include "agentd/watch/watch.h"
#include "agentd/agentd.h"

#define API_DOCKER_28 48

struct pairs address_watch_read(const json_t *list, const char *network)
{
	struct pairs macs = { NULL, 0 };
	const json_t *item = NULL;
	size_t i = 0;

	json_array_foreach (list, i, item) {
		const char *address = NULL, *mac = NULL;
		_cleanup_free_ char *usual = NULL;

		if (json_unpack((json_t *)item, "{s:{s:{s:{s:s, s:s}}}}", "NetworkSettings",
				"Networks", network, "IPAddress", &address, "MacAddress",
				&mac) < 0 ||
		    !instance_address_valid(address))
			continue;
		usual = address_mac(address);
		if (*mac && !streq(mac, usual))
			pairs_add(&macs, address, mac);
	}
	return macs;
}

static void on_listed(const struct engine_answer *answer, void *userdata)
{
	struct agentd *agentd = userdata;

	agentd->address_watch.request = NULL;
	if (!engine_ok(answer))
		return;
	pairs_free(&agentd->network.macs);
	agentd->network.macs = address_watch_read(answer->json, agentd->config->network);
	filter_touch(agentd->filter);
}

static bool lacks_port(const struct agentd *agentd, const char *address)
{
	const char *chosen = pairs_get(&agentd->network.macs, address);
	_cleanup_free_ char *usual = address_mac(address);

	return filter_lacks_mac(agentd->filter, chosen ?: usual);
}

void address_watch_poll(struct agentd *agentd)
{
	struct engine *engine = agentd->engine;
	struct engine_request **request = &agentd->address_watch.request;

	if (!engine->up || engine->podman || engine->api.newest < API_DOCKER_28)
		return;
	for (struct map_item *i = NULL; !*request && (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		if (bridge_watch_expects(agentd, control) &&
		    lacks_port(agentd, control->fact->address))
			engine_ask(engine, "GET", "/containers/json", NULL, ENGINE_USEC, on_listed,
				   agentd, request);
	}
}

void address_watch_clear(struct address_watch *watch)
{
	engine_cancel(steal(watch->request));
}
