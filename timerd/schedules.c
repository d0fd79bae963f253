/* Serves the requests that add, change and run a schedule, and that read the output of a run. */
#include "timerd/timerd.h"

#include "lib/model/recovery/offsite.h"

#define NEXT_LIST "run `ployzctl schedule ls`"
#define NEXT_REMOVE "remove one that `ployzctl schedule ls` lists"

/* The guard has verified the name, and has refused every change by a read-only operator. Which
 * scopes a request needs depends on the stored schedule. */
static int authorise(const struct timerd *timerd, const char *operator_, const char *verb,
		     const struct schedule_record *schedule, struct failure *failure)
{
	const struct operator_record *by =
		operator_ ? keyring_operator(&timerd->keyring, operator_) : NULL;
	_cleanup_(operator_record_freep) struct operator_record *scopes =
		schedule_scopes(schedule->namespaces, schedule->cluster);
	_cleanup_free_ char *needed = scope_text(scopes);

	if (!timerd->daemon->guard || (by && scope_sees(by, scopes)))
		return 0;
	return failure_set(failure, FAILURE_REFUSED,
			   "run `ployzctl operator ls` to see each operator's scopes",
			   "cannot %s schedule %s: operator %s lacks a scope that it needs (%s)",
			   verb, schedule->name, operator_ ?: "-", needed);
}

/* Returns the row of the schedule that the request names, or NULL after failing the task. */
static const struct timetable_row *find(struct task *task, const char *verb)
{
	const struct schedule_ref *ref = bus_call_request(task->call);
	const struct timetable_row *row = map_get(&task->timerd->timetable.rows, ref->name);
	const struct schedule_record *schedule = timetable_schedule(row);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!schedule && task->timerd->timetable.errors.count)
		failure_set(&failure, FAILURE_NOT_READY, NEXT_LIST,
			    "cannot %s schedule %s: it may be in an entry that cannot be decoded",
			    verb, ref->name);
	else if (!schedule)
		failure_set(&failure, FAILURE_NOT_FOUND, NEXT_LIST,
			    "cannot %s schedule %s: it does not exist", verb, ref->name);
	else if (authorise(task->timerd, ref->operator_, verb, schedule, &failure) == 0)
		return row;
	task_fail(task, &failure);
	return NULL;
}

static bool is_orphan(const struct timerd *timerd, const struct schedule_record *schedule)
{
	const struct operator_record *creator =
		schedule->creator ? keyring_operator(&timerd->keyring, schedule->creator) : NULL;
	_cleanup_(operator_record_freep) struct operator_record *scopes =
		schedule_scopes(schedule->namespaces, schedule->cluster);

	return timerd->daemon->guard && !schedule_is_job(schedule->name) &&
	       !(creator && scope_covers(creator, scopes));
}

/* --- add */

/* Returns what two schedules must share to be the same; the caller owns the text. */
static char *essence(const struct schedule_record *schedule)
{
	const struct schedule_record part = { .name = schedule->name,
					      .times = schedule->times,
					      .timeout = schedule->timeout,
					      .on_outage = schedule->on_outage,
					      .command = schedule->command,
					      .namespaces = schedule->namespaces,
					      .cluster = schedule->cluster };

	return codec_print(&schedule_record_schema, &part);
}

/* Counts those of `creator`, or all if that is NULL. */
static size_t count_schedules(const struct timetable *timetable, const char *creator)
{
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&timetable->rows, i));) {
		const struct schedule_record *schedule = timetable_schedule(i->value);

		count += !schedule_is_job(i->key) && schedule &&
			 (!creator || streq(schedule->creator, creator));
	}
	return count;
}

/* The ployzctl that timerd starts checks the verb and its options. */
static int check_new(const struct schedule_record *wanted, struct failure *failure)
{
	_cleanup_free_ char *text = essence(wanted);

	if (schedule_is_job(wanted->name) || !wanted->command || !wanted->times || !wanted->timeout)
		return failure_set(failure, FAILURE_INVALID, "run `ployzctl schedule add --help`",
				   "it needs a plain name, times, a time limit and a command");
	if (strlen(text) > SCHEDULE_COMMAND_MAX_BYTES)
		return failure_set(failure, FAILURE_TOO_LARGE, "put the command into a script",
				   "it is longer than %d bytes", SCHEDULE_COMMAND_MAX_BYTES);
	return times_check(wanted->times, now_s(), failure);
}

