/* Gather: collects the input for one plan (snapshot, manifests, probes, copies) and runs the
 * planner. */
#include "placerd/placerd.h"

#include "lib/model/assumption.h"

struct gathering {
	LIST_ENTRY(gathering) entry;
	struct placerd *placerd;
	struct bus_call *call;
	const struct plan_request *request; /* borrowed from the call */
	struct snapshot *snapshot;
	struct manifests *manifests;
	struct bus_scatter *scatter;
	struct probing *own; /* probe of this machine, made without the bus */
	struct silence *silence;
	uint64_t probed_usec; /* when the probes were sent */
	/* Unfinished parts: the manifests, the own probe and the other probes; and then the copies
	 * and the witnesses. */
	size_t waiting;
	char **images; /* images whose ids the probes must report */
};

void gather_drop(struct gathering *g)
{
	LIST_REMOVE(g, entry);
	manifests_free(g->manifests);
	snapshot_free(g->snapshot);
	if (g->scatter)
		bus_scatter_cancel(g->scatter);
	if (g->own)
		probe_drop(g->own);
	silence_free(g->silence);
	strv_free(g->images);
	free(g);
}

static void fail(struct gathering *g, const struct failure *failure)
{
	bus_call_fail(g->call, failure);
	gather_drop(g);
}

/* The snapshot, converted to the planner's input format. The arrays are owned; their contents are
 * borrowed. */
struct views {
	struct machine_view *machines;
	struct namespace_view *others;
	size_t n_others;
	const struct head **heads;
	struct route_known routes;
};

static void views_clear(struct views *views)
{
	free(views->machines);
	free(views->others);
	free(views->heads);
}

static void view_namespaces(struct views *views, const struct snapshot *s, const char *own)
{
	views->others = xcalloc(s->n_namespaces + 1, sizeof(*views->others));
	views->heads = xcalloc(s->n_namespaces + 1, sizeof(*views->heads));
	for (size_t i = 0; i < s->n_namespaces; i++) {
		const struct namespace_entry *entry = &s->namespaces[i];

		views->heads[views->routes.n_heads++] = entry->head;
		if (!streq(entry->head->ns, own))
			views->others[views->n_others++] =
				(struct namespace_view){ entry->head, entry->stamp->manifest };
	}
}

static void view_snapshot(struct views *views, const struct snapshot *s, const char *own)
{
	views->machines = xcalloc(s->n_members + 1, sizeof(*views->machines));
	for (size_t i = 0; i < s->n_members; i++)
		views->machines[i] =
			(struct machine_view){ s->members[i].member, s->members[i].error,
					       s->members[i].probe,  s->members[i].probe_error,
					       s->members[i].copies, &s->members[i].liveness };
	view_namespaces(views, s, own);
	views->routes.claims = s->claims;
	views->routes.n_claims = s->n_claims;
	views->routes.heads = views->heads;
	views->routes.unreadable = s->unreadable;
}

