/* `ployzctl ps`: lists the instances of all machines. An instance on a machine that does not answer
 * is listed from the stored facts, with an unknown state. */
#include "ployzctl/inspect/inspect.h"

struct listing {
	struct ployzctl *ctl;
	const char *ns; /* NULL: all namespaces */
	const struct snapshot *snapshot;
	struct instance_row {
		char *machine;
		struct instance *instance;
		bool unknown; /* `instance` is only the last report */
	} *rows;
	size_t n_rows;
	struct census census;
};

static void add(struct listing *listing, const char *machine, const struct instance *instance)
{
	const struct slot_state state = shortfall_state(&listing->census, machine, instance->id);
	struct instance_row *row;

	if (listing->ns && !streq(listing->ns, instance->ns))
		return;
	row = array_add(listing->rows, listing->n_rows);
	row->machine = xstrdup(machine);
	row->instance = codec_copy(&instance_schema, instance);
	row->unknown = state.unknown;
	if (state.unknown) {
		free(row->instance->reason);
		free(steal(row->instance->since));
		row->instance->reason = xstrdup(state.reason);
		return;
	}
	/* The engine does not record when the state changed, so the time comes from the facts. */
	if (!row->instance->since) {
		const struct instance *fact =
			snapshot_instance(listing->snapshot, machine, instance->id);

		row->instance->since = fact ? xstrdup(fact->since) : NULL;
	}
}

static void add_facts(struct listing *listing, const char *machine)
{
	for (size_t i = 0; i < listing->snapshot->n_instances; i++) {
		const struct instances *facts = listing->snapshot->instances[i].list;

		for (size_t j = 0; streq(facts->machine, machine) && j < facts->n_instances; j++)
			if (facts->instances[j].state != INSTANCE_GONE)
				add(listing, machine, &facts->instances[j]);
	}
}

static const struct instance *find(const struct listing *listing, const struct slot *slot)
{
	for (size_t i = 0; i < listing->n_rows; i++)
		if (streq(listing->rows[i].machine, slot->machine) &&
		    streq(listing->rows[i].instance->id, slot->instance))
			return listing->rows[i].instance;
	return NULL;
}

typedef void (*slot_fn)(struct listing *listing, const struct head *head,
			const struct head_service *service, const struct slot *slot);

static void each_slot(struct listing *listing, slot_fn fn)
{
	for (size_t i = 0; i < listing->snapshot->n_heads; i++) {
		const struct head *head = listing->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_services; j++)
			for (size_t k = 0; k < head->services[j].n_slots; k++)
				if (!listing->ns || streq(listing->ns, head->ns))
					fn(listing, head, &head->services[j],
					   &head->services[j].slots[k]);
	}
}

/* Adds a committed instance that its machine has not listed. */
static void add_unlisted(struct listing *listing, const struct head *head,
			 const struct head_service *service, const struct slot *slot)
{
	const struct slot_state state =
		shortfall_state(&listing->census, slot->machine, slot->instance);
	const struct instance gone = {
		.id = slot->instance,
		.ns = head->ns,
		.service = service->name,
		.slot = slot->slot,
		.deploy = slot->deploy,
		.state = INSTANCE_GONE,
		.reason = (char *)state.reason,
		.exit_code = -1,
	};

	if (!find(listing, slot))
		add(listing, slot->machine, state.last ? state.last : &gone);
}

static int compare(const void *a, const void *b)
{
	const struct instance *x = ((const struct instance_row *)a)->instance;
	const struct instance *y = ((const struct instance_row *)b)->instance;
	int r = strcmp(x->ns, y->ns);

	if (r == 0)
		r = strcmp(x->service, y->service);
	if (r == 0)
		r = (x->slot > y->slot) - (x->slot < y->slot);
	return r ? r : strcmp(x->id, y->id);
}

/* An uncommitted instance is a candidate of an open deploy, or a leftover from an interrupted
 * deploy. */
static bool is_committed(const struct listing *listing, const struct instance *instance)
{
	const struct snapshot_head *at = snapshot_head(listing->snapshot, instance->ns);

	return at && head_instance(at->head, instance->id, NULL);
}

static void print_json(const struct listing *listing)
{
	for (size_t i = 0; i < listing->n_rows; i++) {
		const struct instance *instance = listing->rows[i].instance;
		json_t *json = codec_encode(&instance_schema, instance);

		if (listing->rows[i].unknown)
			json_object_set_new(json, "state", json_string(STATE_UNKNOWN));
		else if (instance->finished)
			json_object_set_new(json, "state", json_string(instance_label(instance)));
		json_object_set_new(json, "committed",
				    json_boolean(is_committed(listing, instance)));
		json_object_set_new(json, "machine", json_string(listing->rows[i].machine));
		session_json_value(json);
	}
}

