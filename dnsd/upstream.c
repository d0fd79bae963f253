/* Upstream: forwards queries to other resolvers until one of them answers. */
#include "dnsd/dnsd.h"

#include <sodium.h>

static void ask_next(struct dnsd *dnsd, struct forward_query *query);
static void end_probe(struct dnsd *dnsd, struct forward_query *query);

/* --- answers */

static void close_query(struct dnsd *dnsd, struct forward_query *query)
{
	attempt_end(dnsd, query);
	forward_close(dnsd->forward, query);
}

/* Sends the reply to a client, or SERVFAIL if `reply` is NULL. */
static void answer_client(struct dnsd *dnsd, struct forward_client *client,
			  const struct reply *reply)
{
	uint8_t out[UINT16_MAX];
	size_t size = reply ? reply_write(reply, &client->asker, 0, out)
			    : asker_refuse(&client->asker, KNOT_RCODE_SERVFAIL, out);

	if (!reply)
		dnsd->counts.failed++;
	dnsd->forward_done(dnsd, &client->client, out, size);
	forward_leave(dnsd->forward, client);
}

/* With `datagrams_only`, TCP clients keep waiting, because they need the complete answer. */
static void answer_clients(struct dnsd *dnsd, struct forward_query *query,
			   const struct reply *reply, bool datagrams_only)
{
	struct forward_client *client = TAILQ_FIRST(&query->clients), *next;

	for (; client; client = next) {
		next = TAILQ_NEXT(client, in_query);
		if (!datagrams_only || !client->asker.tcp)
			answer_client(dnsd, client, reply);
	}
}

static void give_up(struct dnsd *dnsd, struct forward_query *query)
{
	answer_clients(dnsd, query, query->refusal, false);
	close_query(dnsd, query);
}

static void keep_refusal(struct forward_query *query, struct reply *reply)
{
	free(query->refusal);
	query->refusal = reply;
}

/* UDP clients get the truncated answer and retry over TCP. For TCP clients, dnsd itself repeats the
 * query over TCP. */
static void take_truncated(struct dnsd *dnsd, struct forward_query *query, size_t upstream,
			   struct reply *reply)
{
	if (query->truncated) {
		free(reply);
		return;
	}
	keep_refusal(query, reply);
	query->truncated = true;
	answer_clients(dnsd, query, reply, true);
	if (TAILQ_EMPTY(&query->clients))
		close_query(dnsd, query);
	else if (attempt_tcp(dnsd, query, upstream) < 0)
		give_up(dnsd, query);
}

static void take_answer(struct dnsd *dnsd, struct forward_query *query, struct reply *reply)
{
	answer_clients(dnsd, query, reply, false);
	cache_put(dnsd->cache, query->key, reply, boot_now_usec());
	close_query(dnsd, query);
}

static void refuse(struct dnsd *dnsd, struct forward_query *query, size_t upstream,
		   struct reply *reply)
{
	query->refused |= 1u << upstream;
	if (reply && !query->truncated)
		keep_refusal(query, reply);
	else
		free(reply);
	/* Keep waiting if the most recently queried upstream has not failed. */
	if (query->refused & 1u << query->at)
		ask_next(dnsd, query);
}

/* Asks the upstream again, without EDNS. */
static void ask_plain(struct dnsd *dnsd, struct forward_query *query, size_t upstream, bool tcp)
{
	query->plain |= 1u << upstream;
	if ((tcp ? attempt_tcp : attempt_udp)(dnsd, query, upstream) < 0)
		refuse(dnsd, query, upstream, NULL);
}

static bool on_received(struct dnsd *dnsd, struct forward_query *query, size_t upstream, bool tcp,
			const uint8_t *wire, size_t size)
{
	enum forward_verdict verdict =
		forward_classify(dnsd->forward, query, upstream, tcp, wire, size);
	struct reply *reply;

	if (verdict == FORWARD_IGNORE)
		return false;
	if (query->probe != PROBE_NONE) {
		end_probe(dnsd, query);
		return true;
	}
	if (verdict == FORWARD_PLAIN) {
		ask_plain(dnsd, query, upstream, tcp);
		return true;
	}
	reply = reply_new(wire, size);
	if (!reply || verdict == FORWARD_REFUSED)
		refuse(dnsd, query, upstream, reply);
	else if (verdict == FORWARD_TRUNCATED)
		take_truncated(dnsd, query, upstream, reply);
	else
		take_answer(dnsd, query, reply);
	return true;
}