static int check_room(const struct timetable *timetable, const struct schedule_record *wanted,
		      const struct schedule_record *old, struct failure *failure)
{
	_cleanup_free_ char *text = essence(wanted), *old_text = old ? essence(old) : NULL;
	_cleanup_free_ char *hint = xasprintf(
		"choose another name, or first run `ployzctl schedule rm %s`", wanted->name);

	if (old && !streq(text, old_text))
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "a different schedule has this name");
	if (!old && count_schedules(timetable, NULL) >= SCHEDULES_MAX)
		return failure_set(failure, FAILURE_REFUSED, NEXT_REMOVE,
				   "the cluster has %d schedules", SCHEDULES_MAX);
	return 0;
}

/* `protect` needs all namespaces, but not the scope for the cluster. */
static bool takes_protect_name(const struct schedule_record *wanted)
{
	const bool heals = streq(wanted->name, PROTECT_HEAL);

	if (!heals && !streq(wanted->name, PROTECT_STANDBY))
		return false;
	if (!strv_contains(wanted->namespaces, "*"))
		return true;
	return heals ? !streq(wanted->command[0], "heal")
		     : !strv_contains(wanted->command, "standby");
}

/* An operator of namespaces must not keep the cluster from its backups and its other schedules. */
static int check_share(const struct timerd *timerd, const struct schedule_record *wanted,
		       struct failure *failure)
{
	const struct operator_record *by = keyring_operator(&timerd->keyring, wanted->operator_);

	if (!by || by->cluster)
		return 0;
	if (streq(wanted->name, OFFSITE_SCHEDULE))
		return failure_set(failure, FAILURE_REFUSED, "choose another name",
				   "this name is for the off-site backups");
	if (takes_protect_name(wanted))
		return failure_set(failure, FAILURE_REFUSED, "choose another name",
				   "this name is for a schedule of `protect`");
	if (by->narrow && count_schedules(&timerd->timetable, by->name) >= SCHEDULES_NARROW_MAX)
		return failure_set(failure, FAILURE_REFUSED, NEXT_REMOVE,
				   "a narrow key may have %d schedules", SCHEDULES_NARROW_MAX);
	if (count_schedules(&timerd->timetable, NULL) >= SCHEDULES_MAX - SCHEDULES_RESERVED)
		return failure_set(
			failure, FAILURE_REFUSED, NEXT_REMOVE,
			"the last %d of the cluster's %d schedules need the scope for the cluster",
			SCHEDULES_RESERVED, SCHEDULES_MAX);
	return 0;
}

/* Adding the same schedule again changes nothing, unless it has lost its creator. */
void schedules_add(struct task *task)
{
	const struct timerd *timerd = task->timerd;
	struct schedule_record *wanted = bus_call_request(task->call);
	const struct schedule_record *old =
		timetable_schedule(map_get(&timerd->timetable.rows, wanted->name));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT, why = FAILURE_INIT;

	if (task->writer.stored) {
		task_ok(task, wanted);
		return;
	}
	if (check_new(wanted, &why) < 0 || check_room(&timerd->timetable, wanted, old, &why) < 0 ||
	    (!old && check_share(timerd, wanted, &why) < 0))
		failure_set(&failure, (enum failure_code)why.code, why.hint,
			    "cannot add schedule %s: %s", wanted->name, why.message);
	else
		authorise(timerd, wanted->operator_, "add", wanted, &failure);
	if (failure_is_set(&failure)) {
		task_fail(task, &failure);
		return;
	}
	if (old && !is_orphan(timerd, old)) {
		task_ok(task, old);
		return;
	}
	free(wanted->creator);
	wanted->creator = xstrdup(wanted->operator_);
	free(wanted->id);
	wanted->id = old ? xstrdup(old->id) : id_new();
	wanted->action = SCHEDULE_ADD;
	free(steal(wanted->branch));
	wanted->first_revision = 0;
	write_record(&task->writer, wanted);
}

/* --- pause, resume, remove, and take over (SCHEDULE_ADD) */

/* Returns the entry to write, which the caller owns, or NULL if nothing changes. */
static struct schedule_record *changed_record(const struct timerd *timerd,
					      const struct timetable_row *row,
					      const struct schedule_ref *ref)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	const struct schedule_record bare = { .name = row->name,
					      .branch = schedule->branch,
					      .first_revision = schedule->first_revision };
	const bool removes = ref->action == SCHEDULE_REMOVE, before = timetable_is_paused(row);
	const bool paused = ref->action == SCHEDULE_ADD ? before : ref->action == SCHEDULE_PAUSE;
	const bool takes_over =
		!removes && ref->action != SCHEDULE_PAUSE && is_orphan(timerd, schedule);
	struct schedule_record *record = NULL;

	if (!removes && !takes_over && paused == before)
		return NULL;
	record = codec_copy(&schedule_record_schema, row->job || removes ? &bare : schedule);
	record->action = ref->action;
	record->paused = paused;
	free(record->operator_);
	record->operator_ = xstrdup(ref->operator_);
	if (takes_over) {
		free(record->creator);
		record->creator = xstrdup(ref->operator_);
	}
	return record;
}

