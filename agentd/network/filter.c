/* Filter: keeps the packet filter's tables in the kernel consistent with the store and with this
 * machine's containers. The tables remain when agentd exits. */
#include "agentd/network/network.h"
#include "agentd/agentd.h"
#include "lib/base/address.h"
#include "lib/base/nftables.h"

#include <stdio.h>
#include <unistd.h>

#define GROUP_BASE 0x5000u /* base nflog group; the subnet's third octet is added */

struct filter {
	struct agentd *agentd;
	struct nft_ctx *nft;
	const struct filter_ops *ops;
	struct filter_view view;
	struct filter_links *links;
	struct filter_events *events; /* NULL: the network is not known yet */
	struct deferred *ready;
	struct timer *update, *retry, *save, *idle;
	struct timer *forward; /* NULL: there is no mesh */
	int mesh_mtu;	       /* 0: the mesh device does not exist yet */
	unsigned group;
	uint64_t refused;  /* number of refused packets that the kernel reported */
	bool loaded;	   /* the heads and the other machines' containers are known */
	bool saved_loaded; /* the saved tables are in the kernel */
	bool touched;
	uint64_t next_usec; /* earliest time of the next update, boot-time clock */
	char *rules;	    /* the rules in the kernel; NULL: unknown */
	char *error;	    /* why the tables are not up to date */
};

/* --- the tables */

/* libnftables allocates megabytes for each change. The memory is kept between closely spaced
 * changes, as in a deploy, because allocating it again takes far longer than the change itself. */
static bool run(struct filter *filter, const char *commands)
{
	daemon_keep_memory(true);
	timer_arm(filter->idle, FILTER_IDLE_USEC);
	return nft_run_cmd_from_buffer(filter->nft, commands) == 0;
}

/* Releases the memory held by libnftables. The context must stay open, because closing its socket
 * removes temporary tables; a dry run makes libnftables free its cache. */
static void on_idle(void *userdata)
{
	struct filter *filter = userdata;

	nft_ctx_set_dry_run(filter->nft, true);
	nft_run_cmd_from_buffer(filter->nft, "");
	nft_ctx_set_dry_run(filter->nft, false);
	daemon_keep_memory(false);
}

static void set_error(struct filter *filter, char *error)
{
	_cleanup_free_ char *old = steal(filter->error);

	filter->error = error;
	timer_arm_within(filter->retry, FILTER_RETRY_USEC);
	if (old && strcmp(old, error) == 0)
		return;
	log_error("cannot start containers: %s", error);
}

static void on_ready(void *userdata)
{
	struct filter *filter = userdata;

	filter->ops->ready(filter->agentd);
}

static void install(struct filter *filter, const char *rules)
{
	_cleanup_free_ char *reason = NULL;
	const char *bridge = filter->agentd->config->bridge;

	if (run(filter, rules)) {
		if (!filter->rules) {
			log_info("packet filter installed in tables inet %s and bridge %s", bridge,
				 bridge);
			deferred_schedule(filter->ready);
		}
		free(filter->rules);
		filter->rules = xstrdup(rules);
		free(steal(filter->error));
		timer_arm_within(filter->save, FILTER_SAVE_USEC);
		return;
	}
	free(steal(filter->rules));
	filter->touched = true;
	reason = nftables_reason(filter->nft);
	set_error(filter, xasprintf("cannot change the packet filter's tables %s: %s; " NEXT_FILTER,
				    bridge, reason));
}

/* --- the saved tables: after a boot, the engine starts containers before agentd runs */

static char *file_of(const struct agentd_config *config)
{
	return xasprintf("%s/filter.nft", config->daemon.state);
}

/* Saves the tables without interface indexes or the bridge's MAC address, since these change at
 * every boot. Until agentd supplies the MAC address, the restored tables drop packets between
 * namespaces. */
static void save(void *userdata)
{
	struct filter *filter = userdata;
	const struct agentd *agentd = filter->agentd;
	_cleanup_free_ char *path = file_of(agentd->config);
	_cleanup_free_ char *rules = filter_collect(agentd, &filter->view, NULL, filter->group);
	int r = file_write_atomic(path, rules, strlen(rules), 0600);

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s; retrying after the next change", path);
}