static void on_failed(struct dnsd *dnsd, struct forward_query *query, size_t upstream, bool tcp)
{
	if (query->probe != PROBE_NONE)
		return;
	if (query->truncated)
		give_up(dnsd, query);
	else if (tcp && !query->ports[upstream])
		refuse(dnsd, query, upstream, NULL);
	else if (!tcp && query->at == upstream && !query->stream)
		ask_next(dnsd, query);
}

/* --- questions */

static void arm(struct dnsd *dnsd)
{
	const struct forward_query *first = TAILQ_FIRST(&dnsd->forward->by_due);
	uint64_t now = boot_now_usec();

	if (first && !timer_is_armed(dnsd->forward_timer))
		timer_arm(dnsd->forward_timer, first->due > now ? first->due - now : 0);
}

static void wait_for(struct dnsd *dnsd, struct forward_query *query)
{
	forward_wait(dnsd->forward, query, boot_now_usec());
	arm(dnsd);
}

/* Sends the query to the upstream `query->at`. Returns whether UDP or TCP succeeded. */
static bool ask(struct dnsd *dnsd, struct forward_query *query, bool tcp)
{
	const struct upstream *upstream = &dnsd->forward->upstreams[query->at];
	int over_udp = -ELOOP, over_tcp = -ELOOP;

	/* Never forward to dnsd itself: an upstream's address may turn out to be that of the
	 * bridge, which dnsd binds after startup. */
	if (!listen_is_own(dnsd, &upstream->address)) {
		over_udp = upstream->stream ? -EPROTO : attempt_udp(dnsd, query, query->at);
		over_tcp = tcp ? attempt_tcp(dnsd, query, query->at) : -EPROTO;
	}
	if (over_udp < 0 && over_tcp < 0 && tcp)
		query->refused |= 1u << query->at;
	return over_udp >= 0 || over_tcp >= 0;
}

static void ask_next(struct dnsd *dnsd, struct forward_query *query)
{
	bool tcp;

	while (forward_next(dnsd->forward, query, &tcp)) {
		if (!ask(dnsd, query, tcp))
			continue;
		query->asked_at = boot_now_usec();
		wait_for(dnsd, query);
		return;
	}
	give_up(dnsd, query);
}

static uint16_t free_id(const struct dnsd *dnsd)
{
	uint16_t id;

	do
		randombytes_buf(&id, sizeof(id));
	while (forward_by_id(dnsd->forward, id));
	return id;
}

/* --- probes */

static void set_loops(struct dnsd *dnsd, size_t at, bool loops)
{
	struct upstream *upstream = &dnsd->forward->upstreams[at];
	_cleanup_free_ char *text = address_format(&upstream->address);

	if (loops && !upstream->loops)
		log_error("cannot forward to %s: it sends queries back to dnsd; set `forward` to "
			  "another resolver",
			  text);
	else if (!loops && upstream->loops)
		log_info("resumed forwarding to %s", text);
	upstream->loops = loops;
}

static void end_probe(struct dnsd *dnsd, struct forward_query *query)
{
	if (query->probe == PROBE_LOOP)
		set_loops(dnsd, query->at, dnsd->forward->upstreams[query->at].returned);
	close_query(dnsd, query);
}

static void send_probe(struct dnsd *dnsd, enum forward_probe kind, size_t upstream)
{
	struct forward_query *query =
		forward_open_probe(dnsd->forward, kind, upstream, free_id(dnsd));

	ask(dnsd, query, dnsd->forward->upstreams[upstream].stream);
	wait_for(dnsd, query);
}

