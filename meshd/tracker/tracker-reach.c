/* Decides with which machines the tracker can exchange notes. */
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"
#include "meshd/tracker/uplink.h"

#include "lib/store/lease.h"
#include "meshd/leaves/leaves.h"

bool tracker_reaches(const struct tracker *tracker, const char *machine)
{
	const struct mesh *mesh = tracker->meshd->mesh;
	const struct contact *contact = mesh ? map_get(&mesh->contacts, machine) : NULL;

	if (!contact)
		return streq(machine, tracker->meshd->machine);
	if (contact->reach.known)
		return contact->reach.reachable;
	return contact_has_endpoint(mesh, contact);
}
