/* `ployzctl ps`: lists the instances of all machines. */
#include "ployzctl/report/inspect/inspect.h"

static char *state_text(const struct ps_listing *listing, const struct instance_row *row)
{
	const struct instance *instance = row->instance;
	const char *state = row->unknown ? STATE_UNKNOWN : instance_label(instance);

	if (instance->slot == INSTANCE_RUN_SLOT && !row->unknown)
		return xasprintf("%s for deploy %s",
				 instance->state == INSTANCE_STOPPED ? "ended" : "running",
				 instance->deploy ? instance->deploy : "-");
	if (strv_contains(listing->snapshot->undecodable, instance->ns))
		return xasprintf("%s, revision unknown", state);
	return xasprintf("%s%s", state,
			 ps_is_committed(listing, instance) ? "" : ", not committed");
}

/* Returns the reason why the instance is not ready (up to the first semicolon), or else the reason
 * for its last restart. */
static char *reason_text(const struct instance *instance)
{
	if (instance->reason)
		return xstrndup(instance->reason, strcspn(instance->reason, ";"));
	return instance->ended ? xasprintf("restarted after %s", instance->ended) : NULL;
}

/* Returns the time since the process started, or for an instance without one, since its state
 * changed. Podman reports the start in the machine's time zone. */
static char *age_text(const struct instance_row *row)
{
	const char *started = row->instance->started;
	_cleanup_free_ char *utc = NULL;
	uint64_t now = time_now_usec(), at;

	if (row->unknown || !started)
		return age_of(row->instance->since, now);
	if (time_parse(started, &at) < 0 && since_parse(started, UINT64_MAX, &at, NULL) < 0)
		return NULL;
	utc = time_format(at);
	return age_of(utc, now);
}

static void print_table(const struct ps_listing *listing)
{
	static const char *const heading[] = { "NAMESPACE", "SERVICE",	"SLOT",	   "MACHINE",
					       "STATE",	    "RESTARTS", "ADDRESS", "IMAGE",
					       "AGE",	    "INSTANCE", "REASON",  NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "INSTANCE,IMAGE,ADDRESS,AGE";
	for (size_t i = 0; i < listing->n_rows; i++) {
		const struct instance *instance = listing->rows[i].instance;
		_cleanup_free_ char *slot = instance->slot == INSTANCE_RUN_SLOT
						    ? xstrdup("pre_deploy")
						    : xasprintf("%lld", (long long)instance->slot);
		_cleanup_free_ char *age = age_text(&listing->rows[i]);
		_cleanup_free_ char *state = state_text(listing, &listing->rows[i]);
		_cleanup_free_ char *restarts = xasprintf("%lld", (long long)instance->restarts);
		_cleanup_free_ char *reason = reason_text(instance);

		table_row(&table, instance->ns, instance->service, slot, listing->rows[i].machine,
			  state, restarts, instance->address, instance->image, age, instance->id,
			  reason);
	}
	table_print(&table);
}

/* Drops the rows outside the target. Fails if the target does not exist. */
static int select_rows(struct ps_listing *listing, const struct target *target,
		       struct failure *failure)
{
	const struct snapshot_head *at = snapshot_head(listing->snapshot, target->ns);
	size_t kept = 0;

	for (size_t i = 0; i < listing->n_rows; i++) {
		const struct instance_row row = listing->rows[i];

		if (target_selects(target, row.instance->service, row.instance->slot,
				   row.instance->id)) {
			listing->rows[kept++] = row;
		} else {
			free(row.machine);
			instance_free(row.instance);
		}
	}
	listing->n_rows = kept;
	return kept ? 0 : target_check(target, at ? at->head : NULL, failure);
}

int verb_ps(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(target_clear) struct target target = { 0 };
	_cleanup_(ps_clear) struct ps_listing listing = { 0 };
	int code =
		command->words[0] ? target_argument(command->words[0], TARGET_RUNNING, &target) : 0;

	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if (ps_gather(ctl, target.ns, &listing, &failure) < 0 ||
	    (target.name && select_rows(&listing, &target, &failure) < 0))
		return await_report(ctl, &failure);
	if (!ctl->options.json)
		print_table(&listing);
	for (size_t i = 0; ctl->options.json && i < listing.n_rows; i++)
		session_json_value(ps_json(&listing, &listing.rows[i]));
	return workload_report(&listing.workload) ? EXIT_NO : EXIT_DONE;
}
