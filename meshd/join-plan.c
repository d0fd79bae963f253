/* Join, decisions (pure): which endpoint is tried, who may join, and what follows from the answer.
 */
#include "meshd/meshd.h"

#define ATTEMPT_USEC 1000000ull

bool join_attempt(size_t endpoints, unsigned attempt, size_t *ret_endpoint, uint64_t *ret_usec)
{
	if (!endpoints || attempt >= endpoints * JOIN_ROUNDS)
		return false;
	*ret_endpoint = attempt % endpoints;
	*ret_usec = (attempt / endpoints + 1) * ATTEMPT_USEC;
	return true;
}

int join_check(const struct marker *marker, const struct init_request *request, const char *state,
	       struct failure *failure)
{
	_cleanup_free_ char *hint = NULL;

	if (marker) {
		hint = xasprintf(
			"to make it a new machine, remove it there with `ployzctl machine rm`, "
			"stop ployz.target and remove %s",
			state);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot join a cluster: this machine belongs to %s%s",
				   marker->cluster ? "cluster " : "store ",
				   marker->cluster ? marker->cluster : marker->store);
	}
	if (request) {
		hint = xasprintf("to join another one, stop ployz.target and remove %s", state);
		return failure_set(
			failure, FAILURE_REFUSED, hint,
			"cannot join a cluster: `ployzctl init` has made this machine the "
			"first one of cluster %s",
			request->cluster);
	}
	return 0;
}

static struct mesh_peers *peers_of(const struct admitted *admitted)
{
	struct map members = { .count = 0 }, facts = { .count = 0 };
	char **refused = NULL;
	struct mesh_peers *peers;

	for (size_t i = 0; i < admitted->n_members; i++)
		map_put(&members, admitted->members[i].id, &admitted->members[i]);
	for (size_t i = 0; i < admitted->n_facts; i++)
		map_put(&facts, admitted->facts[i].machine, &admitted->facts[i]);
	map_put(&members, admitted->member->id, admitted->member);
	peers = mesh_peers_make(&members, &facts, admitted->member->id, NULL, &refused);
	strv_free(refused);
	map_clear(&members, NULL);
	map_clear(&facts, NULL);
	return peers;
}

struct mesh_peers *join_peers(const struct admitted *admitted, const struct token *token,
			      const struct admit_request *request, const char *endpoint,
			      struct failure *failure)
{
	_cleanup_free_ char *fingerprint = token_fingerprint(admitted->store);
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers = NULL;
	_cleanup_(strv_freep) char **stores = NULL;
	struct mesh_peer *inviter;

	if (streq(fingerprint, token->fingerprint) &&
	    streq(admitted->member->id, request->machine) &&
	    streq(admitted->member->public_key, request->public_key))
		peers = peers_of(admitted);
	stores = mesh_stores(peers);
	inviter = mesh_peers_find(peers, token->machine);
	if (!inviter || !strv_count(stores)) {
		failure_set(failure, FAILURE_BUG, "check that both machines run the same version",
			    "cannot join the cluster: the answer of machine %s is not valid",
			    token->machine);
		return NULL;
	}
	free(inviter->endpoint);
	inviter->endpoint = xstrdup(endpoint);
	return steal(peers);
}
