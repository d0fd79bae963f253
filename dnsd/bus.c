/* Bus: serves the `applied`, `resolve`, `lookups` and `status` endpoints. */
#include "dnsd/dnsd.h"

#include "lib/model/namespace/lookups.h"

static char *stale_since(const struct dnsd *dnsd)
{
	uint64_t since = served_stale_since(dnsd);

	return since ? time_format(since) : NULL;
}

static void on_applied(struct bus_call *call, _unused_ void *request, void *userdata)
{
	confirmation_add(userdata, call);
}

static const char *rcode_name(uint16_t rcode)
{
	const knot_lookup_t *row = knot_lookup_by_id(knot_rcode_names, rcode);

	return row ? row->name : "SERVFAIL";
}

/* Adds the records of the answer section as text. */
static void add_records(const knot_pkt_t *answer, struct resolved *resolved)
{
	const knot_pktsection_t *section = knot_pkt_section(answer, KNOT_ANSWER);
	char data[1500], type[32];

	for (uint16_t i = 0; i < section->count; i++) {
		const knot_rrset_t *rr = knot_pkt_rr(section, i);
		struct resolve_record *record;

		if (knot_rrset_txt_dump_data(rr, 0, data, sizeof(data), &KNOT_DUMP_STYLE_DEFAULT) <
			    0 ||
		    knot_rrtype_to_string(rr->type, type, sizeof(type)) < 0)
			continue;
		record = array_add(resolved->records, resolved->n_records);
		record->name = knot_dname_to_str_alloc(rr->owner);
		record->type = xstrdup(type);
		record->ttl = rr->ttl;
		record->data = xstrdup(data);
	}
}

/* Resolves the name as if the query had arrived over TCP, so that the answer is not truncated. */
static void resolve(struct dnsd *dnsd, const struct zone *zone, const uint8_t *name, uint16_t type,
		    const struct caller *from, struct resolved *resolved)
{
	struct answer_caller caller = { .caller = *from,
					.allowed = true,
					.tcp = true,
					.loaded = served_zone(dnsd) != NULL,
					.rotation = (uint32_t)nrand48(dnsd->random),
					.self = dnsd->bridge };
	_cleanup_free_ uint8_t *wire = xmalloc(UINT16_MAX);
	_cleanup_(knot_pkt_freep) knot_pkt_t *query =
		knot_pkt_new(NULL, KNOT_WIRE_MIN_PKTSIZE, NULL);
	_cleanup_(knot_pkt_freep) knot_pkt_t *answer = NULL;
	size_t size = 0;

	knot_pkt_put_question(query, name, KNOT_CLASS_IN, type);
	if (answer_make(zone, &caller, query->wire, query->size, wire, &size) == ANSWER_FORWARD) {
		resolved->status = xstrdup("FORWARDED");
	} else {
		answer = knot_pkt_new(wire, (uint16_t)size, NULL);
		if (knot_pkt_parse(answer, KNOT_PF_NOCANON) == KNOT_EOK)
			add_records(answer, resolved);
		resolved->status = xstrdup(rcode_name(knot_wire_get_rcode(wire)));
	}
}

static void on_resolve(struct bus_call *call, void *data, void *userdata)
{
	const struct resolve_request *request = data;
	/* The caller is never a candidate: candidates are identified by source address, and a bus
	 * request has none. */
	const struct caller caller = { .ns = request->ns, .candidate = false };
	struct dnsd *dnsd = userdata;
	const struct zone *zone = served_zone(dnsd);
	_cleanup_(resolved_freep) struct resolved *resolved = NULL;
	knot_dname_storage_t wire = { 0 };
	struct name name;
	struct lookup found;
	uint16_t type;

	if (!name_write(request->name, wire)) {
		bus_call_failf(call, FAILURE_INVALID,
			       "use labels of at most 63 bytes, separated by dots",
			       "cannot resolve '%s': not a valid domain name", request->name);
		return;
	}
	if (knot_rrtype_from_string(request->type, &type) < 0) {
		bus_call_failf(call, FAILURE_INVALID, "use A, AAAA, SRV, TXT or PTR",
			       "cannot resolve %s: '%s' is not a record type", request->name,
			       request->type);
		return;
	}
	knot_dname_to_lower(wire);
	resolved = codec_new(&resolved_schema);
	resolve(dnsd, zone ? zone : dnsd->zone, wire, type, &caller, resolved);
	name_parse(wire, &name);
	lookup(zone ? zone : dnsd->zone, &caller, &name, type, &found);
	free(resolved->why);
	resolved->why = zone || found.verdict == LOOKUP_FORWARD
				? lookup_why(&found, &name, &caller, type)
				: xstrdup("the zone is not loaded yet");
	resolved->applied = *served_watermark(dnsd);
	resolved->stale_since = stale_since(dnsd);
	bus_call_ok(call, resolved);
}

