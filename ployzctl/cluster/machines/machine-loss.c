/* Keeps `ployzctl machine rm` from giving up a volume, a snapshot or a standby without naming it.
 */
#include "lib/bus/head-decode.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/diagnosis/witnesses.h"
#include "ployzctl/cluster/machines/machines.h"
#include "ployzctl/cluster/machines/risk.h"

/* The heads and the members, and the copies on those. Unlike a whole snapshot, they do not depend
 * on the facts, which a hostile machine can write. */
struct holdings {
	struct snapshot snapshot;
	struct inventory inventory;
	const char *id; /* of the machine */
};

static void holdings_clear(struct holdings *holdings)
{
	inventory_clear(&holdings->inventory);
	snapshot_clear(&holdings->snapshot);
}

void machine_loss_clear(struct machine_loss *loss)
{
	volume_loss_clear(&loss->loss);
	strv_free(loss->records);
	strv_free(loss->copies);
}

/* --- reading */

static void add_record(struct snapshot *snapshot, const struct backup_record *record)
{
	struct head *head = NULL;
	void *member = NULL;

	if (!subject_match(SUBJECT_NAMESPACE, record->subject, NULL, NULL)) {
		if (codec_decode_new(&member_schema, record->value, CODEC_LENIENT, &member, NULL) ==
		    0)
			*array_add(snapshot->members, snapshot->n_members) = member;
		return;
	}
	if (head_decode_json(record->subject, record->value, &head, NULL) == 0)
		*array_add(snapshot->heads, snapshot->n_heads) =
			(struct snapshot_head){ .head = head };
	else
		session_refuse(FAILURE_INVALID, "the machine may hold some of them",
			       "cannot list the volumes in %s: the entry cannot be decoded",
			       record->subject);
}

/* A machine is often removed just after its loss, while the store elects a leader. The local mirror
 * answers then. */
static int read_log(struct ployzctl *ctl, struct snapshot *snapshot, struct failure *failure)
{
	static const enum subject_id wanted[] = { SUBJECT_NAMESPACE, SUBJECT_MEMBER,
						  SUBJECT_COUNT };
	struct record_query query = { STORE_DOMAIN, STREAM_INTENT, wanted, 0 };
	_cleanup_(record_list_clear) struct record_list records = { NULL, 0 };
	int r = await_records(ctl, &query, &records, failure);

	if (r == -EREMOTEIO) {
		terminal_line(stderr,
			      "ployzctl: %s; reading the volumes from this machine's local mirror",
			      failure->message);
		record_list_clear(&records);
		failure_clear(failure);
		query.domain = ctl->local;
		snapshot->mirror = true;
		r = await_records(ctl, &query, &records, failure);
	}
	for (size_t i = 0; i < records.count; i++)
		add_record(snapshot, &records.items[i]);
	return r;
}

static bool is_given_up(const struct holdings *holdings, const struct inventory_item *item)
{
	return streq(item->machine, holdings->id) &&
	       (advice_is_kept(item) || (item->copy && item->copy->target) ||
		(item->state == ITEM_UNRECORDED && volume_copy_is_complete(item->copy)));
}

static char *copy_key(const struct inventory_item *item)
{
	return xasprintf("%s/%s/%lld/%s", item->ns, item->volume, (long long)item->generation,
			 item->copy->since ?: "");
}

static bool is_silent(const struct holdings *holdings)
{
	for (size_t i = 0; i < holdings->inventory.n_machines; i++)
		if (streq(holdings->inventory.machines[i].id, holdings->id))
			return !holdings->inventory.machines[i].listed;
	return false;
}

static void take_loss(const struct holdings *holdings, struct machine_loss *ret)
{
	const struct inventory *inventory = &holdings->inventory;

	for (size_t i = 0; i < holdings->snapshot.n_heads; i++)
		volume_loss_add(&ret->loss, holdings->snapshot.heads[i].head, holdings->id);
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item->record && streq(item->machine, holdings->id))
			strv_push(&ret->records, volume_record_key(item->ns, item->record));
		else if (is_given_up(holdings, item))
			strv_push(&ret->copies, copy_key(item));
	}
	ret->silent = is_silent(holdings);
}

/* --- the warnings */

static void warn_of_volumes(struct ployzctl *ctl, struct holdings *holdings, const char *machine,
			    const struct volume_loss *loss)
{
	struct inventory *inventory = &holdings->inventory;
	_cleanup_free_ char *volumes = volume_loss_text(loss);
	bool planned = false;

	if (volumes)
		terminal_line(stderr, "the cluster loses %s with machine %s", volumes, machine);
	if (loss->binding && !is_silent(holdings))
		terminal_line(stderr,
			      "  to keep the data, run `ployzctl machine drain %s --all` first",
			      machine);
	if ((volumes || loss->instances) && !holdings->snapshot.mirror)
		planned = risk_warn_of_removal(ctl, holdings->id, is_silent(holdings));
	for (size_t i = 0; !planned && i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_free_ char *offer = NULL;

		if (!item->record || !streq(item->machine, holdings->id))
			continue;
		inventory_read_release(ctl, item->head, inventory);
		offer = advice_offer(inventory, item, holdings->id);
		if (offer)
			terminal_line(stderr,
				      "  volume %s/%s has another copy; after the removal, %s",
				      item->ns, item->volume, offer);
	}
	if (loss->binding && is_silent(holdings))
		terminal_line(
			stderr,
			"  to keep the data, run `ployzctl machine drain %s --all` first, while "
			"the machine is up",
			machine);
}

