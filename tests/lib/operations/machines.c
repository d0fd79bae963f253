/* Answers for the daemons of a machine in the cluster that grants every request. */
#include "tests/lib/operations/cluster.h"

#include "lib/model/rules/move-check.h"

#define COPY_BYTES 1000000
#define FREE_BYTES (1ll << 40)

/* Copies an object into an item of a list. */
static void copy_into(const struct codec_schema *schema, void *item, const void *object)
{
	_cleanup_free_ void *copy = codec_copy(schema, object);

	memcpy(item, copy, schema->size);
}

/* --- instances and images */

static struct instance *find(const struct cluster_machine *machine, const char *id)
{
	for (size_t i = 0; i < machine->state->n_instances; i++)
		if (streq(machine->state->instances[i].id, id))
			return &machine->state->instances[i];
	return NULL;
}

/* `instance` may be NULL. */
static struct agent_instance *describe(const struct instance *instance)
{
	struct agent_instance *answer = codec_new(&agent_instance_schema);

	answer->instance = codec_copy(&instance_schema, instance);
	answer->sequence = 1;
	return answer;
}

static struct agent_listed *list(const struct cluster_machine *machine, const char *ns)
{
	const struct agent_listed *state = machine->state;
	struct agent_listed *listed = codec_new(&agent_listed_schema);

	listed->engine = true;
	for (size_t i = 0; i < state->n_instances; i++)
		if (streq(state->instances[i].ns, ns))
			copy_into(&instance_schema,
				  array_add(listed->instances, listed->n_instances),
				  &state->instances[i]);
	for (size_t i = 0; i < state->n_copies; i++)
		if (streq(state->copies[i].ns, ns))
			copy_into(&volume_copy_schema, array_add(listed->copies, listed->n_copies),
				  &state->copies[i]);
	return listed;
}

static struct agent_locked *lock(const struct cluster_machine *machine,
				 const struct agent_lock *order)
{
	_cleanup_(agent_listed_freep) struct agent_listed *listed =
		list(machine, order->command.ns);
	struct agent_locked *locked = codec_new(&agent_locked_schema);

	locked->instances = steal(listed->instances);
	locked->n_instances = listed->n_instances;
	listed->n_instances = 0;
	return locked;
}

/* Every image is in a registry, so it needs no spare copy. */
static struct agent_prepared *prepare(struct cluster_machine *machine,
				      const struct agent_prepare *order)
{
	struct agent_prepared *prepared = codec_new(&agent_prepared_schema);
	const char *name = order->name ?: order->image;
	struct image_seen *seen = array_add(machine->state->images, machine->state->n_images);

	prepared->state = PREPARED_READY;
	prepared->digest = xstrdup(order->digest) ?: xasprintf("id-%s", order->image);
	prepared->reference = xasprintf("%.*s@%s", (int)strcspn(name, ":"), name, prepared->digest);
	*seen = (struct image_seen){
		.image = xstrdup(name),
		.digest = xstrdup(prepared->digest),
		.reference = xstrdup(prepared->reference),
	};
	prepared->seen = codec_copy(&image_seen_schema, seen);
	return prepared;
}

static struct agent_instance *start(struct cluster_machine *machine,
				    const struct agent_start *order)
{
	struct instance *instance = find(machine, order->instance);

	if (instance)
		return describe(instance);
	instance = array_add(machine->state->instances, machine->state->n_instances);
	*instance = (struct instance){
		.id = xstrdup(order->instance),
		.ns = xstrdup(order->command.ns),
		.service = xstrdup(order->service->name),
		.slot = order->slot,
		.deploy = xstrdup(order->command.deploy),
		.state = INSTANCE_READY,
		.address = xstrdup("10.101.1.2"),
		.digest = xstrdup(order->digest),
		.hostname = xstrdup(order->hostname),
	};
	return describe(instance);
}

static struct agent_instance *change(struct cluster_machine *machine, const struct agent_ref *ref,
				     enum instance_state state)
{
	struct instance *instance = find(machine, ref->instance);

