/* List: answers agentd.list with this machine's containers as the engine currently reports them. */
#include "agentd/agentd.h"
#include "agentd/instance/sockets.h"

/* An answer in progress, waiting for the container list and for the inspection of each requested
 * image. */
struct listing {
	struct agentd *agentd;
	struct bus_call *call; /* NULL: it has been answered at its deadline */
	struct timer *notice, *limit;
	char *ns;
	char *focus;
	char **sockets_of;
	struct agent_listed listed;
	size_t pending;
};
struct image_query {
	struct listing *listing;
	size_t index;
};

static void disk_space(const struct agentd *agentd, struct agent_listed *listed)
{
	const char *root = agentd->engine->root, *images = agentd->engine->images;
	const uint64_t old_bytes = (uint64_t)old_images_totals(agentd->old_images)->bytes;
	struct disk disk = { 0 };

	listed->btrfs = agentd->config->btrfs_pool;
	if (!root || disk_read(root, &disk) < 0)
		return;
	listed->disk = (uint64_t)disk_size(&disk);
	listed->disk_free = disk.free_bytes + (images ? 0 : old_bytes);
	if (!images || disk_read(images, &disk) < 0)
		return;
	listed->image_disk = (uint64_t)disk_size(&disk);
	listed->image_disk_free = disk.free_bytes + old_bytes;
}

static void add_reservations(const struct agentd *agentd, struct agent_listed *listed)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));) {
		const struct lock *lock = i->value;
		struct reservation *reservation;

		if (!lock->held || lock->until <= boot_now_usec())
			continue;
		reservation = array_add(listed->reservations, listed->n_reservations);
		codec_copy_into(&reservation_schema, reservation, &lock->reserve);
		free(reservation->ns);
		reservation->ns = xstrdup(lock->ns);
		free(reservation->deploy);
		reservation->deploy = xstrdup(lock->deploy);
		reservation->epoch = lock->epoch;
	}
}

static void add_sockets(const struct listing *listing)
{
	for (size_t i = 0; listing->sockets_of && i < listing->listed.n_instances; i++) {
		struct instance *instance = &listing->listed.instances[i];
		const struct control *control = control_get(listing->agentd, instance->id);

		if (control && strv_contains(listing->sockets_of, instance->service))
			instance->sockets = (int)sockets_of(control);
	}
}

static void finish(struct listing *listing)
{
	assert(listing->pending > 0);
	if (--listing->pending > 0)
		return;
	add_sockets(listing);
	agent_listed_focus(&listing->listed, listing->focus);
	if (listing->call)
		bus_call_ok(listing->call, &listing->listed);
	timer_free(listing->notice);
	timer_free(listing->limit);
	codec_clear(&agent_listed_schema, &listing->listed);
	free(listing->ns);
	free(listing->focus);
	strv_free(listing->sockets_of);
	free(listing);
}

static void on_sockets(void *userdata)
{
	finish(userdata);
}

static void on_notice(void *userdata)
{
	const struct listing *listing = userdata;
	_cleanup_free_ char *what = xasprintf("the container engine on machine %s",
					      listing->agentd->config->daemon.machine);

	if (listing->call)
		bus_call_waiting(listing->call, what);
}

/* The requests to the engine continue, so that one which stays silent is marked as down. */
static void on_limit(void *userdata)
{
	struct listing *listing = userdata;
	struct agent_listed listed = listing->listed;

	listed.engine = false;
	listed.slow = true;
	listed.engine_error = (char *)"the engine has not answered in time";
	listed.n_instances = 0;
	bus_call_ok(steal(listing->call), &listed);
}

static void on_image(_unused_ const struct engine_answer *answer, const struct image_seen *seen,
		     void *userdata)
{
	struct image_query *query = userdata;
	struct listing *listing = query->listing;

	if (seen) {
		codec_clear(&image_seen_schema, &listing->listed.images[query->index]);
		codec_copy_into(&image_seen_schema, &listing->listed.images[query->index], seen);
	}
	free(query);
	finish(listing);
}

static void ask_images(struct listing *listing, const struct agent_list *request)
{
	char *const *namespaces = request->image_namespaces;
	const char *ns = request->images_of ?: request->focus;

	for (char *const *images = request->images; images && *images; images++) {
		struct image_query *query;
		struct image_seen *seen;

		if (namespaces && *namespaces)
			ns = *namespaces++;
		if (!**images)
			continue;
		query = xcalloc(1, sizeof(*query));
		seen = array_add(listing->listed.images, listing->listed.n_images);
		seen->image = xstrdup(*images);
		query->listing = listing;
		query->index = listing->listed.n_images - 1;
		listing->pending++;
		image_lookup(listing->agentd, ns, *images, STEP_DEADLINE_USEC, on_image, query);
	}
}

struct running {
	const struct map *one_offs; /* are left out, because a deploy would remove them */
	const char *ns;
	struct instance **instances;
	size_t *count;
};

static void add_running(struct instance *fact, void *userdata)
{
	const struct running *running = userdata;

	if (fact->slot == INSTANCE_RUN_SLOT && !map_get(running->one_offs, fact->id) &&
	    (!running->ns || streq(running->ns, fact->ns)))
		codec_copy_into(&instance_schema, array_add(*running->instances, *running->count),
				fact);
}

/* Such an instance is listed like any other that a deploy has left. */
static bool has_outlived_grace(const struct control *control)
{
	uint64_t since_usec = 0;

	return control->service && time_parse(control->fact->since ?: "", &since_usec) == 0 &&
	       since_usec + control->service->stop_grace + STEP_DEADLINE_USEC < time_now_usec();
}