static void answer(struct gathering *g)
{
	const struct snapshot *s = g->snapshot;
	const char *ns = g->request->manifest->ns;
	const struct namespace_entry *own = snapshot_namespace(s, ns);
	const struct assumptions *assumed = g->request->assumed;
	_cleanup_(views_clear) struct views views = { .n_others = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;

	view_snapshot(&views, s, ns);
	plan = plan_make(&(struct plan_input){
		.manifest = g->request->manifest,
		.digests = &g->request->digests,
		.references = &g->request->references,
		.head = own ? own->head : NULL,
		.entry = own ? own->stamp->sequence : 0,
		.sequence = own && own->head->revision
				    ? head_committed(own->head, own->stamp->sequence)
				    : 0,
		.before = own ? own->stamp->manifest : NULL,
		.policy = !s->policy && assumed ? assumed->policy : s->policy,
		.assumed = assumed,
		.others = views.others,
		.n_others = views.n_others,
		.machines = views.machines,
		.n_machines = s->n_members,
		.regions = s->regions,
		.n_regions = s->n_regions,
		.routes = &views.routes,
		.deploy = g->request->deploy,
		.self = g->placerd->config->daemon.machine,
		.relocation = g->request->relocation,
		.fills = g->request->fills,
		.n_fills = g->request->n_fills,
	});
	for (size_t i = 0; i < s->n_warnings; i++)
		plan_add_warning(plan, codec_copy(&warning_schema, s->warnings[i]));
	log_write(LOG_DEBUG, &(struct log_about){ .ns = plan->ns, .deploy = g->request->deploy },
		  "plan: %zu slots, %zu refusals, %zu machines", plan->n_slots, plan->n_refusals,
		  s->n_members);
	g->placerd->plans++;
	preview_keep(g->placerd, g->request, own ? own->head : NULL, plan);
	bus_call_ok(g->call, plan);
	snapshot_retire(g->placerd, steal(g->snapshot));
	gather_drop(g);
}

static struct member_entry *find_member(struct gathering *g, const char *machine)
{
	for (size_t i = 0; i < g->snapshot->n_members; i++)
		if (streq(g->snapshot->members[i].member->id, machine))
			return &g->snapshot->members[i];
	return NULL;
}

static bool has_engine(const struct member_entry *entry)
{
	return entry && entry->probe && entry->probe->engine;
}

/* A deploy creates a volume that has no record, but a relocation reports it as removed. */
static bool lacks_volume(struct gathering *g)
{
	const struct manifest *manifest = g->request->manifest;
	const struct namespace_entry *own = snapshot_namespace(g->snapshot, manifest->ns);
	const struct head_volume *record;

	for (size_t i = 0; own && (record = head_volume_at(own->head, i)); i++)
		if (!has_engine(find_member(g, record->machine)))
			return true;
	for (size_t i = 0; own && g->request->relocation && i < manifest->n_volumes; i++)
		if (!head_volume(own->head, manifest->volumes[i].name, NULL))
			return true;
	return false;
}

static void inquiry_done(void *userdata)
{
	struct gathering *g = userdata;

	if (--g->waiting == 0)
		answer(g);
}

static void on_copies(const char *machine, const struct failure *failure, void *listed,
		      void *userdata)
{
	struct gathering *g = userdata;

	if (!machine) {
		g->scatter = NULL;
		inquiry_done(g);
	} else if (!failure) {
		find_member(g, machine)->copies = codec_copy(&volume_listed_schema, listed);
	}
}

static void list_copies(struct gathering *g)
{
	const struct volume_list list = { .ns = g->request->manifest->ns };
	_cleanup_(strv_freep) char **machines = NULL;

	for (size_t i = 0; i < g->snapshot->n_members; i++)
		if (has_engine(&g->snapshot->members[i]))
			strv_push(&machines, xstrdup(g->snapshot->members[i].member->id));
	bus_scatter(g->placerd->daemon->bus, SUBJECT_COPY_LIST, machines, &list, AGENT_USEC,
		    on_copies, g, &g->scatter);
}

/* The copies are listed only if a next step may have to offer one. */
static void part_done(struct gathering *g)
{
	if (--g->waiting > 0)
		return;
	if (lacks_volume(g))
		list_copies(g);
	g->silence = silence_judge(g->placerd, g->snapshot, g->request->manifest->ns,
				   g->probed_usec + SILENCE_USEC, inquiry_done, g);
	g->waiting = (size_t)(g->scatter != NULL) + (size_t)(g->silence != NULL);
	if (!g->waiting)
		answer(g);
}

static void on_own_probe(struct probe *probe, void *userdata)
{
	struct gathering *g = userdata;

	g->own = NULL;
	find_member(g, probe->machine)->probe = probe;
	part_done(g);
}

static void on_probe(const char *machine, const struct failure *failure, void *answered,
		     void *userdata)
{
	struct gathering *g = userdata;
	struct member_entry *entry = machine ? find_member(g, machine) : NULL;

	if (!machine) {
		g->scatter = NULL;
		part_done(g);
	} else if (failure) {
		free(entry->probe_error);
		entry->probe_error = xstrdup(failure->message);
	} else if (!streq(((struct probe *)answered)->machine, machine)) {
		free(entry->probe_error);
		entry->probe_error = xasprintf("machine %s answered instead",
					       ((struct probe *)answered)->machine);
	} else {
		entry->probe = codec_copy(&probe_schema, answered);
	}
}

static void on_manifests(const struct failure *failure, void *userdata)
{
	struct gathering *g = userdata;

	if (failure) {
		fail(g, failure);
		return;
	}
	manifests_free(steal(g->manifests));
	part_done(g);
}

/* A pinned or committed image is requested by id, because its tag may have been removed or moved.
 */
static void list_images(struct gathering *g)
{
	const struct manifest *manifest = g->request->manifest;
	const struct namespace_entry *own = snapshot_namespace(g->snapshot, manifest->ns);

	for (size_t i = 0; i < manifest->n_services; i++) {
		const char *name = manifest->services[i].name;
		const char *pinned = pairs_get(&g->request->digests, name);
		const struct head_service *committed = own ? head_service(own->head, name) : NULL;

		strv_push_unique(&g->images, xstrdup(manifest->services[i].image));
		if (pinned)
			strv_push_unique(&g->images, xstrdup(pinned));
		if (committed && committed->digest)
			strv_push_unique(&g->images, xstrdup(committed->digest));
	}
}

static void on_snapshot(const struct failure *failure, void *userdata)
{
	struct gathering *g = userdata;
	const char *self = g->placerd->config->daemon.machine;
	_cleanup_(strv_freep) char **others = NULL;
	/* The plan of a branch looks for finished instances in its source. */
	struct probe_request request = { .focus = g->request->n_fills ? NULL
								      : g->request->manifest->ns };

	if (failure) {
		fail(g, failure);
		return;
	}
	list_images(g);
	request.images = g->images;
	request.images_of = g->request->manifest->ns;
	for (size_t i = 0; i < g->snapshot->n_members; i++)
		if (!streq(g->snapshot->members[i].member->id, self))
			strv_push(&others, xstrdup(g->snapshot->members[i].member->id));
	g->waiting = 1 + (find_member(g, self) ? 1 : 0) + (others ? 1 : 0);
	g->probed_usec = boot_now_usec();
	g->manifests = manifests_read(g->placerd, g->snapshot, on_manifests, g);
	if (find_member(g, self))
		g->own = probe_make(g->placerd, &request, on_own_probe, g);
	if (others)
		bus_scatter(g->placerd->daemon->bus, SUBJECT_PROBE, others, &request, PROBE_USEC,
			    on_probe, g, &g->scatter);
}

size_t gather_count(const struct placerd *placerd)
{
	const struct gathering *g;
	size_t count = 0;

	LIST_FOREACH (g, &placerd->gatherings, entry)
		count++;
	return count;
}

void gather_start(struct placerd *placerd, struct bus_call *call,
		  const struct plan_request *request)
{
	struct gathering *g = xcalloc(1, sizeof(*g));

	g->placerd = placerd;
	g->call = call;
	g->request = request;
	LIST_INSERT_HEAD(&placerd->gatherings, g, entry);
	g->snapshot = snapshot_read(placerd, request->manifest->ns, (uint64_t)request->head,
				    on_snapshot, g);
}
