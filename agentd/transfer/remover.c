/* Remover: permits a request to remove a copy only if the namespace's head, read from the leader
 * after the request arrived, has no use for that copy, and the copy is the one that was shown. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"
#include "lib/bus/head-decode.h"
#include "lib/model/namespace/operations.h"

struct remover {
	LIST_ENTRY(remover) entry;
	struct agentd *agentd;
	struct bus_call *call;
	struct bus_request *request;
	struct inventory *inventory;
	char *name;	    /* of the engine volume */
	const char *change; /* how the copy differs from the one that was shown, or NULL */
};

static void remover_free(struct remover *remover)
{
	LIST_REMOVE(remover, entry);
	bus_request_cancel(remover->request);
	inventory_cancel(remover->inventory);
	free(remover->name);
	free(remover);
}

/* Whether a row of the head names the copy. An uncommitted row may reuse the name of a replaced
 * copy, which cannot be mounted and must be removed first. */
static bool is_named(const struct agentd *agentd, const struct head *head,
		     const struct volume_remove *copy, const struct volume_copy *record)
{
	size_t count = head->n_volumes;

	if (!record || record->state != COPY_REPLACED)
		count += head->n_uncommitted;
	for (size_t i = 0; i < count; i++) {
		const struct head_volume *row = head_volume_at(head, i);

		if (streq(row->name, copy->volume) &&
		    MAX2(row->generation, 1) == copy->generation &&
		    streq(row->machine, agentd->config->daemon.machine))
			return true;
	}
	return false;
}

/* Returns the open deploy that uses the copy, or NULL. */
static const char *user_of(const struct agentd *agentd, const struct head *head,
			   const struct volume_remove *copy, const struct volume_copy *record)
{
	_cleanup_free_ char *name =
		container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation);
	const char *open = head->open ? head->open->deploy : NULL;

	if ((record && record->state != COPY_REPLACED && streq(record->deploy, open)) ||
	    (open && streq(transfers_user(&agentd->transfers, name), open)))
		return open;
	return NULL;
}

/* --- the copy that was shown */

static bool has_record(const struct head *head, const char *wanted)
{
	const struct head_volume *row;

	for (size_t i = 0; head && (row = head_volume_at(head, i)); i++) {
		_cleanup_free_ char *key = volume_record_key(head->ns, row);

		if (streq(key, wanted))
			return true;
	}
	return false;
}

/* Returns how the copy differs from the one that was shown, or NULL. The state of a copy on which
 * containers can run is the same for two volumes of one name, so any commit counts as a change. */
static const char *change_of(const struct volume_shown *shown, const struct volume_copy *record,
			     const struct head *head, uint64_t sequence)
{
	bool usable = shown->state == COPY_LIVE || shown->state == COPY_CONFIRMED ||
		      shown->state == COPY_SEALED;
	uint64_t committed = head ? head_committed(head, sequence) : 0;

	if (record && record->deploy && !streq(record->deploy, shown->deploy))
		return "another deploy has changed the copy";
	if (!usable &&
	    !(record && record->state == shown->state && streq(record->since, shown->since)))
		return "the state of the copy has changed";
	if (committed == (uint64_t)shown->sequence || (!usable && has_record(head, shown->record)))
		return NULL;
	return "its namespace has changed";
}

static void refuse_changed(const struct remover *remover)
{
	const struct volume_remove *copy = bus_call_request(remover->call);
	_cleanup_free_ char *hint = xasprintf(
		"run `ployzctl volume show %s/%s` to see its copies now", copy->ns, copy->volume);

	bus_call_failf(remover->call, FAILURE_STALE, hint, "%s since it was shown",
		       remover->change);
}

/* A removal may end between two requests of its client. */
static void on_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct remover *remover = userdata;

	remover->inventory = NULL;
	if (error)
		bus_call_failf(remover->call, FAILURE_ENGINE, NEXT_ENGINE, "%s", error);
	else if (map_get(volumes, remover->name))
		refuse_changed(remover);
	else
		bus_call_ok(remover->call,
			    &(const struct volume_step){ .state = VOLUME_STEP_DONE });
	remover_free(remover);
}

/* --- the decision; `head` is NULL if the namespace has none */

/* Every standby is made by a deploy, which appends an entry before it copies. */
static void release_guard(const struct remover *remover, const struct head *head, uint64_t sequence)
{
	const struct volume_remove *copy = bus_call_request(remover->call);
	const struct volume_order order = { .command.ns = copy->ns, .volume = copy->volume };
	bool capturing = head && head->open && operation_has(head->open->verb, TRAIT_ONLY_COPIES);
	int r;

	if (copy->entry && ((uint64_t)copy->entry != sequence || capturing)) {
		steps_refuse(remover->agentd, remover->call, "release", &order,
			     "run `ployzctl doctor` to check its standbys",
			     "another command may have made a new standby");
		return;
	}
	r = marks_remove(remover->agentd, MARK_GUARDED, remover->name);
	if (r == 0)
		job_forget_bases(remover->agentd, remover->name);
	if (r < 0)
		steps_refuse(remover->agentd, remover->call, "release", &order,
			     failure_write_hint(r), strerror(-r));
	else
		bus_call_ok(remover->call,
			    &(const struct volume_step){ .state = VOLUME_STEP_DONE });
}

