/* Archives: gives the operator's connection to the helper, for an export or an import. A snapshot
 * that was taken for an export is removed when nobody reads it. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

/* How long an export is known without a request, and its snapshot waits for one. */
#define IDLE_USEC (60 * 1000000ull)

struct outflow {
	struct archives *archives;
	struct volume_archive *request;
	char *name; /* of the engine volume */
	char *path; /* NULL: not known yet */
	struct volume_step step;
	bool connected;
	struct inventory *inventory;
	struct job *job;
	struct timer *idle;
	struct authority *authority; /* of the request that has got the ticket */
};
struct archives {
	struct agentd *agentd;
	struct map outflows; /* id → struct outflow */
	struct timer *sweep;
};

static void answer_ticket(struct agentd *agentd, struct bus_call *call, ticket_fn fn,
			  void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ticket ticket;

	tickets_revoke(agentd->tickets, userdata);
	if (tickets_issue(agentd->tickets, fn, userdata, &ticket, &failure) < 0) {
		bus_call_fail(call, &failure);
		return;
	}
	bus_call_ok(call,
		    &(const struct volume_step){ .state = VOLUME_STEP_RUNNING, .ticket = &ticket });
	codec_clear(&ticket_schema, &ticket);
}

/* --- export */

static void outflow_free(void *p)
{
	struct outflow *outflow = p;

	tickets_revoke(outflow->archives->agentd->tickets, outflow);
	inventory_cancel(outflow->inventory);
	job_cancel(outflow->job);
	timer_free(outflow->idle);
	authority_free(outflow->authority);
	codec_clear(&volume_step_schema, &outflow->step);
	volume_archive_free(outflow->request);
	free(outflow->name);
	free(outflow->path);
	free(outflow);
}

static void on_idle(void *userdata)
{
	struct outflow *outflow = userdata;

	if (!outflow->job)
		outflow_free(map_remove(&outflow->archives->outflows, outflow->request->id));
}

static void on_step(const struct volume_step *step, void *userdata)
{
	struct outflow *outflow = userdata;
	const struct volume_archive *request = outflow->request;

	codec_clear(&volume_step_schema, &outflow->step);
	codec_copy_into(&volume_step_schema, &outflow->step, step);
	if (step->state == VOLUME_STEP_RUNNING)
		return;
	outflow->job = NULL;
	timer_arm(outflow->idle, IDLE_USEC);
	if (step->state == VOLUME_STEP_FAILED) {
		free(outflow->step.reason);
		outflow->step.reason = steps_reason(outflow->archives->agentd, "export",
						    request->ns, request->volume, step->reason);
	}
}

static void fail(struct outflow *outflow, const char *reason)
{
	on_step(&(const struct volume_step){ .state = VOLUME_STEP_FAILED,
					     .reason = (char *)reason,
					     .hint = (char *)NEXT_REPEAT },
		outflow);
}

static void on_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct outflow *outflow = userdata;
	const struct engine_volume *volume = volumes ? map_get(volumes, outflow->name) : NULL;

	outflow->inventory = NULL;
	if (volume && volume->path)
		outflow->path = xstrdup(volume->path);
	else
		fail(outflow, error    ? error
			      : volume ? volume->error
				       : "the engine does not have it");
}

static void on_reader(int fd, void *userdata)
{
	struct outflow *outflow = userdata;
	const struct volume_job job = { .kind = JOB_EXPORT, .path = outflow->path };

	outflow->connected = true;
	outflow->job = job_start(outflow->archives->agentd, &job, fd, on_step, outflow);
}

static void on_revoked(_unused_ const struct failure *failure, void *userdata)
{
	const struct outflow *outflow = userdata;

	outflow_free(map_remove(&outflow->archives->outflows, outflow->request->id));
}

static void invite_reader(struct outflow *outflow, struct bus_call *call)
{
	struct agentd *agentd = outflow->archives->agentd;

	authority_free(outflow->authority);
	outflow->authority = authority_new(agentd->daemon, call, on_revoked, outflow);
	answer_ticket(agentd, call, on_reader, outflow);
}

static struct outflow *outflow_new(struct archives *archives, const struct volume_archive *request)
{
	struct agentd *agentd = archives->agentd;
	const struct volume_copy *copy =
		copies_get(agentd->copies, request->ns, request->volume, request->generation);
	struct outflow *outflow = xcalloc(1, sizeof(*outflow)), *reservation = NULL;

