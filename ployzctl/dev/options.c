/* Validates the options that `ployzctl dev` passes on to the daemons. */
#include <ctype.h>
#include <net/if.h>

#include "lib/base/address.h"
#include "ployzctl/dev/dev.h"

static bool is_pool(const char *text)
{
	struct subnet_pool pool;

	return subnet_pool_parse(text, &pool) == 0;
}

static bool is_network(const char *text)
{
	for (const char *p = text; *p; p++)
		if (!isalnum((unsigned char)*p) && (p == text || !strchr("_.-", *p)))
			return false;
	return *text != '\0';
}

static bool is_link(const char *text)
{
	return is_network(text) && strlen(text) < IFNAMSIZ;
}

static bool is_wireguard(const char *text)
{
	return streq(text, "auto") || streq(text, "kernel") || streq(text, "userspace") ||
	       streq(text, "none");
}

static bool is_host(const char *text)
{
	_cleanup_free_ char *with_port = xasprintf("%s:1", text);
	struct address address;

	return streq(text, "*") || address_parse(with_port, 1, &address) == 0;
}

static int refuse(const char *option, const char *value, const char *wanted,
		  struct failure *failure)
{
	return failure_set(failure, FAILURE_INVALID, "run `ployzctl dev --help`",
			   "cannot use --%s '%s': it must be %s", option, value, wanted);
}

int dev_check_options(const struct dev_config *config, struct failure *failure)
{
	const struct {
		const char *option, *value;
		bool (*valid)(const char *text);
		const char *wanted;
	} rows[] = {
		{ "subnet", config->subnet, is_pool, SUBNET_FORMS },
		{ "bridge", config->bridge, is_link,
		  "a name of 1 to 15 letters, digits, '_', '.' or '-'" },
		{ "network", config->network, is_network,
		  "a name made of letters, digits, '_', '.' or '-'" },
		{ "wireguard", config->wireguard, is_wireguard, "auto, kernel, userspace or none" },
		{ "gateway-address", config->gateway_address, is_host,
		  "*, an IPv4 address, or an IPv6 address in brackets" },
	};
	struct subnet_pool pool;
	struct address address;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (!rows[i].valid(rows[i].value))
			return refuse(rows[i].option, rows[i].value, rows[i].wanted, failure);
	if (config->gateway_ipv6 && ip_family(config->gateway_ipv6) != AF_INET6)
		return refuse("gateway-ipv6", config->gateway_ipv6, "an IPv6 address", failure);
	for (char **to = config->forward; to && *to; to++)
		if (!streq(*to, "none") && address_parse(*to, 53, &address) < 0)
			return refuse("forward", *to, "ADDRESS, ADDRESS:PORT or none", failure);
	if (config->machines > 1 && subnet_pool_parse(config->subnet, &pool) == 0 &&
	    pool.third >= 0)
		return refuse("subnet", config->subnet, "a /16 when there are several machines",
			      failure);
	return 0;
}
