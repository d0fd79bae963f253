/* Tests that meshd compacts, empties, accepts, removes or replaces no store, and deletes no mirror,
 * after one of its checks has refused. The servers and the other machines are fakes. */
#include "meshd/integrity/integrity.h"
#include "meshd/quorum/change.h"

#include <sodium.h>
#include <sys/mman.h>

#include "lib/store/yield.h"
#include "tests/tap.h"
#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"

enum fault {
	NO_FAULT,
	/* The state of meshd when the request arrives. */
	NO_LOCAL_STORE,
	SINGLE_STORE,
	KNOWN_ERROR,
	NOT_POLLED,
	UNREACHABLE,
	HEALTHY,
	MIGRATING,
	UNFINISHED,
	OBJECTION,
	COMPACTING,
	ACCEPTING,
	CHANGING,
	OTHER_STORE,
	INVALID_ORDER,
	OTHER_COORDINATOR,
	/* What it learns afterwards. */
	CONTRADICTED,
	NEW_ERROR,
	POLL_UNANSWERED_NOW,
	NO_ACCOUNT,
	OWN_STORE_LEADS,
	REPLICA_BEHIND,
	NOTE_UNSAVED,
	LEASE_TAKEN,
	LEASE_EXPIRED,
	DEPLOY_RUNS,
	PAUSE_FAILS,
	WRITES_CONTINUE,
	SAVE_FAILS,
	SAVE_SHORT,
	SERVER_DOWN,
	LOAD_FAILS,
	LOAD_SHORT,
	LOAD_SPARSE,
	NO_FSYNC,
	RESTART_LOSES,
	FLUSH_FAILS,
	SUPERSEDED,
	/* The upload of a backup. */
	OTHER_UPLOADER,
	UPLOAD_INCOMPLETE,
	RECORDS_MISSING,
	RECORD_INVALID,
	RECORD_REFUSED,
	STORE_IN_USE,
	/* The servers of a replicated store. */
	NEWCOMER_DOWN,
	NEWCOMER_BEHIND,
	LEADER_STAYS,
	MEMBER_STAYS,
	WRONG_SIZE,
	STREAM_BEHIND,
	FOLLOWER_SHORT,
	OLD_MAJORITY,
	REOPENED_NO_FSYNC,
	REOPENING_LOSES,
};

constexpr int64_t LAST_SEQUENCE = 7;

static struct world {
	enum fault fault;
	enum store_state state; /* the verdict on each poll */
	struct meshd meshd;
	struct tracker tracker;
	struct lease lease;
	struct lease_seen own_lease, deploy_lease;
	struct map leases;
	char **effects; /* each kind once, in their order */
	void *request;
	/* The next quorum has m1, m2 and the newcomer m4. */
	bool replicated;
	bool has_leaver;	       /* m3 is still a member */
	bool moved[STREAMS_COUNT + 1]; /* m2 leads the stream, or the meta group, instead of m1 */
	/* The pending callbacks. */
	poll_fn on_poll;
	accounting_fn on_account;
	snapshot_copy_fn on_snapshot;
	void *userdata;
} world;

#define CALL ((struct bus_call *)&world)

static void effect(const char *name)
{
	strv_push_unique(&world.effects, xstrdup(name));
}

static int fail_for(enum fault fault, struct failure *failure)
{
	return world.fault == fault ? failure_set(failure, FAILURE_FAILED, nullptr, "a fault") : 0;
}

/* --- the callers */

void *bus_call_request(struct bus_call *)
{
	return world.request;
}

void bus_call_ok(struct bus_call *, const void *)
{
}

void bus_call_fail(struct bus_call *, const struct failure *)
{
}

void bus_call_failf(struct bus_call *, enum failure_code, const char *, const char *, ...)
{
}

void bus_call_drop(struct bus_call *)
{
}

/* --- the store */

struct polling *poll_start(struct meshd *, poll_fn fn, void *userdata)
{
	world.on_poll = fn;
	world.userdata = userdata;
	return nullptr;
}

void poll_within(struct meshd *, uint64_t)
{
}

static struct poll *make_poll(void)
{
	const bool leads = world.fault == OWN_STORE_LEADS;
	struct poll *poll = xcalloc(1, sizeof(*poll));

	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		poll->store[i].result = POLL_PRESENT;
		poll->store[i].config =
			json_pack("{s:s, s:{}}", "name", streams_rows[i].name, "metadata");
		poll->store[i].cluster =
			json_pack("{s:s, s:[{s:s, s:b}, {s:s, s:b}]}", "leader",
				  leads ? "store-m1_a" : "store-m2_b", "replicas", "name",
				  leads ? "store-m2_b" : "store-m1_a", "current", true, "name",
				  "store-m3_c", "current", world.fault != REPLICA_BEHIND);
	}
	return poll;
}

