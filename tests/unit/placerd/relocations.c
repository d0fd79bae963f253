/* Checks the properties of relocations and of the deploys around them, on seeded random clusters.
 */
#include "tests/lib/move-rows.h"

#define SEEDS 400
#define VOLUMES 3

static uint64_t state;

static unsigned roll(unsigned sides)
{
	state = state * 6364136223846793005ull + 1442695040888963407ull;
	return (unsigned)(state >> 33) % sides;
}

/* --- scenes */

/* A cluster and its committed state, as text for tests/lib/world.h. */
struct scene {
	struct strbuf machines, manifest, running, volumes;
	unsigned n_machines, n_services;
	unsigned homes[VOLUMES];
	bool healthy; /* all machines are active, and all instances are ready */
	bool tight;   /* services request memory */
};

static void scene_clear(struct scene *scene)
{
	strbuf_clear(&scene->machines);
	strbuf_clear(&scene->manifest);
	strbuf_clear(&scene->running);
	strbuf_clear(&scene->volumes);
}

/* Returns the machine of the volumes, or -1 if the service mounts none. */
static int add_mounts(struct scene *scene)
{
	unsigned first = roll(VOLUMES), second = (first + 1) % VOLUMES;

	if (roll(5) < 3)
		return -1;
	strbuf_printf(&scene->manifest, ",'mounts':[{'volume':'v%u','target':'/a'}", first);
	if (scene->homes[first] == scene->homes[second] && roll(2))
		strbuf_printf(&scene->manifest, ",{'volume':'v%u','target':'/b'}", second);
	strbuf_puts(&scene->manifest, "]");
	return (int)scene->homes[first];
}

static void add_service(struct scene *scene, unsigned number)
{
	unsigned replicas = roll(5), crowded = roll(scene->n_machines);
	int home;

	strbuf_printf(&scene->manifest, "%s's%u':{'image':'app:1','replicas':%u%s%s",
		      number ? "," : "", number, replicas, scene->tight ? MEMORY("512M") : "",
		      !scene->healthy && roll(3) == 0 ? ",'pull':'always'" : "");
	home = add_mounts(scene);
	strbuf_puts(&scene->manifest, "}");
	for (unsigned i = 0; i < replicas; i++) {
		unsigned machine = roll(2) ? crowded : roll(scene->n_machines);

		strbuf_printf(&scene->running, " s%u.%u@m%u=%s", number, i,
			      home < 0 ? machine : (unsigned)home,
			      scene->healthy || roll(6) ? "ready" : "failed");
	}
}

static struct scene scene_make(uint64_t seed)
{
	static const char *const troubles[] = {
		"", "", "", "life=draining", "unreachable", "engine=down"
	};
	struct scene scene = { .n_machines = 0 };

	state = seed;
	scene.n_machines = 2 + roll(4);
	scene.n_services = 1 + roll(6);
	scene.healthy = roll(2);
	scene.tight = roll(3) == 0;
	for (unsigned i = 0; i < scene.n_machines; i++) {
		unsigned zone = roll(3);

		strbuf_printf(&scene.machines, "m%u zone=z%u %s;", i, zone,
			      scene.healthy || !i ? "" : troubles[roll(ARRAY_SIZE(troubles))]);
	}
	for (unsigned i = 0; i < VOLUMES; i++) {
		scene.homes[i] = roll(scene.n_machines);
		strbuf_printf(&scene.volumes, "volume v%u=m%u;", i, scene.homes[i]);
	}
	strbuf_puts(&scene.manifest, "{'namespace':'shop','services':{");
	for (unsigned i = 0; i < scene.n_services; i++)
		add_service(&scene, i);
	strbuf_puts(&scene.manifest, "},'volumes':{'v0':{'mode':'colocated'},"
				     "'v1':{'mode':'colocated'},'v2':{'mode':'colocated'}}}");
	return scene;
}

static struct plan *scene_plan(const struct scene *scene, struct world *world, const char *request)
{
	_cleanup_free_ char *text = xasprintf("%s%s", scene->machines.text, scene->volumes.text);

