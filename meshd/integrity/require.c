/* Checks the preconditions of the requests that use or change the store. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

#include <errno.h>

int require_good_store(const struct meshd *meshd, struct failure *failure)
{
	if (failure_is_set(&meshd->error)) {
		failure_copy(failure, &meshd->error);
	} else if (tracker_require_writable(meshd, failure) < 0) {
		failure->code = FAILURE_NO_QUORUM; /* makes a joining machine retry its request */
	} else if (!meshd->poll) {
		failure_set(failure, FAILURE_NO_QUORUM, "repeat the command in 2 s",
			    "cannot use the store: it has not been polled yet");
	} else if (meshd->verdict.state != STORE_GOOD) {
		store_failure(&meshd->verdict, meshd->known, meshd->init, meshd->poll, failure);
		if (!failure_is_set(failure))
			failure_set(failure, FAILURE_NO_QUORUM, "repeat the command in 2 s",
				    "cannot use the store: meshd is not ready (%s)",
				    watch_step_text(meshd));
	}
	return failure_is_set(failure) ? -EAGAIN : 0;
}

int require_store_without_objection(const struct meshd *meshd, struct failure *failure)
{
	return require_good_store(meshd, failure) ?: objections_refuse(meshd, failure);
}

int require_local_store(const struct meshd *meshd, struct failure *failure)
{
	const struct mesh_peers *peers = meshd->mesh ? meshd->mesh->peers : NULL;
	const struct mesh_peer *seat = NULL;
	_cleanup_free_ char *hint = NULL;

	if (meshd->has_store)
		return 0;
	for (size_t i = 0; peers && i < peers->n_peers; i++) {
		const struct mesh_peer *peer = &peers->peers[i];
		const struct contact *contact = map_get(&meshd->mesh->contacts, peer->machine);

		if (peer->seat && (!seat || (contact && contact->reach.reachable)))
			seat = peer;
	}
	if (seat)
		hint = xasprintf("add --machine %s", seat->name ? seat->name : seat->machine);
	failure_set(failure, FAILURE_REFUSED, hint,
		    "cannot change the streams of the store: it is on another machine");
	if (seat && failure)
		failure->machine = xstrdup(seat->machine);
	return -EIO;
}
