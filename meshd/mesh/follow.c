/* Reads the members, machine facts, subnet claims, regions and operators from the store. */
#include "lib/model/rules/domain.h"
#include "meshd/mesh/mesh.h"
#include "meshd/meshd.h"

static void *decode(const struct codec_schema *schema, const char *subject, const char *data,
		    size_t size)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;

	if (codec_parse(schema, data, size, CODEC_LENIENT, &object, &failure) < 0)
		log_warning("cannot decode the last entry on %s: %s; keeping the previous one",
			    subject, failure.message);
	return object;
}

/* The id is taken from the subject, not from the entry. */
static void take_member(struct mesh *mesh, const char *machine, struct member *member)
{
	free(member->id);
	member->id = xstrdup(machine);
	member_free(map_put(&mesh->members, machine, member));
	revoked_learn(mesh->meshd->revoked, member);
}

static void take_facts(struct mesh *mesh, const char *machine, struct machine_facts *facts)
{
	_cleanup_(machine_facts_freep) struct machine_facts *before =
		map_put(&mesh->facts, machine, facts);

	if (before && before->stopping != facts->stopping)
		timer_arm_within(mesh->announce, 0);
}

static void take_region(struct mesh *mesh, const char *name, struct region *region)
{
	if (domain_is_closed(region))
		map_put(&mesh->closed, name, mesh);
	else
		map_remove(&mesh->closed, name);
	region_free(region);
}

static void on_entry(const char *subject, _unused_ uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct mesh *mesh = userdata;
	_cleanup_free_ char *machine = NULL;
	void *object;

	logins_take(mesh->meshd->logins, subject, data, size);
	if (subject_match(SUBJECT_MEMBER, subject, &machine, NULL)) {
		object = data ? decode(&member_schema, subject, data, size) : NULL;
		if (object)
			take_member(mesh, machine, object);
		else if (!data)
			member_free(map_remove(&mesh->members, machine));
	} else if (subject_match(SUBJECT_MACHINE_FACTS, subject, &machine, NULL)) {
		object = data ? decode(&machine_facts_schema, subject, data, size) : NULL;
		if (object)
			take_facts(mesh, machine, object);
		else if (!data)
			machine_facts_free(map_remove(&mesh->facts, machine));
	} else if (subject_match(SUBJECT_SUBNET, subject, &machine, NULL)) {
		object = data ? decode(&machine_claim_schema, subject, data, size) : NULL;
		if (object)
			free(map_put(&mesh->claims, machine,
				     steal(((struct machine_claim *)object)->machine)));
		machine_claim_free(object);
	} else if (subject_match(SUBJECT_REGION, subject, &machine, NULL)) {
		object = data ? decode(&region_schema, subject, data, size) : NULL;
		if (object || !data)
			take_region(mesh, machine, object);
	} else if (subject_match(SUBJECT_OPERATOR, subject, &machine, NULL)) {
		object = data ? decode(&operator_record_schema, subject, data, size) : NULL;
		operator_record_free(object ? map_put(&mesh->operators, machine, object)
					    : map_remove(&mesh->operators, machine));
		if (object && streq(machine, mesh->meshd->machine))
			operators_save(mesh->meshd, object);
	}
}

/* Check the store before applying the change: if the store has lost entries, the tunnels to the
 * machines that still have those entries must stay up. */
static void on_settled(const struct watermark *applied, void *userdata)
{
	struct mesh *mesh = userdata;
	const struct member *self = map_get(&mesh->members, mesh->meshd->machine);
	uint64_t now = boot_now_usec();

	/* Act on the removal now: this machine is about to be disconnected by its peers and may be
	 * unable to read its record later. */
	if (self && self->life_cycle == MACHINE_REMOVED)
		records_removed(mesh->meshd, self);
	logins_settled(mesh->meshd->logins, applied);
	mesh->changed = true;
	timer_arm_within(mesh->judge, MAX2(mesh->judge_after, now) - now);
}

void mesh_follow(struct mesh *mesh)
{
	static const struct projection_ops ops = { .entry = on_entry, .settled = on_settled };
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *machines = subject_filter(SUBJECT_MACHINE_FACTS);
	_cleanup_free_ char *subnets = subject_filter(SUBJECT_SUBNET);
	_cleanup_free_ char *operators = subject_filter(SUBJECT_OPERATOR);
	_cleanup_free_ char *password = subject_filter(SUBJECT_PASSWORD);
	_cleanup_free_ char *regions = subject_filter(SUBJECT_REGION);
	const char *const intent[] = { members, regions, subnets, operators, password, NULL };
	const char *const facts[] = { machines, NULL };
	const struct projection_options options = {
		.machine = mesh->meshd->machine,
		.intent = intent,
		.facts = facts,
	};

	mesh->projection = projection_new(mesh->meshd->bus, &options, &ops, mesh);
}
