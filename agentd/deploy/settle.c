/* Settle: reads the heads of the namespaces that have volumes on this machine, and executes the
 * decisions of settling.c. No command follows a commit, so only a head ends a move. */
#include "agentd/agentd.h"
#include "agentd/deploy/takeover.h"

#define ATTACH_USEC (2 * 1000000ull) /* interval and timeout of the requests to leased */
/* A copy is reported as a problem when it has been unsettled for this long without a lock. */
#define SETTLE_PROBLEM_USEC (5 * 1000000ull)

/* A namespace whose head is read every second. */
struct pending {
	struct settle *settle;
	char *ns;
	uint64_t read;	       /* sequence number of the read that must succeed */
	uint64_t since;	       /* when the polling began, boot-time clock */
	uint64_t attach_after; /* earliest time of the next request to leased */
	struct bus_request *attach;
	char *failed; /* the deploy that leased has reported as failed, or NULL */
};

struct settle {
	struct agentd *agentd;
	struct map pending; /* ns → struct pending */
	struct timer *tick;
};

static void pending_free(void *p)
{
	struct pending *pending = p;

	if (!pending)
		return;
	bus_request_cancel(pending->attach);
	free(pending->failed);
	free(pending->ns);
	free(pending);
}

static void on_tick(void *userdata)
{
	struct settle *settle = userdata;

	for (struct map_item *i = NULL; (i = map_next(&settle->pending, i));) {
		heads_read(settle->agentd->heads, i->key);
		timer_arm_within(settle->tick, ABORT_TICK_USEC);
	}
}

struct settle *settle_new(struct agentd *agentd)
{
	struct settle *settle = xcalloc(1, sizeof(*settle));

	settle->agentd = agentd;
	settle->tick = timer_new(agentd->daemon->loop, on_tick, settle);
	return settle;
}

void settle_free(struct settle *settle)
{
	if (!settle)
		return;
	map_clear(&settle->pending, pending_free);
	timer_free(settle->tick);
	free(settle);
}

static struct pending *keep_polling(struct settle *settle, const char *ns)
{
	struct pending *pending = map_get(&settle->pending, ns);

	if (!pending) {
		pending = xcalloc(1, sizeof(*pending));
		pending->settle = settle;
		pending->ns = xstrdup(ns);
		pending->since = boot_now_usec();
		map_put(&settle->pending, ns, pending);
	}
	timer_arm_within(settle->tick, ABORT_TICK_USEC);
	return pending;
}

static void poll_head(struct settle *settle, const char *ns)
{
	struct pending *pending = keep_polling(settle, ns);

	pending->read = heads_read(settle->agentd->heads, ns);
}

/* Whether no command of the copy's deploy is expected any more. */
static bool is_abandoned(const struct agentd *agentd, const struct volume_copy *copy)
{
	return !settling_is_final(copy) &&
	       !locks_held(locks_get(&agentd->locks, copy->ns), copy->deploy, boot_now_usec());
}

static bool has_abandoned_takeover(const struct agentd *agentd, const char *ns)
{
	const struct agent_command *command = takeover_pending(agentd, ns);

	return command &&
	       !locks_held(locks_get(&agentd->locks, ns), command->deploy, boot_now_usec());
}

void settle_unlocked(struct settle *settle)
{
	const struct map_item *cursor = NULL;

	for (const struct copy_record *record;
	     (record = copies_next(settle->agentd->copies, &cursor));)
		if (is_abandoned(settle->agentd, &record->copy) &&
		    !map_get(&settle->pending, record->copy.ns))
			poll_head(settle, record->copy.ns);
	for (struct map_item *i = NULL; (i = map_next(&settle->agentd->takeovers->stopped, i));)
		if (has_abandoned_takeover(settle->agentd, i->key) &&
		    !map_get(&settle->pending, i->key))
			poll_head(settle, i->key);
}

void settle_refresh(struct settle *settle, const char *ns)
{
	const struct agentd *agentd = settle->agentd;
	_cleanup_(strv_freep) char **all = NULL;
	const struct map_item *cursor = NULL;

	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));)
		strv_push_unique(&all, xstrdup(record->copy.ns));
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		if (control->mounts)
			strv_push_unique(&all, xstrdup(control->fact->ns));
	}
	for (char **each = all; each && *each; each++)
		if (!ns || streq(*each, ns))
			poll_head(settle, *each);
}

/* --- the deploy of an abandoned copy */

/* A deploy that fails while the store is away cannot append its closing entry. */
static void on_attached(const struct failure *failure, void *answer, void *userdata)
{
	struct pending *pending = userdata;
	const struct deploy_accepted *accepted = answer;

	pending->attach = NULL;
	if (failure) {
		log_debug("cannot attach to the open deploy of %s: %s", pending->ns,
			  failure->message);
	} else if (accepted->record && accepted->record->phase == DEPLOY_FAILED) {
		free(pending->failed);
		pending->failed = xstrdup(accepted->record->deploy);
	}
}

