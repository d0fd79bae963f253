/* Sync: a state machine that keeps HAProxy in sync with the table. A cycle reads HAProxy's state,
 * sends the difference and, if necessary, requests a reload from the master and starts over.
 * Every cycle starts by reading that state, so no special handling is needed when routed or HAProxy
 * restarts or the table changes. To apply a change quickly, the difference from HAProxy's last
 * known state is pushed first; the next cycle corrects any remaining difference. While nothing is
 * sent, most cycles only glance at the state.
 *
 * Until the projection has loaded, routed does not modify HAProxy, whose state may be newer than
 * the saved table. */
#include "routed/routed.h"

#include <assert.h>

#define RELOAD_POLL_USEC 20000ull
/* After a reload, the master executes itself again, and refuses connections for up to this long. */
#define MASTER_RETURN_USEC 5000000ull
#define MASTER_POLL_USEC 100000ull
#define RELOAD_RETRY_USEC 30000000ull /* delay after a failed reload */

enum read_command { READ_INFO, READ_BACKENDS, READ_SERVERS, READ_CONNECTIONS, READ_MAP };
enum sync_event {
	EVENT_CHANGED, /* the table has changed */
	EVENT_DRAIN,   /* a request needs a count of connections */
	EVENT_TIMER,
	EVENT_SESSION, /* the session has ended: see `session_error` and `replies` */
	EVENTS,
};

/* A function that returns a state must first start the session or timer that ends that state. */
static enum sync_state push_change(struct routed *routed);
static void on_session(int error, char *const *replies, void *userdata);

static enum sync_state wait_in(struct routed *routed, enum sync_state state, uint64_t usec)
{
	timer_arm(routed->timer, usec);
	return state;
}

static enum sync_state ask_master(struct routed *routed, enum sync_state state, const char *command)
{
	haproxy_master(routed->loop, routed->master, command, on_session, routed, &routed->session);
	return state;
}

static bool is_reloading(const struct routed *routed)
{
	return routed->state == SYNC_RELOAD_REQUESTED || routed->state == SYNC_RELOAD_WAITING ||
	       routed->state == SYNC_RELOAD_READING;
}

/* --- confirmation */

/* haproxy.cfg is written before table.json, so that the saved watermark is never ahead of HAProxy's
 * files. */
static int store_view(struct routed *routed)
{
	int r = prepare_write(routed);

	return r >= 0 && prepare_save_is_due(routed) ? prepare_save(routed) : r;
}

void sync_confirm(struct routed *routed)
{
	if (routed->reached.version) {
		store_view(routed);
		if (routed->saved >= routed->reached.version)
			routed->applied = routed->reached;
	}
	confirmation_answer_applied(routed);
}

/* --- errors */

/* Called when HAProxy does not answer or has refused a command. Takes ownership of `why`. */
static enum sync_state proxy_failed(struct routed *routed, char *why)
{
	if (!streq(routed->proxy_error, why))
		log_warning("%s; retrying every second", why);
	free(routed->proxy_error);
	routed->proxy_error = why;
	routed->known = false;
	/* Write the files, so that a restarted HAProxy begins with the current table. */
	if (routed->loaded) {
		diff_assign(routed->table, &routed->actual, routed->table);
		keys_read(&routed->keys);
		prepare_options(routed);
		store_view(routed);
	}
	confirmation_answer_applied(routed);
	confirmation_answer_drained(routed);
	return wait_in(routed, SYNC_BACKOFF, RETRY_USEC);
}

static enum sync_state session_failed(struct routed *routed, int error)
{
	return proxy_failed(routed, xasprintf("HAProxy does not answer at %s: %s", routed->socket,
					      strerror(-error)));
}

/* Clears the error after HAProxy has answered without refusing a command. */
static void proxy_answered(struct routed *routed)
{
	if (routed->proxy_error)
		log_notice("HAProxy answers again");
	free(steal(routed->proxy_error));
}

/* --- the end of a cycle */

static enum sync_state end_cycle(struct routed *routed)
{
	if (routed->changed)
		return push_change(routed);
	if (routed->drained_waiters.count || routed->routes_waiters.count)
		return wait_in(routed, SYNC_IDLE, DRAIN_USEC);
	return wait_in(routed, SYNC_IDLE, POLL_USEC);
}

