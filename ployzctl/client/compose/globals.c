/* Decides whether a volume that a global service mounts is one volume, or one for each machine.
 *
 * With one for each machine, a service that moves finds other data. That suits only a global
 * service, so a volume with the data of another service stays on one machine. */
#include "ployzctl/client/compose/compose.h"

#include "ployzctl/client/compose/remark.h"

static bool is_global(const struct node *service)
{
	return streq(compose_text(service, "replicas"), "global");
}

/* Returns the service's mount of the volume, a writable one if it has any, or NULL. */
static const struct node *mount_of(const struct node *service, const char *volume)
{
	const struct node *found = NULL;

	NODE_EACH (mount, node_get(service, "mounts"))
		if (streq(compose_text(mount, "volume"), volume) &&
		    (!found || !compose_is(mount, "readonly")))
			found = mount;
	return found;
}

/* A service that mounts a volume; a writer if there is any. */
struct user {
	const struct node *service, *mount;
	bool writes;
};

static struct user find_user(const struct compose *c, const char *volume, bool global)
{
	struct user user = { NULL, NULL, false };

	NODE_EACH (service, node_get(c->manifest, "services")) {
		const struct node *mount = mount_of(service, volume);

		if (mount && is_global(service) == global && !user.writes)
			user = (struct user){ service, mount, !compose_is(mount, "readonly") };
	}
	return user;
}

/* Keeps each other service of the volume on the machine whose copy it has used, unless its own
 * `placement` excludes that machine. */
static void pin_services(struct compose *c, const struct head *head, const char *volume)
{
	NODE_EACH (service, node_get(c->manifest, "services")) {
		const struct node *mount = is_global(service) ? NULL : mount_of(service, volume);
		const struct head_service *committed = head_service(head, service->key);
		const char *key = node_get(service, "place") ? "place" : "placement";
		struct node *placement = node_get(service, key);
		const struct node *allowed = node_get(placement, "machines");

		if (!mount || !committed || committed->n_slots != 1 ||
		    (placement && placement->type != NODE_MAP && !node_is_null(placement)) ||
		    (allowed && !compose_has(allowed, committed->slots->machine)))
			continue;
		placement = node_make(service, key, NODE_MAP);
		node_set(placement, "machines", node_new(mount, NODE_LIST));
		compose_list(placement, "machines", mount, committed->slots->machine);
		compose_note(c, mount,
			     "service %s stays on machine %s, whose volume %s it has used",
			     service->key, committed->slots->machine, volume);
	}
}

/* A volume that is on one machine may have the data of a service that the project omits for now. */
static void settle_own_volume(struct compose *c, struct node *volume, const struct user *global,
			      const struct head_volume *record)
{
	if (!record || record->mode == VOLUME_SHARED) {
		compose_put(volume, "mode", volume, "shared");
		remark_add(c, global->mount, REMARK_NOTE, "each machine has its own volume %s",
			   volume->key);
		return;
	}
	if (global->writes)
		compose_put(volume, "mode", volume, "colocated");
	compose_warn(c, global->mount,
		     "global service %s runs only on machine %s, which has the data of volume %s; "
		     "for a separate volume on each machine, write `" COMPOSE_OWN
		     ": {mode: shared}` under the volume",
		     global->service->key, record->machine, volume->key);
}

static void settle_volume(struct compose *c, struct node *volume)
{
	const struct user global = find_user(c, volume->key, true),
			  other = find_user(c, volume->key, false);
	const struct node *top =
		node_get(compose_at(c->project, COMPOSE_OWN "/volumes"), volume->key);
	const char *mode = compose_text(top, "mode") ?: compose_text(volume, "mode");
	const struct head *head = NULL;
	const struct head_volume *record = NULL;

	if (!global.service || streq(mode, "shared"))
		return;
	head = c->get_head ? c->get_head(c->userdata) : NULL;
	record = head ? head_volume(head, volume->key, NULL) : NULL;
	if (!other.service || (global.writes && !other.writes)) {
		if (!mode)
			settle_own_volume(c, volume, &global, record);
		return;
	}
	if (record && record->mode == VOLUME_SHARED)
		pin_services(c, head, volume->key);
	if (mode)
		return;
	/* Each machine's volume may have data, so only the operator can make them one. */
	if (record && record->mode == VOLUME_SHARED) {
		compose_put(volume, "mode", volume, "shared");
		compose_warn(c, global.mount,
			     "each machine already has its own volume %s, so service %s would find "
			     "other data on another machine; under the volume, write `" COMPOSE_OWN
			     ": {mode: colocated}` to use only one, or `" COMPOSE_OWN
			     ": {mode: shared}` to accept that",
			     volume->key, other.service->key);
		return;
	}
	if (global.writes)
		compose_put(volume, "mode", volume, "colocated");
	compose_warn(
		c, global.mount,
		"global service %s runs only on the machine of volume %s, which has the data of "
		"service %s; for a separate volume on each machine, write `" COMPOSE_OWN
		": {mode: shared}` under the volume",
		global.service->key, volume->key, other.service->key);
}

void globals_translate(struct compose *c)
{
	NODE_EACH (volume, node_get(c->manifest, "volumes"))
		if (volume->type == NODE_MAP && !compose_is_full(c, volume))
			settle_volume(c, volume);
}
