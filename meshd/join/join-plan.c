/* Makes the decisions during a join: which endpoint to try, whether this machine may join, and
 * whether the answer is valid (pure). */
#include "meshd/join/join.h"

#include <sodium.h>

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
			"to join as a new machine, remove this machine from that cluster "
			"with `ployzctl machine rm MACHINE`, stop ployz.target and remove %s",
			state);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot join a cluster: this machine belongs to %s%s",
				   marker->cluster ? "cluster " : "store ",
				   marker->cluster ? marker->cluster : marker->store);
	}
	if (request) {
		hint = xasprintf("to join another cluster, stop ployz.target and remove %s", state);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot join a cluster: `init` has already made this "
				   "the first machine of cluster %s",
				   request->cluster);
	}
	return 0;
}

static void add_proven(json_t *list, const struct member *member)
{
	json_array_append_new(list, json_pack("[s?, s?, s?, b]", member->id, member->public_key,
					      member->subnet, member->seat));
}

char *join_proof(const struct admitted *admitted, const struct wireguard_key *private_key,
		 const char *public_key)
{
	_cleanup_json_ json_t *list =
		json_pack("[s, s?, s?, I]", "ployz admitted 1", admitted->cluster, admitted->store,
			  (json_int_t)admitted->generation);
	unsigned char shared[crypto_box_BEFORENMBYTES], proof[crypto_auth_BYTES];
	_cleanup_free_ char *text = NULL;
	struct wireguard_key other;

	if (wireguard_key_parse(public_key, &other) < 0 ||
	    crypto_box_beforenm(shared, other.bytes, private_key->bytes) < 0)
		return NULL;
	add_proven(list, admitted->member);
	for (size_t i = 0; i < admitted->n_members; i++)
		add_proven(list, &admitted->members[i]);
	text = json_dumps(list, JSON_COMPACT);
	crypto_auth(proof, (const unsigned char *)text, strlen(text), shared);
	sodium_memzero(shared, sizeof(shared));
	return hex_text(proof, sizeof(proof));
}

/* A join checks only one answer, so the comparison need not be constant-time. */
static bool is_proven(const struct admitted *admitted, const struct token *token)
{
	_cleanup_free_ char *proof = NULL;
	struct wireguard_key secret;

	if (wireguard_key_parse(token->secret, &secret) < 0)
		return false;
	proof = join_proof(admitted, &secret, token->public_key);
	wireguard_key_clear(&secret);
	return proof && streq(proof, admitted->proof);
}

static struct mesh_peers *peers_of(const struct admitted *admitted)
{
	struct map members = { .count = 0 }, facts = { .count = 0 };
	_cleanup_(strv_freep) char **refused = NULL;
	struct mesh_peers *peers;

	for (size_t i = 0; i < admitted->n_members; i++)
		map_put(&members, admitted->members[i].id, &admitted->members[i]);
	for (size_t i = 0; i < admitted->n_facts; i++)
		map_put(&facts, admitted->facts[i].machine, &admitted->facts[i]);
	map_put(&members, admitted->member->id, admitted->member);
	peers = mesh_peers_make(&members, &facts, admitted->member->id, NULL, &refused);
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

	if (is_proven(admitted, token) && streq(fingerprint, token->fingerprint) &&
	    streq(admitted->member->id, request->machine) &&
	    streq(admitted->member->public_key, request->public_key))
		peers = peers_of(admitted);
	stores = mesh_stores(peers);
	inviter = mesh_peers_find(peers, token->machine);
	if (!inviter || !strv_count(stores)) {
		failure_set(failure, FAILURE_BUG, "check that both machines run the same version",
			    "cannot join the cluster: the answer from machine %s is not valid",
			    token->machine);
		return NULL;
	}
	free(inviter->endpoint);
	inviter->endpoint = xstrdup(endpoint);
	return steal(peers);
}