/* leased closes the deploy if nobody holds its lease. */
static void attach(struct pending *pending, char *deploy)
{
	const struct agentd *agentd = pending->settle->agentd;
	const struct deploy_ref ref = { .deploy = deploy, .ns = pending->ns };

	if (pending->attach || boot_now_usec() < pending->attach_after)
		return;
	pending->attach_after = boot_now_usec() + ATTACH_USEC;
	bus_ask(agentd->daemon->bus, SUBJECT_COPY_ATTACH, agentd->config->daemon.machine, &ref,
		ATTACH_USEC, on_attached, pending, &pending->attach);
}

/* --- decisions */

/* Removes the candidates first, because the engine does not remove a volume that is mounted. */
static void discard(struct agentd *agentd, const struct volume_copy *copy)
{
	bool mounted = false;

	if (!agentd->adopted || !agentd->engine->up)
		return;
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (mounts_contain(agentd, control->mounts, copy)) {
			mounted = true;
			control_command(control, EVENT_REMOVE, -1, NULL);
		}
	}
	if (!mounted)
		copies_discard(agentd->copies, copy);
}

static enum settlement decide(const struct settle *settle, const struct copy_record *record)
{
	const struct head_seen *seen = heads_get(settle->agentd->heads, record->copy.ns);
	const struct pending *pending = map_get(&settle->pending, record->copy.ns);
	const struct settling_input input = {
		.head = seen ? seen->head : NULL,
		.sequence = seen ? seen->sequence : 0,
		.machine = settle->agentd->config->daemon.machine,
		.failed = pending ? pending->failed : NULL,
	};

	return seen && seen->known ? settling_decide(record, &input) : SETTLING_WAIT;
}

/* Returns true if the copy is settled; `record` is then invalid. */
static bool execute(struct settle *settle, const struct copy_record *record)
{
	struct agentd *agentd = settle->agentd;
	const struct volume_copy *copy = &record->copy;
	struct pending *pending = map_get(&settle->pending, copy->ns);
	enum settlement settlement = decide(settle, record);

	if (settlement == SETTLING_WAIT && pending && is_abandoned(agentd, copy))
		attach(pending, copy->deploy);
	if (settlement == SETTLING_DISCARD && copies_keep_partial(agentd->copies, record) == 0)
		return true;
	if (settlement == SETTLING_DISCARD)
		discard(agentd, copy);
	if (settlement == SETTLING_DEMOTE)
		return copies_demote(agentd->copies, record) == 0;
	if (settlement == SETTLING_LIVE && record->snapshot) {
		_cleanup_free_ char *name = container_volume(agentd->migrated, copy->ns,
							     copy->volume, copy->generation);

		job_forget_bases(agentd, name);
	}
	if (settlement != SETTLING_LIVE && settlement != SETTLING_REPLACE)
		return false;
	return copies_settle(agentd->copies, copy->ns, copy->volume, copy->generation,
			     settlement == SETTLING_LIVE ? COPY_LIVE : COPY_REPLACED) == 0;
}

/* Whether `test` holds for one of the copies that the instance mounts. */
static bool any_copy(const struct control *control, const struct head *head,
		     bool (*test)(const struct volume_copy *copy, const struct head *head,
				  const char *machine))
{
	const struct agentd *agentd = control->agentd;
	bool found = false;

	for (char **name = control->mounts; !found && name && *name; name++) {
		struct volume_copy copy = { .guarded = marks_has(agentd, MARK_GUARDED, *name) };

		found = container_volume_parse(agentd->migrated, *name, &copy) &&
			test(&copy, head, agentd->config->daemon.machine);
		codec_clear(&volume_copy_schema, &copy);
	}
	return found;
}

/* The head of the instance's own deploy may not name the copy yet. */
static bool is_outdated(const struct control *control, const struct head *head)
{
	return admission_epoch(head) > control->fact->epoch &&
	       any_copy(control, head, settling_is_outdated);
}

static bool is_fenced(const struct settle *settle, const struct control *control,
		      const struct head *head)
{
	const struct pending *pending = map_get(&settle->pending, head->ns);

	return any_copy(control, head, settling_is_fenced) &&
	       !(pending && streq(pending->failed, head->open->deploy));
}

/* Stops the instances on a copy that the head no longer names, such as after an adoption while this
 * machine was away. The copy keeps its state, because it may have the newest data. An open
 * failover only keeps instances from starting: it fails if it finds this machine running. Returns
 * whether there is such an instance. */
static bool judge_instances(struct settle *settle, const struct head_seen *seen)
{
	struct agentd *agentd = settle->agentd;
	bool any_fenced = false;

	if (!seen->head || admission_epoch(seen->head) < locks_epoch(&agentd->locks, seen->ns))
		return false;
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;
		bool before = control->outdated;

		if (!streq(control->fact->ns, seen->ns))
			continue;
		control->outdated = is_outdated(control, seen->head);
		if (!control->verified)
			deferred_schedule(agentd->changed);
		control->verified = !is_fenced(settle, control, seen->head);
		any_fenced |= !control->verified;
		if (before || !control->outdated ||
		    mounts_barring(agentd, control->mounts, control->fact->deploy))
			continue;
		log_notice("%s must not run: the head names another copy of its volume", i->key);
		if (control_command(control, EVENT_STOP, -1, NULL))
			control_inspect(control);
	}
	return any_fenced;
}