/* Tests whether the upstream is unresponsive for all names, and whether it forwards queries back to
 * dnsd. */
static void probe(struct dnsd *dnsd, size_t at)
{
	struct upstream *upstream = &dnsd->forward->upstreams[at];
	uint64_t now = boot_now_usec();

	if (upstream->probed && now - upstream->probed < PROBE_USEC)
		return;
	upstream->probed = now;
	upstream->returned = false;
	send_probe(dnsd, PROBE_LOOP, at);
	if (!upstream->loops)
		send_probe(dnsd, PROBE_ALIVE, at);
}

/* Probes each looping, unresponsive or TCP-only upstream, because it may have recovered. */
void upstream_probe(struct dnsd *dnsd)
{
	for (size_t i = 0; i < dnsd->forward->n_upstreams; i++) {
		const struct upstream *upstream = &dnsd->forward->upstreams[i];

		if (upstream->loops || upstream->unresponsive || upstream->stream)
			probe(dnsd, i);
	}
}

static void expire_probe(struct dnsd *dnsd, struct forward_query *query)
{
	if (query->probe == PROBE_ALIVE)
		dnsd->forward->upstreams[query->at].unresponsive = true;
	end_probe(dnsd, query);
}

/* --- steps */

static void step(struct dnsd *dnsd, struct forward_query *query, uint64_t now)
{
	struct forward_client *client = TAILQ_FIRST(&query->clients), *next;

	if (query->probe != PROBE_NONE) {
		expire_probe(dnsd, query);
		return;
	}
	if (client)
		probe(dnsd, query->at);
	for (; client; client = next) {
		next = TAILQ_NEXT(client, in_query);
		if (++client->steps >= FORWARD_STEPS)
			answer_client(dnsd, client, query->refusal);
	}
	/* Allow two timer ticks for the TCP attempt, which is slower than UDP. */
	if (query->truncated && ++query->steps >= 2)
		give_up(dnsd, query);
	else if (TAILQ_EMPTY(&query->clients) && now - query->asked_at >= FORWARD_LATE_USEC)
		close_query(dnsd, query);
	else if (TAILQ_EMPTY(&query->clients) || query->truncated)
		forward_wait(dnsd->forward, query, now);
	else
		ask_next(dnsd, query);
}

static void on_timer(void *userdata)
{
	struct dnsd *dnsd = userdata;
	struct forward_query *query;
	uint64_t now = boot_now_usec();

	while ((query = TAILQ_FIRST(&dnsd->forward->by_due)) && query->due <= now)
		step(dnsd, query, now);
	arm(dnsd);
}

/* Returns the pending query with this key, creating it if necessary. */
static struct forward_query *find_or_open(struct dnsd *dnsd, const struct asker *asker,
					  const char *key)
{
	struct forward_query *query = forward_find(dnsd->forward, key), *spare;

	if (query) {
		dnsd->counts.joined++;
		return query;
	}
	spare = forward_spare(dnsd->forward);
	if (spare)
		close_query(dnsd, spare);
	return forward_open(dnsd->forward, asker, key, free_id(dnsd));
}

/* Writes the answer and returns true if no upstream needs to be queried. */
static bool answer_now(struct dnsd *dnsd, const struct asker *asker, const char *key, uint8_t *out,
		       size_t *ret_size)
{
	const struct forward_query *query;
	const struct reply *reply;
	uint32_t age;
	size_t upstream;

	if (forward_takes_probe(dnsd->forward, asker, &upstream)) {
		dnsd->forward->upstreams[upstream].returned = true;
		set_loops(dnsd, upstream, true);
		*ret_size = asker_refuse(asker, KNOT_RCODE_REFUSED, out);
		return true;
	}
	reply = cache_get(dnsd->cache, key, boot_now_usec(), &age);
	if (reply) {
		dnsd->counts.cached++;
		*ret_size = reply_write(reply, asker, age, out);
		return true;
	}
	query = forward_find(dnsd->forward, key);
	if (query && query->truncated && !asker->tcp) {
		*ret_size = reply_write(query->refusal, asker, 0, out);
		return true;
	}
	upstream_probe(dnsd);
	if (!forward_usable(dnsd->forward)) {
		*ret_size = asker_refuse(asker, KNOT_RCODE_REFUSED, out);
		return true;
	}
	return false;
}

