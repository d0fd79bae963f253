/* Decides whether a repair may empty a store (pure decision). */
#include "meshd/integrity/repair-guard.h"

/* Refuses if this store leads a stream or another replica is not current, because the emptied store
 * loses its votes and its log. */
int repair_guard(const struct quorum *quorum, const char *own, const struct poll *poll,
		 struct failure *failure)
{
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		_cleanup_(stream_view_freep) struct stream_view *view =
			codec_new(&stream_view_schema);

		replicas_read(poll->store[id].cluster, quorum, view);
		if (streq(view->leader, own))
			return failure_set(failure, FAILURE_NOT_READY, "repeat the command",
					   "cannot repair the store on machine %s: it is the "
					   "leader of %s",
					   own, streams_rows[id].name);
		for (size_t i = 0; i < quorum->n_seats; i++) {
			const char *machine = quorum->seats[i].machine;
			const struct replica_view *replica = stream_view_replica(view, machine);

			if (!streq(machine, own) && (!replica || !replica->current))
				return failure_set(
					failure, FAILURE_NOT_READY,
					"start that machine, or replace it if it is lost; then "
					"repeat the command",
					"cannot repair the store on machine %s: the replica of %s "
					"on machine %s is not current",
					own, streams_rows[id].name, machine);
		}
	}
	return 0;
}