static void settle_takeover(const struct settle *settle, const struct head_seen *seen)
{
	const struct agent_command *command = takeover_pending(settle->agentd, seen->ns);
	struct pending *pending = map_get(&settle->pending, seen->ns);
	const struct settling_input input = { .head = seen->head,
					      .sequence = seen->sequence,
					      .failed = pending ? pending->failed : NULL };
	const enum settlement settlement =
		command && seen->known ? settling_takeover(command, &input) : SETTLING_WAIT;

	if (settlement != SETTLING_WAIT)
		takeover_settle(settle->agentd, seen->ns, settlement);
	else if (command && pending && has_abandoned_takeover(settle->agentd, seen->ns))
		attach(pending, command->deploy);
}

void settle_head(struct settle *settle, const struct head_seen *seen)
{
	struct agentd *agentd = settle->agentd;
	const struct copy_record **records = NULL;
	const struct map_item *cursor = NULL;
	const struct pending *pending = map_get(&settle->pending, seen->ns);
	bool again = pending && seen->done < pending->read;
	size_t count = 0;

	/* A change of a state ends the iteration. */
	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));)
		if (streq(record->copy.ns, seen->ns) && !settling_is_final(&record->copy))
			*array_add(records, count) = record;
	for (size_t i = 0; i < count; i++) {
		bool abandoned = is_abandoned(agentd, &records[i]->copy);

		again |= !execute(settle, records[i]) && abandoned;
	}
	free(records);
	settle_takeover(settle, seen);
	again |= has_abandoned_takeover(agentd, seen->ns);
	if (judge_instances(settle, seen))
		attach(keep_polling(settle, seen->ns), seen->head->open->deploy);
	else if (!again)
		pending_free(map_remove(&settle->pending, seen->ns));
}

/* --- problems */

static void add_problem(const struct settle *settle, const struct copy_record *record,
			struct problem_list *list)
{
	const struct volume_copy *copy = &record->copy;
	_cleanup_free_ char *state = mounts_state(settle->agentd, copy), *hint = mounts_hint(copy);

	switch (decide(settle, record)) {
	case SETTLING_WAIT:
		problem_raise(list, PROBLEM_COPY_UNSETTLED,
			      OBJECT_OF(copy->ns, copy->volume, NUMBER_TEXT(copy->generation)),
			      next_step_new("run `ployzctl deploy sweep %s` to close it", copy->ns),
			      "%s, and deploy %s has stopped responding", state, copy->deploy);
		break;
	case SETTLING_DOUBT:
		problem_raise(
			list, PROBLEM_COPY_UNSETTLED,
			OBJECT_OF(copy->ns, copy->volume, NUMBER_TEXT(copy->generation)),
			next_step_new("%s. If this copy is not the newest, then delete it with "
				      "`ployzctl volume rm %s/%s --on %s --generation %lld`",
				      hint, copy->ns, copy->volume,
				      settle->agentd->config->daemon.machine,
				      (long long)copy->generation),
			"%s, and the store has lost the outcome of deploy %s", state, copy->deploy);
		break;
	case SETTLING_LIVE:
	case SETTLING_REPLACE:
	case SETTLING_DISCARD:
	case SETTLING_DEMOTE:
		problem_raise(list, PROBLEM_COPY_UNSETTLED,
			      OBJECT_OF(copy->ns, copy->volume, NUMBER_TEXT(copy->generation)),
			      next_log("agentd"), "%s, although deploy %s has ended", state,
			      copy->deploy);
		break;
	}
}

void settle_check(const struct settle *settle, struct problem_list *list)
{
	const struct agentd *agentd = settle->agentd;
	const struct map_item *cursor = NULL;

	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));) {
		const struct volume_copy *copy = &record->copy;
		const struct head_seen *seen = heads_get(agentd->heads, copy->ns);
		const struct pending *pending = map_get(&settle->pending, copy->ns);

		if (copy->state == COPY_REPLACED && seen &&
		    settling_is_named(copy, seen->head, agentd->config->daemon.machine)) {
			_cleanup_free_ char *state = mounts_state(agentd, copy),
					    *hint = mounts_hint(copy);

			problem_raise(
				list, PROBLEM_COPY_UNUSABLE,
				OBJECT_OF(copy->ns, copy->volume, NUMBER_TEXT(copy->generation)),
				next_step_new("%s", hint), "cannot use the recorded volume: %s",
				state);
		} else if (is_abandoned(agentd, copy) && pending &&
			   boot_now_usec() - pending->since >= SETTLE_PROBLEM_USEC) {
			add_problem(settle, record, list);
		}
	}
	takeover_check(agentd, list);
}
