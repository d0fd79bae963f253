/* agentd: options, startup, shutdown, and the dispatch of events from the lower layers. */
#include "agentd/agentd.h"
#include "agentd/image/bases.h"
#include "agentd/deploy/takeover.h"
#include "agentd/watch/disks.h"
#include "agentd/output/kept.h"

#include <net/if.h>

#include "agentd/reseal.h"
#include "lib/base/address.h"

#define SUMMARY "controls this machine's containers"

static const struct config_row rows[] = {
	DAEMON_ROWS(struct agentd_config, daemon, "agentd"),
	{ "engine", CONFIG_STRING, offsetof(struct agentd_config, engine), ENGINE_DEFAULT, "URL",
	  "the container engine's socket\n"
	  "The URL has the form `unix:///PATH`.",
	  0, 0 },
	{ "network", CONFIG_STRING, offsetof(struct agentd_config, network), "ployz", "NAME",
	  "name of the containers' network in the engine", 0, 0 },
	{ "bridge", CONFIG_STRING, offsetof(struct agentd_config, bridge), "ployz0", "LINK",
	  "name of the bridge for the containers' network\n"
	  "It has at most 15 characters. The packet filter needs a name that begins with a "
	  "letter.",
	  0, 0 },
	{ "publish-address", CONFIG_STRING, offsetof(struct agentd_config, publish_address),
	  "127.0.0.1", "ADDRESS",
	  "default address for published ports\n"
	  "It is an IP address, and applies to the ports that specify none.",
	  0, 0 },
	{ "isolation", CONFIG_STRING, offsetof(struct agentd_config, isolation), FILTER_CLOSED,
	  "POLICY",
	  "isolation between namespaces: closed, open or off\n"
	  "With `closed`, a container may connect to a service of another namespace only if "
	  "that service's `reachable_from` permits it. With `open`, it may also connect to a "
	  "service without that key. With `off`, no packets are refused.",
	  0, 0 },
	{ "wireguard", CONFIG_STRING, offsetof(struct agentd_config, wireguard), "none", "KIND",
	  "type of the mesh device that meshd uses, or none if there is no mesh", 0, 0 },
	{ "wireguard-device", CONFIG_STRING, offsetof(struct agentd_config, wireguard_device),
	  "ployz-mesh", "NAME", "name of the mesh device", 0, 0 },
	{ "gateway-http", CONFIG_STRV, offsetof(struct agentd_config, gateway_http), "*:80",
	  "ADDRESS:PORT",
	  "gateway HTTP address that containers may connect to\n"
	  "It may be given several times.",
	  0, 0 },
	{ "gateway-https", CONFIG_STRV, offsetof(struct agentd_config, gateway_https), NULL,
	  "ADDRESS:PORT", "the same for HTTPS, while a route has TLS", 0, 0 },
	{ "gateway-address", CONFIG_STRING, offsetof(struct agentd_config, gateway_address), "*",
	  "ADDRESS",
	  "address of the tcp routes that containers may connect to\n"
	  "With a loopback address, containers cannot connect to these routes.",
	  0, 0 },
	{ "mtu", CONFIG_INT, offsetof(struct agentd_config, mtu), NULL, "BYTES",
	  "has no effect: the network follows the MTU of the mesh device", 1280, MESH_MTU_DEFAULT },
	{ "machine-port", CONFIG_STRV, offsetof(struct agentd_config, machine_port), NULL,
	  "PORT[/udp]",
	  "additional port on this machine that containers may connect to\n"
	  "An example is the port of a database on the host. It may be given several times.",
	  0, 0 },
	{ "restricted-port", CONFIG_STRV, offsetof(struct agentd_config, restricted_port), NULL,
	  "PORT[/udp]",
	  "port that the firewall closes to strangers on purpose\n"
	  "The test of the firewall skips this port of the gateway or the mesh. It may be "
	  "given several times.",
	  0, 0 },
	{ "wireguard-port", CONFIG_INT, offsetof(struct agentd_config, wireguard_port), "51820",
	  "PORT", "UDP port of the mesh, for the test of the firewall", 1, UINT16_MAX },
	{ "temporary-filter", CONFIG_BOOL, offsetof(struct agentd_config, temporary_filter), NULL,
	  NULL,
	  "remove the packet filter when agentd exits\n"
	  "If the store does not answer at the next start, the saved filter is loaded.",
	  0, 0 },
	{ "restore-filter", CONFIG_BOOL, offsetof(struct agentd_config, restore_filter), NULL, NULL,
	  "load the last saved packet filter, and exit\n"
	  "`ployz-filter.service` does so before the container engine starts.",
	  0, 0 },
	{ "secrets", CONFIG_STRING, offsetof(struct agentd_config, secrets), "/run/ployz/agentd",
	  "DIR",
	  "directory for decrypted secrets, on a tmpfs\n"
	  "An instance with secrets in files fails if the directory is not on a tmpfs, or if "
	  "other users can read it.",
	  0, 0 },
	{ "volume-socket", CONFIG_STRING, offsetof(struct agentd_config, volume_socket),
	  VOLUME_SOCKET_DEFAULT, "PATH", "socket of ployz-volume, which copies volumes", 0, 0 },
	{ "btrfs-pool", CONFIG_STRING, offsetof(struct agentd_config, btrfs_pool), NULL, "DIR",
	  "directory on a btrfs for the volumes with that driver\n"
	  "It is the absolute path of an existing directory. Do not change it while it has "
	  "volumes. Their containers cannot start while it is not mounted.",
	  0, 0 },
	{ "audit-interval", CONFIG_DURATION, offsetof(struct agentd_config, audit_interval), "20h",
	  "DURATION",
	  "time between the audits of a standby whose changed blocks are tracked\n"
	  "An audit begins at the end of the first refresh after this time.",
	  0, 0 },
	{ "image-budget", CONFIG_STRING, offsetof(struct agentd_config, image_budget), "10%",
	  "AMOUNT",
	  "disk space for old images: a percentage, a size, or off to delete none\n"
	  "A percentage refers to the disk that holds the images. A size needs a unit, as in "
	  "`5G`. No image is deleted while placerd(8) does not answer.",
	  0, 0 },
	{ "history-budget", CONFIG_STRING, offsetof(struct agentd_config, history_budget), "10%",
	  "AMOUNT",
	  "disk space for the earlier states of standbys: a percentage, a size, or off\n"
	  "All standbys on this machine share it. A percentage refers to the disk of the state "
	  "directory. A size needs a unit. See ployzctl-volume(1).",
	  0, 0 },
	CONFIG_END,
};