struct store_verdict store_judge(const struct marker *, const struct marker *,
				 const struct init_request *, const struct poll *)
{
	return (struct store_verdict){ .state = world.state };
}

void store_failure(const struct store_verdict *verdict, const struct marker *,
		   const struct init_request *, const struct poll *, struct failure *failure)
{
	if (verdict->state != STORE_GOOD)
		failure_set(failure, FAILURE_REFUSED, nullptr, "the store is not good");
}

void verify_then(struct meshd *meshd, enum verify_depth depth, struct bus_call *call,
		 bus_endpoint_fn then)
{
	if (world.fault != CONTRADICTED || depth != VERIFY_ALL_ENTRIES)
		then(call, nullptr, meshd);
}

struct accounting *accounting_start(struct meshd *, accounting_fn fn, void *userdata)
{
	world.on_account = fn;
	world.userdata = userdata;
	return nullptr;
}

struct operations *operations_new(struct meshd *, operations_fn, void *)
{
	return nullptr;
}

void operations_add(struct operations *, enum stream_verb, enum streams_id, bool, json_t *config)
{
	effect("update");
	json_decref(config);
}

void operations_run(struct operations *)
{
}

int operations_connect(const struct meshd *, const char *, struct bus **, struct failure *)
{
	return 0;
}

json_t *operations_mirror_config(const struct meshd *, enum streams_id)
{
	return json_object();
}

void stream_manage(struct bus *, const char *, enum stream_verb verb, const char *, const json_t *,
		   stream_done_fn, void *, struct bus_request **)
{
	effect(verb == STREAM_DELETE ? "delete" : "create");
}

int snapshot_file(const char *, struct failure *)
{
	return memfd_create("snapshot", MFD_CLOEXEC);
}

struct snapshot_copy *snapshot_save(struct bus *, const char *, const char *, int,
				    snapshot_copy_fn fn, void *userdata)
{
	world.on_snapshot = fn;
	world.userdata = userdata;
	return nullptr;
}

void lost_accept(struct meshd *, int64_t)
{
}

int bus_server_version(const char *, uint64_t, char **ret, char **)
{
	*ret = xstrdup("2.15.1");
	return 0;
}

/* --- this machine's note and servers */

int tracker_update(struct tracker *tracker, struct quorum_note *note, struct failure *failure)
{
	if (fail_for(NOTE_UNSAVED, failure) < 0) {
		quorum_note_free(note);
		return -EIO;
	}
	if (note->current->generation != tracker->note->current->generation)
		effect("adopt");
	if (!streq(note->directory, tracker->note->directory) && note->store_outdated)
		effect("empty");
	if (world.replicated && tracker->note->current->unfinished && !note->current->unfinished)
		effect("seat");
	if (note->next)
		effect("announce");
	quorum_note_free(tracker->note);
	tracker->note = note;
	return 0;
}

void tracker_apply(struct tracker *)
{
}

bool tracker_server_runs(struct tracker *tracker)
{
	return world.fault != SERVER_DOWN || !tracker->switched;
}

bool tracker_reaches(const struct tracker *, const char *)
{
	return true;
}

int servers_restart(const struct meshd_config *, const char *)
{
	effect("restart");
	return 0;
}

int choose_check(const struct quorum *, const struct quorum_order *, const char *,
		 struct failure *failure)
{
	return fail_for(INVALID_ORDER, failure);
}

/* --- the leases */

struct held_lease *held_lease_new(struct bus *, struct lease_watch *, const struct lease *,
				  const struct held_lease_ops *, void *)
{
	return (struct held_lease *)&world;
}

enum held_state held_lease_state(const struct held_lease *)
{
	return world.fault == LEASE_TAKEN ? HELD_REFUSED : HELD_HELD;
}

const struct failure *held_lease_failure(const struct held_lease *)
{
	static const struct failure none,
		taken = { .code = FAILURE_LEASE_HELD, .message = (char *)"it is taken" };

	return world.fault == LEASE_TAKEN ? &taken : &none;
}

uint64_t held_lease_deadline(const struct held_lease *)
{
	return world.fault == LEASE_EXPIRED ? 0 : UINT64_MAX;
}

void held_lease_release(struct held_lease *)
{
}