	if (instance)
		instance->state = (int)state;
	return describe(instance);
}

static struct agent_instance *remove_instance(const struct cluster *cluster,
					      struct cluster_machine *machine,
					      const struct agent_ref *ref)
{
	struct instance *instance = find(machine, ref->instance);

	if (instance && ref->retire && cluster->retires) {
		instance->retiring = true;
		return change(machine, ref, INSTANCE_DRAINING);
	}
	if (instance) {
		codec_clear(&instance_schema, instance);
		*instance = machine->state->instances[--machine->state->n_instances];
	}
	return describe(NULL);
}

static struct agent_probed *probe(const struct cluster_machine *machine,
				  const struct agent_probe *asked)
{
	struct agent_probed *probed = codec_new(&agent_probed_schema);

	for (char **id = asked->instances; id && *id; id++) {
		_cleanup_free_ struct agent_instance *one = describe(find(machine, *id));

		*array_add(probed->instances, probed->n_instances) = *one;
	}
	probed->ports = codec_copy(&port_checks_schema, asked->ports);
	for (size_t i = 0; probed->ports && i < probed->ports->count; i++) {
		probed->ports->items[i].open = true;
		probed->ports->items[i].status = 200;
	}
	return probed;
}

static struct agent_ran *run(void)
{
	struct agent_ran *ran = codec_new(&agent_ran_schema);

	ran->state = RAN_DONE;
	return ran;
}

/* --- volumes */

/* A machine has the snapshots that it has kept, and the copies that the head names. */
struct volume_listed *machine_copies(const struct cluster *cluster,
				     const struct cluster_machine *machine, const char *ns)
{
	_cleanup_(agent_listed_freep) struct agent_listed *kept = list(machine, ns);
	struct volume_listed *listed = codec_new(&volume_listed_schema);
	const struct head *head = cluster_head(cluster, ns, NULL);

	listed->copies = steal(kept->copies);
	listed->n_copies = kept->n_copies;
	kept->n_copies = 0;
	for (size_t i = 0; head && i < head->n_volumes; i++)
		if (streq(head->volumes[i].machine, machine->name))
			*array_add(listed->copies, listed->n_copies) = (struct volume_copy){
				.ns = xstrdup(ns),
				.volume = xstrdup(head->volumes[i].name),
				.generation = head->volumes[i].generation,
				.state = COPY_LIVE,
				.driver = head->volumes[i].driver,
				.bytes = COPY_BYTES,
			};
	listed->free_bytes = listed->pool_bytes = FREE_BYTES;
	return listed;
}

static struct volume_step *step_done(void)
{
	struct volume_step *step = codec_new(&volume_step_schema);

	step->state = VOLUME_STEP_DONE;
	step->ticket = codec_new(&ticket_schema);
	step->digest = xstrdup("digest");
	step->contents = xstrdup("contents");
	return step;
}

static struct volume_step *send_pass(struct cluster_passes *passes)
{
	struct volume_step *step = step_done();
	size_t at = MIN2(passes->count, (size_t)CLUSTER_PASSES - 1);

	while (at && !passes->took_ms[at])
		at--;
	passes->count++;
	passes->busy_usec += (uint64_t)passes->took_ms[at] * 1000;
	passes->frozen_usec += (uint64_t)passes->took_ms[at] * 1000;
	step->work_ms = passes->older ? 0 : passes->took_ms[at] - passes->wait_ms;
	return step;
}

static struct volume_step *freeze(struct cluster_passes *passes, const struct volume_order *order)
{
	passes->limit_usec = order->max_pause ?: FREEZE_USEC;
	passes->frozen_usec = 0;
	return step_done();
}

/* Fails if the freeze has lapsed. */
static struct volume_step *confirm(const struct cluster_passes *passes)
{
	struct volume_step *step = step_done();