static void config_freep(struct agentd_config *config)
{
	config_clear(rows, config);
}

/* The saved packet filter is restored whatever the other values are. */
static bool is_link_name(const char *key, const char *name)
{
	if (!name || strlen(name) < IF_NAMESIZE)
		return true;
	log_error("cannot use %s '%s': a link's name has at most %d characters", key, name,
		  IF_NAMESIZE - 1);
	return false;
}

static bool is_budget(const char *key, const char *text)
{
	struct image_budget budget = { .off = false };

	if (image_budget_parse(text, &budget) == 0)
		return true;
	log_error(
		"cannot use %s '%s': it is no amount; write a percentage such as 10%%, a size such "
		"as 5G, or off",
		key, text);
	return false;
}

static int check_values(const void *values)
{
	const struct agentd_config *config = values;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (config->restore_filter)
		return 0;
	if (!is_budget("image-budget", config->image_budget) ||
	    !is_budget("history-budget", config->history_budget))
		return -EINVAL;
	if (!is_link_name("bridge", config->bridge) ||
	    !is_link_name("wireguard-device", agentd_mesh(config)))
		return -EINVAL;
	if (*config->publish_address && !address_is_any(config->publish_address) &&
	    ip_family(config->publish_address) == AF_UNSPEC) {
		log_error("cannot use publish-address '%s': it is not an IP address",
			  config->publish_address);
		return -EINVAL;
	}
	if (config->btrfs_pool && config->btrfs_pool[0] != '/') {
		log_error("cannot use btrfs-pool %s: it is not an absolute path",
			  config->btrfs_pool);
		return -EINVAL;
	}
	if (engine_check_address(config->engine, &failure) < 0) {
		log_failure(&failure);
		return -EINVAL;
	}
	return filter_check_values(config);
}

/* --- handlers for events from the lower layers */

static void update_status(struct agentd *agentd)
{
	if (agentd->engine->version)
		daemon_status(agentd->daemon, "%zu instances on container engine %s",
			      agentd->controls.count, agentd->engine->version);
}

/* Called when the network or the packet filter becomes ready; instances may be waiting for
 * either. */
