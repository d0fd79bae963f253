/* Serves machine.set, machine.state, machine.check, region.set and region.rm.
 *
 * Each request reads the members, regions and heads from the store's leader; member.c decides, and
 * the new record is written by compare-and-set. After a conflict everything is read again. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"
#include "meshd/tracker/tracker.h"

/* Shorter than CHANGE_USEC, the time limit of ployzctl's request. */
#define CHANGE_DEADLINE_USEC 12000000ull

struct machine_change {
	LIST_ENTRY(machine_change) entry;
	struct meshd *meshd;
	struct bus_call *call;
	uint64_t deadline_usec;
	struct membership membership;
	struct stream_follow *follow;
	struct failure lost;   /* why the membership could not be read */
	struct deferred *next; /* deferred call, run after the membership has been read */
	struct claim *claim;
	struct cas *cas;
	struct batch *revoking;	       /* requests from force_removal() to the stores */
	struct bus_request *append;    /* append sent by force_removal() */
	struct bus_request *dismissal; /* append sent by dismiss() */
	char *dismissed;	       /* the operator that this append removes */
	bool lingers;		       /* that append has failed */
	struct member *member;	       /* the record to write, unless `region` is set */
	struct region *region;
	uint64_t expected; /* sequence of the entry that the record replaces */
	char *was;	   /* the machine's previous name and state, for the log */
};

static void change_free(struct machine_change *change)
{
	LIST_REMOVE(change, entry);
	stream_follow_free(change->follow);
	deferred_free(change->next);
	claim_free(change->claim);
	cas_free(change->cas);
	batch_free(change->revoking);
	bus_request_cancelp(&change->append);
	bus_request_cancelp(&change->dismissal);
	free(change->dismissed);
	membership_clear(&change->membership);
	failure_clear(&change->lost);
	member_free(change->member);
	region_free(change->region);
	free(change->was);
	free(change);
}

static void change_fail(struct machine_change *change, const struct failure *failure)
{
	bus_call_fail(change->call, failure);
	change_free(change);
}

static void change_ok(struct machine_change *change, const void *record)
{
	bus_call_ok(change->call, record);
	change_free(change);
}

/* Returns the request if it is a removal, otherwise NULL. */
static const struct machine_state *removal_of(const struct machine_change *change)
{
	const struct machine_state *request = bus_call_request(change->call);

	if (bus_call_subject(change->call) != SUBJECT_MACHINE_STATE)
		return NULL;
	return request->life_cycle == MACHINE_REMOVED ? request : NULL;
}

/* Replies to the request. A removal is first saved as a revocation, so that no later record can
 * revert it. */
static void confirm(struct machine_change *change, const void *record)
{
	const struct machine_state *removal = removal_of(change);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (removal &&
	    revoked_add(change->meshd->revoked, record, removal->operator_, &failure) < 0) {
		failure.in_doubt = true; /* the store already has the removal */
		change_fail(change, &failure);
	} else {
		change_ok(change, record);
	}
}

static void read_membership(struct machine_change *change);

/* --- the write */

/* Appends the removal of the machine's operator. The append is unconditional, so that a hostile
 * machine cannot prevent it. */
static void dismiss(struct machine_change *change, stream_append_fn fn)
{
	_cleanup_free_ char *since = time_format(time_now_usec());
	const struct operator_record record = { .name = change->dismissed,
						.operator_ = change->member->operator_,
						.since = since };
	_cleanup_free_ char *subject = subject_make(SUBJECT_OPERATOR, record.name, NULL);
	_cleanup_free_ char *text = codec_print(&operator_record_schema, &record);
	const struct stream_append append = { .subject = subject,
					      .data = text,
					      .size = strlen(text),
					      .expected = STREAM_ANY,
					      .timeout_usec = STORE_ASK_USEC };

	stream_append(change->meshd->bus, &append, fn, change, &change->dismissal);
}

static void on_dismissed_late(enum stream_outcome outcome, _unused_ uint64_t sequence,
			      const struct failure *failure, void *userdata)
{
	struct machine_change *change = userdata;

	change->dismissal = NULL;
	if (outcome != STREAM_DONE)
		log_warning("cannot remove operator %s of the removed machine: %s; run `ployzctl "
			    "operator rm %s`",
			    change->dismissed, failure->message, change->dismissed);
	confirm(change, change->member);
}

