/* Creates a rollout, and frees it with all the objects that its phases have created. */
#include "leased/phases/phases.h"

#include <stdlib.h>

static struct deploy *record_new(const struct rollout *r)
{
	const struct deploy_request *request = r->request;
	struct deploy *record = codec_new(&deploy_schema);

	record->deploy = xstrdup(request->deploy);
	record->ns = xstrdup(r->ns);
	record->verb = xstrdup(request->verb);
	record->refresh = request->capture && request->capture->kind == CAPTURE_STANDBY;
	record->operator_ = xstrdup(request->operator_);
	record->from = xstrdup(request->from);
	record->why = xstrdup(request->why);
	record->machine = xstrdup(r->self);
	record->at = r->ops->now_text((struct rollout *)r);
	return record;
}

struct rollout *rollout_new(const struct rollout_ops *ops, void *userdata, const char *self,
			    const struct deploy_request *request)
{
	struct rollout *r = xcalloc(1, sizeof(*r));

	r->table = phases;
	r->ops = ops;
	r->userdata = userdata;
	r->self = self;
	r->request = codec_copy(&deploy_request_schema, request);
	r->ns = request_namespace(r->request);
	if (r->request->manifest)
		r->manifest = codec_copy(&manifest_schema, r->request->manifest);
	for (size_t i = 0; r->manifest && i < request->digests.count; i++)
		pairs_add(&r->pinned, request->digests.items[i].key,
			  request->digests.items[i].value);
	r->read.rollout = r->write.rollout = r;
	r->lease.state = HELD_TAKING;
	r->record = record_new(r);
	return r;
}

static void participant_free(struct participant *p)
{
	rpc_clear(&p->list);
	rpc_clear(&p->rpc);
	rpc_clear(&p->renewal);
	free(p->machine);
	free(p);
}

void rollout_free(struct rollout *r)
{
	if (!r)
		return;
	confirmation_free(r->confirmation);
	strv_free(r->omitted);
	free(r->adopted_contents);
	removal_free(r->removal);
	claiming_free(r->claiming);
	failover_clear(r);
	rpc_clear(&r->planning);
	read_clear(&r->read);
	write_clear(&r->write);
	planning_clear(r);
	for (size_t i = 0; i < r->n_participants; i++)
		participant_free(r->participants[i]);
	free(r->participants);
	ahead_free(steal(r->ahead));
	for (size_t i = 0; i < r->n_leftovers; i++) {
		free(r->leftovers[i].machine);
		free(r->leftovers[i].instance);
		free(r->leftovers[i].service);
		strv_free(r->leftovers[i].writes);
	}
	free(r->leftovers);
	plan_free(r->plan);
	head_free(r->head);
	head_free(r->base);
	head_free(r->origin);
	pairs_free(&r->hostnames);
	head_free(r->pending_head);
	open_deploy_free(r->orphan);
	deploy_free(r->previous);
	deploy_free(r->record);
	manifest_free(r->manifest);
	secrets_clear(r);
	pairs_free(&r->pinned);
	pairs_free(&r->swept);
	free(r->release_hash);
	free(r->split_hash);
	free(r->release_branch);
	strv_free(r->unserved);
	strv_free(r->uncommitted);
	strv_free(r->maybe_committed);
	failure_clear(&r->failure);
	failure_clear(&r->lease.failure);
	free(r->cancelled);
	free(r->outcome);
	free(r->taken);
	deploy_request_free(r->request);
	operator_record_free(r->signer);
	free(r);
}
