/* Gather: collects the input for one plan (snapshot, manifests, probes, copies) and runs the
 * planner. */
#include "placerd/placerd.h"

#include "lib/model/cluster/schedule.h"
#include "lib/model/namespace/assumption.h"
#include "lib/model/namespace/takeover.h"
#include "lib/model/cluster/rehearsal-name.h"

struct gathering {
	LIST_ENTRY(gathering) entry;
	struct placerd *placerd;
	struct bus_call *call;
	const struct plan_request *request; /* borrowed from the call */
	struct snapshot *snapshot;
	struct manifests *manifests;
	struct inquiry inquiry;
	struct silence *silence;
	uint64_t probed_usec; /* when the probes were sent */
	/* Unfinished parts: the manifests and the probes; and then the copies and the witnesses. */
	size_t waiting;
	bool measured; /* the volumes were measured for a second plan */
	char **images; /* images whose ids the probes must report */
};

void gather_drop(struct gathering *g)
{
	LIST_REMOVE(g, entry);
	manifests_free(g->manifests);
	snapshot_free(g->snapshot);
	inquiry_clear(&g->inquiry);
	silence_free(g->silence);
	strv_free(g->images);
	free(g);
}

static void fail(struct gathering *g, const struct failure *failure)
{
	bus_call_fail(g->call, failure);
	gather_drop(g);
}

static bool hides_data(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_warning_details; i++)
		if (warning_is(&plan->warning_details[i], WARNING_PATH_EMPTIED) ||
		    warning_is(&plan->warning_details[i], WARNING_MOUNT_LOST))
			return true;
	return false;
}

/* An empty volume has no data to hide. Returns whether a second plan follows the measurement. */
static bool measure(struct gathering *g, const struct head *head)
{
	_cleanup_(strv_freep) char **volumes = nullptr;

	for (size_t i = 0; head && i < head->n_volumes; i++)
		strv_push_unique(&volumes, xstrdup(head->volumes[i].name));
	if (g->measured || !volumes || g->request->n_fills || g->request->failover)
		return false;
	g->measured = true;
	g->waiting = 1;
	inquiry_list_copies(
		&g->inquiry,
		&(struct volume_list){ .ns = head->ns, .volumes = volumes, .measure = true },
		AGENT_USEC);
	return g->inquiry.copies;
}

static void warn_scheduled(struct plan *plan, const struct plan_input *input,
			   const struct snapshot *s)
{
	for (size_t i = 0; input->head && i < input->head->n_services; i++) {
		const char *service = input->head->services[i].name;

		if (manifest_service(input->manifest, service))
			continue;
		for (struct map_item *j = NULL; (j = map_next(&s->stamps, j));) {
			const struct schedule_record *schedule =
				((struct stamp *)j->value)->schedule;

			if (schedule_needs_service(schedule, plan->ns, service))
				plan_add_warning(
					plan,
					warning_new(WARNING_SERVICE_SCHEDULED,
						    OBJECT_OF(service, schedule->name),
						    next_step_new("run `ployzctl schedule rm %s`, "
								  "and add it again for another "
								  "service if you still need it",
								  schedule->name),
						    "schedule %s needs service %s, and will fail "
						    "without it",
						    schedule->name, service));
		}
	}
}

static void answer(struct gathering *g)
{
	const struct snapshot *s = g->snapshot;
	const char *ns = g->request->manifest->ns;
	const struct namespace_entry *own = snapshot_namespace(s, ns);
	const struct assumptions *assumed = g->request->assumed;
	_cleanup_free_ char *owner = rehearsal_owner(ns);
	const struct policy *policy = map_get(&s->policies, owner);
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_SAVED, NULL, NULL);
	const struct stamp *backups = map_get(&s->stamps, subject);
	_cleanup_(views_clear) struct views views = { .n_others = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	struct plan_input input;

	views_make(&views, s, ns);
	input = (struct plan_input){
		.manifest = g->request->manifest,
		.digests = &g->request->digests,
		.references = &g->request->references,
		.pull = g->request->pull,
		.for_good = g->request->for_good,
		.failover = g->request->failover,
		.takeover = g->request->takeover,
		.head = own ? own->head : NULL,
		.entry = own ? own->stamp->sequence : 0,
		.sequence = own && own->head->revision
				    ? head_committed(own->head, own->stamp->sequence)
				    : 0,
		.before = own ? own->stamp->manifest : NULL,
		.has_split_hash = own && own->stamp->manifest && own->stamp->has_split_hash,
		.policy = !policy && assumed ? assumed->policy : policy,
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
		.lineage = g->request->lineage,
		.fills = g->request->fills,
		.n_fills = g->request->n_fills,
		.offsite = backups ? backups->offsite : NULL,
		.is_protected = s->is_protected,
	};
	input.offsite_unknown = backups && !backups->offsite;
	plan = plan_make(&input);
	if (hides_data(plan) && measure(g, input.head))
		return;
	warn_scheduled(plan, &input, s);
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
		if (!has_engine(snapshot_member(g->snapshot, record->machine)))
			return true;
	for (size_t i = 0; own && g->request->relocation && i < manifest->n_volumes; i++)
		if (!head_volume(own->head, manifest->volumes[i].name, NULL))
			return true;
	return false;
}