void list_instances(const struct agentd *agentd, const char *ns, struct instance **instances,
		    size_t *count)
{
	struct running running = { &agentd->attachments.one_offs, ns, instances, count };

	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;
		struct instance *instance;

		if (ns && !streq(ns, control->fact->ns))
			continue;
		instance = array_add(*instances, *count);
		codec_copy_into(&instance_schema, instance, control->fact);
		instance->writes = strv_copy(control->writer.volumes);
		if (instance->retiring && instance->state == INSTANCE_DRAINING &&
		    has_outlived_grace(control))
			instance->retiring = false;
		image_data_describe(agentd, instance);
		control_job_describe(control, instance);
	}
	facts_each(agentd->facts, add_running, &running);
}

/* Returns `<ns>/<service>`, owned by the caller, or NULL if agentd did not create the container. */
static char *owner_of(const struct agentd *agentd, const struct container_seen *seen)
{
	if (!seen->instance ||
	    !records_owner(agentd->records, seen, agentd->config->daemon.machine))
		return NULL;
	return xasprintf("%s/%s", seen->instance->ns, seen->instance->service);
}

static void add_host_ports(struct listing *listing, struct container_seen *seen)
{
	struct agent_listed *listed = &listing->listed;

	for (size_t i = 0; i < seen->n_host_ports; i++) {
		struct host_port *port = array_add(listed->host_ports, listed->n_host_ports);

		codec_copy_into(&host_port_schema, port, &seen->host_ports[i]);
		port->owner = owner_of(listing->agentd, seen);
	}
}

static void add_unadopted(struct listing *listing, const struct container_seen *seen)
{
	_cleanup_free_ char *owner = owner_of(listing->agentd, seen);
	struct agent_listed *listed = &listing->listed;

	if (owner && (!listing->ns || streq(listing->ns, seen->instance->ns)))
		codec_copy_into(&instance_schema, array_add(listed->instances, listed->n_instances),
				seen->instance);
}

static void on_containers(const struct engine_answer *answer, void *userdata)
{
	struct listing *listing = userdata;
	struct agent_listed *listed = &listing->listed;
	const json_t *item;
	size_t i;

	if (!engine_ok(answer)) {
		listed->engine = false;
		free(listed->engine_error);
		listed->engine_error = xstrdup(answer->message);
		finish(listing);
		return;
	}
	json_array_foreach (answer->json, i, item) {
		_cleanup_(container_clear) struct container_seen seen = { 0 };

		container_read(item, listing->agentd->config->network, &seen);
		add_host_ports(listing, &seen);
		if (!listing->agentd->adopted)
			add_unadopted(listing, &seen);
	}
	/* A client that does not know `unadopted` must not act on these instances. */
	if (!listing->agentd->adopted) {
		listed->unadopted = true;
		listed->engine = false;
		free(listed->engine_error);
		listed->engine_error = xstrdup("agentd has not reached the store since its start");
		finish(listing);
		return;
	}
	/* List the instances only now, to include containers that were created during the
	 * request. */
	list_instances(listing->agentd, listing->ns, &listed->instances, &listed->n_instances);
	finish(listing);
}

static struct listing *listing_new(struct agentd *agentd, struct bus_call *call, const char *ns)
{
	struct listing *listing = xcalloc(1, sizeof(*listing));
	struct agent_listed *listed = &listing->listed;

	listing->agentd = agentd;
	listing->call = call;
	listing->ns = xstrdup(ns);
	listing->pending = 1;
	codec_init(&agent_listed_schema, listed);
	if (ns)
		listed->epoch = locks_epoch(&agentd->locks, ns);
	listed->engine = agentd->engine->up;
	listed->slow = !listed->engine && agentd->engine->timed_out;
	listed->engine_version = xstrdup(agentd->engine->version);
	listed->engine_error = xstrdup(agentd->engine->error);
	if (!listed->engine && !listed->engine_error)
		listed->engine_error = xstrdup("the engine has not answered yet");
	listed->arch = xstrdup(agentd->engine->arch);
	return listing;
}

void list_answer(struct agentd *agentd, struct bus_call *call, const struct agent_list *request)
{
	struct listing *listing = listing_new(agentd, call, request->command.ns);
	const struct deadline deadline = bus_call_deadline(call);

	listing->focus = xstrdup(request->focus);
	disk_space(agentd, &listing->listed);
	add_reservations(agentd, &listing->listed);
	obstacles_list(agentd, &listing->listed);
	if (!agentd->engine->up) {
		finish(listing);
		return;
	}
	listing->notice = timer_new(agentd->daemon->loop, on_notice, listing);
	timer_arm(listing->notice, ENGINE_NOTICE_USEC);
	listing->limit = timer_new(agentd->daemon->loop, on_limit, listing);
	timer_arm(listing->limit, deadline_left_usec(&deadline, ENGINE_INFO_USEC, boot_now_usec()));
	engine_ask(agentd->engine, "GET", "/containers/json?all=1", NULL, STEP_DEADLINE_USEC,
		   on_containers, listing, NULL);
	ask_images(listing, request);
	listing->sockets_of = strv_copy(request->sockets_of);
	if (sockets_examine(agentd, request->images_of, request->sockets_of, on_sockets, listing))
		listing->pending++;
}

void list_fenced(struct agentd *agentd, struct bus_call *call, const char *ns)
{
	struct listing *listing = listing_new(agentd, call, ns);

	if (agentd->engine->up)
		list_instances(agentd, ns, &listing->listed.instances,
			       &listing->listed.n_instances);
	snapshots_list(agentd, ns, &listing->listed.copies, &listing->listed.n_copies);
	finish(listing);
}
