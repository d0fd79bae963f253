/* Lets one command at a time change the repository, because each takes the unfinished parts of any
 * other for debris.
 *
 * The holder renews the entry. It gives up, and its tasks on other machines end, before another
 * command may take an entry that it has seen unchanged for EXPIRY_USEC.
 *
 * This cannot be a held_lease. An older ployzctl reads only this entry, so it would run beside the
 * holder of a lease; and operators may not write to the bucket of leases. The entry also has the
 * results of the backups, so a command that has lost its turn cannot record any. */
#include "ployzctl/data/offsite/offsite.h"

#define SECOND_USEC 1000000ull
#define RENEW_USEC (3 * SECOND_USEC)
#define GIVE_UP_USEC (20 * SECOND_USEC)
#define EXPIRY_USEC (GIVE_UP_USEC + RENEW_USEC + OFFSITE_TASK_IDLE_USEC)

/* Returns the request for the next write, which borrows the state. */
static struct offsite_record next_record(struct turn *turn)
{
	turn->state->serial++;
	if (turn->starts_restic)
		turn->state->hosts_until_s = offsite_now_s();
	return (struct offsite_record){ .state = turn->state, .sequence = turn->sequence };
}

/* --- in the background */

static void lose(const struct turn *turn, enum failure_code code, const char *reason)
{
	session_end(turn->ctl, session_refuse(code, NEXT_REPEAT, "cannot continue `%s`: %s",
					      turn->ctl->verb->name, reason));
}

static void on_renewed(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct turn *turn = userdata;

	turn->renewal = NULL;
	if (!failure)
		turn->renewed_usec = MAX2(turn->renewed_usec, turn->sent_usec);
	else if (failure->code == FAILURE_STALE)
		lose(turn, FAILURE_LEASE_LOST, "another command has taken the repository");
}

static void on_timer(void *userdata)
{
	struct turn *turn = userdata;
	struct ployzctl *ctl = turn->ctl;
	struct offsite_record record;

	if (boot_now_usec() > turn->renewed_usec + GIVE_UP_USEC) {
		lose(turn, FAILURE_NO_QUORUM, "timerd or the store has stopped answering");
		return;
	}
	timer_arm(turn->timer, RENEW_USEC);
	/* Repeats the requests of the waiting exports, so that agentd keeps their snapshots.
	 * Ignores the answers, because each export later reports a missing snapshot itself. */
	for (size_t i = 0; i < turn->n_exports; i++)
		bus_ask(ctl->bus, SUBJECT_COPY_EXPORT, turn->exports[i].machine,
			&turn->exports[i].request, REQUEST_USEC, NULL, NULL, NULL);
	if (turn->renewal)
		return;
	record = next_record(turn);
	turn->sent_usec = boot_now_usec();
	bus_ask(ctl->bus, SUBJECT_OFFSITE_RECORD, ctl->machine, &record, REQUEST_USEC, on_renewed,
		turn, &turn->renewal);
}

/* --- taking */

static int read_state(struct turn *turn, struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_STATE, NULL, NULL);
	const struct entry_query query = { .stream = STREAM_STATUS, .subject = subject };
	_cleanup_free_ struct stream_entry *entry = NULL;
	const int r = await_raw_entry(turn->ctl, &query, &entry, failure);

	offsite_state_free(steal(turn->state));
	turn->sequence = entry ? (int64_t)entry->sequence : 0;
	if (entry)
		codec_parse(&offsite_state_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&turn->state, NULL);
	if (!turn->state)
		turn->state = codec_new(&offsite_state_schema);
	return r;
}

static int await_vacancy(struct turn *turn, struct failure *failure)
{
	struct ployzctl *ctl = turn->ctl;
	const uint64_t begun_usec = boot_now_usec();
	uint64_t changed_usec = begun_usec;
	int r = read_state(turn, failure);

	if (r == 0 && turn->state->running)
		terminal_line(stderr,
			      "waiting for the command on machine %s that has the repository",
			      turn->state->machine ?: "-");
	while (r == 0 && turn->state->running && boot_now_usec() < changed_usec + EXPIRY_USEC) {
		const int64_t before = turn->sequence;

		r = await_pause(ctl, WAITING_POLL_USEC) ?: read_state(turn, failure);
		if (r < 0 || turn->sequence == before)
			continue;
		changed_usec = boot_now_usec();
		if (turn->state->running && changed_usec > begun_usec + ctl->options.wait)
			return failure_set(
				failure, FAILURE_LEASE_HELD,
				"repeat the command when that has ended; to cancel a scheduled "
				"backup, run `ployzctl schedule rm " OFFSITE_SCHEDULE
				"`, and schedule it again with `ployzctl offsite set REPOSITORY`",
				"cannot run `%s`: a command on machine %s is using the "
				"repository",
				ctl->verb->name, turn->state->machine ?: "-");
	}
	return r;
}