/* The old processes then cannot be asked, which does not mean that they have no connections. */
static bool master_is_restarting(const struct routed *routed)
{
	return (routed->session_error || !*routed->replies[0]) &&
	       boot_now_usec() < routed->master_until;
}

static enum sync_state after_count(struct routed *routed)
{
	if (master_is_restarting(routed))
		return end_cycle(routed);
	actual_clear(&routed->older);
	if (!routed->session_error && actual_read_older(&routed->older, routed->replies[0]) < 0)
		log_debug("cannot count the connections of an old HAProxy process: its reply is "
			  "malformed");
	confirmation_answer_drained(routed);
	return end_cycle(routed);
}

static enum sync_state after_list(struct routed *routed)
{
	_cleanup_free_ char *command =
		routed->session_error ? NULL : actual_older_command(routed->replies[0]);

	if (master_is_restarting(routed))
		return end_cycle(routed);
	if (!routed->session_error)
		confirmation_find_streams(routed, routed->replies[0]);
	if (command)
		return ask_master(routed, SYNC_COUNTING, command);
	actual_clear(&routed->older);
	confirmation_answer_drained(routed);
	return end_cycle(routed);
}

/* Old processes keep their connections after a reload, so a `drained` request must count those
 * connections too. */
static enum sync_state count_older(struct routed *routed)
{
	return routed->drained_waiters.count ? ask_master(routed, SYNC_LISTING, "show proc")
					     : end_cycle(routed);
}

static void sync_certificates(struct routed *routed)
{
	if (actual_has_backend(&routed->actual, HAS_HTTPS) &&
	    routed->table->state != GATEWAY_REMOVED)
		loader_sync(routed->loader, routed->table, routed->actual.pid);
}

/* HAProxy now has the table, except for routes that depend on a reload that failed (see
 * routed_route_error). */
static enum sync_state table_reached(struct routed *routed)
{
	const struct watermark *watermark = &routed->syncing.watermark;

	if (routed->reached.version != routed->syncing.version)
		daemon_status(routed->daemon, "%zu routes, as of intent %lld, facts %lld",
			      routed->table->n_routes, (long long)watermark->intent,
			      (long long)watermark->facts);
	routed->reached = routed->syncing;
	sync_certificates(routed);
	closer_sync(routed->closer);
	sync_confirm(routed);
	return count_older(routed);
}

/* --- reload */

/* Joins the lines of a reply with spaces; the caller owns the result. */
static char *one_line(const char *reply)
{
	_cleanup_(strv_freep) char **words = strv_split(reply, " \r\n");

	return strv_join(words, " ");
}

/* Takes ownership of `why`. Until the retry, changes that need no reload are still applied. */
static enum sync_state reload_failed(struct routed *routed, const char *step, char *reason)
{
	char *why = next_append(reason, step);

	free(reason);
	routed->reload_step = step;
	log_error("%s; retrying in 30 s", why);
	free(routed->reload_error);
	routed->reload_error = why;
	routed->reload_until = boot_now_usec() + RELOAD_RETRY_USEC;
	if (!routed->known)
		return proxy_failed(routed, xstrdup(why));
	return routed->postponed ? wait_in(routed, SYNC_BACKOFF, RELOAD_POLL_USEC)
				 : table_reached(routed);
}

/* HAProxy 2.6 closes the connection at once; 2.7 and later answer when the reload is done, with
 * `Success=0` and the reason if it failed. While the master executes itself again, it refuses a
 * connection or resets it unread, so the request is repeated. */
static enum sync_state after_reload_request(struct routed *routed)
{
	int error = routed->session_error;
	_cleanup_free_ char *why = NULL;

