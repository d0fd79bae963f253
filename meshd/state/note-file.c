/* Reads and writes <state>/quorum.json. */
#include "meshd/state/state.h"

#define QUORUM_FILE "quorum.json"

int quorum_note_read(const char *state, const char *machine, const char *public_key,
		     struct quorum_note **ret, struct failure *failure)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = NULL;
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers = NULL;
	int r = read_object(state, QUORUM_FILE, &quorum_note_schema,
			    "copy the file from a machine that has a store", (void **)&note,
			    failure);

	if (r >= 0)
		r = mesh_peers_read(state, &peers, failure);
	if (r < 0)
		return r;
	if (!note)
		note = codec_new(&quorum_note_schema);
	if (!note->current)
		note->current = note_first(peers, machine, public_key);
	/* A single-machine cluster may have enabled the mesh after quorum.json was written. */
	if (note->current->n_seats == 1 && !note->current->seats[0].public_key)
		note->current->seats[0].public_key = xstrdup(public_key);
	*ret = steal(note);
	return 0;
}

int quorum_note_write(const char *state, const struct quorum_note *note)
{
	return write_object(state, QUORUM_FILE, &quorum_note_schema, note);
}
