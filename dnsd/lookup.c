/* Lookup (pure): resolves a name for a caller.
 *
 * A candidate can resolve the instances of its own deploy before the commit, so that instances that
 * depend on each other can become ready. A candidate receives the first of these sets that is not
 * empty: ready candidates, ready committed instances, running candidates, running committed
 * instances. All other callers get only the committed sets. An instance that runs therefore has a
 * name, which it may need to become ready.
 *
 * Instances on unreachable machines are returned only if there are no others. */
#include "dnsd/zone.h"

#include <stdio.h>

static const struct zone_port *find_port(const struct zone_service *service,
					 const struct name *name)
{
	int64_t number = 0;

	/* `_080` must not match port 80. */
	if (name->port[0] != '0')
		int_parse(name->port, 1, 65535, &number);
	for (size_t i = 0; service && i < service->n_ports; i++) {
		const struct zone_port *port = &service->ports[i];

		if (port->protocol == name->protocol &&
		    (streq(port->name, name->port) || port->port == number))
			return port;
	}
	return NULL;
}

static bool has_protocol(const struct zone_service *service, int protocol)
{
	for (size_t i = 0; service && i < service->n_ports; i++)
		if (service->ports[i].protocol == protocol)
			return true;
	return false;
}

/* The instances of the open deploy, or the committed ones, that could answer for a name. */
struct offer {
	const struct zone_service *service; /* NULL: it has no such name */
	struct zone_set ready, running;
};

static struct offer offer_service(const struct zone_service *service)
{
	return service ? (struct offer){ service, service->ready, service->running }
		       : (struct offer){ .service = NULL };
}

static struct offer offer_slot(const struct zone_service *service, const struct zone_slot *slot)
{
	if (!slot)
		return (struct offer){ .service = NULL };
	return (struct offer){ service,
			       { .count = slot->ready, .nearest = slot->observed },
			       { .count = slot->running, .nearest = slot->observed } };
}

/* Whether running candidates come before ready committed instances. A service that follows this one
 * keeps the address, and a single instance that checks its own name means itself. */
static bool hides_committed(const struct offer *started, const struct offer *committed,
			    const char *own)
{
	return started->service && committed->service &&
	       (started->service->followed ||
		(streq(started->service->name, own) && committed->service->n_slots == 1));
}

/* Selects the set as described at the top of this file. The facts of an unreachable machine may be
 * out of date, so its instances come last. */
static void choose(const struct offer *started, const struct offer *committed, struct lookup *ret)
{
	const bool hides = hides_committed(started, committed, ret->own);
	const struct {
		enum lookup_set set;
		const struct zone_set *slots;
	} rows[] = {
		{ LOOKUP_READY, &started->ready },
		{ LOOKUP_RUNNING, hides ? &started->running : NULL },
		{ LOOKUP_COMMITTED, &committed->ready },
		{ LOOKUP_RUNNING, &started->running },
		{ LOOKUP_UNREADY, &committed->running },
	};
	const struct zone_set *best = NULL;

	ret->set = committed->service ? LOOKUP_COMMITTED : LOOKUP_RUNNING;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct zone_set *slots = rows[i].slots;

		if (!slots || !slots->count ||
		    (best && (best->nearest != OBSERVED_UNREACHABLE ||
			      slots->nearest == OBSERVED_UNREACHABLE)))
			continue;
		best = slots;
		ret->set = (int)rows[i].set;
	}
	ret->service = lookup_is_committed(ret) ? committed->service : started->service;
}

static int choose_service(const struct zone_service *candidate,
			  const struct zone_service *committed, struct lookup *ret)
{
	const struct offer a = offer_service(candidate), b = offer_service(committed);

	choose(&a, &b, ret);
	return LOOKUP_SERVICE;
}

static int choose_slot(const struct zone_service *candidate, const struct zone_service *committed,
		       int64_t number, struct lookup *ret)
{
	const struct zone_slot *new = candidate ? zone_slot(candidate, number) : NULL;
	const struct zone_slot *old = committed ? zone_slot(committed, number) : NULL;
	const struct offer a = offer_slot(candidate, new), b = offer_slot(committed, old);

	ret->service = committed ? committed : candidate;
	if (!new && !old)
		return LOOKUP_NO_SLOT;
	choose(&a, &b, ret);
	ret->slot = lookup_is_committed(ret) ? old : new;
	return LOOKUP_SLOT;
}

