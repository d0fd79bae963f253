/* Maps the ClusterInfo in nats-server's STREAM.INFO and JSZ answers to seats (pure). */
#include "meshd/nats/nats.h"

#include <sodium.h>

#define PEER_ID_LENGTH 8
#define CONSUMER_GROUP_PREFIX "C-"

char *replicas_server(const struct seat *seat)
{
	return xasprintf("store-%s%s%s", seat->machine, seat->id ? "_" : "",
			 seat->id ? seat->id : "");
}

/* If a server has been down since the leader started, the leader knows only its peer id, not its
 * name. The peer id is derived from the name: each leading byte of the name's SHA-256 hash becomes
 * one base-62 digit. */
static bool has_peer_id(const char *server, const char *peer)
{
	static const char digits[] =
		"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
	unsigned char hash[crypto_hash_sha256_BYTES];
	char id[PEER_ID_LENGTH + 1] = "";

	crypto_hash_sha256(hash, (const unsigned char *)server, strlen(server));
	for (size_t i = 0; i < PEER_ID_LENGTH; i++)
		id[i] = digits[hash[i] % (sizeof(digits) - 1)];
	return streq(id, peer);
}

static const struct seat *seat_of(const struct quorum *quorum, const char *name, const char *peer)
{
	for (size_t i = 0; i < quorum->n_seats; i++) {
		_cleanup_free_ char *server = replicas_server(&quorum->seats[i]);

		if (streq(server, name) || has_peer_id(server, peer))
			return &quorum->seats[i];
	}
	return NULL;
}

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text && *text ? text : NULL;
}

static char *machine_of(const struct quorum *quorum, const char *name, const char *peer)
{
	const struct seat *seat = seat_of(quorum, name, peer);

	return xstrdup(seat ? seat->machine : name ? name : "unknown");
}

void replicas_read(const json_t *cluster, const struct quorum *quorum, struct stream_view *view)
{
	const char *leader = text_of(cluster, "leader");
	const json_t *followers = json_object_get(cluster, "replicas");

	if (leader)
		view->leader = machine_of(quorum, leader, NULL);
	else if (quorum->n_seats == 1 && !followers)
		view->leader = xstrdup(quorum->seats[0].machine);
	if (view->leader)
		*array_add(view->replicas, view->n_replicas) =
			(struct replica_view){ .machine = xstrdup(view->leader), .current = true };
	for (size_t i = 0; i < json_array_size(followers); i++) {
		const json_t *follower = json_array_get(followers, i);
		json_int_t lag = json_integer_value(json_object_get(follower, "lag"));
		json_int_t silent_nsec = json_integer_value(json_object_get(follower, "active"));

		*array_add(view->replicas, view->n_replicas) = (struct replica_view){
			.machine = machine_of(quorum, text_of(follower, "name"),
					      text_of(follower, "peer")),
			.current = json_is_true(json_object_get(follower, "current")) &&
				   !json_is_true(json_object_get(follower, "offline")),
			.lag = MAX2(lag, 0),
			.silent_usec = MAX2(silent_nsec, 0) / 1000,
		};
	}
}

const char *replicas_unseated(const json_t *cluster, const struct quorum *quorum)
{
	const json_t *followers = json_object_get(cluster, "replicas");
	const char *peer = NULL;

	for (size_t i = 0; i < json_array_size(followers); i++) {
		const json_t *follower = json_array_get(followers, i);

		if (!seat_of(quorum, text_of(follower, "name"), text_of(follower, "peer")) &&
		    (!peer || json_is_true(json_object_get(follower, "offline"))))
			peer = text_of(follower, "peer");
	}
	return peer;
}

/* `peers` excludes the answering server. A peer that is not `known` has only been seen, and does
 * not count as a member. */
static bool has_only_seats(const json_t *group, const struct quorum *quorum)
{
	size_t members = 1;
	const char *id;
	json_t *peer;

	json_object_foreach (json_object_get(group, "peers"), id, peer) {
		if (!json_is_true(json_object_get(peer, "known")))
			continue;
		if (!seat_of(quorum, NULL, id))
			return false;
		members++;
	}
	return members == quorum->n_seats &&
	       json_integer_value(json_object_get(group, "size")) == (json_int_t)members;
}

size_t replicas_count_seated(const json_t *raftz, const struct quorum *quorum)
{
	const char *account, *name;
	json_t *groups, *group;
	size_t count = 0;

	json_object_foreach (json_object_get(raftz, "data"), account, groups)
		json_object_foreach (groups, name, group)
			count += !str_starts(name, CONSUMER_GROUP_PREFIX) &&
				 !json_is_true(json_object_get(group, "catching_up")) &&
				 has_only_seats(group, quorum);
	return count;
}

char *replicas_peer_server(const struct quorum *quorum, const char *peer)
{
	const struct seat *seat = seat_of(quorum, NULL, peer);

	return seat ? replicas_server(seat) : NULL;
}

void replicas_stream(const char *stream, const json_t *info, const struct quorum *quorum,
		     struct stream_view *ret)
{
	const json_t *state = json_object_get(info, "state");

	*ret = (struct stream_view){
		.stream = xstrdup(stream),
		.sequence = json_integer_value(json_object_get(state, "last_seq")),
		.messages = json_integer_value(json_object_get(state, "messages")),
	};
	replicas_read(json_object_get(info, "cluster"), quorum, ret);
}

json_t *replicas_request(void)
{
	return json_pack("{s:b, s:b}", "accounts", 1, "streams", 1);
}

bool replicas_syncs(const json_t *jsz)
{
	const json_t *config = json_object_get(json_object_get(jsz, "data"), "config");

	return json_is_true(json_object_get(config, "sync_always"));
}

/* Returns the stream's part (borrowed) of an answer to JSZ, or NULL. */
static const json_t *stream_detail(const json_t *jsz, const char *stream)
{
	const json_t *accounts = json_object_get(json_object_get(jsz, "data"), "account_details");

	for (size_t i = 0; i < json_array_size(accounts); i++) {
		const json_t *streams =
			json_object_get(json_array_get(accounts, i), "stream_detail");

		for (size_t k = 0; k < json_array_size(streams); k++)
			if (streq(text_of(json_array_get(streams, k), "name"), stream))
				return json_array_get(streams, k);
	}
	return NULL;
}

int64_t replicas_state(const json_t *jsz, const char *stream, const char *key)
{
	const json_t *state = json_object_get(stream_detail(jsz, stream), "state");

	return state ? (int64_t)json_number_value(json_object_get(state, key)) : -1;
}

int64_t replicas_sequence(const json_t *jsz, const char *stream)
{
	return replicas_state(jsz, stream, "last_seq");
}

static bool has_leader(const json_t *cluster)
{
	return json_string_length(json_object_get(cluster, "leader")) > 0;
}

bool replicas_know_leaders(const json_t *jsz)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (!has_leader(
			    json_object_get(stream_detail(jsz, streams_rows[i].name), "cluster")))
			return false;
	return has_leader(json_object_get(json_object_get(jsz, "data"), "meta_cluster"));
}