	make_world(world, text);
	commit(world, scene->manifest.text, scene->running.text);
	return plan_request(world, request);
}

static const char *home_after(const struct world *world, const struct plan *plan, const char *name)
{
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (streq(plan->volumes[i].name, name))
			return plan->volumes[i].machine;
	return head_volume(world->head, name, NULL)->machine;
}

static const char *state_after(const struct world *world, const struct plan_slot *slot)
{
	const struct probe *probe = world->probes[machine_index(world, slot->machine)];

	for (size_t i = 0; i < probe->n_instances; i++)
		if (streq(probe->instances[i].id, slot->instance))
			return instance_state_names[probe->instances[i].state];
	return "ready";
}

/* Commits the plan, and returns whether `request` then changes anything. */
static bool changes_after(const struct scene *before, const struct world *world,
			  const struct plan *plan, const char *request)
{
	_cleanup_(scene_clear) struct scene scene = { .n_machines = 0 };
	struct world after = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *next = NULL;

	strbuf_puts(&scene.machines, before->machines.text);
	strbuf_puts(&scene.manifest, before->manifest.text);
	for (size_t i = 0; i < plan->n_slots; i++)
		strbuf_printf(&scene.running, " %s.%lld@%s=%s", plan->slots[i].service,
			      (long long)plan->slots[i].slot, plan->slots[i].machine,
			      state_after(world, &plan->slots[i]));
	for (size_t i = 0; i < world->head->n_volumes; i++)
		strbuf_printf(&scene.volumes, "volume %s=%s;", world->head->volumes[i].name,
			      home_after(world, plan, world->head->volumes[i].name));
	next = scene_plan(&scene, &after, request);
	end_world(&after);
	return next->changes;
}

/* --- properties; each returns the one that is violated, or NULL */

struct trial {
	const struct scene *scene;
	const struct world *world;
	const struct plan *plan;
	const char *request;
	const char *service, *machine; /* those that the request names */
};

static const char *machine_before(const struct trial *trial, const struct plan_slot *row)
{
	return head_service(trial->world->head, row->service)->slots[row->slot].machine;
}

static bool participates(const struct plan *plan, const char *machine)
{
	for (size_t i = 0; i < plan->n_participants; i++)
		if (streq(plan->participants[i].machine, machine))
			return true;
	return false;
}

static bool volume_moves(const struct trial *trial, const char *name)
{
	return !streq(home_after(trial->world, trial->plan, name),
		      head_volume(trial->world->head, name, NULL)->machine);
}

static bool moves_with_volume(const struct trial *trial, const struct plan_slot *row)
{
	const struct service *service = manifest_service(trial->world->before, row->service);

	return service->n_mounts && volume_moves(trial, service->mounts[0].volume);
}

static const char *check_slot(const struct trial *trial, const struct plan_slot *row)
{
	const struct service *service = manifest_service(trial->world->before, row->service);

	for (size_t i = 0; i < service->n_mounts; i++)
		if (!streq(row->machine,
			   home_after(trial->world, trial->plan, service->mounts[i].volume)))
			return "a slot is not on the machine of its volume";
	if (moves_with_volume(trial, row) &&
	    (row->action != SLOT_REPLACE || row->update != UPDATE_STOP_FIRST))
		return "a volume moves while its slot is not stopped";
	if (row->action == SLOT_KEEP && !streq(row->machine, machine_before(trial, row)))
		return "a kept slot changes its machine";
	if (row->stays && (row->action != SLOT_KEEP || !row->stays_hint))
		return "a slot that stays is not kept, or has no next step";
	return NULL;
}

static const char *check_volume(const struct trial *trial, size_t index)
{
	const struct plan *plan = trial->plan;
	const struct plan_volume *row = &plan->volumes[index];

	if (row->new_ || (index && streq(row->name, plan->volumes[index - 1].name)))
		return "a recorded volume is new, or on two machines";
	if (volume_moves(trial, row->name) != !!row->from)
		return "a volume changes its machine without a move";
	if (row->from && !(participates(plan, row->from) && participates(plan, row->machine)))
		return "a machine of a moving volume is no participant";
	return NULL;
}

