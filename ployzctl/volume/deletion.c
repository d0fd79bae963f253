/* Names the data that a command deletes, asks, and removes first the records and then the copies.
 *
 * Only the copies that were named are deleted, and agentd refuses one that a head still names. */
#include "ployzctl/volume/volume.h"

#define REMOVE_POLL_USEC 100000ull

void deletion_clear(struct deletion *deletion)
{
	inventory_clear(&deletion->inventory);
	free(steal(deletion->targets));
}

static char *describe(const struct inventory_item *item)
{
	_cleanup_free_ char *size = inventory_size(item);

	if (!item->copy)
		return xasprintf("the record of volume %s/%s on machine %s (%s)", item->ns,
				 item->volume, item->machine,
				 item->state == ITEM_LOST ? "not a member; its disk is not touched"
							  : "the machine has no data");
	if (item->state == ITEM_SNAPSHOT)
		return xasprintf("snapshot %s of volume %s/%s on machine %s (%s)",
				 item->copy->capture->name, item->ns, item->volume, item->machine,
				 size ? size : "size unknown");
	return xasprintf("volume %s/%s on machine %s (%s, %s)", item->ns, item->volume,
			 item->machine, item_state_names[item->state],
			 size ? size : "size unknown");
}

static int refuse_unreachable(const struct inventory_item *item, const char *what)
{
	_cleanup_free_ char *hint =
		xasprintf("repeat the command when the machine answers; if it is gone for good, "
			  "first run `ployzctl machine rm --force %s`",
			  item->machine);

	return session_refuse(FAILURE_UNREACHABLE, hint,
			      "cannot %s: machine %s, which has volume %s/%s, does not answer",
			      what, item->machine, item->ns, item->volume);
}

int deletion_confirm(const struct deletion *deletion, const char *question, const char *what)
{
	int code = EXIT_DONE;

	if (deletion->inventory.snapshot->mirror)
		return session_refuse(FAILURE_NO_QUORUM, NEXT_STATUS,
				      "cannot %s: the store does not answer", what);
	for (size_t i = 0; i < deletion->n_targets; i++)
		if (deletion->targets[i]->state == ITEM_UNREACHABLE)
			return refuse_unreachable(deletion->targets[i], what);
	for (size_t i = 0; i < deletion->n_targets; i++) {
		_cleanup_free_ char *text = describe(deletion->targets[i]);

		terminal_line(stderr, "to delete: %s", text);
	}
	session_confirm(deletion->options->yes, question, what, &code);
	return code;
}

static struct submitted remove_records(const struct deletion *deletion)
{
	_cleanup_(strv_freep) char **volumes = NULL;
	struct volume_change change = { .machine = (char *)deletion->machine,
					.generation = deletion->generation };
	struct deploy_request request = { .why = deletion->options->why,
					  .plan_seq = deletion->sequence,
					  .change = &change };

	for (size_t i = 0; i < deletion->n_targets; i++)
		if (deletion->targets[i]->record) {
			strv_push_unique(&volumes, xstrdup(deletion->targets[i]->volume));
			request.ns = (char *)deletion->targets[i]->ns;
		}
	if (!volumes)
		return (struct submitted){ .succeeded = true };
	change.volumes = volumes;
	return submit_request(deletion->ctl, SUBJECT_VOLUME_RM, &request,
			      deletion->options->verbose);
}

static int ask_removal(struct ployzctl *ctl, const struct inventory_item *item, bool guard,
		       struct failure *failure)
{
	const struct volume_remove request = { (char *)item->ns, (char *)item->volume,
					       item->generation, guard };

	for (;;) {
		_cleanup_(volume_step_freep) struct volume_step *step = NULL;
		int r = await_machine(ctl, SUBJECT_COPY_REMOVE, item->machine, &request,
				      CHANGE_USEC, &step, failure);

		if (r < 0 || step->state == VOLUME_STEP_DONE)
			return r;
		if (step->state == VOLUME_STEP_FAILED)
			return failure_set(failure, FAILURE_FAILED, step->hint, "%s",
					   step->reason ? step->reason : "no reason given");
		if (await_pause(ctl, REMOVE_POLL_USEC))
			return -EINTR;
	}
}

int deletion_remove_copy(struct ployzctl *ctl, const struct inventory_item *item,
			 struct failure *failure)
{
	return ask_removal(ctl, item, false, failure);
}

static bool is_target(const struct deletion *deletion, const struct inventory_item *item)
{
	for (size_t i = 0; i < deletion->n_targets; i++)
		if (deletion->targets[i] == item)
			return true;
	return false;
}

static bool keeps_standby(const struct deletion *deletion, const struct inventory_item *live)
{
	const struct inventory *inventory = &deletion->inventory;

	for (size_t i = 0; i < inventory->n_machines; i++)
		if (!inventory->machines[i].listed)
			return true;
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item->state == ITEM_STANDBY && streq(item->ns, live->ns) &&
		    streq(item->volume, live->volume) && !is_target(deletion, item))
			return true;
	}
	return false;
}

int deletion_release_guards(const struct deletion *deletion)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	bool standby = !deletion->n_targets;

	for (size_t i = 0; i < deletion->n_targets; i++)
		standby |= deletion->targets[i]->state == ITEM_STANDBY;
	for (size_t i = 0; standby && i < deletion->inventory.n_items; i++) {
		const struct inventory_item *item = &deletion->inventory.items[i];

		if (item->state == ITEM_LIVE && item->copy->guarded && !is_target(deletion, item) &&
		    !keeps_standby(deletion, item) &&
		    ask_removal(deletion->ctl, item, true, &failure) < 0)
			return failure_is_set(&failure) ? session_report(&failure)
							: EXIT_INTERRUPTED;
	}
	return EXIT_DONE;
}

/* Returns the exit code. */
static int delete_copy(struct ployzctl *ctl, const struct inventory_item *item)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = describe(item), *command = inventory_rm_command(item);
	_cleanup_free_ char *hint = NULL;
	int r = deletion_remove_copy(ctl, item, &failure);
	bool advised = failure.hint && failure.code != FAILURE_UNKNOWN;

	if (r == 0 && ctl->options.json)
		session_json_value(json_pack("{s:o}", "deleted", inventory_json(item)));
	else if (r == 0)
		terminal_line(stdout, "deleted %s", text);
	if (!failure_is_set(&failure))
		return r == 0 ? EXIT_DONE : EXIT_INTERRUPTED;
	hint = xasprintf("%s%srun `ployzctl %s`", advised ? failure.hint : "",
			 advised ? "; then " : "", command);
	return session_refuse((enum failure_code)failure.code, hint, "cannot delete %s: %s", text,
			      failure.message);
}

int deletion_run(const struct deletion *deletion)
{
	struct submitted records = remove_records(deletion);
	int code = EXIT_DONE;

	if (!records.succeeded) {
		terminal_line(stderr, "ployzctl: no data was deleted");
		return records.code;
	}
	for (size_t i = 0; i < deletion->n_targets && code != EXIT_INTERRUPTED; i++) {
		int result = deletion->targets[i]->copy
				     ? delete_copy(deletion->ctl, deletion->targets[i])
				     : EXIT_DONE;

		if (result)
			code = result;
	}
	if (!code)
		code = deletion_release_guards(deletion);
	if (lookup_report_silent(&deletion->inventory, deletion->machine,
				 "its copies stay; repeat the command when the machine answers") &&
	    !code)
		code = EXIT_UNREACHABLE;
	if (code && code != EXIT_INTERRUPTED && records.sequence)
		return EXIT_CLEANUP_PENDING;
	return code ? code : records.code;
}