/* Returns 0, even if the file does not exist, or a negative errno after logging the reason. */
static int load(struct nft_ctx *nft, const struct agentd_config *config)
{
	_cleanup_free_ char *path = file_of(config), *reason = NULL;

	if (access(path, F_OK) < 0) {
		log_debug("no packet filter to restore: %s does not exist yet", path);
		return 0;
	}
	if (nft_run_cmd_from_filename(nft, path) == 0)
		return 0;
	reason = nftables_reason(nft);
	log_error("cannot restore the packet filter from %s: %s", path, reason);
	return -EIO;
}

int filter_restore(const struct agentd_config *config)
{
	_cleanup_(nft_ctx_freep) struct nft_ctx *nft = nftables_new();

	return load(nft, config);
}

/* --- events */

static void on_refused(const char *protection, const struct filter_packet *packet, void *userdata)
{
	struct filter *filter = userdata;
	_cleanup_free_ char *from = filter_owner(filter->agentd, &filter->view, packet->from);
	_cleanup_free_ char *to = filter_owner(filter->agentd, &filter->view, packet->to);
	_cleanup_free_ char *text = filter_packet_refusal(packet, protection, from, to);

	filter->refused++;
	log_warning("%s", text);
}

static void on_removed(void *userdata)
{
	struct filter *filter = userdata;

	log_warning(
		"another process has removed the packet filter's tables %s; creating them again",
		filter->agentd->config->bridge);
	free(steal(filter->rules));
	filter_touch(filter);
}

/* --- the mesh */

static int set_forward(const struct agentd *agentd, bool permit)
{
	const struct forward_links links = { agentd->config->bridge, agentd_mesh(agentd->config),
					     agentd->network.subnet };

	return forward_set(&links, permit);
}

/* The engine's chains exist only after the engine has started. */
static void permit_forward(void *userdata)
{
	struct filter *filter = userdata;

	if (set_forward(filter->agentd, true) < 0)
		timer_arm(filter->forward, FILTER_RETRY_USEC);
}

void filter_check_engine(struct filter *filter)
{
	if (filter && filter->forward)
		timer_arm_within(filter->forward, FILTER_FORWARD_USEC);
}

static void on_forward(void *userdata)
{
	filter_check_engine(userdata);
}

/* --- updates */

/* Deletes the tables left by an earlier process, because an existing table cannot be made
 * temporary. */
static void remove_left(struct filter *filter)
{
	const char *bridge = filter->agentd->config->bridge;
	_cleanup_free_ char *inet = xasprintf("delete table inet %s", bridge);
	_cleanup_free_ char *link = xasprintf("delete table bridge %s", bridge);

	run(filter, inet);
	run(filter, link);
}

/* libnftables lists one table at a time. */
static bool has_table(struct filter *filter, const char *family)
{
	_cleanup_free_ char *list =
		xasprintf("list table %s %s", family, filter->agentd->config->bridge);

	return run(filter, list);
}

static bool has_tables(struct filter *filter)
{
	return has_table(filter, "inet") && has_table(filter, "bridge");
}

bool filter_load_saved(struct filter *filter)
{
	const struct agentd_config *config;

	if (filter_ready(filter) || filter->saved_loaded)
		return true;
	config = filter->agentd->config;
	if (config->temporary_filter)
		remove_left(filter);
	if (!has_tables(filter))
		load(filter->nft, config);
	filter->saved_loaded = has_tables(filter);
	return filter->saved_loaded;
}

/* Subscribes to packet filter events once the subnet is known. Each machine uses its own nflog
 * group, because several machines may share a kernel. */
