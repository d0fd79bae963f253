/* Tests to which machines the tracker sends requests. */
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"
#include "tests/tap.h"

static const struct {
	const char *name, *machine, *endpoint;
	struct reach_state reach;
	bool asked;
} rows[] = {
	{ "this machine", "m1", NULL, { 0 }, true },
	{ "a machine outside the mesh", "m3", "192.0.2.2:51820", { 0 }, false },
	{ "a machine that answers", "m2", NULL, { .known = true, .reachable = true }, true },
	{ "a silent machine", "m2", "192.0.2.2:51820", { .known = true }, false },
	{ "a machine that has had no time to answer", "m2", "192.0.2.2:51820", { 0 }, true },
	{ "a joining machine without an endpoint", "m2", NULL, { 0 }, false },
};

int main(void)
{
	struct mesh_peer peer = { .machine = (char *)"m2" };
	struct contact contact = { .machine = peer.machine };
	struct mesh mesh = { .peers = &(struct mesh_peers){ .peers = &peer, .n_peers = 1 } };
	struct meshd meshd = { .machine = "m1", .mesh = &mesh };
	const struct tracker tracker = { .meshd = &meshd };

	map_put(&mesh.contacts, contact.machine, &contact);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		peer.endpoint = (char *)rows[i].endpoint;
		contact.reach = rows[i].reach;
		is_int(tracker_reaches(&tracker, rows[i].machine), rows[i].asked, rows[i].name);
	}
	map_clear(&mesh.contacts, NULL);
	return tap_done();
}
