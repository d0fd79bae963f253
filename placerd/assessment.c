/* Assessment: answers placerd.risk. It gathers the state of the whole cluster once, and then plans
 * one loss in each turn of the event loop, so that the plans of deploys need not wait. */
#include "placerd/placerd.h"
#include "placerd/recovery/recovery.h"

#define ASSESSMENTS_MAX 8
#define SIZES_POLL_USEC 100000ULL
#define SIZES_CHECK_USEC 1500000ULL	 /* how long a check of the protection waits for sizes */
#define SIZES_RISK_USEC (4 * 1000000ULL) /* the same for other requests */
#define TURN_USEC 1ULL

struct assessment {
	LIST_ENTRY(assessment) entry;
	struct bus_call *call;
	struct inquiry inquiry; /* owns the snapshot */
	struct manifests *manifests;
	struct views views;
	struct recovery_input input;
	struct timer *sizes_poll, *turn;
	uint64_t sizes_until_usec, until_usec;
	size_t next; /* the member whose loss is planned next */
	struct risk risk;
};

void assessment_drop(struct assessment *assessment)
{
	LIST_REMOVE(assessment, entry);
	inquiry_clear(&assessment->inquiry);
	manifests_free(assessment->manifests);
	snapshot_free(assessment->inquiry.snapshot);
	views_clear(&assessment->views);
	timer_free(assessment->sizes_poll);
	timer_free(assessment->turn);
	codec_clear(&risk_schema, &assessment->risk);
	free(assessment);
}

static void fail(struct assessment *a, const struct failure *failure)
{
	bus_call_fail(a->call, failure);
	assessment_drop(a);
}

/* --- the plans */

static void answer(struct assessment *a)
{
	protection_check_room(&a->input, &a->risk.found);
	bus_call_ok(a->call, &a->risk);
	snapshot_retire(a->inquiry.placerd, steal(a->inquiry.snapshot));
	assessment_drop(a);
}

static void plan_member(struct assessment *a, char *machine)
{
	if (a->input.request->protection)
		protection_check_machine(&a->input, machine, &a->risk.found);
	else
		loss_plan(&a->input, (char *[]){ machine, NULL },
			  array_add(a->risk.losses, a->risk.n_losses));
}

static void on_turn(void *userdata)
{
	struct assessment *a = userdata;
	const struct plan_input *cluster = &a->input.cluster;

	if (a->input.request->machines) {
		loss_plan(&a->input, a->input.request->machines,
			  array_add(a->risk.losses, a->risk.n_losses));
		answer(a);
	} else if (a->next == cluster->n_machines) {
		answer(a);
	} else if (boot_now_usec() < a->until_usec) {
		plan_member(a, cluster->machines[a->next++].member->id);
		timer_arm(a->turn, TURN_USEC);
	} else {
		bus_call_failf(a->call, FAILURE_TIMEOUT,
			       "run `ployzctl risk MACHINE` for single machines",
			       "cannot plan the loss of each machine: %zu of %zu have taken %llu s",
			       a->next, cluster->n_machines, RISK_USEC / 1000000);
		assessment_drop(a);
	}
}

/* --- the state */

static void await_sizes(void *userdata)
{
	struct assessment *a = userdata;
	const struct snapshot *snapshot = a->inquiry.snapshot;

	a->risk.measuring = false;
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member_entry *entry = &snapshot->members[i];

		if (entry->copies && protection_needs_sizes(&a->input, &a->views.machines[i]) &&
		    !sizes_fill(a->inquiry.placerd, entry->member->id, entry->copies))
			a->risk.measuring = true;
	}
	if (a->risk.measuring && boot_now_usec() < a->sizes_until_usec)
		timer_arm(a->sizes_poll, SIZES_POLL_USEC);
	else
		on_turn(a);
}

/* Every plan reads the images of every probe, and most machines lack most images. */
static void drop_absent_images(struct probe *probe)
{
	size_t kept = 0;

	for (size_t i = 0; i < probe->n_images; i++)
		if (probe->images[i].digest)
			probe->images[kept++] = probe->images[i];
		else
			codec_clear(&image_seen_schema, &probe->images[i]);
	probe->n_images = kept;
}

