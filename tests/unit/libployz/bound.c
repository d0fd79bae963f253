/* Tests what binds a service to its machine, and when the key `movable` lifts that. */
#include "lib/model/rules/bound.h"

#include "tests/lib/parsed.h"

#define PORTS ", 'ports': {'p': {'port': 53, 'protocol': 'udp'}, 'q': {'port': 80}}"
#define PUBLISH \
	PORTS ", 'publish': [{'port': 'p', 'host_port': 5353}, {'port': 'q', 'host_port': 81}]"
#define MOUNT(keys) ", 'mounts': [{'tmpfs': '1M', 'target': '/t'}, {" keys ", 'target': '/m'}]"
#define READS MOUNT("'bind': '/srv', 'readonly': true")
#define MOVABLE ", 'movable': true"

static const struct {
	const char *name, *keys, *bond;
	bool stays;
} rows[] = {
	{ "a plain service is free", "", NULL, false },
	{ "a tcp route binds nothing", PORTS ", 'routes': [{'tcp': {'port': 'q', 'listen': 8000}}]",
	  NULL, false },
	{ "nor does a volume, which can move", MOUNT("'volume': 'data'"), NULL, false },
	{ "a published port binds", PUBLISH, "the host port 5353/udp", true },
	{ "so does the host's network", ", 'host_network': true", "the host's network", true },
	{ "a device", ", 'devices': ['/dev/dri:/dev/x']", "the device /dev/dri", true },
	{ "and a path that is only read", READS, "the host path /srv", true },
	{ "the key lets a port move", PUBLISH MOVABLE, "the host port 5353/udp", false },
	{ "and such a path", READS MOVABLE, "the host path /srv", false },
	{ "but not a writable one", MOUNT("'bind': '/srv'") MOVABLE, "the host path /srv", true },
};

static struct manifest *manifest_with(const char *keys)
{
	return parsed(&manifest_schema,
		      "{'namespace': 'shop', 'volumes': {'data': {}}, "
		      "'services': {'app': {'image': 'app'%s}}}",
		      keys);
}

int main(void)
{
	_cleanup_(manifest_freep) struct manifest *ports = manifest_with(PUBLISH);

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(manifest_freep) struct manifest *manifest = manifest_with(rows[i].keys);
		_cleanup_free_ char *bond = service_bond(manifest->services);

		is(bond ?: "none", rows[i].bond ?: "none", rows[i].name);
		ok(service_is_bound(manifest->services) == (rows[i].bond != NULL) &&
			   service_stays_bound(manifest->services) == rows[i].stays,
		   "%s: the predicates agree", rows[i].name);
	}
	ok(service_publishes(ports->services, &(struct host_port){ 81, PROTOCOL_TCP, NULL, NULL }),
	   "the last published port is found");
	ok(!service_publishes(ports->services, &(struct host_port){ 81, PROTOCOL_UDP, NULL, NULL }),
	   "but not with another protocol");
	return tap_done();
}
