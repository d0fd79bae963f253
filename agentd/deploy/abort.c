/* Presumed abort: records the instances that a deploy takes out of service, reads the head when the
 * deploy loses or releases its lock, and executes the decisions of aborting.c. Each decision is
 * saved before it is executed, and is executed again after a restart. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"

#include "lib/model/rules/mounts.h"

struct aborts {
	struct agentd *agentd;
	struct timer *tick;
};

static void on_tick(void *userdata);

struct aborts *abort_new(struct agentd *agentd)
{
	struct aborts *aborts = xcalloc(1, sizeof(*aborts));

	aborts->agentd = agentd;
	aborts->tick = timer_new(agentd->daemon->loop, on_tick, aborts);
	return aborts;
}

void abort_free(struct aborts *aborts)
{
	if (!aborts)
		return;
	timer_free(aborts->tick);
	free(aborts);
}

/* Starts an instance that should be running. Its fact may show it as resumed even though the
 * previous agentd process exited before starting it. */
static void start_again(struct control *control)
{
	if (control && control->want == WANT_RUN &&
	    !states_is_end((enum instance_state)control->fact->state))
		control_start(control);
}

static void stop(struct control *control)
{
	enum instance_state state = (enum instance_state)control->fact->state;

	if (control->want == WANT_RUN || (control->want == WANT_STOP && state != INSTANCE_STOPPED))
		control_command(control, EVENT_STOP, -1, NULL);
}

/* The service in a label names only the exclusive volumes; `mounts` has all of them. */
static bool shares_data(const struct control *a, const struct control *b)
{
	for (char **name = a->mounts; name && *name; name++)
		if (strv_contains(b->mounts, *name))
			return true;
	return a->service && b->service && services_write_together(a->service, b->service);
}

/* Whether `other` is one of the deploy's candidates and shares a slot, a host port or a volume with
 * `instance`. */
static bool is_conflicting(const struct stopped *stopped, const struct control *instance,
			   const struct control *other)
{
	const struct instance *fact = other->fact;

	if (!aborting_is_candidate(stopped, fact) || other->want == WANT_REMOVE)
		return false;
	if (streq(fact->service, stopped->service) && fact->slot == stopped->slot)
		return true;
	if (instance && !streq(fact->service, stopped->service) && shares_data(instance, other))
		return true;
	return instance && writers_conflict(instance, other);
}

/* Calls `fn` for each conflicting candidate; `fn` may free the control. */
static void each_conflicting(const struct agentd *agentd, const struct lock *lock,
			     const struct stopped *stopped,
			     void (*fn)(struct control *control, const struct stopped *stopped))
{
	const struct control *instance = control_get(agentd, stopped->instance);

	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *other = i->value;

		if (streq(other->fact->ns, lock->ns) && is_conflicting(stopped, instance, other))
			fn(other, stopped);
	}
}

static void stop_candidate(struct control *control, _unused_ const struct stopped *stopped)
{
	stop(control);
}

/* Removes only a candidate that was stopped by presumed abort; the next lease holder's sweep
 * removes all other candidates. */
static void remove_candidate(struct control *control, _unused_ const struct stopped *stopped)
{
	if (control_is_out_of_service(control))
		control_command(control, EVENT_REMOVE, -1, NULL);
}

static void reverse(struct agentd *agentd, const struct lock *lock, const struct stopped *stopped)
{
	const struct head_seen *seen = heads_get(agentd->heads, lock->ns);
	struct control *instance = control_get(agentd, stopped->instance);

	if (!seen || !seen->head)
		return;
	if (instance && !head_instance(seen->head, stopped->instance, NULL))
		stop(instance);
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *other = i->value;

		if (streq(other->fact->ns, lock->ns) &&
		    aborting_is_candidate(stopped, other->fact) &&
		    head_instance(seen->head, other->fact->id, NULL))
			control_resume(other);
	}
}

static void execute(struct agentd *agentd, const struct lock *lock, const struct stopped *stopped,
		    enum aborting_action action)
{
	switch (action) {
	case ABORTING_NOP:
		break;
	case ABORTING_READ:
		heads_read(agentd->heads, lock->ns);
		break;
	case ABORTING_RESTORE:
		each_conflicting(agentd, lock, stopped, stop_candidate);
		control_resume(control_get(agentd, stopped->instance));
		break;
	case ABORTING_RESTORE_ONLY:
		control_resume(control_get(agentd, stopped->instance));
		break;
	case ABORTING_RESTORE_AND_REMOVE:
		each_conflicting(agentd, lock, stopped, stop_candidate);
		each_conflicting(agentd, lock, stopped, remove_candidate);
		control_resume(control_get(agentd, stopped->instance));
		break;
	case ABORTING_REMOVE:
		each_conflicting(agentd, lock, stopped, remove_candidate);
		break;
	case ABORTING_REVERSE:
		reverse(agentd, lock, stopped);
		break;
	}
}