	if (error && boot_now_usec() < routed->master_until) {
		routed->reloads--;
		return wait_in(routed, SYNC_BACKOFF, MASTER_POLL_USEC);
	}
	if (error && error != -ECONNRESET)
		return reload_failed(
			routed, "start HAProxy with -W -S",
			xasprintf("cannot reload HAProxy: its master does not answer at %s (%s)",
				  routed->master, strerror(-error)));
	if (error || !strstr(routed->replies[0], "Success=0"))
		return wait_in(routed, SYNC_RELOAD_WAITING, RELOAD_POLL_USEC);
	why = one_line(routed->replies[0]);
	return reload_failed(
		routed, NULL,
		xasprintf("cannot reload HAProxy: it rejected the new configuration: %.600s", why));
}

static enum sync_state request_reload(struct routed *routed)
{
	_cleanup_free_ char *error = NULL;

	if (routed->reload_error && boot_now_usec() < routed->reload_until)
		return table_reached(routed);
	error = ports_settings_error(routed);
	if (error)
		return reload_failed(
			routed,
			"free the port, or correct the address in ployz.conf and restart routed",
			xasprintf("cannot reload HAProxy: %s", error));
	log_notice("reloading HAProxy: %s", routed->diff.reload);
	/* Force both files to be written: --prepare may have overwritten them. */
	free(steal(routed->rendered));
	free(steal(routed->rendered_map));
	if (prepare_write(routed) < 0)
		return reload_failed(routed, NULL,
				     xasprintf("cannot reload HAProxy: %s", routed->files_error));
	/* The process may exit before the next sample. */
	traffic_sample(routed->sampler);
	routed->reloads++;
	routed->reload_pid = routed->actual.pid;
	routed->reload_until = boot_now_usec() + RELOAD_USEC;
	return ask_master(routed, SYNC_RELOAD_REQUESTED, "reload");
}

/* --- writing */

/* Whether the reply reports success. `del server` fails while the server has idle connections; that
 * is not an error, because the next poll retries the command. */
static bool succeeded(const char *command, const char *reply)
{
	if (str_starts(command, "del server"))
		return true;
	if (str_starts(command, "add server"))
		return strstr(reply, "New server registered") != NULL;
	if (strstr(command, " addr "))
		return strstr(reply, "changed") || strstr(reply, "no need");
	return reply[strspn(reply, " \r\n")] == '\0';
}

/* Sends the next batch of commands: first those that add or enable servers, then the rest. */
static enum sync_state send_diff(struct routed *routed, enum sync_state state)
{
	struct diff *diff = &routed->diff;
	_cleanup_(strv_freep) char **commands = NULL;

	diff->first = diff->end;
	diff->end = diff->end < diff->n_opening ? diff->n_opening : diff->n_commands;
	for (size_t i = diff->first; i < diff->end; i++)
		strv_push(&commands, xstrdup(diff->commands[i]));
	routed->sent = true;
	haproxy_session(routed->loop, routed->socket, commands, on_session, routed,
			&routed->session);
	return state;
}

/* After HAProxy has refused a server command, drops the remaining server commands for that backend.
 * The backend's old servers may be the only ones that are ready. */
static void keep_servers(struct diff *diff, const char *refused)
{
	const char *backend = strstr(refused, " server ");
	size_t kept = diff->end, size = backend ? strcspn(backend, "/") + 1 : 0;

	for (size_t i = diff->end; backend && i < diff->n_commands; i++) {
		const char *other = strstr(diff->commands[i], " server ");

		if (other && strncmp(other, backend, size) == 0)
			free(diff->commands[i]);
		else
			diff->commands[kept++] = diff->commands[i];
	}
	if (backend)
		diff->n_commands = kept;
	diff->commands[diff->n_commands] = NULL;
}

static void take_refusals(struct diff *diff, char *const *replies)
{
	for (size_t i = diff->first; i < diff->end; i++) {
		const char *command = diff->commands[i], *reply = replies[i - diff->first];
		const char *shown = strstr(command, "@auth") ? "a password" : command;
		_cleanup_free_ char *why = NULL;

		log_debug("haproxy: %s: %s", shown, reply);
		if (succeeded(command, reply))
			continue;
		keep_servers(diff, command);
		why = one_line(reply);
		if (!diff->refused)
			diff->refused = xasprintf("HAProxy rejected '%s': %.200s", shown, why);
	}
}

