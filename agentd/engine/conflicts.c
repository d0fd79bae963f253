/* Conflicts (pure): detects whether two services need the same exclusive host port or volume. */
#include "agentd/engine/engine.h"

const struct volume *volume_set_get(const struct volume_set *volumes, const char *name)
{
	for (size_t i = 0; name && i < volumes->count; i++)
		if (streq(volumes->items[i].name, name))
			return &volumes->items[i];
	return NULL;
}

int64_t volume_set_generation(const struct volume_set *volumes, const char *name)
{
	const char *text = pairs_get(volumes->generations, name);
	int64_t generation = 1;

	return text && int_parse(text, 1, INT64_MAX, &generation) < 0 ? 0 : generation;
}

static bool shares_host_port(const struct service *a, const struct service *b)
{
	for (size_t i = 0; i < a->n_publish; i++) {
		const struct host_port x = host_port_of(a, &a->publish[i]);

		for (size_t j = 0; j < b->n_publish; j++) {
			const struct host_port y = host_port_of(b, &b->publish[j]);

			if (host_ports_overlap(&x, &y))
				return true;
		}
	}
	return false;
}

/* Ports of services on the host network are as exclusive as published ports. */
static bool shares_network_port(const struct service *a, const struct service *b)
{
	if (!a->host_network || !b->host_network)
		return false;
	for (size_t i = 0; i < a->n_ports; i++)
		for (size_t j = 0; j < b->n_ports; j++)
			if (a->ports[i].port == b->ports[j].port &&
			    a->ports[i].protocol == b->ports[j].protocol)
				return true;
	return false;
}

bool conflicts_port(const struct service *a, const struct service *b)
{
	return a && b && (shares_host_port(a, b) || shares_network_port(a, b));
}

void conflicts_describe(const char *ns, int64_t epoch, const struct service *service,
			const struct volume_set *volumes, struct writer *ret)
{
	*ret = (struct writer){ .ns = xstrdup(ns), .epoch = epoch };
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];
		const struct volume *volume =
			volumes ? volume_set_get(volumes, mount->volume) : NULL;

		if (!mount->volume || mount->readonly)
			continue;
		strv_push_unique(&ret->volumes, xstrdup(mount->volume));
		if (!volume || volume->mode == VOLUME_EXCLUSIVE)
			strv_push_unique(&ret->exclusive, xstrdup(mount->volume));
	}
}

void conflicts_clear(struct writer *writer)
{
	free(writer->ns);
	strv_free(writer->volumes);
	strv_free(writer->exclusive);
	*writer = (struct writer){ 0 };
}

/* A deploy that changes only the mode keeps the instances, so the older one may have an old mode.
 */
const char *conflicts_volume(const struct writer *a, const struct writer *b)
{
	const struct writer *newer = a->epoch >= b->epoch ? a : b, *older = newer == a ? b : a;

	for (char **name = newer->exclusive; name && *name; name++)
		if (strv_contains(older->volumes, *name) && streq(a->ns, b->ns))
			return *name;
	return NULL;
}

void conflicts_drop_shared(struct service *service, const struct volume_set *volumes)
{
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct volume *volume = volume_set_get(volumes, service->mounts[i].volume);

		if (volume && volume->mode != VOLUME_EXCLUSIVE)
			free(steal(service->mounts[i].volume));
	}
}