/* --- decisions */

static void feed(struct aborts *aborts, const struct lock *lock, struct stopped *stopped,
		 enum aborting_event event)
{
	enum aborting_state state = (enum aborting_state)stopped->state;
	struct aborting_move move = aborting_move(state, event);
	const struct log_about about = { .ns = lock->ns,
					 .deploy = stopped->deploy,
					 .instance = stopped->instance };

	if (move.next != state) {
		log_write(move.next == ABORTING_ABORTED || move.next == ABORTING_REVERSED
				  ? LOG_NOTICE
				  : LOG_INFO,
			  &about, "%s, taken out of service by deploy %s: %s → %s (%s)",
			  stopped->instance, stopped->deploy, aborting_state_names[state],
			  aborting_state_names[move.next], aborting_event_names[event]);
		/* The instance was resumed, so the deploy's earlier stop request no longer
		 * applies. */
		if (state == ABORTING_ABORTED)
			stopped->stop = false;
		stopped->state = move.next;
		aborts->agentd->locks.unsaved = true;
	}
	if (move.action != ABORTING_NOP)
		stopped->pending = move.action;
}

static void drop_done(struct lock *lock)
{
	size_t kept = 0;

	for (size_t i = 0; i < lock->n_stopped; i++) {
		if (lock->stopped[i].state == ABORTING_DONE)
			stopped_clear(&lock->stopped[i]);
		else
			lock->stopped[kept++] = lock->stopped[i];
	}
	/* array_add requires zeroed memory after the last element. */
	if (kept < lock->n_stopped)
		memset(lock->stopped + kept, 0, (lock->n_stopped - kept) * sizeof(*lock->stopped));
	lock->n_stopped = kept;
}

/* Saves all decisions, then executes them. A failed write is retried. */
static int commit(struct aborts *aborts)
{
	struct agentd *agentd = aborts->agentd;
	int r = agentd->locks.unsaved ? locks_save(agentd) : 0;

	if (r < 0) {
		timer_arm_within(aborts->tick, ABORT_TICK_USEC);
		return r;
	}
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));) {
		struct lock *lock = i->value;

		for (size_t j = 0; j < lock->n_stopped; j++) {
			enum aborting_action action =
				(enum aborting_action)lock->stopped[j].pending;

			lock->stopped[j].pending = ABORTING_NOP;
			/* If the containers have not been adopted yet, abort_begin executes the
			 * action later. */
			if (agentd->adopted || action == ABORTING_READ)
				execute(agentd, lock, &lock->stopped[j], action);
		}
		drop_done(lock);
		if (lock->n_stopped)
			timer_arm_within(aborts->tick, ABORT_TICK_USEC);
	}
	return 0;
}

static struct stopped *record_of(struct lock *lock, const char *instance, const char *deploy)
{
	for (size_t i = 0; i < lock->n_stopped; i++)
		if (streq(lock->stopped[i].instance, instance) &&
		    streq(lock->stopped[i].deploy, deploy))
			return &lock->stopped[i];
	return NULL;
}

/* Returns the instance's record, creating it if necessary. An instance that the head does not list
 * is never resumed, so it gets no record (NULL). */
static struct stopped *record_add(struct agentd *agentd, const struct agent_command *command,
				  const char *instance)
{
	const struct head_seen *seen = heads_get(agentd->heads, command->ns);
	const struct control *control = control_get(agentd, instance);
	struct lock *lock = locks_add(&agentd->locks, command->ns);
	struct stopped *stopped = record_of(lock, instance, command->deploy);

	if (stopped || !control || !seen || !seen->head ||
	    !head_instance(seen->head, instance, NULL))
		return stopped;
	stopped = array_add(lock->stopped, lock->n_stopped);
	*stopped = (struct stopped){
		.instance = xstrdup(instance),
		.service = xstrdup(control->fact->service),
		.slot = control->fact->slot,
		.deploy = xstrdup(command->deploy),
		.opened = command->opened,
	};
	agentd->locks.unsaved = true;
	return stopped;
}

int abort_command(struct aborts *aborts, const struct agent_command *command, const char *instance,
		  enum event event)
{
	struct lock *lock = locks_add(&aborts->agentd->locks, command->ns);
	struct stopped *stopped;

