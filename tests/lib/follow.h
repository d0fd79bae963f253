/* A follower of PLOYZ_INTENT on the in-process store, and a record of its callbacks. Include it
 * once in a test. */
#ifndef PLOYZ_TESTS_LIB_FOLLOW_H
#define PLOYZ_TESTS_LIB_FOLLOW_H

#include "tests/lib/blocks.h"
#include "tests/lib/store.h"
#include "tests/tap.h"

#define S(n) SECONDS(n)
#define A "ployz.v1.intent.member.a"
#define B "ployz.v1.intent.member.b"
#define C "ployz.v1.intent.namespace.c"
#define D "ployz.v1.intent.route.d"

static struct store_stream *intent;
static long blocks;
static struct stream_follow *follow;
static struct strbuf heard; /* sequences, L(sequence), R(sequence), restart, lost */
static size_t losses;
static int free_in; /* which callback frees the follower: 'e', 'l', 'r', 's', 'x' */
static bool was_cut;
static char *why;

static inline void maybe_free(int callback)
{
	if (free_in == callback)
		stream_follow_free(steal(follow));
}

static inline void on_follow_entry(const struct stream_entry *entry, _unused_ void *userdata)
{
	strbuf_printf(&heard, "%llu ", (unsigned long long)entry->sequence);
	HOLDS(entry->data[entry->size] == '\0' && entry->time_usec);
	maybe_free('e');
}

static inline void on_follow_live(uint64_t sequence, _unused_ void *userdata)
{
	strbuf_printf(&heard, "L%llu ", (unsigned long long)sequence);
	HOLDS(stream_follow_is_live(follow));
	maybe_free('l');
}

static inline void on_follow_reached(uint64_t sequence, _unused_ void *userdata)
{
	strbuf_printf(&heard, "R%llu ", (unsigned long long)sequence);
	maybe_free('r');
}

static inline void on_follow_restart(_unused_ void *userdata)
{
	strbuf_printf(&heard, "restart ");
	maybe_free('s');
}

static inline void on_follow_lost(const struct failure *failure, _unused_ void *userdata)
{
	HOLDS(failure && failure->message && failure->hint);
	HOLDS(!follow || !stream_follow_is_live(follow));
	losses++;
	free(why);
	why = xstrdup(failure->message);
	maybe_free('x');
}

static const struct stream_follow_ops follow_ops = { on_follow_entry, on_follow_live,
						     on_follow_reached, on_follow_restart,
						     on_follow_lost };
static const struct stream_follow_ops few_ops = { .entry = on_follow_entry };

static inline void follow_begin(void)
{
	store_reset();
	blocks = blocks_live;
	intent = store_stream("ployz", "PLOYZ_INTENT", 256, 1);
	losses = 0;
	free_in = 0;
	was_cut = false;
}

/* A consumer cannot be deleted in this state. */
static inline void cut(void)
{
	fake_connection(false);
	was_cut = true;
}

static inline void follow_end(void)
{
	stream_follow_free(steal(follow));
	store_run();
	ok(store_n_consumers() == 0 || was_cut, "and ends its consumer");
	strbuf_clear(&heard);
	free(steal(why));
	HOLDS(!fake_requests && !fake_timers && !fake_subscriptions);
	store_reset();
	HOLDS(blocks_live == blocks);
}

static inline void start(enum stream_from from, const char *const *filters)
{
	const struct stream_follow_options options = { .domain = "ployz",
						       .stream = "PLOYZ_INTENT",
						       .filters = filters,
						       .from = from,
						       .sequence = 3 };

	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
}

/* Returns the callbacks that were recorded since the last call. */
static inline bool has_heard(const char *expected)
{
	bool same = streq(heard.text ? heard.text : "", expected);

	if (!same)
		printf("# heard '%s', expected '%s'\n", heard.text ? heard.text : "", expected);
	strbuf_clear(&heard);
	return same;
}

static inline void forget(void)
{
	strbuf_clear(&heard);
}

static inline void put(const char *where)
{
	store_put(intent, where, "{}");
}

static inline void fill(void)
{
	put(A); /* 1 */
	put(C); /* 2 */
	put(A); /* 3 */
	put(B); /* 4 */
	put(D); /* 5 */
}

static const char *const members[] = { "ployz.v1.intent.member.*", NULL };
static const char *const two[] = { "ployz.v1.intent.member.*", "ployz.v1.intent.namespace.*",
				   NULL };

#endif
