/* Tests that meshd removes and revokes no machine after one of its checks has refused, also with
 * --force. The store and the other machines are fakes. */
#include "meshd/meshd.h"

#include "meshd/integrity/integrity.h"
#include "meshd/quorum/quorum.h"
#include "meshd/tracker/tracker.h"
#include "tests/tap.h"
#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"

enum fault : unsigned {
	UNFORCED = 1 << 0,
	STORE_ERROR = 1 << 1,
	UNREADABLE = 1 << 2,
	ONLY_MACHINE = 1 << 3,
	HAS_SEAT = 1 << 4, /* its record denies that */
	HAS_VOLUME = 1 << 5,
	VOLUME_SHOWN = 1 << 6,
	WRITE_FAILS = 1 << 7,
	REVOCATION_FAILS = 1 << 8,
	APPEND_FAILS = 1 << 9,
	OWN_MACHINE = 1 << 10,
	OBJECTION = 1 << 11,
};

static const struct failure refusal = { .code = FAILURE_NO_QUORUM, .message = (char *)"no" };

static struct world {
	unsigned faults;
	struct machine_state request;
	char **effects; /* each kind once, in their order */
	/* The pending callbacks. */
	const struct stream_follow_ops *follower;
	cas_fn on_written;
	stream_append_fn on_appended;
	void *userdata;
} world;

static void effect(const char *name)
{
	strv_push_unique(&world.effects, xstrdup(name));
}

static const struct failure *failure_for(enum fault fault)
{
	return world.faults & fault ? &refusal : nullptr;
}

/* --- the caller */

void *bus_call_request(struct bus_call *)
{
	return &world.request;
}

enum subject_id bus_call_subject(const struct bus_call *)
{
	return SUBJECT_MACHINE_STATE;
}

void bus_call_ok(struct bus_call *, const void *)
{
}

void bus_call_fail(struct bus_call *, const struct failure *)
{
}

/* --- the store, and the machines that run it */

int require_good_store(const struct meshd *, struct failure *failure)
{
	return world.faults & STORE_ERROR ? failure_set(failure, FAILURE_REFUSED, nullptr, "no")
					  : 0;
}

struct stream_follow *stream_follow_new(struct bus *, const struct stream_follow_options *,
					const struct stream_follow_ops *ops, void *userdata)
{
	world.follower = ops;
	world.userdata = userdata;
	return nullptr;
}

struct cas *cas_append(struct bus *, const struct cas_options *, cas_fn fn,
		       void (*)(const char *, void *), void *)
{
	effect("write");
	world.on_written = fn;
	return nullptr;
}

void batch_ask(struct batch *batch, const char *, enum direct_verb, const void *, uint64_t)
{
	struct batch_item *item = xcalloc(1, sizeof(*item));

	effect("disconnect");
	*array_add(batch->items, batch->count) = item;
	if (world.faults & REVOCATION_FAILS)
		failure_copy(&item->failure, &refusal);
}

void revoked_append(struct bus *, const struct member *, stream_append_fn fn, void *,
		    struct bus_request **)
{
	effect("overwrite");
	world.on_appended = fn;
}

int revoked_add(struct revoked *, const struct member *, const char *, struct failure *)
{
	effect("revoke");
	return 0;
}

bool tracker_reaches(const struct tracker *, const char *)
{
	return true;
}

void records_check(struct meshd *)
{
}

static void deliver(const char *subject, const char *text)
{
	world.follower->entry(
		&(struct stream_entry){
			.subject = subject, .sequence = 1, .data = text, .size = strlen(text) },
		world.userdata);
}

static void deliver_membership(void)
{
	deliver(SUBJECT_PREFIX "intent.member.m2", "{\"id\":\"m2\",\"life_cycle\":\"draining\"}");
	if (!(world.faults & ONLY_MACHINE))
		deliver(SUBJECT_PREFIX "intent.member.m1",
			"{\"id\":\"m1\",\"life_cycle\":\"active\"}");
	if (world.faults & HAS_VOLUME)
		deliver(SUBJECT_PREFIX "intent.namespace.shop",
			"{\"namespace\":\"shop\",\"volumes\":[{\"name\":\"data\",\"machine\":"
			"\"m2\"}]}");
	if (world.faults & UNREADABLE)
		steal(world.follower)->lost(&refusal, world.userdata);
	else
		steal(world.follower)->live(1, world.userdata);
}