	for (size_t i = 0; i < lock->n_stopped; i++)
		if (streq(lock->stopped[i].instance, instance) &&
		    !streq(lock->stopped[i].deploy, command->deploy))
			feed(aborts, lock, &lock->stopped[i], ABORTING_OTHER);
	if (event == EVENT_STOP || event == EVENT_DRAIN) {
		stopped = record_add(aborts->agentd, command, instance);
		if (stopped && event == EVENT_STOP && !stopped->stop) {
			stopped->stop = true;
			aborts->agentd->locks.unsaved = true;
		}
	} else {
		stopped = record_of(lock, instance, command->deploy);
	}
	if (stopped && event != EVENT_REMOVE)
		feed(aborts, lock, stopped,
		     event == EVENT_RESUME ? ABORTING_RESUME : ABORTING_TAKEN_OUT);
	return commit(aborts);
}

void abort_locked(struct aborts *aborts, const char *ns, const char *deploy)
{
	struct lock *lock = locks_get(&aborts->agentd->locks, ns);

	for (size_t i = 0; lock && i < lock->n_stopped; i++)
		if (streq(lock->stopped[i].deploy, deploy))
			feed(aborts, lock, &lock->stopped[i], ABORTING_LOCKED);
}

bool abort_is_presumed(const struct aborts *aborts, const char *ns, const char *deploy)
{
	const struct lock *lock = locks_get(&aborts->agentd->locks, ns);

	for (size_t i = 0; lock && i < lock->n_stopped; i++)
		if (streq(lock->stopped[i].deploy, deploy) &&
		    lock->stopped[i].state == ABORTING_ABORTED)
			return true;
	return false;
}

void abort_unlocked(struct aborts *aborts)
{
	uint64_t now = boot_now_usec();

	for (struct map_item *i = NULL; (i = map_next(&aborts->agentd->locks.map, i));) {
		struct lock *lock = i->value;

		for (size_t j = 0; j < lock->n_stopped; j++) {
			struct stopped *stopped = &lock->stopped[j];

			if ((stopped->state == ABORTING_HELD ||
			     stopped->state == ABORTING_RESUMED) &&
			    !locks_held(lock, stopped->deploy, now))
				feed(aborts, lock, stopped, ABORTING_UNLOCKED);
		}
	}
	commit(aborts);
}

static bool has_seal(const struct agentd *agentd, const char *deploy)
{
	const struct map_item *cursor = NULL;

	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));)
		if (record->copy.state == COPY_SEALED && streq(record->copy.deploy, deploy))
			return true;
	return false;
}

/* An instance on a sealed copy stays in doubt while its deploy is open, because a write to the copy
 * would be lost by a late commit. */
static bool must_wait(const struct agentd *agentd, const struct stopped *stopped,
		      enum aborting_event event)
{
	const struct control *control = control_get(agentd, stopped->instance);

	return event == ABORTING_OPEN &&
	       (control ? control_is_barred(control) : has_seal(agentd, stopped->deploy));
}

void abort_head(struct aborts *aborts, const struct head_seen *seen)
{
	struct lock *lock = locks_get(&aborts->agentd->locks, seen->ns);
	enum aborting_event event;

	for (size_t i = 0; lock && i < lock->n_stopped; i++)
		if (aborting_head(&lock->stopped[i], seen->head, seen->sequence, &event) &&
		    !must_wait(aborts->agentd, &lock->stopped[i], event))
			feed(aborts, lock, &lock->stopped[i], event);
	commit(aborts);
}

/* --- completing decisions */

/* Whether the instance's current fact is stored. After a restart with an outdated fact, agentd
 * would assume that a resumed instance had been started externally, and would stop it. */
static bool is_stored(const struct control *control)
{
	return facts_sequence(control->agentd->facts, control->fact) > 0;
}

static bool is_restored(const struct control *control)
{
	return !control || (!control_is_out_of_service(control) && !control->start_wanted &&
			    is_stored(control));
}

static bool candidates_gone(const struct agentd *agentd, const struct lock *lock,
			    const struct stopped *stopped)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *other = i->value;

		if (streq(other->fact->ns, lock->ns) &&
		    aborting_is_candidate(stopped, other->fact) &&
		    (control_is_out_of_service(other) || other->want == WANT_REMOVE))
			return false;
	}
	return true;
}