void schedules_change(struct task *task)
{
	const struct schedule_ref *ref = bus_call_request(task->call);
	_cleanup_(schedule_record_freep) struct schedule_record *record = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct timetable_row *row = NULL;

	if (task->writer.stored) {
		task_ok(task, NULL);
		return;
	}
	row = find(task,
		   ref->action == SCHEDULE_ADD ? "take over" : schedule_action_names[ref->action]);
	if (!row)
		return;
	if (ref->action == SCHEDULE_REMOVE && row->job) {
		failure_set(&failure, FAILURE_REFUSED,
			    "remove the service from the manifest, and deploy again",
			    "cannot remove schedule %s: it is a job of its namespace's revision",
			    ref->name);
		task_fail(task, &failure);
		return;
	}
	record = changed_record(task->timerd, row, ref);
	if (record)
		write_record(&task->writer, record);
	else
		task_ok(task, NULL);
}

/* --- run */

static void refuse_running(struct task *task, const char *name)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = xasprintf("run `ployzctl schedule show %s`", name);

	failure_set(&failure, FAILURE_REFUSED, hint,
		    "cannot run schedule %s: its previous run has not ended", name);
	task_fail(task, &failure);
}

/* FAILURE_NOT_READY means that another machine may be able to run it. */
void schedules_run(struct task *task)
{
	struct timerd *timerd = task->timerd;
	const struct schedule_ref *ref = bus_call_request(task->call);
	const struct timetable_row *row = find(task, "run");
	const struct schedule_record *schedule = timetable_schedule(row);
	_cleanup_(operator_record_freep) struct operator_record *scopes = NULL;
	_cleanup_(schedule_state_freep) struct schedule_state *state = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT, why = FAILURE_INIT;
	enum clock_verdict verdict = CLOCK_PENDING;
	struct due_input input = { 0 };

	if (!row)
		return;
	scopes = schedule_scopes(schedule->namespaces, schedule->cluster);
	verdict = clock_verdict(timerd->clock);
	if (verdict == CLOCK_DIFFERS)
		failure_set(&why, FAILURE_NOT_READY, NEXT_CLOCK, "the clock of machine %s is wrong",
			    timerd->machine);
	else if (timerd->daemon->stopping)
		failure_set(&why, FAILURE_NOT_READY, NEXT_REPEAT, "timerd is stopping");
	else
		follow_may_act(timerd, scopes, &why);
	if (failure_is_set(&why)) {
		failure_set(&failure, FAILURE_NOT_READY, why.hint, "cannot run schedule %s: %s",
			    row->name, why.message);
		task_fail(task, &failure);
		return;
	}
	if (verdict == CLOCK_PENDING || turn_is_writing(timerd, row->name))
		return;
	input = turn_input(timerd, row);
	state = turn_is_running(timerd, row->name) ? NULL : due_claim_now(&input, ref->operator_);
	if (!state) {
		refuse_running(task, row->name);
		return;
	}
	turn_write(timerd, row, state, steal(task->call));
	task_free(task);
}

/* --- output */

static void on_output(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct task *task = userdata;
	const struct timerd *timerd = task->timerd;
	const struct schedule_ref *ref = bus_call_request(task->call);
	_cleanup_(secret_version_freep) struct secret_version *sealed = NULL;
	_cleanup_(failure_clear) struct failure unsealed = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;

	task->request = NULL;
	if (entry)
		codec_parse(&secret_version_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&sealed, NULL);
	if (sealed && sealed->version == ref->number) {
		text = output_open(sealed, ref->name, ref->number, timerd->machine,
				   timerd->own.key);
		if (!text)
			failure_set(&unsealed, FAILURE_NOT_READY,
				    "name an older machine with --machine",
				    "cannot open the output of run %lld: it is not sealed to "
				    "machine %s",
				    (long long)ref->number, timerd->machine);
	}
	if (failure || failure_is_set(&unsealed))
		task_fail(task, failure ?: &unsealed);
	else
		task_ok(task, &(struct schedule_output){ text });
}

void schedules_output(struct task *task)
{
	const struct schedule_ref *ref = bus_call_request(task->call);
	const struct timetable_row *row = find(task, "read the output of");
	const struct schedule_run *run = schedule_find_run(timetable_state(row), ref->number);
	_cleanup_free_ char *subject = NULL;

	if (!row)
		return;
	if (!run || !run->has_output) {
		task_ok(task, &(struct schedule_output){ 0 });
		return;
	}
	subject = output_subject(ref->name, ref->number);
	stream_last(task->timerd->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject, CAS_STORE_USEC,
		    on_output, task, &task->request);
}