void held_lease_free(struct held_lease *)
{
}

struct lease_watch *lease_watch_new(struct bus *, lease_changed_fn, void *)
{
	return nullptr;
}

const struct map *lease_watch_all(const struct lease_watch *)
{
	return &world.leases;
}

bool lease_ask_to_yield(struct bus *, const struct lease_seen *)
{
	return false;
}

/* --- the requests of a change, which are answered at once */

static struct batch_item *add_item(struct batch *batch)
{
	return *array_add(batch->items, batch->count) = xcalloc(1, sizeof(struct batch_item));
}

static void *add_answer(struct batch *batch, const struct codec_schema *schema, enum fault fault)
{
	struct batch_item *item = add_item(batch);

	item->schema = schema;
	item->answer = codec_new(schema);
	if (fail_for(fault, &item->failure) < 0)
		codec_destroy(schema, steal(item->answer));
	return item->answer;
}

static int64_t sequence_unless(enum fault fault)
{
	return LAST_SEQUENCE - (world.fault == fault);
}

static void answer_save(struct batch *batch)
{
	struct saved_stream *saved = add_answer(batch, &saved_stream_schema, SAVE_FAILS);

	if (saved)
		saved->state =
			json_pack("{s:I, s:I}", "last_seq", (json_int_t)sequence_unless(SAVE_SHORT),
				  "messages", (json_int_t)LAST_SEQUENCE);
}

static void answer_load(struct batch *batch, const struct load_request *load)
{
	struct stream_view *view = add_answer(batch, &stream_view_schema, LOAD_FAILS);

	if (!view)
		return;
	view->stream = xstrdup("a stream");
	view->sequence = saved_number(load->saved, "last_seq") - (world.fault == LOAD_SHORT);
	view->messages = saved_number(load->saved, "messages") - (world.fault == LOAD_SPARSE);
}

static void answer_inspect(struct batch *batch)
{
	struct load_report *report = add_answer(batch, &load_report_schema, SERVER_DOWN);

	if (!report)
		return;
	report->syncs = world.fault != NO_FSYNC;
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		*array_add(report->streams, report->n_streams) =
			(struct stream_view){ .stream = xstrdup(streams_rows[i].name),
					      .sequence = sequence_unless(RESTART_LOSES) };
}

void batch_ask(struct batch *batch, const char *, enum direct_verb verb, const void *body, uint64_t)
{
	if (verb == DIRECT_SAVE) {
		answer_save(batch);
	} else if (verb == DIRECT_LOAD) {
		answer_load(batch, body);
	} else if (verb == DIRECT_INSPECT) {
		answer_inspect(batch);
	} else if (verb == DIRECT_FLUSH) {
		fail_for(FLUSH_FAILS, &add_item(batch)->failure);
		world.tracker.note->current->revision += world.fault == SUPERSEDED;
	}
}

static void answer_sync(struct batch *batch, const char *machine, const char *server)
{
	struct quorum_sync *sync = codec_new(&quorum_sync_schema);

	sync->current = codec_copy(&quorum_schema, world.tracker.note->current);
	sync->server = xstrdup(server);
	*add_item(batch) = (struct batch_item){ .key = xstrdup(machine),
						.verb = DIRECT_SYNC,
						.schema = &quorum_sync_schema,
						.answer = sync };
}

void batch_others(struct batch *batch, void (*ask)(struct batch *, const char *))
{
	if (!world.replicated || ask != batch_sync)
		return;
	answer_sync(batch, "m2", "store-m2_b");
	answer_sync(batch, "m4", world.fault == NEWCOMER_DOWN ? nullptr : "store-m4_d");
}

static void add_follower(json_t *cluster, const char *server, bool current)
{
	json_array_append_new(
		json_object_get(cluster, "replicas"),
		json_pack("{s:s, s:s, s:b}", "name", server, "peer", server, "current", current));
}

/* `group` is a stream, or STREAMS_COUNT for the meta group. */
static json_t *make_cluster(size_t group)
{
	static const char *const servers[] = { "store-m1_a", "store-m2_b", "store-m3_c" };
	const bool meta = group == STREAMS_COUNT;
	const size_t leader = world.fault == LEADER_STAYS && !meta ? 2 : world.moved[group];
	json_t *cluster = json_pack("{s:s, s:[]}", "leader", servers[leader], "replicas");

	for (size_t i = 0; i < 2u + world.has_leaver; i++)
		if (i != leader)
			add_follower(cluster, servers[i], true);
	add_follower(cluster, "store-m4_d",
		     world.fault != (meta ? NEWCOMER_BEHIND : STREAM_BEHIND));
	return cluster;
}