static bool is_reversed(const struct agentd *agentd, const struct lock *lock,
			const struct stopped *stopped)
{
	const struct head_seen *seen = heads_get(agentd->heads, lock->ns);
	const struct control *instance = control_get(agentd, stopped->instance);

	if (!seen || !seen->head ||
	    (instance && ((instance->fact->state != INSTANCE_STOPPED &&
			   !states_is_end((enum instance_state)instance->fact->state)) ||
			  !is_stored(instance))))
		return false;
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *other = i->value;

		if (streq(other->fact->ns, lock->ns) &&
		    aborting_is_candidate(stopped, other->fact) &&
		    head_instance(seen->head, other->fact->id, NULL) && !is_restored(other))
			return false;
	}
	return true;
}

static bool is_settled(const struct agentd *agentd, const struct lock *lock,
		       const struct stopped *stopped)
{
	const struct control *instance = control_get(agentd, stopped->instance);

	switch ((enum aborting_state)stopped->state) {
	case ABORTING_RESUMED:
		return is_restored(instance);
	case ABORTING_CLOSED:
		return is_restored(instance) && candidates_gone(agentd, lock, stopped);
	case ABORTING_SWEPT:
		return candidates_gone(agentd, lock, stopped);
	case ABORTING_REVERSED:
		return is_reversed(agentd, lock, stopped);
	case ABORTING_HELD:
	case ABORTING_DOUBT:
	case ABORTING_ABORTED:
	case ABORTING_DONE:
		return false;
	}
	return false;
}

void abort_settle(struct aborts *aborts)
{
	const struct agentd *agentd = aborts->agentd;
	bool any = false;

	if (!agentd->adopted || !agentd->engine->up)
		return;
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));) {
		struct lock *lock = i->value;

		for (size_t j = 0; j < lock->n_stopped; j++)
			if (is_settled(agentd, lock, &lock->stopped[j])) {
				feed(aborts, lock, &lock->stopped[j], ABORTING_SETTLED);
				any = true;
			}
	}
	if (any)
		commit(aborts);
}

/* --- retrying decisions */

/* Retries each incomplete decision, and reads the head for each record that needs it. */
static void on_tick(void *userdata)
{
	struct aborts *aborts = userdata;
	struct agentd *agentd = aborts->agentd;

	if (commit(aborts) < 0)
		return;
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));) {
		const struct lock *lock = i->value;

		for (size_t j = 0; j < lock->n_stopped; j++) {
			enum aborting_state state = (enum aborting_state)lock->stopped[j].state;

			if (aborting_reads(state))
				heads_read(agentd->heads, lock->ns);
			if (agentd->adopted)
				execute(agentd, lock, &lock->stopped[j], aborting_repeat(state));
		}
	}
}

/* Starts the candidates that have been resumed; the other candidates stay stopped until the head
 * has been read. */
static void start_candidates(const struct agentd *agentd, const struct lock *lock,
			     const struct stopped *stopped)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *other = i->value;

		if (streq(other->fact->ns, lock->ns) &&
		    aborting_is_candidate(stopped, other->fact) &&
		    !control_is_out_of_service(other))
			start_again(other);
	}
}

/* Resumes executing a decision that an earlier agentd process saved. */
static void begin(const struct agentd *agentd, const struct lock *lock,
		  const struct stopped *stopped)
{
	struct control *control = control_get(agentd, stopped->instance);

	switch ((enum aborting_state)stopped->state) {
	case ABORTING_HELD:
		/* A stop that the deploy requested is repeated after a restart. */
		if (stopped->stop && control)
			stop(control);
		break;
	case ABORTING_RESUMED:
	case ABORTING_ABORTED:
	case ABORTING_CLOSED:
		start_again(control);
		break;
	case ABORTING_REVERSED:
		start_candidates(agentd, lock, stopped);
		break;
	case ABORTING_DOUBT:
	case ABORTING_SWEPT:
	case ABORTING_DONE:
		break;
	}
}

void abort_begin(struct aborts *aborts)
{
	struct agentd *agentd = aborts->agentd;

	abort_unlocked(aborts);
	on_tick(aborts);
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));) {
		const struct lock *lock = i->value;

		for (size_t j = 0; j < lock->n_stopped; j++)
			begin(agentd, lock, &lock->stopped[j]);
	}
}

json_t *abort_status(const struct lock *lock)
{
	json_t *all = json_array();

	for (size_t i = 0; i < lock->n_stopped; i++)
		json_array_append_new(all, json_pack("{s:s, s:s, s:s}", "instance",
						     lock->stopped[i].instance, "deploy",
						     lock->stopped[i].deploy, "state",
						     aborting_state_names[lock->stopped[i].state]));
	return all;
}