/* Whether a service without slots may start. It may have left data in its image's VOLUME. */
static bool starts_service(const struct gathering *g)
{
	const struct manifest *manifest = g->request->manifest;
	const struct namespace_entry *own = snapshot_namespace(g->snapshot, manifest->ns);

	for (size_t i = 0; own && own->head->revision && i < manifest->n_services; i++) {
		const struct head_service *service =
			head_service(own->head, manifest->services[i].name);

		if (manifest->services[i].replicas && !(service && service->n_slots))
			return true;
	}
	return false;
}

static void inquiry_done(void *userdata)
{
	struct gathering *g = userdata;

	if (--g->waiting == 0)
		answer(g);
}

/* The copies are listed only if a next step may have to offer one, a drain may continue from a
 * partial one, a restore needs the age of one, or a service may start without one. */
static void part_done(void *userdata)
{
	struct gathering *g = userdata;
	const struct volume_list list = { .ns = g->request->manifest->ns };

	if (--g->waiting > 0)
		return;
	g->inquiry.done = inquiry_done;
	if (lacks_volume(g) || starts_service(g) || g->request->n_fills ||
	    (g->request->relocation && g->request->relocation->volumes &&
	     g->request->manifest->n_volumes))
		inquiry_list_copies(&g->inquiry, &list, AGENT_USEC);
	g->silence = silence_judge(g->placerd, g->snapshot, g->request->manifest->ns,
				   g->probed_usec + SILENCE_USEC, inquiry_done, g);
	g->waiting = (size_t)(g->inquiry.copies != NULL) + (size_t)(g->silence != NULL);
	if (!g->waiting)
		answer(g);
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
	const struct takeover *takeover = g->request->takeover;

	for (size_t i = 0; i < manifest->n_services; i++) {
		const char *pinned = pairs_get(&g->request->digests, manifest->services[i].name);

		strv_push_unique(&g->images, xstrdup(manifest->services[i].image));
		if (pinned)
			strv_push_unique(&g->images, xstrdup(pinned));
	}
	/* A renamed service keeps the image of its predecessor. */
	for (size_t i = 0; own && i < own->head->n_services; i++)
		if (own->head->services[i].digest)
			strv_push_unique(&g->images, xstrdup(own->head->services[i].digest));
	for (size_t i = 0; takeover && i < takeover->n_containers; i++) {
		strv_push_unique(&g->images, xstrdup(takeover->containers[i].image));
		strv_push_unique(&g->images, xstrdup(takeover->containers[i].digest));
	}
}

/* Returns the services whose order depends on their sockets. The caller owns the list. */
static char **overlap_services(const struct manifest *manifest)
{
	char **names = NULL;

	for (size_t i = 0; i < manifest->n_services; i++)
		if (manifest->services[i].overlap != OVERLAP_ALWAYS &&
		    service_update(manifest, &manifest->services[i], NULL) != UPDATE_STOP_FIRST)
			strv_push(&names, xstrdup(manifest->services[i].name));
	return names;
}

static void on_snapshot(const struct failure *failure, void *userdata)
{
	struct gathering *g = userdata;
	/* The plan of a branch looks for finished instances in its source. */
	struct probe_request request = { .focus = g->request->n_fills ? NULL
								      : g->request->manifest->ns };
	_cleanup_(strv_freep) char **sockets_of = overlap_services(g->request->manifest);

	if (failure) {
		fail(g, failure);
		return;
	}
	list_images(g);
	request.images = g->images;
	request.images_of = g->request->manifest->ns;
	request.sockets_of = sockets_of;
	g->waiting = 2;
	g->probed_usec = boot_now_usec();
	g->manifests = manifests_read(g->placerd, g->snapshot, on_manifests, g);
	g->inquiry = (struct inquiry){
		.placerd = g->placerd,
		.snapshot = g->snapshot,
		.done = part_done,
		.userdata = g,
		.deadline = bus_call_deadline(g->call),
	};
	inquiry_probe(&g->inquiry, &request, NULL);
	if (g->request->lineage)
		inquiry_measure(&g->inquiry, g->request->lineage->source);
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
	const struct snapshot_scope scope = { .ns = request->manifest->ns,
					      .head = (uint64_t)request->head };
	struct gathering *g = xcalloc(1, sizeof(*g));

	g->placerd = placerd;
	g->call = call;
	g->request = request;
	LIST_INSERT_HEAD(&placerd->gatherings, g, entry);
	g->snapshot = snapshot_read(placerd, &scope, on_snapshot, g);
}
