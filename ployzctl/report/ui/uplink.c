/* Notices that the session's machine is lost, and connects again when a page asks for a stream. A
 * command without an open page therefore sends nothing. */
#include "ployzctl/report/ui/ui.h"

static constexpr uint64_t PROBE_USEC = 2000000;	  /* between two probes, and two attempts */
static constexpr uint64_t SILENCE_USEC = 8000000; /* ssh itself needs 30 s to notice a dead host */
static constexpr unsigned MISSES_MAX = 2;	  /* a bus that only restarts misses one probe */

static void on_lost(const char *reason, void *userdata)
{
	struct uplink *uplink = userdata;
	_cleanup_free_ char *name = terminal_text(uplink->ctl->local);

	if (!uplink->loss)
		uplink->loss = xasprintf("cannot reach machine %s: %s", name, reason);
	session_end(uplink->ctl, EXIT_UNREACHABLE);
	uplink->has_ended_session = true;
}

static void on_probed(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct uplink *uplink = userdata;
	const bool timed_out = failure && failure->code == FAILURE_TIMEOUT;

	uplink->probe = nullptr;
	uplink->misses = uplink->is_connected ? 0 : uplink->misses + 1;
	uplink->has_hung_daemon &= timed_out;
	if (uplink->misses >= MISSES_MAX || (timed_out && !uplink->has_hung_daemon))
		on_lost("it does not answer", uplink);
	else
		timer_arm(uplink->timer, PROBE_USEC);
}

static void probe(void *userdata)
{
	struct uplink *uplink = userdata;

	if (LIST_EMPTY(uplink->pages))
		timer_arm(uplink->timer, PROBE_USEC);
	else
		bus_ask(uplink->ctl->bus, SUBJECT_PEERS, uplink->ctl->local, nullptr, SILENCE_USEC,
			on_probed, uplink, &uplink->probe);
}

static void on_bus_state(bool connected, void *userdata)
{
	struct uplink *uplink = userdata;

	uplink->is_connected = connected;
	/* A probe that is in flight would wait for its whole time limit. */
	if (!connected && uplink->probe) {
		bus_request_cancelp(&uplink->probe);
		timer_arm(uplink->timer, 0);
	}
}

static void watch_bus(struct uplink *uplink)
{
	uplink->is_connected = true;
	uplink->misses = 0;
	bus_watch_state(uplink->ctl->bus, on_bus_state, uplink);
	timer_arm(uplink->timer, PROBE_USEC);
}

static void unwatch_bus(struct uplink *uplink)
{
	timer_disarm(uplink->timer);
	bus_request_cancelp(&uplink->probe);
	if (uplink->ctl->bus)
		bus_unwatch_state(uplink->ctl->bus, uplink);
}

void uplink_start(struct uplink *uplink, struct ployzctl *ctl, struct pages *pages)
{
	*uplink = (struct uplink){ .ctl = ctl,
				   .pages = pages,
				   .timer = timer_new(ctl->loop, probe, uplink) };
	log_set_level(LOG_ERR); /* lib/bus would report the loss too */
	ctl->host_lost = on_lost;
	ctl->host_lost_data = uplink;
	watch_bus(uplink);
}

bool uplink_survives_end(struct uplink *uplink)
{
	if (!uplink->has_ended_session || uplink->ctl->signalled)
		return false;
	unwatch_bus(uplink);
	pages_close(uplink->pages);
	session_disconnect(uplink->ctl);
	uplink->has_ended_session = uplink->ctl->ended = false;
	uplink->ctl->exit_code = 0;
	return true;
}

/* Only a refusal explains more than the loss itself. */
static void take_failure(struct uplink *uplink, const struct failure *failure, bool is_refusal)
{
	if (is_refusal && !streq(uplink->loss, failure->message)) {
		free(uplink->loss);
		uplink->loss = xstrdup(failure->message);
		uplink->is_reported = false;
	}
	if (!uplink->is_reported)
		terminal_line(stderr, "ployzctl: %s; retrying while a page is open", uplink->loss);
	uplink->is_reported = true;
	uplink->next_attempt_usec = boot_now_usec() + PROBE_USEC;
}

void uplink_reconnect(struct uplink *uplink)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *lost = nullptr;
	int r = 0;

	if (!uplink->is_wanted || boot_now_usec() < uplink->next_attempt_usec)
		return;
	lost = xstrdup(uplink->ctl->local);
	r = session_move(uplink->ctl, &failure);
	uplink->is_wanted = false;
	/* The new connection may have ended while the session read its first answers. */
	if (r < 0 || uplink->ctl->ended) {
		take_failure(uplink, &failure, r == -EACCES);
		return;
	}
	if (uplink->is_reported)
		terminal_line(stderr, "the page continues through machine %s", uplink->ctl->local);
	else
		terminal_line(stderr, "ployzctl: %s; the page continues through machine %s",
			      uplink->loss, uplink->ctl->local);
	uplink->is_reported = false;
	uplink->has_hung_daemon = streq(lost, uplink->ctl->local);
	free(steal(uplink->loss));
	watch_bus(uplink);
}

void uplink_clear(struct uplink *uplink)
{
	if (!uplink->ctl)
		return;
	unwatch_bus(uplink);
	uplink->ctl->host_lost = nullptr;
	timer_free(uplink->timer);
	free(uplink->loss);
}