static void finish_write(struct machine_change *change)
{
	const struct member *member = change->member;
	const struct region *region = change->region;

	if (member)
		log_notice("machine %s was changed from %s to %s (%s) by %s%s%s", member->id,
			   change->was, member_name(member), life_cycle_names[member->life_cycle],
			   member->operator_, member->why ? ": " : "",
			   member->why ? member->why : "");
	else
		log_notice("region %s: %s, by %s", region->name,
			   region->removed ? "removed" : region_role_names[region->role],
			   region->who);
	/* This machine's own record may have changed. */
	records_check(change->meshd);
	if (member && change->lingers)
		dismiss(change, on_dismissed_late);
	else
		confirm(change, member ? (const void *)member : region);
}

/* A failed append is harmless: the store machines that have saved the removal append it once the
 * store accepts entries again. */
static void on_forced(enum stream_outcome outcome, _unused_ uint64_t sequence,
		      const struct failure *failure, void *userdata)
{
	struct machine_change *change = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	change->append = NULL;
	if (outcome == STREAM_DONE ||
	    (change->revoking->count && !batch_failure(change->revoking))) {
		finish_write(change);
		return;
	}
	failure_copy(&why, failure);
	/* Some of the store machines may have saved the removal. */
	why.in_doubt |= change->revoking->count > 0;
	change_fail(change, &why);
}

/* Returns a record with only the fields that a removal needs; they are borrowed. */
static struct member short_removal(const struct member *member)
{
	return (struct member){
		.id = member->id,
		.name = name_valid(member->name) ? member->name : NULL,
		.public_key = member->public_key,
		.life_cycle = MACHINE_REMOVED,
		.wiped = member->wiped,
		.erased = member->erased,
		.operator_ = member->operator_,
		.why = member->why,
	};
}

static void on_revoked(void *userdata)
{
	struct machine_change *change = userdata;
	const struct member removal = short_removal(change->member);

	revoked_append(change->meshd->bus, &removal, on_forced, change, &change->append);
}

/* A hostile machine can win every compare-and-set, make its record too large to be extended, or
 * append faster than the store writes. The machines that run a store therefore disconnect the
 * machine first, and the append is unconditional. */
static void force_removal(struct machine_change *change)
{
	struct meshd *meshd = change->meshd;
	const struct quorum *quorum = meshd->tracker->note->current;
	const struct member removal = short_removal(change->member);
	bool other = meshd->mesh && !streq(removal.id, meshd->machine);

	change->revoking = batch_new(meshd, on_revoked, change);
	for (size_t i = 0; other && i < quorum->n_seats; i++)
		batch_ask(change->revoking, quorum->seats[i].machine, DIRECT_REVOKE, &removal,
			  2 * DIRECT_USEC);
	batch_run(change->revoking);
}

static bool is_forced_removal(const struct machine_change *change)
{
	return removal_of(change) && removal_of(change)->force;
}

static void on_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
		       const struct failure *failure, void *userdata)
{
	struct machine_change *change = userdata;

	cas_free(steal(change->cas));
	if (outcome == CAS_DONE || outcome == CAS_SUPERSEDED)
		finish_write(change);
	else if (is_forced_removal(change))
		force_removal(change);
	else if (outcome == CAS_CONFLICT && boot_now_usec() < change->deadline_usec)
		read_membership(change);
	else
		change_fail(change, failure);
}

static void write_record(struct machine_change *change)
{
	const struct codec_schema *schema = change->member ? &member_schema : &region_schema;
	void *record = change->member ? (void *)change->member : change->region;
	char **nonce = change->member ? &change->member->nonce : &change->region->nonce;
	_cleanup_free_ char *subject =
		change->member ? subject_make(SUBJECT_MEMBER, change->member->id, NULL)
			       : subject_make(SUBJECT_REGION, change->region->name, NULL);
	_cleanup_free_ char *text = NULL;
	struct cas_options options = {
		.stream = STREAM_INTENT,
		.key = subject,
		.expected = change->expected,
		.deadline_usec = change->deadline_usec,
	};

	if (is_forced_removal(change))
		options.deadline_usec = boot_now_usec() + CAS_STORE_USEC;
	free(*nonce);
	*nonce = id_new();
	options.nonce = *nonce;
	options.text = text = codec_print(schema, record);
	change->cas = cas_append(change->meshd->bus, &options, on_written, NULL, change);
}

/* A store that a hostile machine floods may not acknowledge the append until that machine has been
 * disconnected, so a forced removal continues and repeats the append afterwards. */