static void on_resource_ready(struct agentd *agentd)
{
	applied_poll(agentd, NULL);
	if (!agentd->adopted)
		return;
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));)
		control_continue(i->value);
}

static void on_engine_up(struct agentd *agentd)
{
	filter_check_engine(agentd->filter);
	network_ensure(&agentd->network);
	adopt_begin(agentd);
	boot_begin(agentd);
	client_wake_all(agentd);
	update_status(agentd);
}

static void on_engine_down(struct agentd *agentd)
{
	client_wake_all(agentd);
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		control->events = EVENTS_MISSED;
		timer_arm(control->outage, 0);
	}
	freezer_engine_lost(agentd->freezer);
	commands_poll(agentd->commands);
}

/* Judges the exits as after a restart of agentd, because the engine has stopped no container. */
static void on_missed_events(struct agentd *agentd)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (control->events == EVENTS_SEEN)
			control->events = EVENTS_UNKNOWN;
	}
	freezer_engine_lost(agentd->freezer);
	adopt_begin(agentd);
}

static void on_engine_idle(struct agentd *agentd)
{
	if (agentd->daemon->stopping)
		sd_event_exit(agentd->daemon->loop, 0);
}

/* Restores a temporary packet filter. The filter was removed when the previous process exited, and
 * the engine may have started containers since then. */
static void on_facts_error(struct agentd *agentd)
{
	if (agentd->config->temporary_filter)
		filter_load_saved(agentd->filter);
}

static void on_facts_changed(struct agentd *agentd)
{
	filter_touch(agentd->filter);
}

static void on_facts_stored(struct agentd *agentd)
{
	announce_stored(agentd);
	deferred_schedule(agentd->changed);
}

static void on_mesh_mtu(struct agentd *agentd, int mtu)
{
	agentd->network.mtu = mtu;
	network_ensure(&agentd->network);
}

static const struct engine_ops engine_ops = {
	.up = on_engine_up,
	.down = on_engine_down,
	.missed_events = on_missed_events,
	.event = adopt_engine_event,
	.idle = on_engine_idle,
};
static const struct facts_ops facts_ops = {
	.loaded = adopt_begin,
	.error = on_facts_error,
	.changed = on_facts_changed,
	.stored = on_facts_stored,
};
static const struct filter_ops filter_ops = { .ready = on_resource_ready, .mtu = on_mesh_mtu };

/* A higher epoch releases the previous holder's lock. Presumed abort then uses the same head to
 * decide what to do with the instances stopped by that holder. The epoch is saved before any
 * command is executed. */
static void on_head(const struct head_seen *seen, const struct failure *failure,
		    struct agentd *agentd)
{
	if (failure) {
		commands_head_failed(agentd->commands, seen, failure);
		return;
	}
	if (locks_raise_epoch(&agentd->locks, seen->ns, admission_epoch(seen->head),
			      seen->head && seen->head->open ? seen->head->open->deploy : NULL))
		agentd->locks.unsaved = true;
	facts_generation(agentd->facts, admission_generation(seen->head));
	if (seen->head)
		kept_take_head(agentd->kept, seen->head, agentd->config->daemon.machine);
	settle_head(agentd->settle, seen);
	locks_ended(agentd);
	abort_head(agentd->aborts, seen);
	commands_poll(agentd->commands);
}

/* Runs whenever an instance changes; for example, a start may be waiting for another instance to
 * stop. */
static void on_changed(void *userdata)
{
	struct agentd *agentd = userdata;

	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (control->start_wanted)
			control_next(control);
	}
	abort_settle(agentd->aborts);
	queries_poll(agentd->queries);
	live_logs_changed(agentd->live_logs);
	update_status(agentd);
}

/* An inspection stops a barred instance, and on_changed() starts those that are no longer barred.
 */
static void on_copies_changed(void *userdata)
{
	struct agentd *agentd = userdata;

	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (control_is_barred(control))
			control_inspect(control);
		else if (control->mounts && control->fact->state == INSTANCE_READY)
			control_allow_restarts(control);
	}
	client_wake_all(agentd);
	timelines_wake(agentd);
	deferred_schedule(agentd->changed);
}