static enum sync_state after_write(struct routed *routed)
{
	if (routed->session_error)
		return session_failed(routed, routed->session_error);
	take_refusals(&routed->diff, routed->replies);
	if (routed->diff.end < routed->diff.n_commands && !routed->postponed)
		return send_diff(routed, SYNC_WRITING);
	if (routed->diff.refused)
		return proxy_failed(routed, steal(routed->diff.refused));
	proxy_answered(routed);
	return routed->diff.reload ? request_reload(routed) : table_reached(routed);
}

static void make_diff(struct routed *routed)
{
	diff_clear(&routed->diff);
	routed->changed = false;
	routed->syncing = (struct mark){ routed->version, routed->table->watermark };
	diff_assign(routed->table, &routed->actual, NULL);
	ports_check(routed);
	prepare_options(routed);
	diff_make(routed->table, &routed->actual, routed->map_path, &routed->diff);
}

static enum sync_state write_diff(struct routed *routed)
{
	make_diff(routed);
	routed->postponed = routed->diff.reload_first && !routed->reload_error;
	/* Servers are opened before any reload, because held requests stay in the old process. */
	if (routed->postponed ? routed->diff.n_opening : routed->diff.n_commands)
		return send_diff(routed, SYNC_WRITING);
	proxy_answered(routed);
	if (routed->diff.reload)
		return request_reload(routed);
	free(steal(routed->reload_error));
	return table_reached(routed);
}

/* --- reading */

static enum sync_state read_proxy(struct routed *routed)
{
	_cleanup_free_ char *show_map = xasprintf("show map %s", routed->map_path);
	const char *const commands[] = {
		[READ_INFO] = "show info",
		[READ_BACKENDS] = "show backend",
		[READ_SERVERS] = "show servers state",
		[READ_CONNECTIONS] = "show stat -1 4 -1",
		[READ_MAP] = show_map,
		NULL,
	};

	diff_clear(&routed->diff);
	timer_disarm(routed->timer);
	haproxy_session(routed->loop, routed->socket, (char *const *)commands, on_session, routed,
			&routed->session);
	return SYNC_READING;
}

static enum sync_state check_reload(struct routed *routed)
{
	read_proxy(routed);
	return SYNC_RELOAD_READING;
}

/* Parses the replies to read_proxy into `actual`. Returns 0 or a negative errno. */
static int take_replies(struct routed *routed)
{
	_cleanup_(actual_clear) struct actual actual = { 0 };
	char *const *replies = routed->replies;
	const int64_t last_pid = routed->actual.pid;

	if (routed->routes_waiters.count)
		timer_arm(routed->routes_timer, 0);
	if (routed->session_error)
		return routed->session_error;
	routed->answered_usec = routed->read_usec = boot_now_usec();
	if (actual_read_info(&actual, replies[READ_INFO]) < 0 ||
	    actual_read_servers(&actual, replies[READ_SERVERS]) < 0 ||
	    actual_read_connections(&actual, replies[READ_CONNECTIONS]) < 0 ||
	    actual_read_map(&actual, replies[READ_MAP]) < 0 ||
	    actual_replace(&routed->actual, &actual, replies[READ_BACKENDS]) < 0)
		return -EBADMSG;
	if (routed->actual.pid != last_pid && !is_reloading(routed))
		log_info("%s HAProxy %s, process %lld", last_pid ? "new" : "found",
			 routed->actual.version ?: "", (long long)routed->actual.pid);
	routed->known = true;
	routed->sent = false;
	return 0;
}

static enum sync_state after_read(struct routed *routed)
{
	int r = take_replies(routed);

	if (r == -EBADMSG)
		return proxy_failed(
			routed, xasprintf("the HAProxy at %s is not using routed's configuration",
					  routed->socket));
	if (r < 0)
		return session_failed(routed, r);
	if (routed->loaded)
		return write_diff(routed);
	proxy_answered(routed);
	routed->changed = false;
	confirmation_answer_applied(routed);
	confirmation_answer_drained(routed);
	return end_cycle(routed);
}

static enum sync_state after_reload_check(struct routed *routed)
{
	bool running = take_replies(routed) == 0 && !routed->actual.stopping;

