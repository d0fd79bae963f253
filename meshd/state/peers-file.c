/* Reads and writes <state>/peers.json. */
#include "meshd/state/state.h"

int mesh_peers_read(const char *state, struct mesh_peers **ret, struct failure *failure)
{
	return read_object(state, PEERS_FILE, &mesh_peers_schema,
			   "restore the file or, if this machine runs a store, remove it so that "
			   "meshd re-creates it",
			   (void **)ret, failure);
}

int mesh_peers_write(const char *state, const struct mesh_peers *peers)
{
	return write_object(state, PEERS_FILE, &mesh_peers_schema, peers);
}