/* Returns the answer to JSZ. The faults concern m4, except those of the coordinator's restart. */
static json_t *make_server(const char *server)
{
	const struct tracker *tracker = &world.tracker;
	const bool own = streq(server, "store-m1_a"), newcomer = streq(server, "store-m4_d");
	const bool lacks = (newcomer && world.fault == FOLLOWER_SHORT) ||
			   (newcomer && world.fault == RESTART_LOSES && !tracker->note->unsynced &&
			    tracker->loads_unsynced) ||
			   (own && world.fault == REOPENING_LOSES && !tracker->loads_unsynced);
	const bool syncs = !(newcomer && world.fault == NO_FSYNC) &&
			   !(own && world.fault == REOPENED_NO_FSYNC);
	json_t *streams = json_array();

	for (size_t i = 0; i < STREAMS_COUNT; i++)
		json_array_append_new(streams, json_pack("{s:s, s:{s:I}, s:o}", "name",
							 streams_rows[i].name, "state", "last_seq",
							 (json_int_t)(LAST_SEQUENCE - lacks),
							 "cluster", make_cluster(i)));
	return json_pack("{s:{s:{s:b}, s:o, s:[{s:o}]}}", "data", "config", "sync_always", syncs,
			 "meta_cluster", make_cluster(STREAMS_COUNT), "account_details",
			 "stream_detail", streams);
}

/* nats-server derives a peer's id from its name. */
static void add_peer(json_t *peers, const char *server)
{
	static const char digits[] =
		"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
	unsigned char hash[crypto_hash_sha256_BYTES];
	char id[9] = "";

	crypto_hash_sha256(hash, (const unsigned char *)server, strlen(server));
	for (size_t i = 0; i < sizeof(id) - 1; i++)
		id[i] = digits[hash[i] % strlen(digits)];
	json_object_set_new(peers, id, json_pack("{s:b}", "known", true));
}

/* Returns the answer to RAFTZ. */
static json_t *make_groups(void)
{
	_cleanup_json_ json_t *peers = json_object();
	json_t *groups = json_object();

	add_peer(peers, "store-m2_b");
	add_peer(peers, world.fault == OLD_MAJORITY ? "store-m3_c" : "store-m4_d");
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		json_object_set_new(groups, streams_rows[i].name,
				    json_pack("{s:i, s:O}", "size", 3, "peers", peers));
	return json_pack("{s:{s:o}}", "data", "account", groups);
}

/* Only the append that settles a stream has headers, and its refusal names the last sequence. */
void batch_request(struct batch *batch, struct bus *, const char *subject,
		   const struct bus_headers *headers, json_t *body)
{
	struct batch_item *item = add_item(batch);

	if (headers && world.fault != WRITES_CONTINUE)
		failure_set(&item->failure, FAILURE_FAILED, nullptr, "wrong last sequence: %lld",
			    (long long)LAST_SEQUENCE);
	if (streq(subject, SYSTEM_JSZ))
		item->json = make_server(json_string_value(json_object_get(body, "server_name")));
	if (streq(subject, SYSTEM_RAFTZ))
		item->json = make_groups();
	world.moved[STREAMS_COUNT] ^= streq(subject, SYSTEM_STEP_DOWN);
	if (streq(subject, SYSTEM_REMOVE)) {
		effect("remove");
		world.has_leaver = world.fault == MEMBER_STAYS;
	}
	if (strstr(subject, "intent.member.")) {
		effect("amend");
		fail_for(RECORD_REFUSED, &item->failure);
	}
	json_decref(body);
}

void batch_stream(struct batch *batch, struct bus *, const char *verb, enum streams_id id,
		  json_t *body)
{
	struct batch_item *item = add_item(batch);

	world.moved[id] ^= streq(verb, "LEADER.STEPDOWN");
	if (streams_is_paused(body)) {
		effect("pause");
		fail_for(PAUSE_FAILS, &item->failure);
	}
	json_decref(body);
}

void batch_streams(struct batch *batch, struct bus *)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		add_item(batch)->json =
			json_pack("{s:{s:{}, s:i}, s:{s:I}, s:o*}", "config", "metadata",
				  "num_replicas", world.fault == WRONG_SIZE ? 1 : 3, "state",
				  "last_seq", (json_int_t)LAST_SEQUENCE, "cluster",
				  world.replicated ? make_cluster(i) : nullptr);
}