static void follow_events(struct filter *filter)
{
	static const struct filter_events_ops ops = { on_refused, on_removed, on_forward };
	const struct agentd *agentd = filter->agentd;
	int r;

	if (filter->events || !agentd->network.address)
		return;
	filter->group = GROUP_BASE + (ipv4_parse(agentd->network.address) >> 8 & 0xff);
	r = filter_events_new(agentd->daemon->loop, agentd->config->bridge, &filter->group, &ops,
			      filter, &filter->events);
	if (r < 0) {
		set_error(filter, xasprintf("cannot monitor the packet filter: %s; " NEXT_FILTER,
					    strerror(-r)));
		return;
	}
	filter_check_engine(filter);
	if (!filter->group)
		log_notice("cannot log refused packets: the kernel does not report them; load the "
			   "module nfnetlink_log");
	if (agentd->config->temporary_filter && !filter->saved_loaded)
		remove_left(filter);
}

/* The first change is applied at once; changes that follow closely are batched. */
static void pause_after(struct filter *filter, uint64_t began_usec)
{
	uint64_t now = boot_now_usec();

	filter->next_usec =
		now + MIN2(FILTER_PAUSE_FACTOR * (now - began_usec), FILTER_UPDATE_USEC);
}

static void update(void *userdata)
{
	struct filter *filter = userdata;
	const struct agentd *agentd = filter->agentd;
	uint64_t began_usec = boot_now_usec();
	_cleanup_free_ char *rules = NULL;

	follow_events(filter);
	/* Leave the tables unchanged until all running containers are known. */
	if (!filter->touched || !filter->loaded || !agentd->adopted || !filter->events)
		return;
	filter->touched = false;
	rules = filter_collect(agentd, &filter->view, filter->links, filter->group);
	if (!streq(rules, filter->rules))
		install(filter, rules);
	pause_after(filter, began_usec);
}

static bool admits_others(const struct filter *filter, const char *subject)
{
	const struct filter_entry *entry = map_get(&filter->view.entries, subject);

	for (size_t i = 0; entry && i < entry->n_items; i++)
		if (entry->items[i].reach.all || strv_count(entry->items[i].reach.namespaces))
			return true;
	return false;
}

void filter_take(struct filter *filter, const char *subject, uint64_t sequence, const char *data,
		 size_t size)
{
	const bool admitted = admits_others(filter, subject);

	if (filter_view_take(&filter->view, subject, data, size) < 0)
		log_warning("cannot decode entry %llu on %s: it is malformed; the packet filter "
			    "keeps using the previous entry",
			    (unsigned long long)sequence, subject);
	/* A deploy does not wait for the filter, so a pause would delay its `reachable_from` past
	 * its end. */
	if (admitted || admits_others(filter, subject))
		filter->next_usec = 0;
}

void filter_settled(struct filter *filter)
{
	filter->loaded = true;
	filter_touch(filter);
}

static void on_links(void *userdata)
{
	struct filter *filter = userdata;
	int mtu = filter_links_mtu(filter->links);

	filter_touch(filter);
	if (mtu == filter->mesh_mtu)
		return;
	filter->mesh_mtu = mtu;
	filter->ops->mtu(filter->agentd, mtu);
}

/* --- public interface */

static bool is_off(const struct agentd_config *config)
{
	return !config->isolation || streq(config->isolation, FILTER_OFF);
}

bool filter_isolates(const struct agentd_config *config)
{
	return !is_off(config);
}

static int check_ports(const char *option, char *const *values)
{
	int64_t port;
	bool udp;

	for (; values && *values; values++)
		if (filter_port_parse(*values, &udp, &port) < 0) {
			log_error("cannot use %s '%s': it must be PORT or PORT/udp", option,
				  *values);
			return -EINVAL;
		}
	return 0;
}

int filter_check_values(const struct agentd_config *config)
{
	if (is_off(config) && !agentd_mesh(config))
		return 0;
	if (!is_off(config) && !streq(config->isolation, FILTER_CLOSED) &&
	    !streq(config->isolation, FILTER_OPEN)) {
		log_error("cannot use isolation '%s': it must be closed, open or off",
			  config->isolation);
		return -EINVAL;
	}
	if (!filter_name_valid(config->bridge)) {
		log_error("cannot create the packet filter's tables: they are named after the "
			  "bridge, and '%s' is not a valid table name; use a bridge whose name "
			  "begins with a letter, or set `isolation = off`",
			  config->bridge);
		return -EINVAL;
	}
	if (check_ports("machine-port", config->machine_port) < 0)
		return -EINVAL;
	return check_ports("restricted-port", config->restricted_port);
}