static void on_copies(void *userdata)
{
	struct assessment *a = userdata;
	struct snapshot *snapshot = a->inquiry.snapshot;

	for (size_t i = 0; i < snapshot->n_members; i++) {
		struct member_entry *entry = &snapshot->members[i];

		if (entry->probe)
			drop_absent_images(entry->probe);
		else
			entry->liveness.reason = xstrdup("it may return");
		if (!entry->copies)
			strv_push(&a->risk.silent, xstrdup(entry->member->id));
	}
	views_make(&a->views, snapshot, NULL);
	a->input.policies = &snapshot->policies;
	a->input.cluster = (struct plan_input){ .others = a->views.others,
						.n_others = a->views.n_others,
						.machines = a->views.machines,
						.n_machines = snapshot->n_members,
						.regions = snapshot->regions,
						.n_regions = snapshot->n_regions,
						.routes = &a->views.routes };
	a->sizes_until_usec = boot_now_usec() +
			      (a->input.request->protection ? SIZES_CHECK_USEC : SIZES_RISK_USEC);
	await_sizes(a);
}

static void on_probes(void *userdata)
{
	struct assessment *a = userdata;

	a->inquiry.done = on_copies;
	inquiry_list_copies(&a->inquiry, &(struct volume_list){ .ns = NULL }, LISTING_USEC);
}

/* A machine knows an id of another image store only in the namespace that has brought it. That
 * matters only if no registry has the image. */
static void add_images(const struct head *head, struct probe_request *request)
{
	const size_t first = strv_count(request->images);

	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		if (!service->digest ||
		    (request->images &&
		     strv_contains(request->images + (service->reference ? 0 : first),
				   service->digest)))
			continue;
		strv_push(&request->images, xstrdup(service->digest));
		strv_push(&request->image_namespaces, xstrdup(head->ns));
	}
}

static void on_manifests(const struct failure *failure, void *userdata)
{
	struct assessment *a = userdata;
	const struct snapshot *snapshot = a->inquiry.snapshot;
	_cleanup_(probe_request_freep) struct probe_request *request =
		codec_new(&probe_request_schema);

	if (failure) {
		fail(a, failure);
		return;
	}
	for (size_t i = 0; i < snapshot->n_namespaces; i++)
		if (!a->input.request->protection || snapshot->namespaces[i].head->n_volumes)
			add_images(snapshot->namespaces[i].head, request);
	inquiry_probe(&a->inquiry, request, a->input.request->absent);
}

static int compare_members(const void *a, const void *b)
{
	const struct member_entry *x = a, *y = b;

	return strcmp(member_name(x->member), member_name(y->member));
}

static void on_snapshot(const struct failure *failure, void *userdata)
{
	struct assessment *a = userdata;
	struct snapshot *snapshot = a->inquiry.snapshot;

	if (failure) {
		fail(a, failure);
	} else if (snapshot->unreadable && !a->input.request->protection) {
		bus_call_failf(
			a->call, FAILURE_FAILED, "run `ployzctl doctor`",
			"cannot plan a recovery: the last entry of namespace %s cannot be decoded",
			snapshot->unreadable[0]);
		assessment_drop(a);
	} else {
		if (snapshot->n_members)
			qsort(snapshot->members, snapshot->n_members, sizeof(*snapshot->members),
			      compare_members);
		a->manifests = manifests_read(a->inquiry.placerd, snapshot, on_manifests, a);
	}
}

void assessment_start(struct bus_call *call, void *request, void *userdata)
{
	const struct risk_request *asked = request;
	const struct snapshot_scope scope = { .only = asked->protection ? asked->namespaces
									: NULL };
	struct placerd *placerd = userdata;
	struct assessment *a = NULL;
	size_t count = 0;

	LIST_FOREACH (a, &placerd->assessments, entry)
		count++;
	if (count >= ASSESSMENTS_MAX) {
		bus_call_failf(call, FAILURE_NOT_READY, "run the command again",
			       "cannot plan a recovery: placerd is answering %zu such requests",
			       count);
		return;
	}
	a = xmalloc(sizeof(*a));
	*a = (struct assessment){
		.call = call,
		.inquiry = { .placerd = placerd,
			     .done = on_probes,
			     .userdata = a,
			     .deadline = bus_call_deadline(call) },
		.input.request = request,
		.sizes_poll = timer_new(placerd->daemon->loop, await_sizes, a),
		.turn = timer_new(placerd->daemon->loop, on_turn, a),
		.until_usec = boot_now_usec() + RISK_USEC,
	};
	LIST_INSERT_HEAD(&placerd->assessments, a, entry);
	a->inquiry.snapshot = snapshot_read(placerd, &scope, on_snapshot, a);
}