/* --- a request from another machine */

const char *direct_call_machine(const struct direct_call *)
{
	return world.fault == OTHER_COORDINATOR ? "m3" : "m2";
}

void direct_call_refuse(struct direct_call *, const char *, ...)
{
}

static void (*end_call)(void *userdata);

void direct_call_own(struct direct_call *, void (*destroy)(void *), void *userdata)
{
	end_call = destroy;
	world.userdata = userdata;
}

/* --- the operations */

static struct quorum *make_quorum(int64_t generation, size_t seats)
{
	struct quorum *quorum = codec_new(&quorum_schema);

	quorum->store = xstrdup("s1");
	quorum->generation = quorum->revision = generation;
	quorum->cluster = xasprintf("c%lld", (long long)generation);
	for (size_t i = 0; i < seats; i++)
		*array_add(quorum->seats, quorum->n_seats) =
			(struct seat){ .machine = xasprintf("m%zu", i + 1),
				       .id = xasprintf("%c", (int)('a' + i)) };
	return quorum;
}

/* Delivers the answers, and lets the time pass until nothing waits. */
static void settle(void)
{
	do {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (world.on_poll) {
			struct poll *poll = make_poll();

			fail_for(POLL_UNANSWERED_NOW, &poll->unanswered);
			steal(world.on_poll)(poll, world.userdata);
		}
		if (world.on_account && fail_for(NO_ACCOUNT, &failure) < 0)
			steal(world.on_account)(&failure, nullptr, world.userdata);
		if (world.on_account)
			steal(world.on_account)(nullptr, account_new(), world.userdata);
		if (world.on_snapshot)
			steal(world.on_snapshot)(fail_for(SAVE_FAILS, &failure) ? &failure
										: nullptr,
						 nullptr, world.userdata);
		fake_turn();
	} while (fake_tick());
}

static void compact(void)
{
	static struct store_compact_request request = { .keep = 4 };

	compact_serve(CALL, world.request = &request, &world.meshd);
}

static void reclaim(void)
{
	static struct store_reclaim_request request = { .secrets = true };

	compact_serve_reclaim(CALL, world.request = &request, &world.meshd);
}

static void accept_store(void)
{
	static struct store_accept_request request;

	if (world.fault != HEALTHY)
		world.state = world.fault == UNREACHABLE ? STORE_UNREACHABLE : STORE_BEHIND;
	accept_serve(CALL, world.request = &request, &world.meshd);
}

static void force_accept(void)
{
	static struct store_accept_request request = { .force = true };

	accept_serve(CALL, world.request = &request, &world.meshd);
}

static void repair(void)
{
	repair_serve(CALL, nullptr, &world.meshd);
}

static void rebuild_mirror(void)
{
	rebuild_start(&world.meshd, STREAMS_INTENT);
}

static struct quorum_order *make_order(enum quorum_method method)
{
	struct quorum_order *order = codec_new(&quorum_order_schema);

	order->id = xstrdup("q1");
	order->method = method;
	order->revision = 1;
	order->next = make_quorum(2, 1);
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		pairs_add(&order->sources, streams_rows[i].name, "m1");
	if (world.fault == OTHER_STORE)
		order->next->store[1]++;
	return order;
}

/* Takes the order. */
static void submit(struct quorum_order *order)
{
	change_serve(CALL, order, &world.meshd);
	quorum_order_free(order);
}

static void migrate(void)
{
	submit(make_order(METHOD_MIGRATION));
}

static void recover(void)
{
	if (world.fault != HEALTHY)
		world.meshd.verdict.state = STORE_UNREACHABLE;
	submit(make_order(METHOD_RECOVERY));
}

static void upload(const char *part, const char *text, bool complete)
{
	struct saved *saved =
		saved_new(&world.tracker, world.fault == OTHER_UPLOADER ? "/bert/u1" : "/anna/u1",
			  part, nullptr);

	HOLDS(fd_write(saved->fd, text, strlen(text)) == 0);
	if (complete)
		saved->state = json_pack("{s:I, s:I}", "last_seq", (json_int_t)LAST_SEQUENCE,
					 "messages", (json_int_t)LAST_SEQUENCE);
}