	if (passes->limit_usec && passes->frozen_usec >= passes->limit_usec) {
		step->state = VOLUME_STEP_FAILED;
		step->reason = xstrdup("the freeze has lapsed");
	}
	return step;
}

static struct volume_step *keep(const struct cluster *cluster, struct cluster_machine *machine,
				const struct volume_order *order)
{
	struct volume_step *step = step_done();
	struct volume_copy *copy = NULL;

	if (cluster->refuses_snapshot) {
		step->state = VOLUME_STEP_FAILED;
		return step;
	}
	copy = array_add(machine->state->copies, machine->state->n_copies);
	*copy = (struct volume_copy){
		.ns = xstrdup(order->command.ns),
		.volume = xstrdup(order->volume),
		.generation = order->generation,
		.state = COPY_KEPT,
		.capture = codec_copy(&capture_schema, order->capture),
		.driver = order->driver ?: VOLUME_DIR,
		.bytes = COPY_BYTES,
	};
	copy->capture->epoch = order->command.epoch;
	/* The volumes keep no marks, so a standby with one would seem newer than its volume. */
	free(steal(copy->capture->mark));
	return step;
}

/* --- meshd, routed and dnsd */

static struct peer_list *peers(const struct cluster *cluster, const struct cluster_machine *machine)
{
	struct peer_list *answer = codec_new(&peer_list_schema);

	for (const struct cluster_machine *other = cluster->machines;
	     other < cluster->machines + CLUSTER_MACHINES; other++)
		if (other != machine)
			*array_add(answer->peers, answer->n_peers) = (struct peer_view){
				.machine = xstrdup(other->name),
				.reachable = !other->lost,
				.silent_usec = other->lost ? 2 * OMIT_USEC : 0,
			};
	return answer;
}

static struct applied *applied(void)
{
	struct applied *answer = codec_new(&applied_schema);

	answer->applied = (struct watermark){ 1, INT64_MAX, INT64_MAX };
	return answer;
}

void *machine_answer(struct cluster *cluster, struct cluster_machine *machine,
		     enum subject_id subject, const void *request, struct failure *failure)
{
	if (machine->lost) {
		failure_set(failure, FAILURE_UNREACHABLE, NULL, "machine %s is off", machine->name);
		return NULL;
	}
	switch (subject) {
	case SUBJECT_AGENT_FENCE:
	case SUBJECT_AGENT_LIST:
		return list(machine, ((const struct agent_command *)request)->ns);
	case SUBJECT_AGENT_LOCK:
		return lock(machine, request);
	case SUBJECT_AGENT_PREPARE:
		return prepare(machine, request);
	case SUBJECT_AGENT_RUN:
		return run();
	case SUBJECT_AGENT_START:
		return start(machine, request);
	case SUBJECT_AGENT_PROBE:
		return probe(machine, request);
	case SUBJECT_AGENT_DRAIN:
		return change(machine, request, INSTANCE_DRAINING);
	case SUBJECT_AGENT_STOP:
		return change(machine, request, INSTANCE_STOPPED);
	case SUBJECT_AGENT_RESUME:
		return change(machine, request, INSTANCE_READY);
	case SUBJECT_AGENT_REMOVE:
		return remove_instance(cluster, machine, request);
	case SUBJECT_COPY_LIST:
		return machine_copies(cluster, machine, ((const struct volume_list *)request)->ns);
	case SUBJECT_COPY_SEND:
		return send_pass(&cluster->passes);
	case SUBJECT_COPY_FREEZE:
		return freeze(&cluster->passes, request);
	case SUBJECT_COPY_CONFIRM:
		return confirm(&cluster->passes);
	case SUBJECT_COPY_KEEP:
		return keep(cluster, machine, request);
	case SUBJECT_PEERS:
		return peers(cluster, machine);
	case SUBJECT_ROUTED_APPLIED:
	case SUBJECT_DNSD_APPLIED:
		return applied();
	default:
		return subjects[subject].reply == &volume_step_schema
			       ? step_done()
			       : codec_new(subjects[subject].reply);
	}
}
