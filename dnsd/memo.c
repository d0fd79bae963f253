/* Memo (pure): caches the zone's answers, keyed by the raw query, until the zone changes.
 *
 * Most queries differ from an earlier one only in their id, and one hash lookup is cheaper than
 * building the answer. */
#include "dnsd/answer.h"

#include <sodium.h>

#define SLOTS 32768u	/* a power of two; at most 22 MB of answers */
#define QUERY_MAX 128u	/* largest query that is cached, in bytes */
#define ANSWER_MAX 512u /* largest answer that is cached, in bytes */
#define ADDRESS 16u	/* size of an A record with a compressed owner name */
#define ID 2u		/* bytes of a packet's id */
#define WAYS 2		/* associativity: possible slots per answer */

struct entry {
	uint64_t generation;
	const char *ns;	     /* the caller's namespace; never dereferenced */
	const char *service; /* the same for its service */
	bool candidate;
	uint16_t query, answer; /* bytes */
	uint16_t addresses;	/* number of A records to rotate, or 0 */
	uint16_t far;		/* how many of them are far */
	uint8_t data[];		/* the query, then the answer, both without their ids */
};

struct memo {
	uint64_t generation;
	uint8_t secret[crypto_shorthash_KEYBYTES];
	struct entry *entries[SLOTS];
};

struct memo *memo_new(void)
{
	struct memo *memo = xcalloc(1, sizeof(*memo));

	randombytes_buf(memo->secret, sizeof(memo->secret));
	return memo;
}

void memo_free(struct memo *memo)
{
	for (size_t i = 0; memo && i < SLOTS; i++)
		free(memo->entries[i]);
	free(memo);
}

void memo_clear(struct memo *memo)
{
	memo->generation++;
}

/* Finds the two slots for a query. With a single slot, colliding queries would keep evicting each
 * other. */
static void find(struct memo *memo, const uint8_t *query, size_t size, struct entry **ret[WAYS])
{
	uint8_t hash[crypto_shorthash_BYTES];
	uint32_t slots[WAYS];

	crypto_shorthash(hash, query + ID, size - ID, memo->secret);
	memcpy(slots, hash, sizeof(slots));
	for (size_t i = 0; i < WAYS; i++)
		ret[i] = &memo->entries[slots[i] % SLOTS];
}

static bool answers(const struct memo *memo, const struct entry *entry,
		    const struct answer_caller *caller, const uint8_t *query, size_t size)
{
	return entry && entry->generation == memo->generation && entry->query == size - ID &&
	       entry->ns == caller->caller.ns && entry->candidate == caller->caller.candidate &&
	       entry->service == caller->caller.service &&
	       memcmp(entry->data, query + ID, size - ID) == 0;
}

static void rotate(const uint8_t *addresses, size_t count, uint32_t rotation, uint8_t *out)
{
	const size_t all = count * ADDRESS, skipped = count ? rotation % count * ADDRESS : 0;

	memcpy(out, addresses + skipped, all - skipped);
	memcpy(out + all - skipped, addresses, skipped);
}

/* Copies the answer, and rotates its near and its far addresses separately. */
static void copy(const struct entry *entry, size_t question, uint32_t rotation, uint8_t *out)
{
	const uint8_t *answer = entry->data + entry->query;
	const size_t near = (size_t)entry->addresses - entry->far;
	const size_t near_at = KNOT_WIRE_HEADER_SIZE - ID + question,
		     far_at = near_at + near * ADDRESS;

	memcpy(out, answer, entry->answer);
	rotate(answer + near_at, near, rotation, out + near_at);
	rotate(answer + far_at, entry->far, rotation, out + far_at);
}

bool memo_get(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, uint8_t *out, size_t *ret_size)
{
	const struct entry *entry = NULL;
	struct entry **ways[WAYS];

	if (size < KNOT_WIRE_HEADER_SIZE || size > QUERY_MAX)
		return false;
	find(memo, query, size, ways);
	for (size_t i = 0; i < WAYS && !entry; i++)
		if (answers(memo, *ways[i], caller, query, size))
			entry = *ways[i];
	if (!entry)
		return false;
	memcpy(out, query, ID);
	if (entry->addresses)
		copy(entry, message_question(query, size), caller->rotation, out + ID);
	else
		memcpy(out + ID, entry->data + entry->query, entry->answer);
	*ret_size = entry->answer + ID;
	return true;
}

/* Returns the number of A records in the answer section, or 0 if the section has other record
 * types. */
static uint16_t count_addresses(const uint8_t *answer, size_t size)
{
	size_t at = KNOT_WIRE_HEADER_SIZE + message_question(answer, size);
	uint16_t count = knot_wire_get_ancount(answer);
	struct record record;

	for (uint16_t i = 0; i < count; i++, at = record.end)
		if (!message_record(answer, size, at, &record) || record.type != KNOT_RRTYPE_A ||
		    record.end - at != ADDRESS)
			return 0;
	return count;
}

void memo_put(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, const uint8_t *answer, size_t answered, size_t far)
{
	struct entry **ways[WAYS], **slot, *entry;
	uint16_t addresses;

	/* A truncated answer is not cached, because which records fit depends on the address order.
	 */
	if (size > QUERY_MAX || answered > ANSWER_MAX || knot_wire_get_tc(answer))
		return;
	addresses = count_addresses(answer, answered);
	if (!addresses && knot_wire_get_ancount(answer) > 1)
		return;
	find(memo, query, size, ways);
	slot = ways[0];
	for (size_t i = 0; i < WAYS; i++) {
		if (*ways[i] && (*ways[i])->generation == memo->generation &&
		    !answers(memo, *ways[i], caller, query, size))
			continue;
		slot = ways[i];
		break;
	}
	free(*slot);
	*slot = entry = xmalloc(sizeof(*entry) + size + answered);
	*entry = (struct entry){ .generation = memo->generation,
				 .ns = caller->caller.ns,
				 .service = caller->caller.service,
				 .candidate = caller->caller.candidate,
				 .query = (uint16_t)(size - ID),
				 .answer = (uint16_t)(answered - ID),
				 .addresses = addresses,
				 .far = (uint16_t)far };
	memcpy(entry->data, query + ID, size - ID);
	memcpy(entry->data + size - ID, answer + ID, answered - ID);
}