/* The backup is of another cluster, and this one has its quorum. */
static void restore(void)
{
	struct quorum_order *order = make_order(METHOD_RECOVERY);
	_cleanup_free_ char *records =
		xasprintf("{\"subject\":\"" SUBJECT_PREFIX "intent.member.m1\",\"value\":{}}\n%s",
			  world.fault == RECORD_INVALID ? "{}\n" : "");

	order->operator_ = xstrdup("anna");
	order->backup = codec_new(&backup_ref_schema);
	order->backup->upload = xstrdup("u1");
	order->backup->store = xstrdup(world.fault == HEALTHY ? "s1" : "s0");
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		upload(streams_rows[i].name, "a snapshot",
		       world.fault != UPLOAD_INCOMPLETE || i != STREAMS_SECRETS);
	if (world.fault != RECORDS_MISSING)
		upload(UPLOAD_RECORDS, records, true);
	submit(order);
}

static void replicate(enum quorum_method method)
{
	struct quorum_order *order = make_order(method);

	world.replicated = true;
	world.has_leaver = method == METHOD_SEATS;
	quorum_free(order->next);
	order->next = make_quorum(method == METHOD_SEATS ? 1 : 2, 3);
	order->next->revision = 3;
	order->next->seats[2].machine[1] = '4';
	order->next->seats[2].id[0] = 'd';
	submit(order);
}

static void change_seats(void)
{
	replicate(METHOD_SEATS);
}

static void migrate_to_three(void)
{
	replicate(METHOD_MIGRATION);
}

static void migrate_large(void)
{
	world.meshd.poll->store[STREAMS_INTENT].messages = 1'000'000;
	replicate(METHOD_MIGRATION);
}

static void load(void)
{
	_cleanup_json_ json_t *config = json_pack("{s:s}", "name", STREAM_INTENT);
	_cleanup_(quorum_freep) struct quorum *next = make_quorum(2, 1);

	note_announce(world.tracker.note, next, "m2");
	/* A machine with a seat runs its present store until the end of the migration. */
	if (world.fault != HEALTHY)
		world.tracker.note->current->seats[0].machine[1] = '4';
	load_serve(&world.meshd, (struct direct_call *)&world,
		   &(struct load_request){ .config = config });
	if (end_call)
		steal(end_call)(world.userdata);
}

