/* Query: identifies the client, answers or forwards its query, and relays upstream answers. */
#include "dnsd/dnsd.h"

/* Clients on a loopback address are local users, which are always allowed. */
void query_identify(const struct zone *zone, const struct client *client, struct answer_caller *ret)
{
	const struct zone_host *host;
	uint32_t address;

	ret->allowed = address_is_loopback(&client->from);
	if (ret->allowed || !address_ipv4(&client->from, &address))
		return;
	ret->allowed = zone_is_inside(zone, address);
	host = ret->allowed ? zone_host(zone, address) : NULL;
	if (!host)
		return;
	ret->caller.ns = host->ns->ns;
	ret->caller.candidate = host->role == ZONE_CANDIDATE;
	ret->caller.service = ret->caller.candidate ? host->service : NULL;
}

static struct share *share_of(struct dnsd *dnsd, const struct client *client,
			      const struct answer_caller *caller)
{
	_cleanup_free_ char *address = NULL;
	const char *name = caller->caller.ns;
	uint32_t number;

	/* All refused clients use one share, because an attacker could use many addresses. */
	if (!caller->allowed)
		name = "others";
	else if (!name && address_ipv4(&client->from, &number))
		name = address = xasprintf("%08x", number);
	else if (!name)
		name = "::1";
	return share_get(&dnsd->shares, name, boot_now_usec());
}

static struct share *share_of_address(struct dnsd *dnsd, const struct address *from)
{
	const struct client client = { .from = *from };
	const struct zone *zone = served_zone(dnsd);
	struct answer_caller caller = { .tcp = true };

	query_identify(zone ? zone : dnsd->zone, &client, &caller);
	return share_of(dnsd, &client, &caller);
}

static void log_limited(struct share *share, const struct client *client,
			const struct answer_caller *caller, uint64_t now)
{
	_cleanup_free_ char *address = NULL;

	if (share->logged && now - share->logged < SHARE_LOG_USEC)
		return;
	share->logged = now;
	address = address_format(&client->from);
	log_warning("refusing queries from %s%s%s: the limit of %d UDP queries per second is "
		    "exceeded; %llu refused so far",
		    address, caller->caller.ns ? " in namespace " : "",
		    caller->caller.ns ? caller->caller.ns : "", SHARE_RATE,
		    (unsigned long long)share->limited);
}

/* Whether the query is within its client's rate limit; loopback and TCP are not limited. If not,
 * *ret_size is the size of the answer in `out`, or 0 if the query is dropped. */
static bool within_rate(struct dnsd *dnsd, const struct client *client,
			const struct answer_caller *caller, const uint8_t *wire, size_t size,
			uint8_t *out, size_t *ret_size)
{
	enum share_verdict verdict;
	struct share *share;
	uint64_t now;

	if (client->connection || address_is_loopback(&client->from))
		return true;
	share = share_of(dnsd, client, caller);
	now = boot_now_usec();
	verdict = share_take(share, now);
	if (verdict == SHARE_ANSWER)
		return true;
	dnsd->counts.limited++;
	log_limited(share, client, caller, now);
	*ret_size = verdict == SHARE_TRUNCATE && size >= KNOT_WIRE_HEADER_SIZE &&
				    !knot_wire_get_qr(wire)
			    ? answer_refuse(wire, size, KNOT_RCODE_NOERROR, true, out)
			    : 0;
	return false;
}

/* Whether the client is a container on this machine that does not appear in any fact yet. *ret
 * receives its address. The bridge's address belongs to the machine, not to a container. */
static bool is_newcomer(const struct dnsd *dnsd, const struct zone *zone,
			const struct client *client, const struct answer_caller *caller,
			uint32_t *ret)
{
	return caller->allowed && !caller->caller.ns && !address_is_loopback(&client->from) &&
	       address_ipv4(&client->from, ret) && *ret != dnsd->bridge &&
	       zone_is_on(zone, dnsd->machine, *ret);
}

/* Whether the client may be a container of an internal branch whose fact has not arrived. Its
 * address may still belong to an instance that has ended. */
static bool may_be_internal(const struct dnsd *dnsd, const struct zone *zone,
			    const struct client *client, uint32_t *ret_address)
{
	const struct zone_host *host = NULL;

	if (!address_ipv4(&client->from, ret_address) || *ret_address == dnsd->bridge ||
	    !zone_is_on(zone, dnsd->machine, *ret_address))
		return false;
	host = zone_host(zone, *ret_address);
	return (!host || zone_host_has_ended(host)) && zone_has_internal(zone, dnsd->machine);
}

