/* Options, start-up and shutdown of leased. */
#include "leased/leased.h"
#include "leased/record-table.h"

#include <stdlib.h>

#define SUMMARY "executes deploys under a lease and commits them"

static const struct config_row rows[] = {
	DAEMON_ROWS(struct leased_config, daemon, "leased"),
	CONFIG_END,
};

struct leased *leased_new(struct daemon *daemon, const struct leased_config *config)
{
	struct leased *leased = xcalloc(1, sizeof(*leased));

	leased->daemon = daemon;
	leased->config = config;
	leased->machine = config->daemon.machine;
	leased->incarnation = id_new();
	LIST_INIT(&leased->executions);
	LIST_INIT(&leased->attachings);
	LIST_INIT(&leased->breakings);
	LIST_INIT(&leased->policies);
	return leased;
}

int leased_start(struct leased *leased)
{
	int r = failpoint_start(leased);

	leased->reattachment = reattachment_new(leased->daemon);
	if (r >= 0)
		r = leased_follow(leased);
	return r < 0 ? r : leased_serve(leased);
}

void leased_free(struct leased *leased)
{
	if (!leased)
		return;
	while (!LIST_EMPTY(&leased->executions))
		execution_free(LIST_FIRST(&leased->executions));
	attachings_free(leased);
	breakings_free(leased);
	reattachment_free(leased->reattachment);
	policy_writes_free(leased);
	sealings_free(leased);
	ended_clear(leased);
	lease_watch_free(leased->watch);
	sd_event_source_disable_unref(leased->failpoint_watch);
	indexer_free(leased->indexer);
	present_free(leased->present);
	observer_free(leased->observer);
	projection_free(leased->projection);
	map_clear(&leased->members, NULL);
	readers_remove(leased, NULL);
	free(leased->incarnation);
	free(leased);
}

static void config_freep(struct leased_config *config)
{
	config_clear(rows, config);
}

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct leased_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(leased_freep) struct leased *leased = NULL;
	int r;

	r = daemon_new("leased", SUMMARY, rows, NULL, &config, argc, argv, &daemon);
	if (r <= 0)
		return r;
	r = daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	leased = leased_new(daemon, &config);
	r = leased_start(leased);
	if (r < 0)
		return r;
	return daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	return run(argc, argv) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
