/* dnsd: options, startup and shutdown. */
#include "dnsd/dnsd.h"

#include <sodium.h>

#define SUMMARY "resolver for ployz.internal, and forwarder for all other names"

static const struct config_row rows[] = {
	DAEMON_ROWS(struct dnsd_config, daemon, "dnsd"),
	{ "dns-listen", CONFIG_STRV, offsetof(struct dnsd_config, listen), NULL, "ADDRESS:PORT",
	  "address to listen on in addition to port 53 of the containers' bridge\n"
	  "It may be given several times, and must not be a wildcard address. The default port "
	  "is 53. dnsd exits if it cannot bind the address.",
	  0, 0 },
	{ "forward", CONFIG_STRV, offsetof(struct dnsd_config, forward), NULL, "ADDRESS:PORT",
	  "resolver for other names, or `none`; the default is read from /etc/resolv.conf\n"
	  "It may be given up to 16 times. A link-local address needs its interface, as in "
	  "`fe80::1%eth0`. With `none`, other names are refused. Changes of /etc/resolv.conf "
	  "apply within a second.",
	  0, 0 },
	CONFIG_END,
};

static void config_freep(struct dnsd_config *config)
{
	config_clear(rows, config);
}

static int check_values(const void *values)
{
	const struct dnsd_config *config = values;
	_cleanup_free_ struct address *upstreams = NULL;
	struct address address;
	size_t count = 0;

	for (char **text = config->listen; text && *text; text++)
		if (listen_parse(*text, &address) < 0)
			return -EINVAL;
	return resolvers_configured(config, &upstreams, &count);
}

struct dnsd *dnsd_new(struct daemon *daemon, const struct dnsd_config *config)
{
	struct dnsd *dnsd = xcalloc(1, sizeof(*dnsd));

	dnsd->config = config;
	dnsd->daemon = daemon;
	dnsd->loop = daemon->loop;
	dnsd->machine = config->daemon.machine;
	dnsd->started = time_now_usec();
	dnsd->zone = zone_new();
	dnsd->zone->self = dnsd->machine;
	TAILQ_INIT(&dnsd->connections);
	TAILQ_INIT(&dnsd->deferred);
	dnsd->batch = udp_batch_new();
	dnsd->memo = memo_new();
	dnsd->next_id = 1;
	randombytes_buf(dnsd->random, sizeof(dnsd->random));
	return dnsd;
}

void dnsd_free(struct dnsd *dnsd)
{
	if (!dnsd)
		return;
	dnsd_unfollow(dnsd);
	confirmation_free(dnsd);
	defer_free(dnsd);
	upstream_free(dnsd);
	tcp_free(dnsd);
	listen_free(dnsd);
	map_clear(&dnsd->shares, free);
	map_clear(&dnsd->withheld, free);
	zone_free(dnsd->zone);
	free(dnsd->resolv_conf);
	free(dnsd->batch);
	memo_free(dnsd->memo);
	free(dnsd);
}

int dnsd_start(struct dnsd *dnsd)
{
	int r = listen_start(dnsd, &query_listen_ops);

	if (r >= 0)
		r = upstream_start(dnsd, query_answered);
	if (r >= 0)
		r = confirmation_start(dnsd);
	if (r >= 0)
		listen_bridge(dnsd);
	return r;
}

int dnsd_connect(struct dnsd *dnsd)
{
	int r;

	dnsd->bus = dnsd->daemon->bus;
	r = dnsd_follow(dnsd);
	return r < 0 ? r : dnsd_serve(dnsd);
}

static int without_bus(void *userdata)
{
	return confirmation_serve_stored(userdata, "the local bus does not answer");
}

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct dnsd_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(dnsd_freep) struct dnsd *dnsd = NULL;
	int r;

	r = daemon_new("dnsd", SUMMARY, rows, check_values, &config, argc, argv, &daemon);
	if (r <= 0)
		return r;
	dnsd = dnsd_new(daemon, &config);
	r = dnsd_start(dnsd);
	if (r < 0)
		return r;
	daemon->without_bus = without_bus;
	daemon->without_bus_userdata = dnsd;
	r = daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	r = dnsd_connect(dnsd);
	if (r < 0)
		return r;
	return daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	return run(argc, argv) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