bool upstream_query(struct dnsd *dnsd, const struct client *client, struct share *share,
		    const uint8_t *wire, size_t size, size_t limit, uint8_t *out, size_t *ret_size)
{
	struct forward_client *surplus;
	struct forward_query *query;
	char key[ASKER_KEY_MAX];
	struct asker asker;
	bool idle;

	if (!asker_parse(wire, size, client->connection != 0, limit, &asker)) {
		*ret_size = answer_refuse(wire, size, KNOT_RCODE_FORMERR, false, out);
		return true;
	}
	asker_key(&asker, key);
	if (answer_now(dnsd, &asker, key, out, ret_size))
		return true;
	surplus = forward_surplus(dnsd->forward);
	if (surplus)
		answer_client(dnsd, surplus, NULL);
	query = find_or_open(dnsd, &asker, key);
	idle = TAILQ_EMPTY(&query->clients);
	if (idle)
		forward_restart(query);
	forward_join(dnsd->forward, query, client, &asker, share);
	if (idle)
		ask_next(dnsd, query);
	return false;
}

/* --- the set of upstreams */

/* The clients that wait for the previous upstreams get SERVFAIL, and ask again. */
void upstream_set(struct dnsd *dnsd, const struct address *addresses, size_t count)
{
	while (dnsd->forward && !TAILQ_EMPTY(&dnsd->forward->by_due))
		give_up(dnsd, TAILQ_FIRST(&dnsd->forward->by_due));
	forward_free(dnsd->forward);
	cache_free(dnsd->cache);
	dnsd->cache = cache_new();
	dnsd->forward = forward_new(addresses, count);
	for (size_t i = 0; i < count; i++)
		probe(dnsd, i);
}

/* DHCP clients rewrite the list of resolvers, also while dnsd waits for the bus. */
static void on_reread(void *userdata)
{
	struct dnsd *dnsd = userdata;
	_cleanup_free_ struct address *addresses = NULL;
	size_t count = 0;

	if (resolvers_reread(dnsd, &addresses, &count)) {
		log_notice(RESOLV_CONF " has changed; forwarding to %zu resolver%s", count,
			   count == 1 ? "" : "s");
		upstream_set(dnsd, addresses, count);
	}
	timer_arm(dnsd->reread_timer, REREAD_USEC);
}

int upstream_start(struct dnsd *dnsd, client_fn done)
{
	static const struct attempt_ops ops = { .received = on_received, .failed = on_failed };
	_cleanup_free_ struct address *addresses = NULL;
	size_t count = 0;
	int r = resolvers_configured(dnsd->config, &addresses, &count);

	if (r < 0)
		return r;
	dnsd->forward_done = done;
	dnsd->attempt_ops = &ops;
	dnsd->forward_timer = timer_new(dnsd->loop, on_timer, dnsd);
	if (!dnsd->config->forward) {
		resolvers_reread(dnsd, &addresses, &count);
		dnsd->reread_timer = timer_new(dnsd->loop, on_reread, dnsd);
		timer_arm(dnsd->reread_timer, REREAD_USEC);
	}
	upstream_set(dnsd, addresses, count);
	return 0;
}

void upstream_free(struct dnsd *dnsd)
{
	struct forward *forward = dnsd->forward;

	if (!forward)
		return;
	while (!TAILQ_EMPTY(&forward->clients))
		forward_leave(forward, TAILQ_FIRST(&forward->clients));
	while (!TAILQ_EMPTY(&forward->by_due))
		close_query(dnsd, TAILQ_FIRST(&forward->by_due));
	forward_free(steal(dnsd->forward));
	timer_free(steal(dnsd->forward_timer));
	timer_free(steal(dnsd->reread_timer));
	cache_free(steal(dnsd->cache));
}
