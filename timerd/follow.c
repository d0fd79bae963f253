/* Follows the schedules, the jobs, their runs, the alerts, the backups, the operators and the
 * members. */
#include "timerd/timerd.h"

/* A claim is a compare-and-set, so a view that is behind does no harm, and need not be noticed
 * soon. */
#define HEARTBEAT_USEC (30 * SECOND_USEC)

static void changed(void *userdata)
{
	deferred_schedule(((struct timerd *)userdata)->advance);
}

/* --- intent and facts */

static void on_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct timerd *timerd = userdata;
	struct stream_entry entry = { subject, sequence, 0, data, size };

	timerd->follow_ops->expiries_take(timerd->expiries, &entry);
	if (timetable_take(&timerd->timetable, &entry) ||
	    timerd->follow_ops->alerts_take(timerd->alerts, &entry) ||
	    timerd->follow_ops->backups_take(timerd->backups, &entry))
		return;
	entry.data = data ?: "";
	keyring_take(&timerd->keyring, &entry);
}

static void view_changed(struct timerd *timerd)
{
	timerd->follow_ops->turns_reconsider(timerd);
	health_changed(timerd->daemon->health);
	changed(timerd);
}

static void on_settled(_unused_ const struct watermark *applied, void *userdata)
{
	view_changed(userdata);
}

static void on_stale(_unused_ bool stale, void *userdata)
{
	view_changed(userdata);
}

/* leased follows the same log with heartbeats, and so notices what a quiet follower cannot. */
static void on_position(const struct bus_message *message, void *userdata)
{
	struct timerd *timerd = userdata;
	_cleanup_(watermark_freep) struct watermark *position = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!bus_is_event(message))
		return;
	if (codec_parse(&watermark_schema, message->data, message->size, CODEC_LENIENT,
			(void **)&position, &failure) < 0)
		log_warning("cannot decode the event on %s: %s; asking the store for heartbeats",
			    message->subject, failure.message);
	timerd->store_in_doubt = !position || !position->intent;
	if (!timerd->store_in_doubt)
		projection_expect(timerd->projection, position);
	changed(timerd);
}

/* --- the runs */

/* This machine's own writes are in the timetable before the follower delivers them. */
void follow_take_state(struct timerd *timerd, const struct stream_entry *entry)
{
	_cleanup_free_ char *key = NULL, *name = NULL;
	const struct timetable_row *row = NULL;

	if (!subject_match(SUBJECT_SCHEDULE_STATE, entry->subject, &key, NULL))
		return;
	name = schedule_name(key);
	row = map_get(&timerd->timetable.rows, name);
	if (row && row->state_sequence >= entry->sequence)
		return;
	timetable_take(&timerd->timetable, entry);
	timerd->follow_ops->turn_changed(timerd, name);
	changed(timerd);
}

static void on_state(const struct stream_entry *entry, void *userdata)
{
	follow_take_state(userdata, entry);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	failure_clear(&((struct timerd *)userdata)->states_lost);
	changed(userdata);
}

static void on_restart(void *userdata)
{
	struct timerd *timerd = userdata;

	timerd->follow_ops->turns_reconsider(timerd);
	for (struct map_item *i = NULL; (i = map_next(&timerd->timetable.rows, i));) {
		struct timetable_row *row = i->value;

		schedule_state_free(steal(row->state));
		row->state_sequence = 0;
	}
}

static void on_lost(const struct failure *why, void *userdata)
{
	failure_copy(&((struct timerd *)userdata)->states_lost, why);
}

static void follow_states(struct timerd *timerd)
{
	static const struct stream_follow_ops ops = { .entry = on_state,
						      .live = on_live,
						      .reached = on_live,
						      .restart = on_restart,
						      .lost = on_lost };
	_cleanup_free_ char *states = subject_filter(SUBJECT_SCHEDULE_STATE);
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_STATUS,
		.filters = (const char *const[]){ states, NULL },
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.heartbeat_usec = HEARTBEAT_USEC,
	};

	timerd->states = stream_follow_new(timerd->daemon->bus, &options, &ops, timerd);
}

/* Until there is a schedule or a request, the runs are read only once, which saves a consumer. */
static void need_states(struct timerd *timerd)
{
	timerd->needs_states = true;
	if (!timerd->states)
		follow_states(timerd);
}

int follow_start(struct timerd *timerd)
{
	static const struct projection_ops ops = {
		.entry = on_entry, .settled = on_settled, .stale = on_stale, .checked = changed
	};
	_cleanup_free_ char *schedules = subject_filter(SUBJECT_SCHEDULE);
	_cleanup_free_ char *alerts = subject_filter(SUBJECT_ALERT);
	_cleanup_free_ char *backups = subject_filter(SUBJECT_OFFSITE_SAVED);
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *operators = subject_filter(SUBJECT_OPERATOR);
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *facts = subject_filter(SUBJECT_MACHINE_FACTS);
	_cleanup_free_ char *position = subject_make(SUBJECT_LOG_POSITION, timerd->machine, NULL);
	const struct projection_options options = {
		.machine = timerd->machine,
		.intent = (const char *const[]){ schedules, alerts, backups, heads, operators,
						 members, NULL },
		.facts = (const char *const[]){ facts, NULL },
	};
	int r;

	timerd->projection = projection_new(timerd->daemon->bus, &options, &ops, timerd);
	follow_states(timerd);
	follow_advance(timerd);
	r = bus_subscribe(timerd->daemon->bus, position, on_position, timerd, &timerd->position);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot subscribe to %s", position) : 0;
}

/* Requests and runs call follow_is_fresh() first, but the checks of the alerts rely on deliveries
 * alone. Each change replaces the consumers, which a fault of the store may have ended. */
void follow_advance(struct timerd *timerd)
{
	const bool quiet =
		!timerd->follow_ops->alerts_count(timerd->alerts) && !timerd->store_in_doubt;

	if (timerd->timetable.rows.count)
		need_states(timerd);
	if (!timerd->needs_states && timerd->states && stream_follow_is_live(timerd->states))
		stream_follow_free(steal(timerd->states));
	if (timerd->states)
		stream_follow_set_quiet(timerd->states, quiet);
	projection_set_quiet(timerd->projection, quiet);
}

bool follow_is_fresh(struct timerd *timerd, uint64_t since_usec)
{
	const bool log = projection_checked(timerd->projection) >= MAX2(since_usec, 1);
	bool states = false;

	need_states(timerd);
	states = stream_follow_checked(timerd->states) >= MAX2(since_usec, 1);
	/* A follower that is not live retries by itself. */
	if (!log && projection_is_live(timerd->projection))
		projection_check(timerd->projection);
	if (!states && stream_follow_is_live(timerd->states))
		stream_follow_check(timerd->states);
	return log && states;
}

bool follow_may_act(const struct timerd *timerd, const struct operator_record *scopes,
		    struct failure *failure)
{
	const struct own_operator *own = &timerd->own;
	const struct operator_record *record =
		own->name ? keyring_operator(&timerd->keyring, own->name) : NULL;
	_cleanup_free_ char *hint = NULL;

	if (!timerd->daemon->guard || (record && streq(operator_key(record), own->public_key) &&
				       scope_covers(record, scopes)))
		return true;
	hint = xasprintf("run `ployzctl operator grant %s`", timerd->machine);
	failure_set(failure, FAILURE_NOT_READY, hint,
		    "machine %s has no operator with the scopes that the command needs",
		    timerd->machine);
	return false;
}
