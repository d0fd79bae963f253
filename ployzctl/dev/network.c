/* Keeps `ployzctl dev` from taking the bridge, network or subnet of another cluster. */
#include <net/if.h>

#include "ployzctl/dev/dev.h"

#define OPTION_BRIDGE "com.docker.network.bridge.name"

static const char *text_of(const json_t *network, const char *section, const char *key)
{
	return json_string_value(json_object_get(json_object_get(network, section), key));
}

static int refuse(const char *option, const char *value, const char *owner, const char *removal,
		  struct failure *failure)
{
	_cleanup_free_ char *hint = removal ? xasprintf("specify a different --%s, or run `%s` if "
							"the existing one is unused",
							option, removal)
					    : xasprintf("specify a different --%s", option);

	return failure_set(failure, FAILURE_FAILED, hint, "cannot use %s %s: it belongs to %s",
			   option, value, owner);
}

/* Reserves the names, because another `dev` that is still starting may not have created its network
 * in the engine yet. */
static int reserve(struct dev *dev, struct failure *failure)
{
	static const char other[] = "another `ployzctl dev`";
	const struct dev_config *config = &dev->config;
	_cleanup_free_ char *network = xasprintf("%s %s", dev->engine, config->network);
	struct subnet_pool pool;

	if (!dev_reserve(dev, "bridge", config->bridge))
		return refuse("bridge", config->bridge, other, NULL, failure);
	if (!dev_reserve(dev, "network", network))
		return refuse("network", config->network, other, NULL, failure);
	if (subnet_pool_parse(config->subnet, &pool) == 0 && pool.third >= 0 &&
	    !dev_reserve(dev, "subnet", config->subnet))
		return refuse("subnet", config->subnet, other, NULL, failure);
	return 0;
}

static int check_network(const struct dev *dev, const json_t *network, struct failure *failure)
{
	const struct dev_config *config = &dev->config;
	const char *name = json_string_value(json_object_get(network, "Name"));
	const char *machine = text_of(network, "Labels", "ployz.machine");
	const char *owner = machine ? "another cluster" : "another program";
	const json_t *pool =
		json_array_get(json_object_get(json_object_get(network, "IPAM"), "Config"), 0);
	_cleanup_free_ char *removal = NULL;

	if (!name || (machine && streq(machine, dev->machine)))
		return 0;
	removal = xasprintf("docker network rm %s", name);
	if (streq(name, config->network))
		return refuse("network", name, owner, removal, failure);
	if (streq(text_of(network, "Options", OPTION_BRIDGE), config->bridge))
		return refuse("bridge", config->bridge, owner, removal, failure);
	if (streq(json_string_value(json_object_get(pool, "Subnet")), config->subnet))
		return refuse("subnet", config->subnet, owner, removal, failure);
	return 0;
}

int dev_check_network(struct dev *dev, struct failure *failure)
{
	const char *bridge = dev->config.bridge;
	_cleanup_free_ char *removal = xasprintf("ip link del %s", bridge);
	int r = reserve(dev, failure);

	for (size_t i = 0; r >= 0 && i < json_array_size(dev->networks); i++)
		r = check_network(dev, json_array_get(dev->networks, i), failure);
	/* A new machine has not created a bridge yet, so an existing one belongs to another
	 * program. */
	if (r >= 0 && !dev->machine && if_nametoindex(bridge))
		return refuse("bridge", bridge, "another program", removal, failure);
	return r;
}