/* Like answer_make, but uses the memo. */
static enum answer_verdict answer_zone(struct dnsd *dnsd, const struct zone *zone,
				       const struct answer_caller *caller, const uint8_t *wire,
				       size_t size, uint8_t *out, size_t *ret_size)
{
	bool may_repeat = !caller->tcp && caller->allowed && caller->loaded;
	enum answer_verdict verdict;
	size_t far;

	if (may_repeat && memo_get(dnsd->memo, caller, wire, size, out, ret_size))
		return ANSWER_SEND;
	verdict = answer_make_for_memo(zone, caller, wire, size, out, ret_size, &far);
	if (may_repeat && verdict == ANSWER_SEND && knot_wire_get_aa(out))
		memo_put(dnsd->memo, caller, wire, size, out, *ret_size, far);
	return verdict;
}

/* `out` is an answer from the zone or the memo, so it begins with a valid question. */
static void record_withheld(struct dnsd *dnsd, const struct zone *zone, const char *ns,
			    const uint8_t *out)
{
	const bool is_denied = knot_wire_get_aa(out) && knot_wire_get_rcode(out) == KNOT_RCODE_NXDOMAIN;
	const struct zone_namespace *own = ns && is_denied ? zone_find(zone, ns) : nullptr;

	if (own && own->internal)
		withheld_add(&dnsd->withheld, ns, out + KNOT_WIRE_HEADER_SIZE, boot_now_usec());
}

static void answer_deferred(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
			    size_t size);

/* Returns true if the answer in `out` must be sent now. */
static bool answer(struct dnsd *dnsd, const struct client *client, bool may_defer,
		   const uint8_t *wire, size_t size, uint8_t *out, size_t *ret_size)
{
	const struct zone *zone = served_zone(dnsd);
	struct answer_caller caller = {
		.tcp = client->connection != 0,
		.loaded = zone != NULL,
		.rotation = (uint32_t)nrand48(dnsd->random),
		.self = dnsd->bridge,
	};
	uint32_t address;

	if (!zone)
		zone = dnsd->zone;
	query_identify(zone, client, &caller);
	/* A deferred query was counted when it arrived. */
	if (may_defer && !within_rate(dnsd, client, &caller, wire, size, out, ret_size))
		return *ret_size != 0;
	switch (answer_zone(dnsd, zone, &caller, wire, size, out, ret_size)) {
	case ANSWER_SEND:
		/* The AA bit identifies an answer from the zone. */
		if (may_defer && knot_wire_get_aa(out) &&
		    is_newcomer(dnsd, zone, client, &caller, &address) &&
		    defer_query(dnsd, client, address, wire, size, answer_deferred))
			return false;
		record_withheld(dnsd, zone, caller.caller.ns, out);
		dnsd->counts.answered++;
		return true;
	case ANSWER_FORWARD:
		/* The name may belong to the namespace that the client turns out to have. */
		if (may_defer && is_newcomer(dnsd, zone, client, &caller, &address) &&
		    zone_has_open_deploy(zone) &&
		    defer_query(dnsd, client, address, wire, size, answer_deferred))
			return false;
		if (may_be_internal(dnsd, zone, client, &address)) {
			*ret_size = answer_refuse(wire, size, KNOT_RCODE_SERVFAIL, false, out);
			return !may_defer ||
			       !defer_query(dnsd, client, address, wire, size, answer_deferred);
		}
		dnsd->counts.forwarded++;
		return upstream_query(dnsd, client, share_of(dnsd, client, &caller), wire, size,
				      *ret_size, out, ret_size);
	case ANSWER_DROP:
		break;
	}
	dnsd->counts.dropped++;
	return false;
}

bool query_answer(struct dnsd *dnsd, const struct client *client, const uint8_t *wire, size_t size,
		  uint8_t *out, size_t *ret_size)
{
	return answer(dnsd, client, true, wire, size, out, ret_size);
}

static void answer_deferred(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
			    size_t size)
{
	uint8_t out[UINT16_MAX];
	size_t answered;

	if (answer(dnsd, client, false, wire, size, out, &answered))
		query_answered(dnsd, client, out, answered);
}

void query_answered(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
		    size_t size)
{
	int fd;

	if (client->connection) {
		tcp_send(dnsd, client->connection, wire, size);
		return;
	}
	fd = listen_socket(dnsd, client->listener);
	if (fd >= 0)
		udp_send(fd, &client->from, wire, size);
}

const struct listen_ops query_listen_ops = { .query = query_answer, .share = share_of_address };