static int choose_port(const struct zone_service *candidate, const struct zone_service *committed,
		       const struct name *name, struct lookup *ret)
{
	const struct zone_port *a = find_port(candidate, name), *b = find_port(committed, name);

	if (!a && !b) {
		ret->service = committed ? committed : candidate;
		return LOOKUP_NO_PORT;
	}
	choose_service(a ? candidate : NULL, b ? committed : NULL, ret);
	ret->port = lookup_is_committed(ret) ? b : a;
	return LOOKUP_PORT;
}

/* Resolves a name within the namespace `ret->ns`. */
static int lookup_below(const struct name *name, bool candidate, struct lookup *ret)
{
	const struct zone_service *started =
		candidate ? zone_candidate(ret->ns, name->service) : NULL;
	const struct zone_service *committed = zone_service(ret->ns, name->service);

	if (!started && !committed)
		return ret->ns->unknown ? LOOKUP_UNKNOWN : LOOKUP_NO_SERVICE;
	switch (name->kind) {
	case NAME_SLOT:
		return choose_slot(started, committed, name->slot, ret);
	case NAME_PORT:
		return choose_port(started, committed, name, ret);
	case NAME_PROTOCOL:
		ret->service = committed ? committed : started;
		return has_protocol(started, name->protocol) ||
				       has_protocol(committed, name->protocol)
			       ? LOOKUP_EMPTY
			       : LOOKUP_NO_PORT;
	default:
		return choose_service(started, committed, ret);
	}
}

/* Resolves a name in the caller's namespace. If `shop` is a namespace, `shop.ployz.internal` must
 * exist, because NXDOMAIN would apply to all names below it (RFC 8020). */
static int lookup_own(const struct zone *zone, const struct caller *caller, const struct name *name,
		      struct lookup *ret)
{
	int verdict = LOOKUP_NO_CALLER;

	ret->ns = caller->ns ? zone_find(zone, caller->ns) : NULL;
	if (ret->ns)
		verdict = lookup_below(name, caller->candidate, ret);
	else if (caller->ns)
		verdict = LOOKUP_NO_SERVICE;
	if ((verdict == LOOKUP_NO_CALLER || verdict == LOOKUP_NO_SERVICE) &&
	    name->kind == NAME_SERVICE && !name->single && zone_find(zone, name->service))
		return LOOKUP_EMPTY;
	return verdict;
}

/* Whether this query type asks for zone metadata. For a single label, such queries refer to the
 * top-level domain even if a service has the same name, because DNSSEC validators need that
 * domain's records. */
static bool describes_zone(uint16_t type)
{
	switch (type) {
	case KNOT_RRTYPE_NS:
	case KNOT_RRTYPE_SOA:
	case KNOT_RRTYPE_DS:
	case KNOT_RRTYPE_DNSKEY:
	case KNOT_RRTYPE_RRSIG:
	case KNOT_RRTYPE_NSEC:
	case KNOT_RRTYPE_NSEC3PARAM:
	case KNOT_RRTYPE_CDS:
	case KNOT_RRTYPE_CDNSKEY:
		return true;
	default:
		return false;
	}
}

/* A single label is a service in the caller's namespace or a top-level domain. If there is no such
 * service, address queries get NXDOMAIN, because they usually come from a mistyped service name;
 * other queries are forwarded. */
static int lookup_single(const struct zone *zone, const struct caller *caller,
			 const struct name *name, uint16_t type, struct lookup *ret)
{
	bool internal = streq(name->service, "internal");
	int verdict;

	if (describes_zone(type) && !(internal && type != KNOT_RRTYPE_DS))
		return LOOKUP_FORWARD;
	verdict = name->kind == NAME_INVALID ? LOOKUP_INVALID : lookup_own(zone, caller, name, ret);
	if (verdict == LOOKUP_SERVICE || verdict == LOOKUP_UNKNOWN)
		return verdict;
	/* `internal` exists because the zone is below it. */
	if (internal)
		return LOOKUP_EMPTY;
	return type == KNOT_RRTYPE_A || type == KNOT_RRTYPE_AAAA || type == KNOT_RRTYPE_ANY
		       ? verdict
		       : LOOKUP_FORWARD;
}

