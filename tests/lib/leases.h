/* A holder and a watch of the lease of namespace shop, on the in-process store. Include it once in
 * a test. */
#ifndef PLOYZ_TESTS_LIB_LEASES_H
#define PLOYZ_TESTS_LIB_LEASES_H

#include "lib/base/str.h"
#include "lib/store/lease.h"
#include "tests/lib/blocks.h"
#include "tests/lib/store.h"
#include "tests/tap.h"

#define S(n) SECONDS(n)
#define KEY "$KV.PLOYZ_LEASES.shop"

static struct store_stream *leases;
static struct lease_watch *watch;
static struct held_lease *held;
static size_t changes, renewals, waits, seen_changes;
static bool executes, free_in_changed;
static char *told, *why;
static struct lease *broken; /* the result of lease_break */

static inline void on_changed(_unused_ void *userdata)
{
	changes++;
	if (free_in_changed)
		held_lease_free(steal(held));
}

static inline void on_renewed(_unused_ void *userdata)
{
	renewals++;
}

static inline void on_waiting(const char *reason, _unused_ void *userdata)
{
	waits++;
	free(told);
	told = xstrdup(reason);
}

static inline bool on_executes(const char *deploy, _unused_ void *userdata)
{
	return executes && streq(deploy, "d1");
}

static const struct held_lease_ops ops = { on_changed, on_renewed, on_waiting, on_executes, false };
static const struct held_lease_ops few_ops = { .changed = on_changed };

static inline void on_seen(const struct lease *lease, uint64_t revision, _unused_ void *userdata)
{
	seen_changes++;
	if (held)
		held_lease_observe(held, lease, revision);
}

static const struct lease holder = {
	.ns = (char *)"shop",
	.machine = (char *)"m1",
	.incarnation = (char *)"now",
	.operator_ = (char *)"alice",
	.deploy = (char *)"d1",
	.verb = (char *)"deploy",
	.since = (char *)"2026-01-01T10:00:00.000Z",
};

static long blocks;

static inline void begin(void)
{
	store_reset();
	blocks = blocks_live;
	leases = store_stream("ployz", "KV_PLOYZ_LEASES", 1, 1);
	changes = renewals = waits = seen_changes = 0;
	executes = free_in_changed = false;
	watch = lease_watch_new(&fake_bus, on_seen, NULL);
	store_run();
}

static inline void end(void)
{
	held_lease_free(steal(held));
	lease_watch_free(steal(watch));
	store_run();
	HOLDS(!fake_requests && !fake_timers && !fake_subscriptions);
	free(steal(told));
	free(steal(why));
	lease_free(steal(broken));
	store_reset();
	HOLDS(blocks_live == blocks);
}

static inline void take(void)
{
	held = held_lease_new(&fake_bus, watch, &holder, &ops, NULL);
}

/* Makes a sweep of another machine the holder. */
static inline void put_sweep(void)
{
	store_put(leases, KEY,
		  "{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":7,\"machine\":\"m2\","
		  "\"incarnation\":\"x\",\"deploy\":\"s1\",\"verb\":\"sweep\",\"operator\":\"bob\","
		  "\"nonce\":\"s\"}");
}

/* Another holder's value. */
static inline uint64_t put(int state, const char *machine, const char *incarnation, int64_t epoch,
			   const char *deploy)
{
	_cleanup_free_ char *text =
		xasprintf("{\"namespace\":\"shop\",\"state\":\"%s\",\"epoch\":%lld,\"machine\":"
			  "\"%s\",\"incarnation\":\"%s\",\"deploy\":\"%s\",\"operator\":\"bob\","
			  "\"nonce\":\"%u\"}",
			  state == LEASE_HELD ? "held" : "free", (long long)epoch, machine,
			  incarnation, deploy, (unsigned)leases->last);

	return store_put(leases, KEY, text);
}

static inline void put_free(void)
{
	put(LEASE_FREE, "m2", "x", 1, "d0");
}

static inline void put_held(void)
{
	put(LEASE_HELD, "m2", "x", 3, "d0");
}

/* The value that is stored now. */
static inline struct lease *stored(void)
{
	const struct store_item *entry = store_last_of(leases, KEY);
	void *lease = NULL;

	if (entry)
		codec_parse(&lease_schema, entry->data, strlen(entry->data), CODEC_LENIENT, &lease,
			    NULL);
	return lease;
}

static inline bool stored_is(int state, int64_t epoch, const char *deploy)
{
	_cleanup_(lease_freep) struct lease *lease = stored();

	return lease && lease->state == state && lease->epoch == epoch &&
	       streq(lease->deploy, deploy) && lease->nonce;
}

static inline bool is_state(enum held_state state)
{
	if (held_lease_state(held) != state)
		printf("# state %d\n", held_lease_state(held));
	return held_lease_state(held) == state;
}

#endif