static void on_lookups(struct bus_call *call, void *data, void *userdata)
{
	const struct lookups_request *request = data;
	const struct dnsd *dnsd = userdata;
	const uint64_t now_usec = boot_now_usec();
	_cleanup_(strv_freep) char **hosts =
		withheld_hosts(&dnsd->withheld, request->ns,
			       now_usec - MIN2((uint64_t)request->within_ms * 1000, now_usec));

	bus_call_ok(call, &(struct lookups){ .hosts = hosts });
}

/* The projection's status, with the watermark of the zone that is served. */
static json_t *log_status(const struct dnsd *dnsd)
{
	json_t *log = projection_status(dnsd->projection);

	json_object_set_new(log, "applied",
			    codec_encode(&watermark_schema, served_watermark(dnsd)));
	return log;
}

static json_t *counts_status(const struct dnsd_counts *counts)
{
	return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "udp",
			 (json_int_t)counts->udp, "tcp", (json_int_t)counts->tcp, "answered",
			 (json_int_t)counts->answered, "forwarded", (json_int_t)counts->forwarded,
			 "cached", (json_int_t)counts->cached, "joined", (json_int_t)counts->joined,
			 "failed", (json_int_t)counts->failed, "dropped",
			 (json_int_t)counts->dropped, "limited", (json_int_t)counts->limited);
}

static json_t *upstreams(const struct forward *forward)
{
	json_t *list = json_array();

	for (size_t i = 0; i < forward->n_upstreams; i++) {
		_cleanup_free_ char *text = address_format(&forward->upstreams[i].address);

		json_array_append_new(list, json_string(text));
	}
	return list;
}

/* Maps the address of each looping or unresponsive upstream to a description of its fault. */
static json_t *upstream_errors(const struct forward *forward)
{
	json_t *object = json_object();

	for (size_t i = 0; i < forward->n_upstreams; i++) {
		const struct upstream *upstream = &forward->upstreams[i];
		_cleanup_free_ char *text = address_format(&upstream->address);

		if (upstream->loops)
			json_object_set_new(object, text, json_string("forwarding loop"));
		else if (upstream->unresponsive)
			json_object_set_new(object, text, json_string("does not answer"));
	}
	return object;
}

static json_t *status(void *userdata)
{
	struct dnsd *dnsd = userdata;
	const struct zone *zone = served_zone(dnsd);

	return json_pack(
		"{s:o, s:s, s:o, s:I, s:o, s:o, s:o, s:I, s:I, s:I, s:I, s:o}", "log",
		log_status(dnsd), "serving",
		dnsd->loaded ? "projection"
		: zone	     ? "stored view"
			     : "nothing",
		"stored", codec_encode(&watermark_schema, &dnsd->stored), "namespaces",
		zone ? (json_int_t)zone->namespaces.count : 0, "listening", listen_status(dnsd),
		"upstreams", upstreams(dnsd->forward), "upstream_errors",
		upstream_errors(dnsd->forward), "connections", (json_int_t)dnsd->n_connections,
		"pending", (json_int_t)dnsd->forward->n_clients, "deferred",
		(json_int_t)dnsd->n_deferred, "confirmations",
		(json_int_t)dnsd->confirmations.count, "counts", counts_status(&dnsd->counts));
}

int dnsd_serve(struct dnsd *dnsd)
{
	static const struct bus_endpoint verbs[] = {
		{ SUBJECT_DNSD_APPLIED, on_applied },
		{ SUBJECT_DNSD_RESOLVE, on_resolve },
		{ SUBJECT_DNSD_LOOKUPS, on_lookups },
	};

	dnsd->daemon->health_ops = &dnsd_health;
	return daemon_serve(dnsd->daemon, verbs, ARRAY_SIZE(verbs), status, dnsd);
}
