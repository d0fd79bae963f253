/* placerd: options, startup and shutdown. */
#include "placerd/placerd.h"

#define SUMMARY "chooses a machine for each slot, using live probes"

static const struct config_row rows[] = {
	DAEMON_ROWS(struct placerd_config, daemon, "placerd"),
	{ "proc", CONFIG_STRING, offsetof(struct placerd_config, proc), "/proc", "DIR",
	  "mount point of procfs, from which memory, load and ports are read", 0, 0 },
	{ "gateway-http", CONFIG_STRV, offsetof(struct placerd_config, gateway_http), "*:80",
	  "ADDRESS:PORT",
	  "address on which the gateway listens for HTTP; may be given several times", 0, 0 },
	{ "gateway-https", CONFIG_STRV, offsetof(struct placerd_config, gateway_https), NULL,
	  "ADDRESS:PORT", "the same for HTTPS, while a route has TLS", 0, 0 },
	{ "gateway-fallback-https", CONFIG_STRING,
	  offsetof(struct placerd_config, gateway_fallback_https), NULL, "ADDRESS:PORT",
	  "if set, the gateway listens for HTTPS also without such a route", 0, 0 },
	{ "gateway-address", CONFIG_STRING, offsetof(struct placerd_config, gateway_address), "*",
	  "ADDRESS", "address on which the gateway listens for tcp routes", 0, 0 },
	CONFIG_END,
};

static void config_freep(struct placerd_config *config)
{
	config_clear(rows, config);
}

struct placerd *placerd_new(struct daemon *daemon, const struct placerd_config *config)
{
	struct placerd *placerd = xcalloc(1, sizeof(*placerd));

	placerd->daemon = daemon;
	placerd->config = config;
	return placerd;
}

int placerd_start(struct placerd *placerd)
{
	daemon_status(placerd->daemon, "waiting for requests");
	return placerd_serve(placerd);
}

void placerd_free(struct placerd *placerd)
{
	if (!placerd)
		return;
	while (!LIST_EMPTY(&placerd->gatherings))
		gather_drop(LIST_FIRST(&placerd->gatherings));
	while (!LIST_EMPTY(&placerd->assessments))
		assessment_drop(LIST_FIRST(&placerd->assessments));
	while (!LIST_EMPTY(&placerd->searches))
		needs_drop(LIST_FIRST(&placerd->searches));
	sizes_clear(placerd);
	while (!LIST_EMPTY(&placerd->probings))
		probe_drop(LIST_FIRST(&placerd->probings));
	snapshot_free(placerd->last);
	preview_drop(placerd);
	free(placerd);
}

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct placerd_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(placerd_freep) struct placerd *placerd = NULL;
	int r;

	r = daemon_new("placerd", SUMMARY, rows, NULL, &config, argc, argv, &daemon);
	if (r <= 0)
		return r;
	r = daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	placerd = placerd_new(daemon, &config);
	r = placerd_start(placerd);
	if (r < 0)
		return r;
	return daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	return run(argc, argv) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