static int lookup_reverse(const struct zone *zone, const struct name *name, struct lookup *ret)
{
	if (!zone_is_inside(zone, name->address))
		return LOOKUP_FORWARD;
	if (name->kind == NAME_REVERSE_ZONE)
		return LOOKUP_REVERSE_ZONE;
	ret->host = name->kind == NAME_REVERSE ? zone_host(zone, name->address) : NULL;
	if (!ret->host || zone_host_has_ended(ret->host))
		return LOOKUP_NO_HOST;
	/* A pre_deploy container has no DNS name. */
	return ret->host->slot < 0 ? LOOKUP_EMPTY : LOOKUP_REVERSE;
}

bool lookup_next(struct lookup *lookup, const struct caller *caller)
{
	while (lookup->aliased && *lookup->aliased) {
		const char *name = *lookup->aliased++;
		const struct zone_service *started =
			caller->candidate ? zone_candidate(lookup->ns, name) : NULL;
		const struct zone_service *committed = zone_service(lookup->ns, name);

		if (started || committed) {
			choose_service(started, committed, lookup);
			return true;
		}
	}
	return false;
}

/* Writes the name without the namespace's search domain, which is optional. Returns false if the
 * name cannot be an alias. */
static bool bare_name(const struct zone_namespace *ns, const struct name *name,
		      knot_dname_txt_storage_t text)
{
	knot_dname_txt_storage_t search;
	size_t length, suffix;

	if (!knot_dname_to_str(text, name->wire, sizeof(search)))
		return false;
	length = strlen(text);
	suffix = (size_t)snprintf(search, sizeof(search), ".%s.ployz.internal.", ns->ns);
	if (length > suffix && streq(text + length - suffix, search))
		length -= suffix;
	else if (name->single || name->kind == NAME_FOREIGN || name->kind == NAME_LOCALHOST)
		length--;
	text[length] = '\0';
	return !streq(text, "localhost");
}

/* Returns the verdict for an alias, a service, a host name or a replica, or LOOKUP_FORWARD. */
static int lookup_other_name(const struct caller *caller, const char *text, struct lookup *ret)
{
	const struct zone_namespace *ns = ret->ns;
	struct name replica = { .kind = NAME_SLOT };
	const char *service;

	ret->aliased = map_get(caller->candidate ? &ns->open_aliases : &ns->aliases, text);
	if (ret->aliased)
		return lookup_next(ret, caller) ? LOOKUP_SERVICE : LOOKUP_EMPTY;
	if (zone_service(ns, text) || (caller->candidate && zone_candidate(ns, text)))
		return choose_service(caller->candidate ? zone_candidate(ns, text) : NULL,
				      zone_service(ns, text), ret);
	ret->host = compose_names_host(ns, caller->candidate, text);
	if (ret->host)
		return LOOKUP_HOST;
	service = compose_names_replica(ns, caller->candidate, text, &replica.slot);
	if (!service)
		return LOOKUP_FORWARD;
	snprintf(replica.service, sizeof(replica.service), "%s", service);
	return lookup_below(&replica, caller->candidate, ret) == LOOKUP_SLOT ? LOOKUP_SLOT
									     : LOOKUP_FORWARD;
}

/* Resolves the names that exist only for the namespace's own containers. Returns LOOKUP_FORWARD for
 * any other. An alias can be a public name, whose other records, such as MX, must still be
 * forwarded. */
static int lookup_private(const struct zone *zone, const struct caller *caller,
			  const struct name *name, uint16_t type, struct lookup *ret)
{
	struct lookup found = { .own = ret->own,
				.ns = caller->ns ? zone_find(zone, caller->ns) : NULL };
	knot_dname_txt_storage_t text;
	int verdict;

	if (!found.ns || ((name->single || name->kind == NAME_FOREIGN) && type != KNOT_RRTYPE_A &&
			  type != KNOT_RRTYPE_AAAA))
		return LOOKUP_FORWARD;
	if ((name->kind != NAME_SERVICE && zone_service(found.ns, name->service)) ||
	    !bare_name(found.ns, name, text))
		return LOOKUP_FORWARD;
	verdict = lookup_other_name(caller, text, &found);
	if (verdict == LOOKUP_FORWARD && compose_names_cut_network(found.ns, text))
		verdict = lookup_other_name(caller, text, &found);
	if (verdict != LOOKUP_FORWARD)
		*ret = found;
	return verdict;
}

