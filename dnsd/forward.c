/* Forward (pure): tracks the queries that are pending at upstreams, and their clients.
 *
 * Clients with the same question share one query, so that a forwarding loop cannot multiply the
 * queries. */
#include "dnsd/forward.h"
#include "dnsd/zone.h"

#include <sodium.h>
#include <stdio.h>

/* Loop probes query a name below this domain, because dnsd and other resolvers forward such
 * queries. */
#define LOOP_DOMAIN "loop.internal"

struct forward *forward_new(const struct address *upstreams, size_t count)
{
	struct forward *forward = xcalloc(1, sizeof(*forward));
	uint8_t token[8];

	forward->upstreams = array_new(count, sizeof(*forward->upstreams));
	forward->n_upstreams = count;
	for (size_t i = 0; i < count; i++)
		forward->upstreams[i].address = upstreams[i];
	TAILQ_INIT(&forward->by_due);
	TAILQ_INIT(&forward->clients);
	randombytes_buf(token, sizeof(token));
	sodium_bin2hex(forward->token, sizeof(forward->token), token, sizeof(token));
	return forward;
}

void forward_free(struct forward *forward)
{
	if (!forward)
		return;
	map_clear(&forward->queries, NULL);
	free(forward->upstreams);
	free(forward);
}

bool forward_usable(const struct forward *forward)
{
	for (size_t i = 0; i < forward->n_upstreams; i++)
		if (!forward->upstreams[i].loops)
			return true;
	return false;
}

struct forward_query *forward_find(const struct forward *forward, const char *key)
{
	return map_get(&forward->queries, key);
}

struct forward_query *forward_by_id(const struct forward *forward, uint16_t id)
{
	struct forward_query *query;

	LIST_FOREACH (query, &forward->ids[id % ARRAY_SIZE(forward->ids)], by_id)
		if (query->id == id)
			return query;
	return NULL;
}

struct forward_query *forward_open(struct forward *forward, const struct asker *asker,
				   const char *key, uint16_t id)
{
	struct forward_query *query = xcalloc(1, sizeof(*query));

	query->key = xstrdup(key);
	query->id = id;
	query->size = asker_query(asker, id, query->wire);
	TAILQ_INIT(&query->clients);
	if (key)
		map_put(&forward->queries, key, query);
	LIST_INSERT_HEAD(&forward->ids[id % ARRAY_SIZE(forward->ids)], query, by_id);
	TAILQ_INSERT_TAIL(&forward->by_due, query, by_due);
	forward->n_queries++;
	return query;
}

struct forward_query *forward_open_probe(struct forward *forward, enum forward_probe probe,
					 size_t upstream, uint16_t id)
{
	struct asker asker = { .header = { 0, 0, 1 }, .question = 5 }; /* RD flag, root name */
	struct forward_query *query;
	uint16_t type = KNOT_RRTYPE_NS;
	char text[64];

	if (probe == PROBE_LOOP) {
		snprintf(text, sizeof(text), "%s%02zx." LOOP_DOMAIN, forward->token, upstream);
		name_write(text, asker.wire);
		asker.question = knot_dname_size(asker.wire) + 4;
		type = KNOT_RRTYPE_TXT;
	}
	knot_wire_write_u16(asker.wire + asker.question - 4, type);
	knot_wire_write_u16(asker.wire + asker.question - 2, KNOT_CLASS_IN);
	query = forward_open(forward, &asker, NULL, id);
	query->probe = probe;
	query->at = upstream;
	return query;
}

bool forward_takes_probe(struct forward *forward, const struct asker *asker, size_t *ret_upstream)
{
	const char *label = (const char *)asker->wire + 1;
	char number[3] = "";
	size_t upstream;

	if (asker->wire[0] != 18 ||
	    strncasecmp(label, forward->token, sizeof(forward->token) - 1) != 0)
		return false;
	memcpy(number, label + 16, 2);
	upstream = strtoul(number, NULL, 16);
	if (upstream >= forward->n_upstreams)
		return false;
	*ret_upstream = upstream;
	return true;
}

void forward_close(struct forward *forward, struct forward_query *query)
{
	if (query->key)
		map_remove(&forward->queries, query->key);
	LIST_REMOVE(query, by_id);
	TAILQ_REMOVE(&forward->by_due, query, by_due);
	forward->n_queries--;
	free(query->refusal);
	free(query->key);
	free(query);
}

void forward_restart(struct forward_query *query)
{
	free(steal(query->refusal));
	query->refused = 0;
	memset(query->asked, 0, sizeof(query->asked));
}

static bool same_client(const struct forward_client *a, const struct client *client,
			const struct asker *asker)
{
	return a->client.listener == client->listener &&
	       a->client.connection == client->connection &&
	       memcmp(a->asker.header, asker->header, 2) == 0 &&
	       address_equal(&a->client.from, &client->from);
}

