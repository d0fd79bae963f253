/* Succession (pure decision): decides whether a new instance takes over the address of the previous
 * instance of its slot, and the data in the VOLUMEs of its image. */
#include "agentd/instance/succession.h"

#include "lib/model/rules/mounts.h"

static bool is_of_slot(const struct instance *fact, const char *ns, const char *service,
		       int64_t slot)
{
	return fact->slot == slot && streq(fact->service, service) && streq(fact->ns, ns);
}

bool succession_shares_slot(const struct control *a, const struct control *b)
{
	return a != b && is_of_slot(a->fact, b->fact->ns, b->fact->service, b->fact->slot);
}

bool succession_may_take_address(const struct agent_start *order, const struct instance *old)
{
	return old && is_of_slot(old, order->command.ns, order->service->name, order->slot) &&
	       instance_holds_address(old);
}

const struct control *succession_predecessor(const struct map *controls,
					     const struct control *control)
{
	const struct control *found = NULL;

	for (const struct map_item *i = NULL; (i = map_next(controls, i));) {
		const struct control *other = i->value;

		if (other->container && other->want != WANT_REMOVE &&
		    succession_shares_slot(control, other) &&
		    (!found || other->fact->epoch > found->fact->epoch))
			found = other;
	}
	return found;
}

/* Only a leased that sends `unmounted` has a plan that knows of the data. With an older one, the
 * data stays on the machine when the old instance is removed. */
enum bequest succession_bequest(const struct control *control, const struct control *old,
				const struct image_dir *dir)
{
	const struct instance *fact = control->fact;
	const struct service *service = control->order->service;

	if (!is_of_slot(fact, dir->ns, dir->service, dir->slot) || dir->discarded ||
	    service_mounts_path(service, dir->target))
		return BEQUEST_NONE;
	/* The container of a job is created again. */
	if (fact->finished && strv_contains(dir->users, fact->id))
		return BEQUEST_TAKE;
	if (!old)
		return dir->orphaned && image_dir_has_data(dir) ? BEQUEST_TAKE : BEQUEST_NONE;
	if (!strv_contains(dir->users, old->fact->id))
		return BEQUEST_NONE;
	if (old->want == WANT_STOP || old->fact->state == INSTANCE_STOPPED)
		return image_dir_has_data(dir) ? BEQUEST_TAKE : BEQUEST_NONE;
	if (service->update == UPDATE_START_FIRST)
		return BEQUEST_GIVE_UP;
	if (old->fact->state == INSTANCE_FAILED || old->fact->finished)
		return image_dir_has_data(dir) ? BEQUEST_TAKE : BEQUEST_NONE;
	return dir->written && control->order->unmounted ? BEQUEST_REFUSE : BEQUEST_NONE;
}