static int lookup_verdict(const struct zone *zone, const struct caller *caller,
			  const struct name *name, uint16_t type, struct lookup *ret)
{
	const int verdict = lookup_private(zone, caller, name, type, ret);

	if (verdict != LOOKUP_FORWARD)
		return verdict;
	if (name->single)
		return lookup_single(zone, caller, name, type, ret);
	switch ((enum name_kind)name->kind) {
	case NAME_FOREIGN:
		return LOOKUP_FORWARD;
	case NAME_APEX:
		return LOOKUP_APEX;
	case NAME_LOCALHOST:
		return LOOKUP_LOCALHOST;
	case NAME_INVALID:
		return LOOKUP_INVALID;
	case NAME_REVERSE:
	case NAME_REVERSE_ZONE:
	case NAME_REVERSE_INVALID:
		return lookup_reverse(zone, name, ret);
	case NAME_SERVICE:
	case NAME_SLOT:
	case NAME_PORT:
	case NAME_PROTOCOL:
		break;
	}
	if (!name->ns[0])
		return lookup_own(zone, caller, name, ret);
	ret->ns = zone_find(zone, name->ns);
	if (!ret->ns)
		return LOOKUP_NO_NAMESPACE;
	return lookup_below(name, caller->candidate && streq(caller->ns, name->ns), ret);
}

static bool is_withheld(const struct zone *zone, const struct caller *caller,
			const struct lookup *found)
{
	const struct zone_namespace *own = caller->ns ? zone_find(zone, caller->ns) : NULL;

	if (!own || !own->internal)
		return false;
	return found->verdict == LOOKUP_FORWARD || (found->ns && found->ns != own) ||
	       (found->host && found->host->ns != own);
}

void lookup(const struct zone *zone, const struct caller *caller, const struct name *name,
	    uint16_t type, struct lookup *ret)
{
	*ret = (struct lookup){ .own = caller->service };
	ret->verdict = lookup_verdict(zone, caller, name, type, ret);
	if (is_withheld(zone, caller, ret))
		*ret = (struct lookup){ .verdict = LOOKUP_WITHHELD };
}

bool lookup_is_committed(const struct lookup *lookup)
{
	return lookup->set == LOOKUP_COMMITTED || lookup->set == LOOKUP_UNREADY;
}

bool lookup_exists(const struct lookup *lookup)
{
	switch ((enum lookup_verdict)lookup->verdict) {
	case LOOKUP_APEX:
	case LOOKUP_SERVICE:
	case LOOKUP_SLOT:
	case LOOKUP_HOST:
	case LOOKUP_PORT:
	case LOOKUP_REVERSE:
	case LOOKUP_REVERSE_ZONE:
	case LOOKUP_LOCALHOST:
	case LOOKUP_EMPTY:
		return true;
	default:
		return false;
	}
}

static bool needs_ready(const struct lookup *lookup)
{
	return lookup->set == LOOKUP_COMMITTED || lookup->set == LOOKUP_READY;
}

static const struct zone_set *set_of(const struct lookup *lookup)
{
	return needs_ready(lookup) ? &lookup->service->ready : &lookup->service->running;
}

bool lookup_has(const struct lookup *lookup, const struct zone_slot *slot)
{
	if (!(needs_ready(lookup) ? slot->ready : slot->running))
		return false;
	/* The name of a single slot resolves even if its machine is unreachable. */
	return lookup->verdict == LOOKUP_SLOT || slot->observed == set_of(lookup)->nearest;
}

size_t lookup_count(const struct lookup *lookup)
{
	return set_of(lookup)->answered;
}

static const char *state_name(const struct zone_slot *slot)
{
	return slot->state < 0 ? "no facts" : instance_state_label(slot->state);
}

static void why_slot(const struct lookup *lookup, const struct zone_slot *slot, struct strbuf *text)
{
	if (!slot->ready)
		strbuf_printf(text, "; slot %lld: %s", (long long)slot->slot, state_name(slot));
	else if (!lookup_has(lookup, slot) && slot->observed == OBSERVED_STOPPING)
		strbuf_printf(text, "; slot %lld left out: machine %s shuts down",
			      (long long)slot->slot, slot->machine);
	else if (!lookup_has(lookup, slot))
		strbuf_printf(text, "; slot %lld left out: machine %s %s", (long long)slot->slot,
			      slot->machine,
			      slot->observed == OBSERVED_UNREACHABLE
				      ? "is unreachable from this machine"
				      : "is reachable again, but the zone has not been checked "
					"against the store yet");
}