	if (running && routed->actual.pid != routed->reload_pid) {
		free(steal(routed->reload_error));
		routed->master_until = boot_now_usec() + MASTER_RETURN_USEC;
		log_info("HAProxy has reloaded and now runs as process %lld",
			 (long long)routed->actual.pid);
		return write_diff(routed);
	}
	if (boot_now_usec() < routed->reload_until)
		return wait_in(routed, SYNC_RELOAD_WAITING, RELOAD_POLL_USEC);
	routed->known = running;
	return reload_failed(
		routed, "check HAProxy's log",
		xstrdup("cannot reload HAProxy: it did not load the new configuration"));
}

/* --- glancing */

static enum sync_state glance(struct routed *routed)
{
	_cleanup_(strv_freep) char **commands =
		glance_suffices(routed) ? glance_commands(routed) : NULL;

	if (!commands)
		return read_proxy(routed);
	timer_disarm(routed->timer);
	haproxy_session(routed->loop, routed->socket, commands, on_session, routed,
			&routed->session);
	return SYNC_GLANCING;
}

/* A diff takes time for each service, so the quick polls of a drain make only one diff a
 * second. */
static enum sync_state after_glance(struct routed *routed)
{
	if (routed->session_error)
		return session_failed(routed, routed->session_error);
	if (!glance_suffices(routed) || !glance_take(routed, routed->replies))
		return read_proxy(routed);
	routed->answered_usec = boot_now_usec();
	if (routed->changed || routed->reached.version != routed->version)
		return write_diff(routed);
	if (routed->answered_usec - routed->retried_usec >= POLL_USEC) {
		routed->retried_usec = routed->answered_usec;
		if (glance_leaves_work(routed))
			return write_diff(routed);
		sync_certificates(routed);
	}
	confirmation_answer_applied(routed);
	return count_older(routed);
}

/* --- changes */

/* Errors are not reported here: the cycle that follows sends the failed commands again. */
static enum sync_state after_push(struct routed *routed)
{
	if (routed->session_error)
		return read_proxy(routed);
	take_refusals(&routed->diff, routed->replies);
	return routed->diff.end < routed->diff.n_commands ? send_diff(routed, SYNC_PUSHING)
							  : read_proxy(routed);
}

/* Each change postpones the poll, so without this check HAProxy would count as unresponsive in a
 * busy cluster. */
static bool poll_is_overdue(const struct routed *routed)
{
	return boot_now_usec() - routed->answered_usec > POLL_USEC;
}

/* Sends the difference without first reading HAProxy's state, which would take several
 * milliseconds. This is possible only if no command was sent since the last read. */
static enum sync_state push_change(struct routed *routed)
{
	if (!routed->known || !routed->loaded || routed->sent)
		return read_proxy(routed);
	timer_disarm(routed->timer);
	make_diff(routed);
	if (routed->diff.commands && !routed->diff.reload)
		return send_diff(routed, SYNC_PUSHING);
	if (routed->diff.reload || routed->reload_error)
		return read_proxy(routed);
	if (routed->drained_waiters.count || poll_is_overdue(routed))
		return glance(routed);
	return table_reached(routed);
}

static void rebuild_table(struct routed *routed, const struct watermark *watermark)
{
	_cleanup_(table_freep) struct table *before = routed->table;
	/* Slots must not change while `actual` may be outdated, or while a slot awaits a reload. */
	bool keep_slots = !routed->known || routed->sent || is_reloading(routed);

	routed->table = table_build(&routed->view, watermark, routed->taken, routed->n_taken);
	roles_mark_far(routed->table, &routed->view, routed->config->daemon.machine);
	state_apply(routed->table, &routed->view, routed->config->daemon.machine);
	routed->version++;
	records_settle(&routed->records, routed->table, &routed->view, boot_now_usec());
	routed->loaded = routed->changed = true;
	table_observe(routed->table, observer_observation(routed->observer));
	diff_assign(routed->table, &routed->actual, keep_slots ? before : NULL);
	prepare_options(routed);
	confirmation_answer_applied(routed);
}