void forward_join(struct forward *forward, struct forward_query *query, const struct client *client,
		  const struct asker *asker, struct share *share)
{
	struct forward_client *waiting;

	TAILQ_FOREACH (waiting, &query->clients, in_query) {
		if (same_client(waiting, client, asker) && !client->connection) {
			waiting->steps = 0;
			return;
		}
	}
	waiting = xcalloc(1, sizeof(*waiting));
	waiting->client = *client;
	waiting->asker = *asker;
	waiting->query = query;
	waiting->share = share;
	if (share)
		share->forwards++;
	TAILQ_INSERT_TAIL(&query->clients, waiting, in_query);
	TAILQ_INSERT_TAIL(&forward->clients, waiting, by_age);
	forward->n_clients++;
}

void forward_leave(struct forward *forward, struct forward_client *client)
{
	TAILQ_REMOVE(&client->query->clients, client, in_query);
	TAILQ_REMOVE(&forward->clients, client, by_age);
	forward->n_clients--;
	if (client->share)
		client->share->forwards--;
	free(client);
}

struct forward_client *forward_surplus(const struct forward *forward)
{
	struct forward_client *client, *surplus = NULL;
	size_t most = 0;

	if (forward->n_clients < FORWARD_MAX)
		return NULL;
	TAILQ_FOREACH (client, &forward->clients, by_age) {
		size_t count = client->share ? client->share->forwards : 0;

		if (surplus && count <= most)
			continue;
		surplus = client;
		most = count;
	}
	return surplus;
}

struct forward_query *forward_spare(const struct forward *forward)
{
	struct forward_query *query;

	if (forward->n_queries >= 2 * FORWARD_MAX)
		TAILQ_FOREACH (query, &forward->by_due, by_due)
			if (query->probe == PROBE_NONE && TAILQ_EMPTY(&query->clients))
				return query;
	return NULL;
}

bool forward_next(const struct forward *forward, struct forward_query *query, bool *ret_tcp)
{
	unsigned lowest = UINT32_MAX;

	for (size_t i = 0; i < forward->n_upstreams; i++) {
		const struct upstream *upstream = &forward->upstreams[i];
		unsigned rank = query->asked[i] * 2u + upstream->unresponsive;

		if (upstream->loops || query->refused & 1u << i || rank >= lowest)
			continue;
		lowest = rank;
		query->at = i;
	}
	if (lowest == UINT32_MAX)
		return false;
	/* An upstream that does not answer over UDP may still answer over TCP. */
	*ret_tcp = forward->upstreams[query->at].stream || query->asked[query->at] % 2;
	if (query->asked[query->at] < UINT8_MAX)
		query->asked[query->at]++;
	return true;
}

/* Every query waits for the same interval, so appending keeps the queue sorted. */
void forward_wait(struct forward *forward, struct forward_query *query, uint64_t now)
{
	query->due = now + FORWARD_STEP_USEC;
	TAILQ_REMOVE(&forward->by_due, query, by_due);
	TAILQ_INSERT_TAIL(&forward->by_due, query, by_due);
}

static bool answers(const struct forward_query *query, const uint8_t *wire, size_t size)
{
	if (size < KNOT_WIRE_HEADER_SIZE || !knot_wire_get_qr(wire) ||
	    knot_wire_get_id(wire) != query->id)
		return false;
	/* A server that cannot parse the query may omit the question. */
	if (knot_wire_get_qdcount(wire) == 0)
		return knot_wire_get_rcode(wire) != KNOT_RCODE_NOERROR;
	return message_same_question(query->wire, query->size, wire, size);
}

static enum forward_verdict verdict_of(bool plain, bool tcp, const uint8_t *wire, size_t size)
{
	uint8_t rcode = knot_wire_get_rcode(wire);
	struct record edns;

	/* RFC 6891, 7: these rcodes indicate missing EDNS support. BADVERS is detected by the upper
	 * bits of the extended rcode; its lower bits equal NOERROR. */
	if (rcode == KNOT_RCODE_FORMERR || rcode == KNOT_RCODE_NOTIMPL ||
	    (message_edns(wire, size, &edns) && wire[edns.ttl_at]))
		return plain ? FORWARD_REFUSED : FORWARD_PLAIN;
	if (rcode == KNOT_RCODE_SERVFAIL || rcode == KNOT_RCODE_REFUSED)
		return FORWARD_REFUSED;
	return knot_wire_get_tc(wire) && !tcp ? FORWARD_TRUNCATED : FORWARD_ANSWER;
}

enum forward_verdict forward_classify(struct forward *forward, struct forward_query *query,
				      size_t at, bool tcp, const uint8_t *wire, size_t size)
{
	struct upstream *upstream = &forward->upstreams[at];
	enum forward_verdict verdict;

	if (!answers(query, wire, size))
		return FORWARD_IGNORE;
	upstream->unresponsive = false;
	/* An upstream that has ever answered over UDP is not marked TCP-only. */
	upstream->datagrams = upstream->datagrams || !tcp;
	upstream->stream = !upstream->datagrams;
	verdict = verdict_of(upstream->plain || query->plain & 1u << at, tcp, wire, size);
	if (verdict == FORWARD_ANSWER && query->plain & 1u << at)
		upstream->plain = true;
	return verdict;
}