static const char *check_plan(const struct trial *trial)
{
	const struct plan *plan = trial->plan;
	const char *wrong = NULL;
	size_t committed = 0;

	for (size_t i = 0; i < trial->world->head->n_services; i++)
		committed += trial->world->head->services[i].n_slots;
	if (plan->n_slots != committed)
		return "the number of slots changes";
	for (size_t i = 0; i < plan->n_participants; i++) {
		size_t at = machine_index(trial->world, plan->participants[i].machine);

		if (!trial->world->views[at].probe || !trial->world->views[at].probe->engine)
			return "a participant is away";
	}
	for (size_t i = 0; !wrong && i < plan->n_slots; i++)
		wrong = check_slot(trial, &plan->slots[i]);
	for (size_t i = 0; !wrong && i < plan->n_volumes; i++)
		wrong = check_volume(trial, i);
	return wrong;
}

static const char *check_migration(const struct trial *trial)
{
	const struct service *named = manifest_service(trial->world->before, trial->service);

	for (size_t i = 0; i < trial->plan->n_volumes; i++)
		if (trial->plan->volumes[i].from &&
		    (!named->n_mounts ||
		     !streq(trial->plan->volumes[i].from,
			    head_volume(trial->world->head, named->mounts[0].volume, NULL)
				    ->machine)))
			return "an unrelated volume moves";
	for (size_t i = 0; i < trial->plan->n_slots; i++) {
		const struct plan_slot *row = &trial->plan->slots[i];
		bool concerned =
			streq(row->service, trial->service) || moves_with_volume(trial, row);

		if (concerned ? !streq(row->machine, trial->machine) : row->action != SLOT_KEEP)
			return "a slot does not reach the target, or another one changes";
	}
	if (trial->scene->healthy &&
	    changes_after(trial->scene, trial->world, trial->plan, trial->scene->manifest.text))
		return "the next deploy changes something";
	return NULL;
}

static const char *check_drain(const struct trial *trial)
{
	for (size_t i = 0; i < trial->plan->n_slots; i++) {
		const struct plan_slot *row = &trial->plan->slots[i];

		if (streq(row->machine, trial->machine) && !row->stays)
			return "a slot is on the drained machine without a reason";
		if (streq(row->machine, trial->machine) && trial->scene->healthy &&
		    !trial->scene->tight)
			return "a slot stays although it can move";
		if (!streq(machine_before(trial, row), trial->machine) && row->action != SLOT_KEEP)
			return "a slot of another machine changes";
	}
	return changes_after(trial->scene, trial->world, trial->plan, trial->request)
		       ? "a second drain changes something"
		       : NULL;
}

/* Counts the service's slots on a machine, or in its zone. */
static int count_near(const struct trial *trial, const char *service, size_t at, bool zone)
{
	const struct world *world = trial->world;
	int count = 0;

	for (size_t i = 0; i < trial->plan->n_slots; i++) {
		size_t other = machine_index(world, trial->plan->slots[i].machine);

		count += streq(trial->plan->slots[i].service, service) &&
			 (zone ? streq(world->members[other]->zone, world->members[at]->zone)
			       : other == at);
	}
	return count;
}

static bool is_spread(const struct trial *trial, const struct plan_slot *row)
{
	const struct world *world = trial->world;
	size_t at = machine_index(world, row->machine);

	for (size_t i = 0; i < world->n_machines; i++) {
		bool zone = !streq(world->members[i]->zone, world->members[at]->zone);
		const bool is_alone = count_near(trial, row->service, at, false) == 1;
		const bool is_free = !count_near(trial, row->service, i, false);

		/* A machine of its own counts for more than the zone. */
		if (is_free && !is_alone)
			return false;
		if (is_alone && !is_free)
			continue;
		if (count_near(trial, row->service, at, zone) >
		    count_near(trial, row->service, i, zone) + 1)
			return false;
	}
	return true;
}