static void warn_of_copy(const struct holdings *holdings, const struct inventory_item *item)
{
	char *const leaving[] = { (char *)holdings->id, NULL };
	_cleanup_free_ char *name = inventory_name(item), *step = NULL;

	if (advice_is_kept(item))
		step = advice_vacate(&holdings->inventory, item, leaving);
	else
		step = xasprintf("run `ployzctl volume show %s/%s` to see whether it is needed",
				 item->ns, item->volume);
	terminal_line(stderr, "the cluster loses %s with machine %s", name, item->machine);
	terminal_line(stderr, "  before the removal: %s", step);
}

/* Only the records tell what a machine that does not answer has. */
static void warn_of_unlisted(const struct holdings *holdings, const char *machine)
{
	const struct inventory *inventory = &holdings->inventory;
	_cleanup_(strv_freep) char **volumes = NULL;
	_cleanup_free_ char *list = NULL;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item->record && strv_contains(item->record->standbys, holdings->id))
			strv_push(&volumes, xasprintf("%s/%s", item->ns, item->volume));
	}
	list = strv_join(volumes, ", ");
	if (volumes)
		terminal_line(stderr, "the cluster loses the %s %s with machine %s",
			      volumes[1] ? "standbys of volumes" : "standby of volume", list,
			      machine);
	if (inventory->n_items)
		terminal_line(
			stderr,
			"machine %s does not list its copies; the cluster loses any snapshots "
			"and standbys on it",
			machine);
}

/* The removal takes the instances of a machine that still runs out of service, with all that they
 * have written. Returns 0 or -EINTR. */
static int warn_unless_lost(struct ployzctl *ctl, const struct holdings *holdings,
			    const char *machine)
{
	_cleanup_(witnesses_clear) struct witnesses witnesses = { .self = NULL };
	_cleanup_(liveness_clear) struct liveness liveness = { .reason = NULL };

	witnesses_begin(&witnesses, ctl->machine, &holdings->snapshot);
	if (witnesses_ask(ctl, &witnesses) < 0)
		return -EINTR;
	liveness = liveness_judge(&witnesses, holdings->id);
	if (liveness.state == LIVENESS_ALIVE)
		terminal_line(stderr, "machine %s still runs: %s; run `ployzctl doctor` first",
			      machine, liveness.reason);
	if (liveness.state == LIVENESS_UNKNOWN)
		terminal_line(stderr,
			      "machine %s may still run: %s; unless you know that it is off, run "
			      "`ployzctl doctor` first",
			      machine, liveness.reason);
	return 0;
}

int machine_loss_warn(struct ployzctl *ctl, const char *machine, bool force,
		      struct machine_loss *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(holdings_clear) struct holdings holdings = { .id = names_id(ctl, machine)
									     ?: machine };
	const struct inventory *inventory = &holdings.inventory;
	int r = read_log(ctl, &holdings.snapshot, &failure), code;

	if (r == -EINTR || (r < 0 && !force))
		return await_report(ctl, &failure);
	/* A hostile machine must not prevent its removal by making the store slow. */
	if (r < 0)
		session_refuse(FAILURE_FAILED, "run `ployzctl doctor` after the removal",
			       "cannot list the volumes of machine %s: %s", machine,
			       failure.message);
	holdings.inventory.snapshot = &holdings.snapshot;
	code = lookup_copies(ctl, NULL, NULL, INVENTORY_STATES, &holdings.inventory);
	if (code)
		return code;
	ret->known = r >= 0;
	take_loss(&holdings, ret);
	warn_of_volumes(ctl, &holdings, machine, &ret->loss);
	for (size_t i = 0; i < inventory->n_items; i++)
		if (is_given_up(&holdings, &inventory->items[i]))
			warn_of_copy(&holdings, &inventory->items[i]);
	if (!ret->silent)
		return 0;
	warn_of_unlisted(&holdings, machine);
	return warn_unless_lost(ctl, &holdings, machine) < 0 ? await_report(ctl, NULL) : 0;
}

int machine_loss_check(struct ployzctl *ctl, const char *machine, const struct machine_loss *shown)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(holdings_clear) struct holdings holdings = { .id = names_id(ctl, machine)
									     ?: machine };
	const struct inventory *inventory = &holdings.inventory;
	int code;

	if (!shown->known)
		return 0;
	if (read_log(ctl, &holdings.snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	holdings.inventory.snapshot = &holdings.snapshot;
	code = lookup_copies(ctl, NULL, NULL, INVENTORY_STATES, &holdings.inventory);
	if (!code && shown->silent && !is_silent(&holdings))
		code = session_refuse(
			FAILURE_STALE, NEXT_REPEAT,
			"cannot remove machine %s: it has returned since the question", machine);
	for (size_t i = 0; !code && i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_free_ char *key = is_given_up(&holdings, item) ? copy_key(item) : NULL;
		_cleanup_free_ char *name = inventory_name(item);

		if (key && !strv_contains(shown->copies, key))
			code = session_refuse(FAILURE_STALE, NEXT_REPEAT,
					      "cannot remove machine %s: it has got %s since the "
					      "question",
					      machine, name);
	}
	return code;
}
