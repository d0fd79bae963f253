/* Computes the digest of a plan (pure). ployzctl and leased may be of different versions, so the
 * text that is hashed must not change. */
#include "lib/model/namespace/approval.h"

#include "lib/base/str.h"

static json_t *slot_row(const struct plan_slot *slot)
{
	return json_pack("[s, s, I, s, s?, s?, s?, s?, i, o]", "slot", slot->service,
			 (json_int_t)slot->slot, slot_action_names[slot->action], slot->machine,
			 slot->from, slot->action == SLOT_KEEP ? slot->instance : slot->old,
			 slot->digest, slot->update, json_strv(slot->new_paths));
}

static json_t *volume_row(const struct plan_volume *volume)
{
	return json_pack("[s, s, s?, s?, I, i, b, b]", "volume", volume->name, volume->machine,
			 volume->from, (json_int_t)volume->generation, volume->driver, volume->new_,
			 volume->snapshot);
}

/* A service has one row for each architecture of its sources, so the rows may repeat. */
static json_t *images(const struct plan *plan)
{
	json_t *digests = json_object();

	for (size_t i = 0; i < plan->n_images; i++)
		if (!json_object_get(digests, plan->images[i].service))
			json_object_set_new(digests, plan->images[i].service,
					    json_utf8(plan->images[i].digest));
	return digests;
}

char *approval_digest(const struct plan *plan)
{
	_cleanup_json_ json_t *rows = json_pack(
		"[s, I, s?, o, o, o]", plan->ns, (json_int_t)plan->sequence, plan->hash,
		images(plan), json_strv(plan->followers), json_strv(plan->unready_followers));
	_cleanup_free_ char *text = NULL, *hash = NULL;

	for (size_t i = 0; i < plan->n_slots; i++)
		json_array_append_new(rows, slot_row(&plan->slots[i]));
	for (size_t i = 0; i < plan->n_volumes; i++)
		json_array_append_new(rows, volume_row(&plan->volumes[i]));
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan->volumes[i].source)
			json_array_append_new(rows, json_pack("[s, s, s]", "source",
							      plan->volumes[i].name,
							      plan->volumes[i].source));
	for (size_t i = 0; i < plan->n_routes; i++)
		json_array_append_new(rows, json_pack("[s, s, s?, s]", "route", plan->routes[i].key,
						      plan->routes[i].service,
						      route_action_names[plan->routes[i].action]));
	text = json_sorted(rows);
	hash = hash_hex(text, strlen(text));
	return xstrndup(hash, APPROVAL_LENGTH);
}

int approval_check(const struct plan *plan, const char *approved, struct failure *failure)
{
	_cleanup_free_ char *digest = approved ? approval_digest(plan) : NULL;

	if (streq(digest, approved))
		return 0;
	return failure_set(
		failure, FAILURE_STALE, "run `ployzctl plan` again, and have the new plan approved",
		"cannot execute the approved plan: the manifest, an image, the choice of machines "
		"or the state of namespace %s differs from that of the plan",
		plan->ns);
}