static const struct row {
	void (*operation)(void);
	enum fault fault;
	const char *effects, *name;
} rows[] = {
	{ compact, NO_FAULT, "update", "a store is compacted" },
	{ compact, NO_LOCAL_STORE, "", "  not from another machine" },
	{ compact, KNOWN_ERROR, "", "  not while it has an error" },
	{ compact, NOT_POLLED, "", "  not before its first poll" },
	{ compact, UNREACHABLE, "", "  not while it is unreachable" },
	{ compact, MIGRATING, "", "  not during a migration" },
	{ compact, OBJECTION, "", "  not while another machine has entries that it lacks" },
	{ compact, ACCEPTING, "", "  not while it is being accepted" },
	{ compact, COMPACTING, "", "  not twice at once" },
	{ compact, NEW_ERROR, "", "  not if a new poll finds an error" },
	{ compact, NO_ACCOUNT, "", "  not without knowing which manifests are in use" },
	{ reclaim, NO_FAULT, "update", "leased reclaims space" },
	{ reclaim, UNFINISHED, "", "  not during a change of the quorum" },
	{ reclaim, OBJECTION, "", "  not while another machine objects" },

	{ accept_store, NO_FAULT, "update", "a store that has lost entries is accepted" },
	{ accept_store, HEALTHY, "", "  not one without an error" },
	{ accept_store, UNREACHABLE, "", "  not one that does not answer" },
	{ accept_store, NO_LOCAL_STORE, "", "  not from another machine" },
	{ accept_store, MIGRATING, "", "  not during a migration" },
	{ accept_store, COMPACTING, "", "  not during a compaction" },
	{ accept_store, ACCEPTING, "", "  not twice at once" },
	{ force_accept, NO_FAULT, "update", "--force accepts a store without an error" },
	{ force_accept, UNREACHABLE, "", "  not one that does not answer" },

	{ repair, NO_FAULT, "empty restart", "a repair empties this machine's store" },
	{ repair, SINGLE_STORE, "", "  not the only one" },
	{ repair, MIGRATING, "", "  not during a migration" },
	{ repair, UNFINISHED, "", "  not during a change of the seats" },
	{ repair, CONTRADICTED, "", "  not if the leaders lack an entry" },
	{ repair, POLL_UNANSWERED_NOW, "", "  not if they do not answer" },
	{ repair, OWN_STORE_LEADS, "", "  not a leader" },
	{ repair, REPLICA_BEHIND, "", "  not while another replica is behind" },
	{ repair, NOTE_UNSAVED, "", "  not if the note cannot be saved" },

	{ rebuild_mirror, NO_FAULT, "delete", "a mirror is deleted for its rebuild" },
	{ rebuild_mirror, SAVE_FAILS, "", "  not without a snapshot" },

	{ recover, NO_FAULT, "announce adopt", "a recovery replaces the store" },
	{ recover, HEALTHY, "", "  not one that has its quorum again" },
	{ recover, CHANGING, "", "  not during another change" },
	{ recover, COMPACTING, "", "  not during a compaction" },
	{ recover, ACCEPTING, "", "  not while it is being accepted" },
	{ recover, OTHER_STORE, "", "  not with the plan for another store" },
	{ recover, INVALID_ORDER, "", "  not with an invalid order" },
	{ recover, NOTE_UNSAVED, "", "  not if the order cannot be saved" },
	{ recover, SAVE_FAILS, "announce", "  not without the snapshots" },
	{ recover, SERVER_DOWN, "announce", "  not by a server that does not start" },
	{ recover, LOAD_FAILS, "announce", "  not by one that has not loaded them" },
	{ recover, LOAD_SHORT, "announce", "  not by one that lacks the last entry" },
	{ recover, LOAD_SPARSE, "announce", "  not by one that lacks an earlier entry" },
	{ recover, NO_FSYNC, "announce", "  not by one that does not sync its entries" },
	{ recover, RESTART_LOSES, "announce", "  not by one that has lost entries in its restart" },
	{ recover, FLUSH_FAILS, "announce", "  not by one that is not on the disk" },
	{ recover, SUPERSEDED, "announce", "  not after another change has replaced it" },

	{ migrate, NO_FAULT, "announce pause adopt", "a migration replaces the store" },
	{ migrate, LEASE_TAKEN, "", "  not without the cluster's lease" },
	{ migrate, LEASE_EXPIRED, "", "  not after its end" },
	{ migrate, DEPLOY_RUNS, "announce", "  not during a deploy" },
	{ migrate, PAUSE_FAILS, "announce pause", "  not unless the writers are paused" },
	{ migrate, WRITES_CONTINUE, "announce pause", "  not while a stream takes entries" },
	{ migrate, SAVE_SHORT, "announce pause", "  not from a snapshot without the last entry" },
	{ migrate, LOAD_SHORT, "announce pause", "  not by a copy without it" },
	{ migrate, FLUSH_FAILS, "announce pause", "  not by a copy that is not on the disk" },

	{ migrate_to_three, NO_FAULT, "announce pause adopt", "a migration to three stores ends" },
	{ migrate_to_three, NEWCOMER_DOWN, "announce", "  not unless all of them start" },
	{ migrate_to_three, NEWCOMER_BEHIND, "announce pause", "  and join" },
	{ migrate_to_three, WRONG_SIZE, "announce pause", "  and have a replica" },
	{ migrate_to_three, STREAM_BEHIND, "announce pause", "  which its leader calls current" },
	{ migrate_to_three, FOLLOWER_SHORT, "announce pause", "  and which has the last entry" },
	{ migrate_large, NO_FAULT, "announce pause adopt",
	  "a large store is filled without fsync" },
	{ migrate_large, NO_FSYNC, "announce pause", "  and not used unless the others then sync" },
	{ migrate_large, RESTART_LOSES, "announce pause", "  and keep their entries" },
	{ migrate_large, REOPENED_NO_FSYNC, "announce pause", "  and the coordinator syncs" },
	{ migrate_large, REOPENING_LOSES, "announce pause", "  and keeps its entries" },

	{ change_seats, NO_FAULT, "remove seat", "a change of the seats removes a store" },
	{ change_seats, LEASE_TAKEN, "", "  not without the cluster's lease" },
	{ change_seats, NEWCOMER_DOWN, "", "  not unless its successor starts" },
	{ change_seats, NEWCOMER_BEHIND, "", "  not before that has joined" },
	{ change_seats, LEADER_STAYS, "", "  not while it leads a stream" },
	{ change_seats, MEMBER_STAYS, "remove", "its seat stays while it is a member" },
	{ change_seats, OLD_MAJORITY, "remove", "  or counts for a majority" },
	{ change_seats, WRONG_SIZE, "remove", "  or a stream has too few replicas" },
	{ change_seats, STREAM_BEHIND, "remove", "  or its successor is not current" },
	{ change_seats, FOLLOWER_SHORT, "remove", "  or lacks the last entry" },

	{ restore, NO_FAULT, "announce amend adopt", "a backup replaces an empty store" },
	{ restore, STORE_IN_USE, "", "  not one that has manifests" },
	{ restore, HEALTHY, "", "  not its own store, which has its quorum" },
	{ restore, OTHER_UPLOADER, "", "  not from another operator's upload" },
	{ restore, UPLOAD_INCOMPLETE, "", "  not from an incomplete upload" },
	{ restore, LOAD_SHORT, "announce", "  not by a copy that lacks the last entry" },
	{ restore, RESTART_LOSES, "announce", "  not by one that has lost entries in its restart" },
	{ restore, RECORDS_MISSING, "announce", "  not without the records of the machines" },
	{ restore, RECORD_INVALID, "announce amend", "  not if one of them is invalid" },
	{ restore, RECORD_REFUSED, "announce amend", "  not if the store refuses one" },
	{ restore, FLUSH_FAILS, "announce amend", "  not by a copy that is not on the disk" },

	{ load, NO_FAULT, "create", "the coordinator loads a stream into the next store" },
	{ load, OTHER_COORDINATOR, "", "  no other machine does" },
	{ load, HEALTHY, "", "  and not into the store that is in use" },
};

