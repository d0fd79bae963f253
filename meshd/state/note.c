/* Maintains the note (a machine's saved state of the quorum) and decides which updates from other
 * machines to accept (pure). */
#include "meshd/state/state.h"

static const struct codec_field damage_mark_fields[] = {
	FIELD(struct damage_mark, seat, CODEC_STRING),
	FIELD(struct damage_mark, generation, CODEC_INT),
	FIELD(struct damage_mark, streams, CODEC_STRV),
	FIELD(struct damage_mark, witness, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema damage_mark_schema = SCHEMA(damage_mark);

static const struct codec_field quorum_note_fields[] = {
	FIELD(struct quorum_note, current, CODEC_POINTER, .schema = &quorum_schema),
	FIELD(struct quorum_note, last_signed, CODEC_POINTER, .schema = &quorum_schema),
	FIELD(struct quorum_note, next, CODEC_POINTER, .schema = &quorum_schema),
	FIELD(struct quorum_note, coordinator, CODEC_NAME),
	FIELD(struct quorum_note, unsynced, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct quorum_note, joins_late, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct quorum_note, announced, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct quorum_note, order, CODEC_POINTER, .schema = &quorum_order_schema),
	FIELD(struct quorum_note, bus_outdated, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct quorum_note, near, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct quorum_note, damage, CODEC_POINTER, .schema = &damage_mark_schema),
	FIELD(struct quorum_note, directory, CODEC_STRING),
	FIELD(struct quorum_note, store_outdated, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema quorum_note_schema = SCHEMA(quorum_note);

static const struct codec_field objection_fields[] = {
	FIELD(struct objection, generation, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct objection, reason, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct objection, stream, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct objection, leader, CODEC_STRING),
	FIELD(struct objection, replica, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct objection, damaged, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema objection_schema = SCHEMA(objection);

static const struct codec_field quorum_sync_fields[] = {
	FIELD(struct quorum_sync, current, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &quorum_schema),
	FIELD(struct quorum_sync, last_signed, CODEC_POINTER, .schema = &quorum_schema),
	FIELD(struct quorum_sync, next, CODEC_POINTER, .schema = &quorum_schema),
	FIELD(struct quorum_sync, unsynced, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct quorum_sync, joins_late, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct quorum_sync, change, CODEC_NAME),
	FIELD(struct quorum_sync, server, CODEC_STRING),
	FIELD(struct quorum_sync, known, CODEC_POINTER, .schema = &marker_schema),
	FIELD(struct quorum_sync, objection, CODEC_POINTER, .schema = &objection_schema),
	FIELD(struct quorum_sync, served_usec, CODEC_INT, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema quorum_sync_schema = SCHEMA(quorum_sync);

static void add_seat(struct quorum *quorum, const char *machine, const char *public_key)
{
	*array_add(quorum->seats, quorum->n_seats) = (struct seat){
		.machine = xstrdup(machine),
		.public_key = xstrdup(public_key),
	};
}

struct quorum *note_first(const struct mesh_peers *peers, const char *machine,
			  const char *public_key)
{
	struct quorum *quorum = codec_new(&quorum_schema);

	quorum->generation = 1;
	if (mesh_has_store(peers))
		add_seat(quorum, machine, public_key);
	else
		for (size_t i = 0; i < peers->n_peers; i++)
			if (peers->peers[i].seat)
				add_seat(quorum, peers->peers[i].machine,
					 peers->peers[i].public_key);
	return quorum;
}

void note_mark_peers(const struct quorum *quorum, const char *machine, struct mesh_peers *peers)
{
	for (size_t i = 0; i < quorum->n_seats; i++) {
		const struct seat *seat = &quorum->seats[i];

		if (streq(seat->machine, machine) || !seat->public_key ||
		    mesh_peers_find(peers, seat->machine))
			continue;
		*array_add(peers->peers, peers->n_peers) = (struct mesh_peer){
			.machine = xstrdup(seat->machine),
			.public_key = xstrdup(seat->public_key),
			.endpoints = strv_copy(seat->endpoints),
			.endpoint = xstrdup(endpoint_next(seat->endpoints, NULL)),
		};
	}
	peers->seat = quorum_seat(quorum, machine);
	for (size_t i = 0; i < peers->n_peers; i++)
		peers->peers[i].seat = quorum_seat(quorum, peers->peers[i].machine);
}

struct quorum *note_share(const struct quorum *quorum, const char *to)
{
	struct quorum *copy = quorum ? codec_copy(&quorum_schema, quorum) : NULL;

	if (copy && !quorum_seat(copy, to))
		free_wiped(steal(copy->password));
	return copy;
}

void note_withdraw(struct quorum_note *note)
{
	quorum_free(steal(note->next));
	free(steal(note->coordinator));
	note->unsynced = note->joins_late = false;
}

void note_announce(struct quorum_note *note, const struct quorum *next, const char *coordinator)
{
	note_withdraw(note);
	note->next = codec_copy(&quorum_schema, next);
	/* Drop the signature; otherwise any machine could use it to present this quorum as already
	 * decided. */
	free(steal(note->next->signature));
	note->coordinator = xstrdup(coordinator);
	note->announced = MAX2(note->announced, next->generation);
}

void note_adopt(struct quorum_note *note, const struct quorum *quorum)
{
	struct quorum *copy = codec_copy(&quorum_schema, quorum);
	struct quorum *known = note->next && streq(note->next->cluster, copy->cluster)
				       ? note->next
				       : note->current;

	if (!copy->password && streq(known->cluster, copy->cluster))
		copy->password = steal(known->password);
	if (copy->signature || note->current->signature) {
		quorum_free(note->last_signed);
		note->last_signed = copy->signature ? NULL : note_share(note->current, NULL);
	}
	quorum_free(note->current);
	note->current = copy;
	note->bus_outdated = true;
	note_withdraw(note);
}

/* --- merging notes received from other machines */

static bool is_signed(const struct quorum *quorum, const struct map *operators)
{
	const struct operator_record *by =
		quorum->operator_ ? map_get(operators, quorum->operator_) : NULL;
	_cleanup_free_ char *text = quorum_text(quorum);

	return by && by->key && by->cluster && quorum->signature &&
	       signature_valid(by->key, text, quorum->signature);
}

/* Two independent recoveries produce the same generation number; neither quorum replaces the
 * other. */
static bool succeeds(const struct quorum *quorum, const struct quorum *current)
{
	return quorum->n_seats && quorum_compare(quorum, current) > 0 &&
	       (quorum->generation > current->generation ||
		streq(quorum->cluster, current->cluster));
}

static bool merge_current(struct quorum_note *note, const struct map *operators, const char *from,
			  const struct quorum *sent)
{
	struct quorum *current = note->current, taken = *sent;
	bool from_seat = quorum_seat(current, from);

	if (succeeds(sent, current) && (from_seat || is_signed(sent, operators))) {
		/* The signature does not cover the password, so accept the password only from a
		 * seat. */
		if (!quorum_seat(sent, from))
			taken.password = NULL;
		note_adopt(note, &taken);
		return true;
	}
	if (current->password || !sent->password || !from_seat ||
	    !streq(sent->cluster, current->cluster))
		return false;
	current->password = xstrdup(sent->password);
	return true;
}

/* The quorum that results from a join is unsigned. If a machine has also missed the preceding
 * change, it first adopts that change's signed quorum to learn which machines run a store. */
static bool merge_quorums(struct quorum_note *note, const char *store, const struct map *operators,
			  const char *from, const struct quorum_sync *sync)
{
	if (!streq(sync->current->store, store))
		return false;
	if (merge_current(note, operators, from, sync->current))
		return true;
	if (!sync->last_signed || !streq(sync->last_signed->store, store) ||
	    !merge_current(note, operators, from, sync->last_signed))
		return false;
	merge_current(note, operators, from, sync->current);
	return true;
}

/* A machine ignores announced migrations while it is executing a change itself. */
static bool merge_next(struct quorum_note *note, const char *store, const char *from,
		       const struct quorum *sent)
{
	if (!sent && streq(note->coordinator, from)) {
		note_withdraw(note);
		return true;
	}
	if (!sent || note->order || !streq(sent->store, store) ||
	    !quorum_seat(note->current, from) || sent->generation <= note->current->generation ||
	    (note->next && streq(note->next->cluster, sent->cluster)))
		return false;
	note_announce(note, sent, from);
	return true;
}

bool note_merge(struct quorum_note *note, const char *store, const struct map *operators,
		const char *from, const struct quorum_sync *sync)
{
	bool changed = merge_quorums(note, store, operators, from, sync);

	if (merge_next(note, store, from, sync->next)) {
		note->unsynced = note->next && sync->unsynced;
		note->joins_late = note->next && sync->joins_late;
		return true;
	}
	/* A merge may clear `unsynced` but never sets it, so a delayed message cannot turn it back
	 * on. */
	if (!note->unsynced || sync->unsynced || !streq(from, note->coordinator))
		return changed;
	note->unsynced = note->joins_late = false;
	return true;
}

/* --- values and rules derived from a quorum */

/* Comparing revisions is not enough, because a recovery reuses a revision number if its machine has
 * missed a change. */
bool note_supersedes(const struct quorum *current, const struct quorum_order *order,
		     int64_t generation)
{
	const struct quorum *next = order->next;
	bool own = streq(current->cluster, next->cluster) && current->revision <= next->revision;

	return !own && (current->revision != order->revision || current->generation != generation);
}

struct quorum *note_transition(const struct quorum *current, const struct quorum *next)
{
	struct quorum *both = codec_copy(&quorum_schema, next);

	for (size_t i = 0; i < current->n_seats; i++) {
		struct seat *seat;

		if (quorum_seat(next, current->seats[i].machine))
			continue;
		seat = array_add(both->seats, both->n_seats);
		codec_copy_into(&seat_schema, seat, &current->seats[i]);
		seat->leaving = true;
	}
	both->revision--;
	both->unfinished = true;
	free(steal(both->signature));
	return both;
}

char *note_rules(const char *device, const char *overlay, const struct quorum *quorum)
{
	struct strbuf out = STRBUF_INIT;

	/* Declare the table first, so that deleting it succeeds even if it did not exist. */
	strbuf_printf(&out, "table inet %s-stores\ndelete table inet %s-stores\n", device, device);
	if (!quorum)
		return strbuf_steal(&out);
	strbuf_printf(&out,
		      "table inet %s-stores {\n\tchain stores {\n\t\ttype filter hook input "
		      "priority -10\n"
		      "\t\tip6 daddr %s tcp dport %d ip6 saddr != { ",
		      device, overlay, ROUTE_PORT);
	for (size_t i = 0; i < quorum->n_seats; i++) {
		_cleanup_free_ char *address = overlay_of_key(quorum->seats[i].public_key);

		strbuf_printf(&out, "%s%s", i ? ", " : "", address);
	}
	strbuf_puts(&out, " } drop\n\t}\n}\n");
	return strbuf_steal(&out);
}

bool note_serves(const struct quorum *quorum, const char *machine)
{
	return quorum_seat(quorum, machine) && (quorum->n_seats == 1 || quorum->password);
}

const struct quorum *note_served(const struct quorum_note *note, const char *machine, bool switched)
{
	bool seated = quorum_seat(note->current, machine);

	if (quorum_seat(note->next, machine) &&
	    (streq(note->coordinator, machine) ? switched : !seated))
		return note_serves(note->next, machine) ? note->next : NULL;
	return note_serves(note->current, machine) ? note->current : NULL;
}

const char *note_latecomer(const struct quorum_note *note, const char *machine)
{
	bool omits = note->joins_late && note_served(note, machine, false) == note->next;

	return omits ? note->coordinator : NULL;
}

bool note_needs_restart(const struct quorum *old, const struct quorum *quorum)
{
	size_t kept = 0;

	for (size_t i = 0; i < old->n_seats; i++)
		kept += quorum_seat(quorum, old->seats[i].machine) != NULL;
	return !kept || (kept < old->n_seats && quorum->generation > old->generation);
}

bool note_is_rival(const struct quorum *current, const struct quorum *sent)
{
	return current->cluster && sent->cluster && sent->generation == current->generation &&
	       !streq(sent->cluster, current->cluster);
}
