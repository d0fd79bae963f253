/* Closer: ends the TLS connections that the fallback still has for a host that now has a route.
 *
 * A browser would keep such a connection while it uses it, and get the old proxy's errors. */
#include "routed/routed.h"

/* Requests in progress can finish in this time. HAProxy reuses the names of sessions, so closing
 * one that has just ended could close another. */
#define DELAY_USEC 1000000ull

struct closer {
	struct routed *routed;
	char *hosts; /* the map's keys for routed hosts, at the last call of closer_sync() */
	bool due;    /* those have changed since the current round began, or it must be repeated */
	struct timer *timer;
	struct session *session;
};

static void end_round(struct closer *closer, bool repeat)
{
	closer->session = NULL;
	closer->due |= repeat;
	if (closer->due)
		timer_arm(closer->timer, DELAY_USEC);
}

/* Sends the command, or ends the round if it is NULL. Takes ownership of it. */
static void ask(struct closer *closer, char *command, session_fn fn)
{
	if (command)
		haproxy_master(closer->routed->loop, closer->routed->master, command, fn, closer,
			       &closer->session);
	else
		end_round(closer, false);
	free(command);
}

/* The next round shows whether any connection is left. */
static void on_closed(_unused_ int error, _unused_ char *const *replies, void *userdata)
{
	end_round(userdata, true);
}

static void on_sessions(int error, char *const *replies, void *userdata)
{
	struct closer *closer = userdata;

	if (error || !*replies[0])
		end_round(closer, true);
	else
		ask(closer, actual_close_command(replies[0], closer->routed->table), on_closed);
}

static void on_processes(int error, char *const *replies, void *userdata)
{
	if (error || !*replies[0])
		end_round(userdata, true);
	else
		ask(userdata, actual_fallback_command(replies[0]), on_sessions);
}

static void on_timer(void *userdata)
{
	struct closer *closer = userdata;

	closer->due = false;
	ask(closer, xstrdup("show proc"), on_processes);
}

struct closer *closer_new(struct routed *routed)
{
	struct closer *closer = xcalloc(1, sizeof(*closer));

	closer->routed = routed;
	closer->timer = timer_new(routed->loop, on_timer, closer);
	return closer;
}

void closer_free(struct closer *closer)
{
	if (!closer)
		return;
	session_free(closer->session);
	timer_free(closer->timer);
	free(closer->hosts);
	free(closer);
}

void closer_sync(struct closer *closer)
{
	_cleanup_(strbuf_clear) struct strbuf hosts = STRBUF_INIT;

	if (!closer)
		return;
	for (struct map_item *i = NULL; (i = map_next(&closer->routed->table->entries, i));)
		if (strstr(i->key, KEY_KNOWN) || strstr(i->key, KEY_WILDCARD))
			strbuf_puts(&hosts, i->key);
	if (streq(hosts.text, closer->hosts))
		return;
	free(closer->hosts);
	closer->hosts = hosts.text ? strbuf_steal(&hosts) : NULL;
	closer->due = true;
	if (!closer->session)
		timer_arm_within(closer->timer, DELAY_USEC);
}