static void on_dismissed(enum stream_outcome outcome, _unused_ uint64_t sequence,
			 const struct failure *failure, void *userdata)
{
	struct machine_change *change = userdata;

	change->dismissal = NULL;
	change->lingers = outcome != STREAM_DONE;
	if (!change->lingers)
		log_notice("operator %s removed with machine %s by %s", change->dismissed,
			   change->member->id, change->member->operator_);
	if (change->lingers && !is_forced_removal(change))
		change_fail(change, failure);
	else
		write_record(change);
}

/* The operator is removed first, because a machine that has removed itself cannot write. */
static void write_removal(struct machine_change *change)
{
	const struct keyring *keyring = &change->membership.keyring;
	const struct operator_record *record = keyring_operator_of(keyring, change->member->id);

	if (!record || !keyring_can_spare(keyring, record)) {
		write_record(change);
		return;
	}
	free(change->dismissed);
	change->dismissed = xstrdup(record->name);
	dismiss(change, on_dismissed);
}

static void on_claimed(enum claim_outcome outcome, const struct failure *failure, void *userdata)
{
	struct machine_change *change = userdata;
	_cleanup_(failure_clear) struct failure taken = FAILURE_INIT;

	if (outcome == CLAIM_OWN || outcome == CLAIM_TAKEN) {
		claim_free(steal(change->claim));
		write_record(change);
		return;
	}
	failure_set(&taken, FAILURE_REFUSED, "choose another name",
		    "cannot rename machine %s: another machine has claimed the name %s",
		    change->member->id, change->member->name);
	change_fail(change, failure ? failure : &taken);
}

/* --- the decision */

/* Replaces the record's keys with those known to the mesh. A removal revokes the keys in its
 * record, and a hostile machine could have put other machines' keys there. */
static void correct_keys(const struct meshd *meshd, struct member *member)
{
	const struct mesh_peers *peers = meshd->mesh->peers;
	const struct mesh_peer *peer = mesh_peers_find(peers, member->id);
	bool shared = streq(member->bus_key, meshd->keys.bus);

	if (streq(member->id, meshd->machine))
		return;
	for (size_t i = 0; peers && i < peers->n_peers; i++)
		shared |=
			&peers->peers[i] != peer && streq(peers->peers[i].bus_key, member->bus_key);
	if (shared)
		free(steal(member->bus_key));
	free(member->public_key);
	member->public_key = peer ? xstrdup(peer->public_key) : NULL;
}

static int decide_machine(struct machine_change *change, const char *machine,
			  struct failure *failure)
{
	const void *request = bus_call_request(change->call);
	const struct member_row *row;
	int r = bus_call_subject(change->call) == SUBJECT_MACHINE_SET
			? member_set(&change->membership, request, &change->member, failure)
			: member_state(&change->membership, request, &change->member, failure);

	if (r < 0)
		return r;
	row = membership_row(&change->membership, machine);
	change->expected = row->sequence;
	if (!change->member || bus_call_subject(change->call) == SUBJECT_MACHINE_CHECK) {
		confirm(change, row->member);
		return 0;
	}
	if (removal_of(change) && change->meshd->mesh)
		correct_keys(change->meshd, change->member);
	free(change->was);
	change->was = xasprintf("%s (%s)", member_name(row->member),
				life_cycle_names[row->member->life_cycle]);
	if (removal_of(change))
		write_removal(change);
	else if (streq(change->member->name, row->member->name))
		write_record(change);
	else
		change->claim =
			claim_take(change->meshd, SUBJECT_MACHINE_NAME, change->member->name,
				   change->member->id, on_claimed, change);
	return 0;
}

static int decide_region(struct machine_change *change, const char *name, int role, const char *who,
			 struct failure *failure)
{
	const struct region_row *row = membership_region(&change->membership, name);
	int r = member_region(&change->membership, name, role, &change->region, failure);

	if (r < 0)
		return r;
	if (!change->region) {
		change_ok(change, row->region);
		return 0;
	}
	change->expected = row ? row->sequence : 0;
	change->region->since = time_format(time_now_usec());
	change->region->who = xstrdup(who);
	write_record(change);
	return 0;
}

/* Takes the seat flags from the mesh state, because a machine could avoid removal by falsely
 * claiming in its record that it runs a store. */
static void correct_seats(struct machine_change *change)
{
	const struct meshd *meshd = change->meshd;

	for (size_t i = 0; meshd->mesh && i < change->membership.n_members; i++) {
		struct member *member = change->membership.members[i].member;
		const struct mesh_peer *peer = mesh_peers_find(meshd->mesh->peers, member->id);

		member->seat =
			streq(member->id, meshd->machine) ? meshd->has_store : peer && peer->seat;
	}
}