static void settle(void)
{
	do {
		if (world.follower)
			deliver_membership();
		else if (world.on_written)
			steal(world.on_written)(world.faults & WRITE_FAILS ? CAS_REFUSED : CAS_DONE,
						2, failure_for(WRITE_FAILS), world.userdata);
		else if (world.on_appended)
			steal(world.on_appended)(world.faults & APPEND_FAILS ? STREAM_REFUSED
									     : STREAM_DONE,
						 2, failure_for(APPEND_FAILS), world.userdata);
		fake_turn();
	} while (world.follower || world.on_written || world.on_appended || fake_tick());
}

/* --- the cases */

static const struct row {
	unsigned faults;
	const char *effects, *name;
} rows[] = {
	{ HAS_VOLUME | VOLUME_SHOWN, "write revoke", "--force removes a machine with a volume" },
	{ HAS_VOLUME, "", "  not with one that the operator has not seen" },
	{ STORE_ERROR, "", "  not while the store has an error" },
	{ OBJECTION, "", "  not while a third machine has entries that the store lacks" },
	{ UNREADABLE, "", "  not by a part of the records" },
	{ ONLY_MACHINE, "", "  not the only machine" },
	{ HAS_SEAT, "", "  not one that runs a store, whatever its record says" },
	{ WRITE_FAILS, "write disconnect overwrite revoke", "--force overcomes a failed write" },
	{ WRITE_FAILS | OWN_MACHINE, "write overwrite revoke", "  and never disconnects itself" },
	{ WRITE_FAILS | APPEND_FAILS, "write disconnect overwrite revoke",
	  "  it counts if the stores have saved it" },
	{ WRITE_FAILS | APPEND_FAILS | REVOCATION_FAILS, "write disconnect overwrite",
	  "  not if they have refused" },
	{ WRITE_FAILS | APPEND_FAILS | OWN_MACHINE, "write overwrite", "  not if none was asked" },
	{ UNFORCED, "write revoke", "an empty machine is removed without --force" },
	{ UNFORCED | HAS_VOLUME | VOLUME_SHOWN, "", "  not one with a volume" },
	{ UNFORCED | WRITE_FAILS, "write", "  not after a failed write" },
};

static void check(const struct row *row)
{
	static struct marker marker = { .generation = 1 };
	static struct objection objection = { .generation = 1, .reason = (char *)"it is behind" };
	_cleanup_free_ char *effects = nullptr;
	_cleanup_free_ char *volume = volume_record_key(
		"shop", &(struct head_volume){
				.name = (char *)"data", .machine = (char *)"m2", .generation = 1 });
	char *shown[] = { row->faults & VOLUME_SHOWN ? volume : nullptr, nullptr };
	struct mesh_peer peer = { .machine = (char *)"m2", .seat = row->faults & HAS_SEAT };
	struct mesh mesh = { .peers = &(struct mesh_peers){ .peers = &peer, .n_peers = 1 } };
	struct quorum quorum = { .generation = 1,
				 .seats = &(struct seat){ .machine = (char *)"m1" },
				 .n_seats = 1 };
	struct tracker tracker = { .note = &(struct quorum_note){ .current = &quorum } };
	struct meshd meshd = { .machine = row->faults & OWN_MACHINE ? "m2" : "m1",
			       .marker = &marker,
			       .mesh = &mesh,
			       .tracker = &tracker };

	world = (struct world){ .faults = row->faults,
				.request = { .machine = (char *)"m2",
					     .life_cycle = MACHINE_REMOVED,
					     .force = !(row->faults & UNFORCED),
					     .asked = true,
					     .shown = shown,
					     .operator_ = (char *)"anna" } };
	if (row->faults & OBJECTION)
		map_put(&tracker.objections, "m3", &objection);
	machine_serve((struct bus_call *)&world, &world.request, &meshd);
	settle();
	effects = strv_join(world.effects, " ");
	is(effects, row->effects, row->name);
	strv_free(world.effects);
	world = (struct world){ 0 };
	map_clear(&tracker.objections, nullptr);
	fake_loop_end();
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