static void on_freezer_changed(void *userdata)
{
	struct agentd *agentd = userdata;

	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));)
		control_set_frozen(i->value, freezer_holds(agentd->freezer,
							   ((struct control *)i->value)->mounts));
	snapshots_freezer_changed(agentd);
	client_wake_all(agentd);
	deferred_schedule(agentd->changed);
	if (timer_is_armed(agentd->end) && freezer_release(agentd->freezer) &&
	    !agentd->engine->creating)
		sd_event_exit(agentd->daemon->loop, 0);
}

/* A deploy may have stopped the instance during the freeze, or sealed its copy. */
static bool on_thawed(struct agentd *agentd, const char *container)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (!streq(control->container, container))
			continue;
		if (control->want == WANT_RUN && (control->fact->state == INSTANCE_READY ||
						  control->fact->state == INSTANCE_UNREADY))
			control_start(control);
		return true;
	}
	return false;
}

static void on_recorded(int error, void *userdata)
{
	struct agentd *agentd = userdata;
	_cleanup_free_ char *reason =
		error < 0 ? xasprintf("cannot record the container's name: %s", strerror(-error))
			  : NULL;

	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (!control->record_wanted)
			continue;
		control->record_wanted = false;
		if (error < 0)
			control_event(control, EVENT_REFUSED, reason);
		else if (control->want == WANT_RUN)
			control_create(control);
	}
	runs_saved(agentd->runs, error);
	one_off_saved(agentd, error);
}

static bool may_end(void *userdata)
{
	struct agentd *agentd = userdata;

	if (freezer_release(agentd->freezer) && !agentd->engine->creating)
		return true;
	log_info("waiting for the container engine to finish %s containers before stopping",
		 agentd->engine->creating ? "creating" : "resuming");
	timer_arm(agentd->end, ENGINE_CREATING_USEC);
	return false;
}

static void on_end(void *userdata)
{
	struct agentd *agentd = userdata;

	log_warning("the container engine has not finished creating containers; agentd will adopt "
		    "them at its next start");
	sd_event_exit(agentd->daemon->loop, 0);
}

/* --- start and exit */

int agentd_new(struct daemon *daemon, const struct agentd_config *config, struct agentd **ret)
{
	_cleanup_(agentd_freep) struct agentd *agentd = xcalloc(1, sizeof(*agentd));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r;

	agentd->daemon = daemon;
	agentd->config = config;
	TAILQ_INIT(&agentd->seals);
	agentd->key = secrets_key(config);
	network_new(agentd, on_resource_ready);
	r = http_new(daemon->loop, &agentd->http);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot create an HTTP client");
	r = engine_new(agentd, config->engine, &engine_ops, &agentd->engine, &failure);
	if (r < 0) {
		log_error("%s; %s", failure.message, failure.hint);
		return r;
	}
	agentd->lapse = timer_new(daemon->loop, locks_expire, agentd);
	agentd->end = timer_new(daemon->loop, on_end, agentd);
	agentd->changed = deferred_new(daemon->loop, on_changed, agentd);
	applied_begin(agentd);
	daemon->may_end = may_end;
	daemon->may_end_userdata = agentd;
	r = records_new(daemon->loop, config->daemon.state, on_recorded, agentd, &agentd->records);
	if (r >= 0)
		r = locks_load(agentd);
	if (r >= 0)
		r = unconfirmed_load(agentd);
	if (r >= 0)
		r = image_ids_load(&agentd->image_ids, config->daemon.state);
	if (r >= 0)
		r = migrated_load(config->daemon.state, &agentd->migrated);
	if (r >= 0)
		r = copies_new(config->daemon.state, on_copies_changed, agentd, &agentd->copies);
	if (r >= 0)
		r = image_data_load(agentd);
	if (r >= 0)
		r = freezer_new(agentd, on_freezer_changed, on_thawed, &agentd->freezer);
	if (r < 0)
		return r;
	agentd->heads = heads_new(agentd, on_head);
	agentd->commands = commands_new(agentd);
	agentd->queries = queries_new(agentd);
	agentd->aborts = abort_new(agentd);
	agentd->settle = settle_new(agentd);
	takeover_load(agentd);
	agentd->facts = facts_new(agentd, &facts_ops);
	agentd->images = images_new(agentd);
	agentd->old_images = old_images_new(agentd);
	agentd->tickets = tickets_new(agentd);
	agentd->exports = exports_new(agentd);
	transfer_setup(agentd);
	agentd->disk_watch = disk_watch_new(agentd);
	agentd->kept = kept_new(config->daemon.state);
	kept_import(agentd->kept, config->daemon.state);
	agentd->live_logs = live_logs_new(agentd);
	agentd->logs = logs_new(agentd);
	agentd->runs = runs_new(agentd, adopt_begin);
	r = filter_new(agentd, &filter_ops, &agentd->filter);
	if (r < 0)
		return r;
	*ret = steal(agentd);
	return 0;
}

