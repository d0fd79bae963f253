/* Finds the instance that NS/SERVICE[/SLOT] means, and opens a stream to its agentd. */
#include "ployzctl/client/attach/attach.h"
#include "ployzctl/core/dial.h"

void replica_clear(struct replica *replica)
{
	target_clear(&replica->target);
	head_free(replica->head);
}

/* Without the store, the local mirror still names the instances of this machine. */
static int read_head(struct ployzctl *ctl, struct replica *replica, struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, replica->target.ns, NULL);
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	struct head *head = NULL;
	int r = await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, &head, failure);

	if (r < 0 && (replica->head || !failure_is_transient(failure)))
		return r;
	if (r < 0) {
		const struct snapshot_head *at;

		failure_clear(failure);
		r = snapshot_read(ctl, &snapshot, failure);
		if (r < 0)
			return r;
		if (strv_contains(snapshot->undecodable, replica->target.ns))
			return namespace_undecodable(replica->target.ns, failure);
		at = snapshot_head(snapshot, replica->target.ns);
		head = at ? codec_copy(&head_schema, at->head) : NULL;
	}
	if (!head) {
		namespace_unknown(replica->target.ns, failure);
		return -ENOENT;
	}
	head_free(replica->head);
	replica->head = head;
	return 0;
}

static int check_slots(const struct replica *replica, struct failure *failure)
{
	const struct head_service *service = head_service(replica->head, replica->target.name);
	_cleanup_free_ char *hint = NULL;

	if (!service || service->n_slots)
		return target_check(&replica->target, replica->head, failure);
	hint = xasprintf("run `ployzctl scale %s/%s=1`", replica->target.ns, service->name);
	return failure_set(failure, FAILURE_NOT_FOUND, hint,
			   "cannot find an instance of service %s/%s: it has no replicas",
			   replica->target.ns, service->name);
}

int replica_read(struct ployzctl *ctl, struct replica *replica, struct failure *failure)
{
	return read_head(ctl, replica, failure) ?: check_slots(replica, failure);
}

int replica_open_on(struct ployzctl *ctl, const char *machine, enum subject_id subject,
		    const void *request, bool *ret_directory, struct failure *failure)
{
	_cleanup_(attached_freep) struct attached *attached = NULL;
	int r = await_machine(ctl, subject, machine, request,
			      ret_directory ? CHANGE_USEC : REQUEST_USEC, &attached, failure);

	if (r < 0)
		return r;
	if (ret_directory)
		*ret_directory = attached->directory;
	return dial_ticket(ctl, attached->ticket, failure);
}

/* Nothing runs before the stream is open, so another slot may be tried after a timeout too. */
int replica_open(struct ployzctl *ctl, struct replica *replica, enum subject_id subject,
		 struct attach_target *target, bool *ret_directory, struct failure *failure)
{
	const struct head_service *service;
	int r = replica->head ? check_slots(replica, failure) : replica_read(ctl, replica, failure);

	if (r < 0)
		return r;
	service = head_service(replica->head, replica->target.name);
	for (size_t i = 0; i < service->n_slots; i++) {
		const size_t index = (replica->chosen + i) % service->n_slots;
		const struct slot *slot = &service->slots[index];

		if (!target_selects(&replica->target, service->name, slot->slot, slot->instance))
			continue;
		*target = (struct attach_target){ .ns = replica->target.ns,
						  .instance = slot->instance };
		failure_clear(failure);
		r = replica_open_on(ctl, slot->machine, subject, target, ret_directory, failure);
		if (r >= 0)
			replica->chosen = index;
		if (!failure_is_no_answer(failure) && failure->code != FAILURE_NOT_READY)
			break;
	}
	return r;
}

int scale_check(const struct service *service, const char *word)
{
	_cleanup_free_ char *pause =
		xasprintf("to stop its runs, run `ployzctl schedule pause %.*s`",
			  (int)strcspn(word, "="), word);

	if (service->schedule)
		return session_refuse(FAILURE_REFUSED, pause,
				      "cannot scale %s: the service is a job", word);
	if (service->replicas == REPLICAS_GLOBAL)
		return session_refuse(FAILURE_REFUSED,
				      "deploy a manifest with a number of `replicas`",
				      "cannot scale %s: the service is global", word);
	return 0;
}