/* HAProxy is polled because it reports neither closed connections nor its own restart. */
static enum sync_state poll_proxy(struct routed *routed)
{
	/* Do not build a table from a partial view, which may be inconsistent. */
	if (!routed->loaded || routed->partial || !ports_any_freed(routed))
		return glance(routed);
	rebuild_table(routed, &routed->table->watermark);
	return push_change(routed);
}

/* --- the state machine */

/* The event is not lost: end_cycle checks `changed` and the `drained` requests. */
static enum sync_state nop(struct routed *routed)
{
	return routed->state;
}

/* NULL: the event cannot occur, because a state has either a session or an armed timer. */
static const struct {
	const char *name;
	enum sync_state (*actions[EVENTS])(struct routed *routed);
} states[SYNC_STATES] = {
	/* Columns: EVENT_CHANGED, EVENT_DRAIN, EVENT_TIMER, EVENT_SESSION. */
	[SYNC_IDLE] = { "idle", { push_change, read_proxy, poll_proxy, NULL } },
	[SYNC_BACKOFF] = { "backoff", { read_proxy, nop, read_proxy, NULL } },
	[SYNC_PUSHING] = { "pushing", { nop, nop, NULL, after_push } },
	[SYNC_READING] = { "reading", { nop, nop, NULL, after_read } },
	[SYNC_GLANCING] = { "glancing", { nop, nop, NULL, after_glance } },
	[SYNC_WRITING] = { "writing", { nop, nop, NULL, after_write } },
	[SYNC_LISTING] = { "listing", { nop, nop, NULL, after_list } },
	[SYNC_COUNTING] = { "counting", { nop, nop, NULL, after_count } },
	[SYNC_RELOAD_REQUESTED] = { "reload requested", { nop, nop, NULL, after_reload_request } },
	[SYNC_RELOAD_WAITING] = { "reload waiting", { nop, nop, check_reload, NULL } },
	[SYNC_RELOAD_READING] = { "reload reading", { nop, nop, NULL, after_reload_check } },
};

static void dispatch(struct routed *routed, enum sync_event event)
{
	enum sync_state from = routed->state;

	assert(states[from].actions[event]);
	routed->state = states[from].actions[event](routed);
	if (routed->state != from)
		log_debug("sync: %s → %s", states[from].name, states[routed->state].name);
}

static void on_session(int error, char *const *replies, void *userdata)
{
	struct routed *routed = userdata;

	routed->session = NULL;
	routed->session_error = error;
	routed->replies = replies;
	dispatch(routed, EVENT_SESSION);
	routed->replies = NULL;
}

static void on_timer(void *userdata)
{
	dispatch(userdata, EVENT_TIMER);
}

void sync_table(struct routed *routed, const struct watermark *watermark)
{
	rebuild_table(routed, watermark);
	dispatch(routed, EVENT_CHANGED);
}

void sync_observed(struct routed *routed)
{
	if (!table_observe(routed->table, observer_observation(routed->observer)))
		return;
	routed->changed = true;
	dispatch(routed, EVENT_CHANGED);
}

void sync_poll(struct routed *routed)
{
	dispatch(routed, EVENT_DRAIN);
}

void sync_start(struct routed *routed)
{
	routed->table = prepare_saved(routed->config, &routed->last_good);
	records_settle(&routed->records, routed->table, NULL, boot_now_usec());
	routed->loader = loader_new(routed->loop, routed->socket, &routed->keys);
	keys_read(&routed->keys);
	prepare_options(routed);
	routed->timer = timer_new(routed->loop, on_timer, routed);
	routed->state = wait_in(routed, SYNC_IDLE, POLL_USEC);
}

void sync_free(struct routed *routed)
{
	session_free(steal(routed->streams));
	session_free(steal(routed->session));
	loader_free(routed->loader);
	timer_free(routed->timer);
	diff_clear(&routed->diff);
	actual_clear(&routed->actual);
	actual_clear(&routed->older);
	table_free(routed->table);
	json_decref(routed->last_good);
	map_clear(&routed->listen_errors, free);
	strv_free(routed->glanced);
	free(routed->reload_error);
	free(routed->proxy_error);
}
