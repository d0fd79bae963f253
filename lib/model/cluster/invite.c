/* Schemas of invites and admissions, and the signature of an admission request. */
#include "lib/model/cluster/invite.h"

#include "lib/base/str.h"
#include "lib/crypto/nkey.h"
#include "lib/crypto/signature.h"
#include "lib/base/previous-release.h"

#define MINUTE_USEC (60 * 1000000ll)

static const char *const invite_state_names[] = {
	[INVITE_ISSUED] = "issued",
	[INVITE_USED] = "used",
	[INVITE_EXPIRED] = "expired",
	NULL,
};

static const struct codec_field invite_fields[] = {
	FIELD(struct invite, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct invite, issuer, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "machine that issued the invite; no other machine accepts it"),
	FIELD(struct invite, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = invite_state_names),
	FIELD(struct invite, machine, CODEC_STRING, .note = "machine that used the invite"),
	FIELD(struct invite, public_key, CODEC_STRING,
	      .note = "WireGuard public key of the machine that used the invite"),
	FIELD_KEY(struct invite, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD(struct invite, operator_key, CODEC_STRING, .note = "with which it was requested"),
	FIELD(struct invite, expires, CODEC_STRING, .note = "by the issuer's clock"),
	FIELD(struct invite, revoked_by, CODEC_STRING, .max = TEXT_MAX_OPERATOR,
	      .note = "the operator who has made it expire"),
	FIELD(struct invite, since, CODEC_STRING),
	FIELD(struct invite, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema invite_schema = {
	.name = "invite",
	.size = sizeof(struct invite),
	.fields = invite_fields,
};

static const struct codec_field invite_ref_fields[] = {
	FIELD(struct invite_ref, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct invite_ref, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema invite_ref_schema = SCHEMA(invite_ref);

const struct operator_record *invite_revocation(const struct invite *invite,
						const struct map *operators)
{
	const struct operator_record *record = map_get(operators, invite->operator_ ?: "");

	if (record && record->key && record->cluster &&
	    (!invite->operator_key || streq(invite->operator_key, record->key)))
		return NULL;
	return record;
}

static int check_keys(const char *public_key, const char *bus_key, struct failure *failure)
{
	_cleanup_free_ char *overlay = overlay_of_key(public_key);

	if (!overlay)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "public_key must be 32 bytes in base64");
	if (!nkey_valid(bus_key))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "bus_key must be a public user nkey");
	return 0;
}

static int check_invite_request(const void *object, struct failure *failure)
{
	const struct invite_request *request = object;

	return check_keys(request->public_key, request->bus_key, failure);
}

static const struct codec_field invite_request_fields[] = {
	FIELD(struct invite_request, public_key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = MESH_KEY_LENGTH,
	      .note = "temporary WireGuard public key of the invited machine, base64"),
	FIELD(struct invite_request, bus_key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = NKEY_LENGTH, .note = "temporary public nkey of the invited machine"),
	FIELD(struct invite_request, lifetime, CODEC_DURATION, .min = INVITE_MIN_USEC,
	      .max = INVITE_MAX_USEC, .initial = 10 * MINUTE_USEC,
	      .note = "lifetime of the invite, from 1m to 24h; absent: 10m"),
	FIELD(struct invite_request, keep_store, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "do not grow the quorum from one machine to three after the join"),
	FIELD(struct invite_request, no_operator, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "do not give the new machine an operator"),
	FIELD(struct invite_request, region, CODEC_NAME,
	      .note = "region of the new machine; absent: the issuer's region"),
	FIELD(struct invite_request, zone, CODEC_NAME, .note = "zone of the new machine"),
	FIELD_KEY(struct invite_request, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema invite_request_schema = {
	.name = "invite_request",
	.size = sizeof(struct invite_request),
	.fields = invite_request_fields,
	.check = check_invite_request,
};

static const struct codec_field invited_fields[] = {
	FIELD(struct invited, invite, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct invited, public_key, CODEC_STRING,
	      .note = "WireGuard public key of the issuer"),
	FIELD(struct invited, endpoints, CODEC_STRV,
	      .note = "WireGuard endpoints of the issuer, as address:port"),
	FIELD(struct invited, fingerprint, CODEC_STRING, .note = "fingerprint of the cluster"),
	FIELD_END,
};
const struct codec_schema invited_schema = {
	.name = "invited",
	.size = sizeof(struct invited),
	.fields = invited_fields,
};

static int check_admit_request(const void *object, struct failure *failure)
{
	const struct admit_request *request = object;

	return check_keys(request->public_key, request->bus_key, failure);
}

static const struct codec_field admit_request_fields[] = {
	FIELD(struct admit_request, invite, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct admit_request, fingerprint, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "cluster fingerprint from the token"),
	FIELD(struct admit_request, machine, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "id of the new machine"),
	FIELD(struct admit_request, name, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "requested name"),
	FIELD(struct admit_request, public_key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = MESH_KEY_LENGTH, .note = "WireGuard public key of the new machine, base64"),
	FIELD(struct admit_request, bus_key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = NKEY_LENGTH,
	      .note = "public nkey with which the new machine's bus authenticates to the store"),
	FIELD(struct admit_request, signature, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = 2 * SIGNATURE_KEY_LENGTH,
	      .note = "signature made with the temporary nkey from the token, hex"),
	FIELD(struct admit_request, version, CODEC_STRING, .note = "of Ployz on the new machine"),
	FIELD_END,
};
const struct codec_schema admit_request_schema = {
	.name = "admit_request",
	.after_encode = previous_add_features,
	.size = sizeof(struct admit_request),
	.fields = admit_request_fields,
	.check = check_admit_request,
};

static const struct codec_field admitted_fields[] = {
	FIELD(struct admitted, member, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &member_schema),
	FIELD(struct admitted, cluster, CODEC_STRING),
	FIELD(struct admitted, store, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "id of the store"),
	FIELD(struct admitted, generation, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1,
	      .max = EPOCH_MAX, .note = "generation of the store"),
	FIELD_LIST(struct admitted, members, n_members, CODEC_LIST, &member_schema,
		   .note = "the other machines"),
	FIELD_LIST(struct admitted, facts, n_facts, CODEC_LIST, &machine_facts_schema,
		   .note = "facts of the other machines"),
	FIELD(struct admitted, proof, CODEC_STRING,
	      .note = "proof that the answer comes from the issuer, hex"),
	FIELD_END,
};
const struct codec_schema admitted_schema = {
	.name = "admitted",
	.size = sizeof(struct admitted),
	.fields = admitted_fields,
};

char *admit_text(const struct admit_request *request)
{
	return xasprintf("ployz admit 1\ninvite %s\ncluster %s\nmachine %s\nname %s\nkey %s\nbus "
			 "%s\n",
			 request->invite, request->fingerprint, request->machine, request->name,
			 request->public_key, request->bus_key);
}

bool admit_is_signed(const struct admit_request *request, const char *bus_key)
{
	_cleanup_free_ char *text = admit_text(request), *key = NULL;
	unsigned char bytes[NKEY_BYTES];

	if (nkey_parse(bus_key, bytes) < 0)
		return false;
	key = hex_text(bytes, sizeof(bytes));
	return signature_valid(key, text, request->signature);
}
