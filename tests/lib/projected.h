/* A projection on the in-process store and the local mirrors, and a record of its callbacks.
 * Include it once in a test. */
#ifndef PLOYZ_TESTS_LIB_PROJECTED_H
#define PLOYZ_TESTS_LIB_PROJECTED_H

#include "lib/store/projection.h"
#include "tests/lib/blocks.h"
#include "tests/lib/store.h"
#include "tests/tap.h"

#define S(n) SECONDS(n)
#define A "ployz.v1.intent.namespace.a"
#define B "ployz.v1.intent.namespace.b"
#define M "ployz.v1.intent.member.m1"
#define F "ployz.v1.facts.m1.a"
#define G "ployz.v1.facts.m1.b"

static struct store_stream *intent, *facts, *mirror, *mirrored_facts;
static struct projection *projection;
static struct strbuf seen; /* the recorded callbacks */
static size_t n_stale, n_checked;
static long blocks;

static inline void on_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
			    _unused_ void *userdata)
{
	const char *name = strrchr(subject, '.') + 1;

	HOLDS(data ? strlen(data) == size && data[size] == '\0' : !size);
	strbuf_printf(&seen, "%s%s=%llu%s ", strstr(subject, ".facts.") ? "f" : "", name,
		      (unsigned long long)sequence, data ? data : "!");
}

static inline void on_settled(const struct watermark *applied, _unused_ void *userdata)
{
	strbuf_printf(&seen, "[%lld %lld %lld] ", (long long)applied->generation,
		      (long long)applied->intent, (long long)applied->facts);
	HOLDS(applied == projection_applied(projection));
}

static inline void on_stale(bool stale, _unused_ void *userdata)
{
	n_stale++;
	strbuf_puts(&seen, stale ? "stale " : "fresh ");
	HOLDS(stale == (projection_stale_since(projection) != 0));
}

static inline void on_checked(_unused_ void *userdata)
{
	n_checked++;
	HOLDS(projection_checked(projection) != 0);
}

static const struct projection_ops ops = {
	.entry = on_entry,
	.settled = on_settled,
	.stale = on_stale,
	.checked = on_checked,
};
static const struct projection_ops few_ops = { .entry = on_entry, .settled = on_settled };
static const char *const namespaces[] = { "ployz.v1.intent.namespace.*", NULL };
static const char *const instances[] = { "ployz.v1.facts.*.*", NULL };
static struct projection_options options;

static inline void begin(void)
{
	store_reset();
	blocks = blocks_live;
	intent = store_stream("ployz", "PLOYZ_INTENT", 256, 1);
	facts = store_stream("ployz", "PLOYZ_FACTS", 1, 1);
	mirror = mirrored_facts = NULL;
	n_stale = n_checked = 0;
	options = (struct projection_options){ .machine = "m1",
					       .intent = namespaces,
					       .facts = instances };
}

static inline void start(void)
{
	projection = projection_new(&fake_bus, &options, &ops, NULL);
}

static inline void end(void)
{
	projection_free(steal(projection));
	store_run();
	HOLDS(!fake_requests && !fake_timers && !fake_subscriptions);
	strbuf_clear(&seen);
	store_reset();
	HOLDS(blocks_live == blocks);
}

static inline bool told(const char *expected)
{
	bool same = streq(seen.text ? seen.text : "", expected);

	if (!same)
		printf("# told '%s', expected '%s'\n", seen.text ? seen.text : "", expected);
	strbuf_clear(&seen);
	return same;
}

/* Returns the last recorded callback and clears the record. */
static inline bool told_settled(const char *expected)
{
	const char *text = seen.text ? seen.text : "", *found = strstr(text, expected);
	bool once = found && streq(found, expected);

	if (!once)
		printf("# told '%s', expected '%s' at its end\n", text, expected);
	strbuf_clear(&seen);
	return once;
}

static inline void forget(void)
{
	strbuf_clear(&seen);
}

static inline bool is_stale_for(const char *reason)
{
	const char *now = projection_stale_reason(projection);

	if (!projection_stale_since(projection) || !now || !strstr(now, reason))
		printf("# reason '%s'\n", now ? now : "none");
	return projection_stale_since(projection) && now && strstr(now, reason) &&
	       !projection_is_live(projection);
}

static inline void put(struct store_stream *s, const char *subject, const char *data)
{
	store_put(s, subject, data);
}

/* The local mirrors: streams of the machine's domain with the same entries. */
static inline void copy_entries(struct store_stream *to, const struct store_stream *from)
{
	for (size_t i = to->n_entries; i < from->n_entries; i++) {
		put(to, from->entries[i].subject, from->entries[i].data);
		to->entries[i].time_usec = from->entries[i].time_usec;
		to->entries[i].gone = from->entries[i].gone;
	}
}

static inline void mirrors(void)
{
	if (!mirror)
		mirror = store_stream("m1", "PLOYZ_INTENT", 256, 0);
	if (!mirrored_facts)
		mirrored_facts = store_stream("m1", "PLOYZ_FACTS", 1, 0);
	copy_entries(mirror, intent);
	copy_entries(mirrored_facts, facts);
}

/* The store (not the mirrors, which are in another domain) does not answer. */
static struct store_stream *hidden[2];
static inline void store_vanishes(void)
{
	hidden[0] = intent;
	hidden[1] = facts;
	store_forget_consumers();
	intent->domain[0] = facts->domain[0] = '?';
	store_beat();
}

static inline void store_returns(void)
{
	intent->domain[0] = facts->domain[0] = 'p';
}

#endif
