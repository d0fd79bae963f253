/* Remover: permits a request to remove a copy only if the namespace's head, read from the leader
 * after the request arrived, has no use for that copy. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

struct remover {
	LIST_ENTRY(remover) entry;
	struct agentd *agentd;
	struct bus_call *call;
	struct bus_request *request;
};

/* Whether a row of the head names the copy. An uncommitted row may reuse the name of a replaced
 * copy, which cannot be mounted and must be removed first. */
static bool is_named(const struct agentd *agentd, const struct head *head,
		     const struct volume_remove *copy, const struct volume_copy *record)
{
	size_t count = head->n_volumes;

	if (!record || record->state != COPY_REPLACED)
		count += head->n_uncommitted;
	for (size_t i = 0; i < count; i++) {
		const struct head_volume *row = head_volume_at(head, i);

		if (streq(row->name, copy->volume) &&
		    MAX2(row->generation, 1) == copy->generation &&
		    streq(row->machine, agentd->config->daemon.machine))
			return true;
	}
	return false;
}

/* Returns the open deploy that uses the copy, or NULL. */
static const char *user_of(const struct agentd *agentd, const struct head *head,
			   const struct volume_remove *copy, const struct volume_copy *record)
{
	_cleanup_free_ char *name =
		container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation);
	const char *open = head->open ? head->open->deploy : NULL;

	if ((record && record->state != COPY_REPLACED && streq(record->deploy, open)) ||
	    (open && streq(transfers_user(&agentd->transfers, name), open)))
		return open;
	return NULL;
}

/* `head` is NULL if the namespace has none. */
static void decide(struct agentd *agentd, struct bus_call *call, const struct head *head)
{
	const struct volume_remove *copy = bus_call_request(call);
	const struct volume_order order = { .command.ns = copy->ns, .volume = copy->volume };
	const struct volume_copy *record =
		copies_get(agentd->copies, copy->ns, copy->volume, copy->generation);
	const char *deploy = head ? user_of(agentd, head, copy, record) : NULL;
	_cleanup_free_ char *hint = NULL, *name = container_volume(agentd->migrated, copy->ns,
								   copy->volume, copy->generation);
	int r;

	if (copy->guard) {
		r = marks_remove(agentd, MARK_GUARDED, name);
		if (r < 0)
			steps_refuse(agentd, call, "release", &order, failure_write_hint(r),
				     strerror(-r));
		else
			bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_DONE });
	} else if (archives_read(agentd->transfers.archives, name)) {
		steps_refuse(agentd, call, "remove", &order, "wait for the end of the export",
			     "this snapshot is being exported");
	} else if (head && is_named(agentd, head, copy, record)) {
		hint = xasprintf("to delete the volume, run `ployzctl volume rm %s/%s`", copy->ns,
				 copy->volume);
		steps_refuse(agentd, call, "remove", &order, hint, "this is its current copy");
	} else if (deploy) {
		hint = xasprintf("run `ployzctl deploy attach %s` to wait for its end", deploy);
		steps_refuse(agentd, call, "remove", &order, hint, "a deploy is using this copy");
	} else {
		removals_start(agentd, copy, NULL, call, false);
	}
}

static void on_head(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	_cleanup_free_ struct remover *remover = userdata;
	const struct volume_remove *copy = bus_call_request(remover->call);
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(head_freep) struct head *head = NULL;

	LIST_REMOVE(remover, entry);
	if (!failure && entry &&
	    codec_parse(&head_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&head,
			&why) < 0)
		failure = &why;
	if (failure)
		bus_call_failf(remover->call, (enum failure_code)failure->code, NEXT_STATUS,
			       "cannot remove volume %s/%s: cannot read the namespace's head: %s",
			       copy->ns, copy->volume, failure->message);
	else
		decide(remover->agentd, remover->call, head);
}

void remover_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_remove *copy = request;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, copy->ns, NULL);
	struct remover *remover = xcalloc(1, sizeof(*remover));

	remover->agentd = userdata;
	remover->call = call;
	LIST_INSERT_HEAD(&remover->agentd->transfers.removers, remover, entry);
	stream_last(remover->agentd->daemon->bus, STORE_DOMAIN, STREAM_INTENT, subject,
		    REMOVAL_HEAD_USEC, on_head, remover, &remover->request);
}

void remover_clear(struct transfers *transfers)
{
	struct remover *remover = LIST_FIRST(&transfers->removers), *next;

	for (; remover; remover = next) {
		next = LIST_NEXT(remover, entry);
		bus_request_cancel(remover->request);
		bus_call_drop(remover->call);
		free(remover);
	}
	LIST_INIT(&transfers->removers);
}