static char *state_text(const struct listing *listing, const struct instance_row *row)
{
	const struct instance *instance = row->instance;
	const char *state = row->unknown ? STATE_UNKNOWN : instance_label(instance);

	if (instance->slot == INSTANCE_RUN_SLOT && !row->unknown)
		return xasprintf("%s for deploy %s",
				 instance->state == INSTANCE_STOPPED ? "ended" : "running",
				 instance->deploy ? instance->deploy : "-");
	return xasprintf("%s%s", state, is_committed(listing, instance) ? "" : ", not committed");
}

/* Returns the reason why the instance is not ready (up to the first semicolon), or else the reason
 * for its last restart. */
static char *reason_text(const struct instance *instance)
{
	if (instance->reason)
		return xstrndup(instance->reason, strcspn(instance->reason, ";"));
	return instance->ended ? xasprintf("restarted after %s", instance->ended) : NULL;
}

/* Returns the time since the process started, or for an instance without one, since its state
 * changed. Podman reports the start in the machine's time zone. */
static char *age_text(const struct instance_row *row)
{
	const char *started = row->instance->started;
	_cleanup_free_ char *utc = NULL;
	uint64_t now = time_now_usec(), at;

	if (row->unknown || !started)
		return age_of(row->instance->since, now);
	if (time_parse(started, &at) < 0 && since_parse(started, UINT64_MAX, &at, NULL) < 0)
		return NULL;
	utc = time_format(at);
	return age_of(utc, now);
}

static void print_table(const struct listing *listing)
{
	static const char *const heading[] = { "NAMESPACE", "SERVICE",	"SLOT",	   "MACHINE",
					       "STATE",	    "RESTARTS", "ADDRESS", "IMAGE",
					       "AGE",	    "INSTANCE", "REASON",  NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "INSTANCE,IMAGE,ADDRESS,AGE";
	for (size_t i = 0; i < listing->n_rows; i++) {
		const struct instance *instance = listing->rows[i].instance;
		_cleanup_free_ char *slot = instance->slot == INSTANCE_RUN_SLOT
						    ? xstrdup("pre_deploy")
						    : xasprintf("%lld", (long long)instance->slot);
		_cleanup_free_ char *age = age_text(&listing->rows[i]);
		_cleanup_free_ char *state = state_text(listing, &listing->rows[i]);
		_cleanup_free_ char *restarts = xasprintf("%lld", (long long)instance->restarts);
		_cleanup_free_ char *reason = reason_text(instance);

		table_row(&table, instance->ns, instance->service, slot, listing->rows[i].machine,
			  state, restarts, instance->address, instance->image, age, instance->id,
			  reason);
	}
	table_print(&table);
}

static void add_response(struct listing *listing, const struct response *response)
{
	if (!response->listed)
		add_facts(listing, response->machine);
	for (size_t i = 0; response->listed && i < response->listed->n_instances; i++)
		add(listing, response->machine, &response->listed->instances[i]);
}

static void on_census(void *userdata)
{
	struct listing *listing = userdata;
	_cleanup_(failure_clear) struct failure unknown = FAILURE_INIT;

	for (size_t i = 0; i < listing->census.n_responses; i++)
		add_response(listing, &listing->census.responses[i]);
	each_slot(listing, add_unlisted);
	if (listing->ns && !listing->n_rows && !snapshot_head(listing->snapshot, listing->ns)) {
		namespace_unknown(listing->ns, &unknown);
		session_fail(listing->ctl, &unknown);
		return;
	}
	if (listing->n_rows)
		qsort(listing->rows, listing->n_rows, sizeof(*listing->rows), compare);
	if (listing->ctl->options.json)
		print_json(listing);
	else
		print_table(listing);
	session_end(listing->ctl, census_report(&listing->census) ? EXIT_NO : EXIT_DONE);
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	struct listing *listing = userdata;

	listing->snapshot = snapshot;
	listing->census = (struct census){ .ctl = listing->ctl,
					   .snapshot = snapshot,
					   .ns = listing->ns,
					   .leftovers = true,
					   .wait_usec = REQUEST_USEC };
	census_take(&listing->census, on_census, listing);
}

static void listing_clear(struct listing *listing)
{
	for (size_t i = 0; i < listing->n_rows; i++) {
		free(listing->rows[i].machine);
		instance_free(listing->rows[i].instance);
	}
	free(listing->rows);
	census_clear(&listing->census);
}

int verb_ps(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(listing_clear) struct listing listing = { .ctl = ctl };
	int code = session_begin(ctl, "ps", argc, argv, 0, 1, namespace_argument, &words);

	if (code)
		return MAX2(code, 0);
	listing.ns = words ? words[0] : NULL;
	snapshot_read(ctl, on_snapshot, &listing);
	return session_run(ctl);
}