static const char *check_rebalance(const struct trial *trial)
{
	const struct plan *plan = trial->plan;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];
		bool bound = manifest_service(trial->world->before, row->service)->n_mounts;

		if (row->action != SLOT_KEEP && (bound || !row->from))
			return "a slot with a volume changes, or one is replaced in place";
		if (!bound && trial->scene->healthy && !trial->scene->tight &&
		    !is_spread(trial, row))
			return "a service is not spread";
		for (size_t j = 0; row->from && j < plan->n_slots; j++)
			if (streq(plan->slots[j].service, row->service) &&
			    streq(plan->slots[j].from, row->machine))
				return "a slot moves to a machine that another one leaves";
	}
	return !trial->scene->tight &&
			       changes_after(trial->scene, trial->world, plan, trial->request)
		       ? "a second rebalance changes something"
		       : NULL;
}

static const char *check_deploy(const struct trial *trial)
{
	return volumes_change(&(struct planning){ .plan = (struct plan *)trial->plan })
		       ? "a deploy moves a volume"
		       : NULL;
}

/* --- trials */

enum kind { KIND_MIGRATE, KIND_DRAIN, KIND_REBALANCE, KIND_DEPLOY, KIND_COUNT };
static const struct {
	const char *name;
	const char *(*check)(const struct trial *trial);
} kinds[KIND_COUNT] = {
	{ "migration", check_migration },
	{ "drain", check_drain },
	{ "rebalance", check_rebalance },
	{ "deploy", check_deploy },
};

static char *request_of(enum kind kind, const struct trial *trial)
{
	if (kind == KIND_MIGRATE)
		return xasprintf("{'service':'%s','to':'%s'}", trial->service, trial->machine);
	if (kind == KIND_DRAIN)
		return xasprintf("{'from':['%s'],'volumes':true}", trial->machine);
	return xstrdup(kind == KIND_REBALANCE ? "{'spread':true}" : trial->scene->manifest.text);
}

/* Only a migration may be refused, and a deploy for lack of memory. */
static bool may_refuse(enum kind kind, const struct scene *scene)
{
	return kind == KIND_MIGRATE ? scene->tight || !scene->healthy
				    : kind == KIND_DEPLOY && scene->tight;
}

static const char *try_seed(enum kind kind, uint64_t seed, size_t *changed)
{
	_cleanup_(scene_clear) struct scene scene = scene_make(seed);
	_cleanup_free_ char *service = xasprintf("s%u", roll(scene.n_services));
	_cleanup_free_ char *machine = xasprintf("m%u", roll(scene.n_machines));
	struct world world = { .n_machines = 0 };
	struct trial trial = {
		.scene = &scene, .world = &world, .service = service, .machine = machine
	};
	_cleanup_free_ char *request = request_of(kind, &trial);
	_cleanup_(plan_freep) struct plan *plan = scene_plan(&scene, &world, request);
	const char *wrong;

	trial.request = request;
	trial.plan = plan;
	if (plan->n_refusals) {
		wrong = may_refuse(kind, &scene) && plan->refusals[0].hint ? NULL : "it is refused";
	} else {
		*changed += plan->changes;
		wrong = check_plan(&trial);
		wrong = wrong ? wrong : kinds[kind].check(&trial);
	}
	if (wrong) {
		_cleanup_free_ char *text = plan_text(plan);

		fprintf(stderr, "seed %llu: %s%s\n%s\n%s\n%s\n%s\n", (unsigned long long)seed,
			scene.machines.text, scene.volumes.text, scene.manifest.text,
			scene.running.text, request, text);
	}
	end_world(&world);
	return wrong;
}

int main(void)
{
	for (enum kind kind = 0; kind < KIND_COUNT; kind++) {
		const char *wrong = NULL;
		size_t changed = 0;

		for (uint64_t seed = 1; !wrong && seed <= SEEDS; seed++)
			wrong = try_seed(kind, seed, &changed);
		is(wrong, NULL, kinds[kind].name);
		ok(changed > SEEDS / 5, "  %zu plans have changes", changed);
	}
	return tap_done();
}