static void control_free_value(void *control)
{
	control_free(control);
}

void agentd_free(struct agentd *agentd)
{
	if (!agentd)
		return;
	client_free_all(agentd);
	forward_free_all(agentd);
	exec_free_all(agentd);
	map_clear(&agentd->attachments.one_offs, NULL);
	applied_end(agentd);
	follow_stop(agentd);
	trial_free(agentd);
	filter_free(steal(agentd->filter));
	map_clear(&agentd->unconfirmed, free);
	writers_clear(&agentd->writers);
	commands_free(agentd->commands);
	queries_free(agentd->queries);
	abort_free(agentd->aborts);
	seal_free_all(agentd);
	settle_free(agentd->settle);
	if (agentd->takeovers)
		project_cancel_all(agentd->takeovers);
	takeover_free_all(agentd->takeovers);
	map_clear(&agentd->readers, free);
	heads_free(agentd->heads);
	map_clear(&agentd->controls, control_free_value);
	image_scans_clear(&agentd->image_dirs);
	image_data_clear(&agentd->image_dirs);
	runs_free(agentd->runs);
	logs_free(agentd->logs);
	live_logs_free(agentd->live_logs);
	kept_free(agentd->kept);
	images_free(agentd->images);
	old_images_free(agentd->old_images);
	image_ids_clear(&agentd->image_ids);
	bases_forget(agentd);
	disk_watch_free(agentd->disk_watch);
	machine_usage_free(agentd->memory_watch.usage);
	transfer_teardown(agentd);
	freezer_free(agentd->freezer);
	exports_free(agentd->exports);
	tickets_free(agentd->tickets);
	facts_free(agentd->facts);
	network_free(&agentd->network);
	policies_clear(&agentd->policies);
	bridge_watch_clear(&agentd->bridge_watch);
	address_watch_clear(&agentd->address_watch);
	image_watch_clear(&agentd->image_watch);
	runtime_watch_clear(&agentd->runtime_watch);
	engine_cancel(agentd->adopting);
	engine_free(agentd->engine);
	http_free(agentd->http);
	records_free(agentd->records);
	copies_free(agentd->copies);
	strv_free(agentd->migrated);
	locks_clear(&agentd->locks);
	deferred_free(agentd->changed);
	timer_free(agentd->lapse);
	timer_free(agentd->end);
	reseal_free_all();
	secret_text_free(agentd->key);
	free(agentd);
}

int agentd_start(struct agentd *agentd)
{
	timer_arm(agentd->lapse, 0);
	facts_load(agentd->facts);
	follow_start(agentd);
	exec_sweep(agentd);
	settle_unlocked(agentd->settle);
	update_status(agentd);
	return agentd_serve(agentd);
}

struct start {
	struct daemon *daemon;
	const struct agentd_config *config;
	struct agentd *agentd;
};

static void start_clear(struct start *start)
{
	agentd_free(start->agentd);
}

/* Starts agentd before the bus is reachable, because boot.c needs only the engine. */
static int without_bus(void *userdata)
{
	struct start *start = userdata;

	return agentd_new(start->daemon, start->config, &start->agentd);
}

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct agentd_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(start_clear) struct start start = { .config = &config };
	int r;

	/* Wipe JSON memory when it is freed, because engine requests and answers can contain
	 * secrets. */
	json_set_alloc_funcs(malloc, free_wiped);
	r = daemon_new("agentd", SUMMARY, rows, check_values, &config, argc, argv, &daemon);
	if (r <= 0)
		return r;
	if (config.restore_filter)
		return filter_restore(&config);
	start.daemon = daemon;
	daemon->without_bus = without_bus;
	daemon->without_bus_userdata = &start;
	r = daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	r = start.agentd ? 0 : agentd_new(daemon, &config, &start.agentd);
	if (r < 0)
		return r;
	r = agentd_start(start.agentd);
	if (r < 0)
		return r;
	return daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	return run(argc, argv) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