int filter_new(struct agentd *agentd, const struct filter_ops *ops, struct filter **ret)
{
	const struct agentd_config *config = agentd->config;
	_cleanup_(filter_freep) struct filter *filter = NULL;
	int r;

	if (is_off(config))
		log_notice("namespaces are not isolated: the packet filter is off");
	if (is_off(config) && !agentd_mesh(config))
		return 0;
	r = filter_check_values(config);
	if (r < 0)
		return r;
	filter = xcalloc(1, sizeof(*filter));
	filter->agentd = agentd;
	filter->ops = ops;
	filter->touched = true;
	filter->update = timer_new(agentd->daemon->loop, update, filter);
	filter->ready = deferred_new(agentd->daemon->loop, on_ready, filter);
	filter->save = timer_new(agentd->daemon->loop, save, filter);
	filter->retry = timer_new(agentd->daemon->loop, update, filter);
	filter->idle = timer_new(agentd->daemon->loop, on_idle, filter);
	filter->nft = nftables_new();
	if (agentd_mesh(config)) {
		filter->forward = timer_new(agentd->daemon->loop, permit_forward, filter);
		timer_arm(filter->forward, 0);
	}
	r = filter_links_new(agentd->daemon->loop, config->bridge, agentd_mesh(config), on_links,
			     filter, &filter->links);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot monitor the ports of bridge %s",
				 config->bridge);
	*ret = steal(filter);
	return 0;
}

void filter_free(struct filter *filter)
{
	if (!filter)
		return;
	if (timer_is_armed(filter->save))
		save(filter);
	if (filter->forward && filter->agentd->config->temporary_filter)
		set_forward(filter->agentd, false);
	filter_view_clear(&filter->view);
	filter_links_free(filter->links);
	filter_events_free(filter->events);
	timer_free(filter->update);
	deferred_free(filter->ready);
	timer_free(filter->retry);
	timer_free(filter->save);
	timer_free(filter->idle);
	timer_free(filter->forward);
	nft_ctx_free(filter->nft);
	free(filter->rules);
	free(filter->error);
	free(filter);
}

void filter_touch(struct filter *filter)
{
	uint64_t now = boot_now_usec();

	if (!filter)
		return;
	filter->touched = true;
	timer_arm_within(filter->update, filter->next_usec > now ? filter->next_usec - now : 0);
}

bool filter_ensure(struct filter *filter)
{
	if (filter)
		update(filter);
	return filter_ready(filter);
}

bool filter_ready(const struct filter *filter)
{
	return !filter || filter->rules;
}

char **filter_machines(const struct filter *filter)
{
	return filter_view_machines(&filter->view);
}

bool filter_has_target(const struct filter *filter, const char *machine, const char *from)
{
	return filter_view_has_target(&filter->view, machine, from,
				      !streq(filter->agentd->config->isolation, FILTER_CLOSED));
}

const struct map *filter_members(const struct filter *filter)
{
	return filter ? &filter->view.members : NULL;
}

bool filter_lacks_mac(const struct filter *filter, const char *mac)
{
	return filter && filter_links_bridge(filter->links) &&
	       !filter_links_has(filter->links, mac);
}

const struct map *filter_entries(const struct filter *filter)
{
	return &filter->view.entries;
}

const char *filter_problem(const struct filter *filter)
{
	return filter ? filter->error : NULL;
}

json_t *filter_status(const struct filter *filter)
{
	if (!filter)
		return json_pack("{s:s}", "isolation", FILTER_OFF);
	return json_pack("{s:s, s:I}", "isolation", filter->agentd->config->isolation, "refused",
			 (json_int_t)filter->refused);
}