static void await_comparison(const struct remover *remover, enum original_state state)
{
	const struct volume_remove *copy = bus_call_request(remover->call);
	const struct volume_order order = { .command.ns = copy->ns, .volume = copy->volume };

	if (state == ORIGINAL_READING)
		bus_call_ok(remover->call,
			    &(const struct volume_step){
				    .state = VOLUME_STEP_RUNNING,
				    .reason = (char *)"it is being compared with what was moved" });
	else if (state == ORIGINAL_DIFFERS)
		steps_refuse(remover->agentd, remover->call, "prune", &order,
			     "run `ployzctl doctor`, and save what you need of this copy",
			     "this copy has a change that its move has missed");
	else
		steps_refuse(remover->agentd, remover->call, "prune", &order,
			     "read the reason in `journalctl -u ployz-agentd` on that machine",
			     "this copy could not be compared with what was moved");
}

static void decide(struct remover *remover, const struct head *head, uint64_t sequence)
{
	struct agentd *agentd = remover->agentd;
	struct bus_call *call = remover->call;
	const struct volume_remove *copy = bus_call_request(call);
	const struct volume_order order = { .command.ns = copy->ns, .volume = copy->volume };
	const struct volume_copy *record =
		copies_get(agentd->copies, copy->ns, copy->volume, copy->generation);
	const char *deploy = head ? user_of(agentd, head, copy, record) : NULL;
	const enum original_state original =
		copy->uncompared ? ORIGINAL_EQUAL : comparisons_state(agentd, copy);
	_cleanup_free_ char *hint = NULL;

	/* A removal in progress has changed the state itself. */
	if (copy->shown && !map_get(&agentd->transfers.removals, remover->name))
		remover->change = change_of(copy->shown, record, head, sequence);
	if (remover->change && record) {
		refuse_changed(remover);
	} else if (remover->change) {
		remover->inventory = inventory_ask(agentd, on_listed, remover);
	} else if (archives_read(agentd->transfers.archives, remover->name)) {
		steps_refuse(agentd, call, "remove", &order, "wait for the end of the export",
			     "this snapshot is being exported");
	} else if (head && is_named(agentd, head, copy, record)) {
		hint = xasprintf("to delete the volume, run `ployzctl volume rm %s/%s`", copy->ns,
				 copy->volume);
		steps_refuse(agentd, call, "remove", &order, hint, "this is its current copy");
	} else if (deploy) {
		hint = xasprintf("run `ployzctl deploy attach %s` to wait for its end", deploy);
		steps_refuse(agentd, call, "remove", &order, hint, "a deploy is using this copy");
	} else if (original != ORIGINAL_EQUAL) {
		await_comparison(remover, original);
	} else {
		removals_start(agentd, copy, NULL, call, false);
	}
}

static void on_head(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct remover *remover = userdata;
	const struct volume_remove *copy = bus_call_request(remover->call);
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(head_freep) struct head *head = NULL;
	uint64_t sequence = entry ? entry->sequence : 0;

	remover->request = NULL;
	if (!failure && entry &&
	    head_decode(entry->subject, entry->data, entry->size, &head, &why) < 0)
		failure = &why;
	if (failure)
		bus_call_failf(remover->call, (enum failure_code)failure->code, NEXT_STATUS,
			       "cannot remove volume %s/%s: cannot read the namespace's head: %s",
			       copy->ns, copy->volume, failure->message);
	else if (copy->guard)
		release_guard(remover, head, sequence);
	else
		decide(remover, head, sequence);
	if (!remover->inventory)
		remover_free(remover);
}

void remover_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_remove *copy = request;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, copy->ns, NULL);
	struct remover *remover = xcalloc(1, sizeof(*remover));

	remover->agentd = userdata;
	remover->call = call;
	remover->name = container_volume(remover->agentd->migrated, copy->ns, copy->volume,
					 copy->generation);
	LIST_INSERT_HEAD(&remover->agentd->transfers.removers, remover, entry);
	stream_last(remover->agentd->daemon->bus, STORE_DOMAIN, STREAM_INTENT, subject,
		    REMOVAL_HEAD_USEC, on_head, remover, &remover->request);
}

void remover_clear(struct transfers *transfers)
{
	struct remover *remover = LIST_FIRST(&transfers->removers), *next;

	for (; remover; remover = next) {
		next = LIST_NEXT(remover, entry);
		bus_call_drop(remover->call);
		remover_free(remover);
	}
}