/* If a record cannot be decoded, the mesh still uses the previous one, so a removal must revoke the
 * keys in that previous record. */
static void recall_records(struct machine_change *change)
{
	const struct mesh *mesh = change->meshd->mesh;

	for (size_t i = 0; mesh && i < change->membership.n_members; i++) {
		struct member_row *row = &change->membership.members[i];
		const struct member *before = map_get(&mesh->members, row->member->id);

		if (!row->error || !before || before->life_cycle == MACHINE_REMOVED)
			continue;
		member_free(row->member);
		row->member = codec_copy(&member_schema, before);
	}
}

static void add_facts(struct machine_change *change)
{
	const struct mesh *mesh = change->meshd->mesh;

	for (struct map_item *i = NULL; mesh && (i = map_next(&mesh->facts, i));)
		map_put(&change->membership.keyring.facts, i->key,
			codec_copy(&machine_facts_schema, i->value));
}

/* Called when the membership has been read. */
static void decide(void *userdata)
{
	struct machine_change *change = userdata;
	void *request = bus_call_request(change->call);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct region_set *set = request;
	const struct region_ref *ref = request;
	int r;

	stream_follow_free(steal(change->follow));
	if (failure_is_set(&change->lost)) {
		failure_move(&failure, &change->lost);
		change_fail(change, &failure);
		return;
	}
	recall_records(change);
	correct_seats(change);
	add_facts(change);
	member_free(steal(change->member));
	region_free(steal(change->region));
	switch (bus_call_subject(change->call)) {
	case SUBJECT_MACHINE_SET:
		r = decide_machine(change, ((struct machine_set *)request)->machine, &failure);
		break;
	case SUBJECT_MACHINE_STATE:
	case SUBJECT_MACHINE_CHECK:
		r = decide_machine(change, ((struct machine_state *)request)->machine, &failure);
		break;
	case SUBJECT_REGION_SET:
		r = decide_region(change, set->name, set->role, set->operator_, &failure);
		break;
	default:
		r = decide_region(change, ref->name, -1, ref->operator_, &failure);
	}
	if (r < 0)
		change_fail(change, &failure);
}

/* --- reading the membership */

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct machine_change *change = userdata;

	membership_take(&change->membership, entry);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct machine_change *change = userdata;

	deferred_schedule(change->next);
}

static void on_restart(void *userdata)
{
	struct machine_change *change = userdata;

	membership_clear(&change->membership);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct machine_change *change = userdata;

	failure_copy(&change->lost, why);
	deferred_schedule(change->next);
}

static void read_membership(struct machine_change *change)
{
	static const struct stream_follow_ops ops = {
		.entry = on_entry,
		.live = on_live,
		.restart = on_restart,
		.lost = on_lost,
	};
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *regions = subject_filter(SUBJECT_REGION);
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *operators = subject_filter(SUBJECT_OPERATOR);
	const char *const filters[] = { members, regions, heads, operators, NULL };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};

	membership_clear(&change->membership);
	change->follow = stream_follow_new(change->meshd->bus, &options, &ops, change);
}

/* The objection may come from a damaged mirror, so its machine can be drained and removed. */
static bool retires_objector(const struct meshd *meshd, struct bus_call *call)
{
	const struct machine_state *state = bus_call_request(call);

	return (bus_call_subject(call) == SUBJECT_MACHINE_STATE ||
		bus_call_subject(call) == SUBJECT_MACHINE_CHECK) &&
	       objections_include(meshd, state->machine);
}

void machine_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct machine_change *change;

	if (require_good_store(meshd, &failure) < 0 ||
	    (!retires_objector(meshd, call) && objections_refuse(meshd, &failure) < 0)) {
		bus_call_fail(call, &failure);
		return;
	}
	change = xcalloc(1, sizeof(*change));
	change->meshd = meshd;
	change->call = call;
	change->deadline_usec = boot_now_usec() + CHANGE_DEADLINE_USEC;
	change->next = deferred_new(meshd->loop, decide, change);
	LIST_INSERT_HEAD(&meshd->machine_changes, change, entry);
	read_membership(change);
}

void machines_free(struct meshd *meshd)
{
	while (!LIST_EMPTY(&meshd->machine_changes))
		change_free(LIST_FIRST(&meshd->machine_changes));
}