int turn_renew(struct turn *turn, struct failure *failure)
{
	const uint64_t sent_usec = boot_now_usec();
	const struct offsite_record record = next_record(turn);
	const int r = await_answer(turn->ctl, SUBJECT_OFFSITE_RECORD, &record, CHANGE_USEC, NULL,
				   failure);

	if (r == 0)
		turn->renewed_usec = MAX2(turn->renewed_usec, sent_usec);
	return r;
}

/* Updates the state from its copy in the log, because a store that was recovered or restored has
 * the last backups only in its log. */
static int catch_up(struct turn *turn, struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_SAVED, NULL, NULL);
	const struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	_cleanup_(offsite_state_freep) struct offsite_state *logged = NULL;
	_cleanup_free_ struct stream_entry *entry = NULL;
	const int r = await_raw_entry(turn->ctl, &query, &entry, failure);

	/* Ignores an entry that cannot be decoded, because this command replaces the entry. */
	if (entry && codec_parse(&offsite_state_schema, entry->data, entry->size, CODEC_LENIENT,
				 (void **)&logged, NULL) == 0)
		offsite_catch_up(&turn->state, logged);
	return r;
}

int turn_take(struct ployzctl *ctl, struct turn *ret, struct failure *failure)
{
	struct offsite_state *state = NULL;
	int r = 0;

	*ret = (struct turn){ .ctl = ctl };
	r = await_vacancy(ret, failure) ?: catch_up(ret, failure);
	if (r < 0)
		return r;
	state = ret->state;
	free(state->run);
	state->run = id_new();
	free(state->machine);
	state->machine = xstrdup(ctl->machine);
	state->running = true;
	state->serial = 0;
	r = turn_renew(ret, failure);
	if (r < 0)
		return r;
	ret->timer = timer_new(ctl->loop, on_timer, ret);
	timer_arm(ret->timer, RENEW_USEC);
	return 0;
}

int turn_release(struct turn *turn, struct failure *failure)
{
	timer_free(steal(turn->timer));
	bus_request_cancel(steal(turn->renewal));
	turn->state->running = false;
	return turn_renew(turn, failure);
}

void turn_clear(struct turn *turn)
{
	timer_free(turn->timer);
	bus_request_cancel(turn->renewal);
	offsite_state_free(turn->state);
}

/* --- the state */

int turn_add_host(struct turn *turn, const char *host, struct failure *failure)
{
	struct offsite_state *state = turn->state;

	if (turn->beside_lock)
		return 0;
	if (!state->hosts)
		state->hosts_from_s = offsite_now_s();
	strv_push_unique(&state->hosts, str_valid(host, strlen(host)));
	turn->starts_restic = true;
	return turn_renew(turn, failure);
}

void turn_forget_hosts(struct turn *turn)
{
	strv_free(steal(turn->state->hosts));
	turn->starts_restic = false;
	turn->state->hosts_from_s = turn->state->hosts_until_s = 0;
}

void turn_forget_backups(struct turn *turn, const char *repository)
{
	struct offsite_state *state = turn->state;

	if (!streq(state->repository, repository))
		return;
	state->completed_s = 0;
	while (state->n_saved)
		codec_clear(&offsite_saved_schema, &state->saved[--state->n_saved]);
}

void turn_use_repository(struct turn *turn, const char *repository)
{
	struct offsite_state *state = turn->state;

	if (streq(state->repository, repository))
		return;
	free(state->repository);
	state->repository = xstrdup(repository);
	state->since_s = offsite_now_s();
	/* Resets the chain but keeps its backup ids, because the same repository may have moved. */
	if (state->chain) {
		state->chain->serial++;
		state->chain->number = 0;
		free(steal(state->chain->rival));
	}
	turn_forget_backups(turn, repository);
}