static char *why_service(const struct lookup *lookup, uint16_t type)
{
	const struct zone_service *service = lookup->service;
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s in %s, ", service->name, lookup->ns->ns);
	if (lookup_is_committed(lookup))
		strbuf_printf(&text, "revision %lld: ", (long long)lookup->ns->revision);
	else
		strbuf_printf(&text, "open deploy %s: ", lookup->ns->open);
	strbuf_printf(&text, "%zu of %zu instances are ready", service->ready.count,
		      service->n_slots);
	for (size_t i = 0; i < service->n_slots; i++)
		why_slot(lookup, &service->slots[i], &text);
	if (lookup->set == LOOKUP_UNREADY)
		strbuf_puts(&text, "; the answer has the instances that run");
	if (set_of(lookup)->answered && set_of(lookup)->nearest == OBSERVED_UNREACHABLE)
		strbuf_puts(&text, "; all of their machines are unreachable, so the answer "
				   "includes every instance");
	if (type == KNOT_RRTYPE_AAAA)
		strbuf_puts(&text, "; containers have only IPv4 addresses");
	if (type == KNOT_RRTYPE_SRV && !lookup->port)
		strbuf_printf(&text, "; SRV records are at _PORT._PROTOCOL.%s", service->name);
	return strbuf_steal(&text);
}

char *lookup_why(const struct lookup *lookup, const struct name *name, const struct caller *caller,
		 uint16_t type)
{
	const char *ns = name->ns[0] ? name->ns : caller->ns;

	switch ((enum lookup_verdict)lookup->verdict) {
	case LOOKUP_FORWARD:
		return xstrdup("forwarded: dnsd itself resolves only names such as "
			       "web.shop.ployz.internal");
	case LOOKUP_APEX:
	case LOOKUP_REVERSE_ZONE:
		return xstrdup("the zone's apex");
	case LOOKUP_LOCALHOST:
		return xstrdup("localhost always resolves to the loopback address");
	case LOOKUP_SERVICE:
	case LOOKUP_PORT:
		return why_service(lookup, type);
	case LOOKUP_SLOT:
		return xasprintf("slot %lld of %s in %s: instance %s on %s, %s",
				 (long long)lookup->slot->slot, lookup->service->name,
				 lookup->ns->ns, lookup->slot->instance, lookup->slot->machine,
				 state_name(lookup->slot));
	case LOOKUP_HOST:
		return xasprintf("a container of %s in %s has this host name",
				 lookup->host->service, lookup->ns->ns);
	case LOOKUP_REVERSE:
		return xasprintf("slot %lld of %s in %s has this address",
				 (long long)lookup->host->slot, lookup->host->service,
				 lookup->host->ns->ns);
	case LOOKUP_EMPTY:
		return xstrdup("the name exists but has no records");
	case LOOKUP_NO_CALLER:
		return xstrdup("a name without a namespace is resolved in the caller's namespace, "
			       "but this caller has none; use SERVICE.NAMESPACE.ployz.internal");
	case LOOKUP_NO_NAMESPACE:
		return xasprintf("there is no namespace %s", name->ns);
	case LOOKUP_NO_SERVICE:
		if (!lookup->ns)
			return xasprintf("there is no namespace %s", ns);
		return xasprintf("namespace %s has no service %s", ns, name->service);
	case LOOKUP_NO_SLOT:
		return xasprintf("%s in %s has %zu slot%s, but no slot %lld", name->service, ns,
				 lookup->service->n_slots, lookup->service->n_slots == 1 ? "" : "s",
				 (long long)name->slot);
	case LOOKUP_NO_PORT:
		return xasprintf("%s in %s has no %s port%s%s", name->service, ns,
				 protocol_names[name->protocol], name->port[0] ? " " : "",
				 name->port);
	case LOOKUP_NO_HOST:
		return xstrdup("no container has this address");
	case LOOKUP_UNKNOWN:
		return xasprintf("cannot decode the head of namespace %s", ns);
	case LOOKUP_WITHHELD:
		return xasprintf("%s is an internal branch, and resolves only its own names",
				 caller->ns);
	case LOOKUP_INVALID:
		break;
	}
	return xstrdup("not a valid service name");
}