	outflow->archives = archives;
	outflow->request = codec_copy(&volume_archive_schema, request);
	outflow->name = container_volume(agentd->migrated, request->ns, request->volume,
					 request->generation);
	outflow->idle = timer_new(agentd->daemon->loop, on_idle, outflow);
	reservation = map_remove(&archives->outflows, outflow->name);
	if (reservation)
		outflow_free(reservation);
	map_put(&archives->outflows, request->id, outflow);
	if (!copy || copy->state != COPY_KEPT)
		fail(outflow, "the machine has no such snapshot");
	else
		outflow->inventory = inventory_ask(agentd, on_listed, outflow);
	return outflow;
}

void archives_export(struct bus_call *call, void *object, void *userdata)
{
	const struct volume_archive *request = object;
	struct agentd *agentd = userdata;
	struct outflow *outflow = map_get(&agentd->transfers.archives->outflows, request->id);

	if (!outflow)
		outflow = outflow_new(agentd->transfers.archives, request);
	timer_arm(outflow->idle, IDLE_USEC);
	/* The operator's scope was checked for the namespace of this request. */
	if (!streq(outflow->request->ns, request->ns))
		bus_call_failf(call, FAILURE_INVALID, NEXT_REPEAT,
			       "cannot export volume %s/%s: another export has its id", request->ns,
			       request->volume);
	else if (outflow->path && !outflow->connected)
		invite_reader(outflow, call);
	else
		bus_call_ok(call, &outflow->step);
}

/* A reservation is an export whose id is the engine's name of the copy, which no request can have.
 */
void archives_reserve(struct archives *archives, const struct volume_order *order)
{
	_cleanup_free_ char *name = container_volume(archives->agentd->migrated, order->command.ns,
						     order->volume, order->generation);
	const struct volume_archive request = { order->command.ns, order->volume, order->generation,
						name };

	timer_arm(outflow_new(archives, &request)->idle, IDLE_USEC);
}

bool archives_read(const struct archives *archives, const char *name)
{
	for (struct map_item *i = NULL; (i = map_next(&archives->outflows, i));) {
		const struct outflow *outflow = i->value;

		if (streq(outflow->name, name) && outflow->step.state == VOLUME_STEP_RUNNING)
			return true;
	}
	return false;
}

static void on_sweep(void *userdata)
{
	struct archives *archives = userdata;
	struct agentd *agentd = archives->agentd;
	const struct map_item *cursor = NULL;

	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));) {
		const struct volume_copy *copy = &record->copy;
		_cleanup_free_ char *name = container_volume(agentd->migrated, copy->ns,
							     copy->volume, copy->generation);

		if (copy->state != COPY_KEPT || copy->capture->kind != CAPTURE_EXPORT)
			continue;
		archives_expect(archives);
		if (!archives_read(archives, name))
			removals_discard(copy, agentd);
	}
}

void archives_expect(struct archives *archives)
{
	timer_arm(archives->sweep, IDLE_USEC);
}

/* --- import */

void archives_import(struct bus_call *call, void *object, void *userdata)
{
	const struct volume_archive *request = object;
	struct agentd *agentd = userdata;

	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.map, i));) {
		struct transfer *transfer = i->value;
		const struct volume_order *order = transfer->order;

		if (transfer->input && streq(order->command.ns, request->ns) &&
		    streq(order->command.deploy, request->id)) {
			authority_free(transfer->authority);
			transfer->authority =
				authority_new(agentd->daemon, call, adoption_revoke, transfer);
			answer_ticket(agentd, call, adoption_admit, transfer);
			return;
		}
	}
	bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_RUNNING });
}

struct archives *archives_new(struct agentd *agentd)
{
	struct archives *archives = xcalloc(1, sizeof(*archives));

	archives->agentd = agentd;
	archives->sweep = timer_new(agentd->daemon->loop, on_sweep, archives);
	archives_expect(archives);
	return archives;
}

void archives_free(struct archives *archives)
{
	if (!archives)
		return;
	map_clear(&archives->outflows, outflow_free);
	timer_free(archives->sweep);
	free(archives);
}