/* Gives meshd the state of the fault. */
static void prepare(enum fault fault)
{
	static struct marker marker = { .store = (char *)"s1", .generation = 1 };
	static struct objection objection = { .generation = 1, .reason = (char *)"it is behind" };
	static struct lease deploy = { .state = LEASE_HELD };
	static struct quorum_change record;
	static struct change running = { .record = &record };
	static const struct meshd_config config = { .store_data = (char *)"data" };
	struct quorum_note *note = codec_new(&quorum_note_schema);
	struct meshd *meshd = &world.meshd;

	world = (struct world){ .fault = fault,
				.state = fault == UNREACHABLE ? STORE_UNREACHABLE : STORE_GOOD,
				.tracker = { .meshd = meshd, .note = note },
				.lease = { .deploy = (char *)"q1", .state = LEASE_HELD },
				.own_lease.lease = &world.lease,
				.deploy_lease.lease = &deploy };
	*meshd = (struct meshd){ .config = &config,
				 .machine = "m1",
				 .tracker = &world.tracker,
				 .marker = &marker,
				 .has_store = fault != NO_LOCAL_STORE,
				 .poll = fault == NOT_POLLED ? nullptr : make_poll(),
				 .verdict.state = world.state };
	note->current = make_quorum(1, fault == SINGLE_STORE ? 1 : 3);
	note->current->unfinished = fault == UNFINISHED;
	marker.seen[STREAMS_MANIFESTS].sequence = fault == STORE_IN_USE;
	map_put(&world.leases, LEASE_CLUSTER, &world.own_lease);
	fail_for(KNOWN_ERROR, &meshd->error);
	if (fault == NEW_ERROR)
		world.state = STORE_BEHIND;
	if (fault == DEPLOY_RUNS)
		map_put(&world.leases, "shop", &world.deploy_lease);
	if (fault == OBJECTION)
		map_put(&world.tracker.objections, "m2", &objection);
	if (fault == MIGRATING) {
		note->next = make_quorum(2, 1);
		note->coordinator = xstrdup("m2");
	}
	if (fault == CHANGING) {
		note->order = codec_new(&quorum_order_schema);
		world.tracker.change = &running;
	}
	/* The refusals only test whether these exist. */
	if (fault == COMPACTING)
		meshd->compaction = (struct compaction *)&world;
	if (fault == ACCEPTING)
		meshd->accepting = (struct accepting *)&world;
}

static void clean_up(void)
{
	if (world.fault != COMPACTING)
		compact_free(&world.meshd);
	if (world.fault != ACCEPTING)
		accept_free(&world.meshd);
	if (world.fault != CHANGING)
		change_free_all(&world.tracker);
	rebuild_free(&world.meshd);
	saved_free_all(&world.tracker);
	poll_free(world.meshd.poll);
	failure_clear(&world.meshd.error);
	quorum_note_free(world.tracker.note);
	map_clear(&world.tracker.objections, nullptr);
	map_clear(&world.leases, nullptr);
	strv_free(world.effects);
	fake_loop_end();
}

static void check(const struct row *row)
{
	_cleanup_free_ char *effects = nullptr;

	prepare(row->fault);
	row->operation();
	settle();
	effects = strv_join(world.effects, " ");
	is(effects, row->effects, row->name);
	clean_up();
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
