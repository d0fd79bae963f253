/* Decides what the holder of an invite may do in each state of the invite (pure). */
#include "meshd/members/members.h"

#define NEXT "create another token with `ployzctl machine invite`"

static const struct codec_field guest_fields[] = {
	FIELD(struct guest, invite, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct guest, boot, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct guest, expires_usec, CODEC_INT),
	FIELD(struct guest, public_key, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct guest, bus_key, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct guest, region, CODEC_STRING),
	FIELD(struct guest, zone, CODEC_STRING),
	FIELD(struct guest, machine, CODEC_STRING),
	FIELD(struct guest, grow_for, CODEC_STRING),
	FIELD(struct guest, scopes_of, CODEC_STRING),
	FIELD(struct guest, ended, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
static const struct codec_schema guest_schema = {
	.name = "guest",
	.size = sizeof(struct guest),
	.fields = guest_fields,
};
static const struct codec_field guests_fields[] = {
	FIELD_LIST(struct guests, list, n_list, CODEC_LIST, &guest_schema),
	FIELD_END,
};
const struct codec_schema guests_schema = {
	.name = "guests",
	.size = sizeof(struct guests),
	.fields = guests_fields,
};

static bool has_ended(const struct guest *guest, const char *boot, uint64_t now)
{
	return !streq(guest->boot, boot) || now >= (uint64_t)guest->expires_usec;
}

static int refuse(struct failure *failure, const struct admit_request *request, const char *why)
{
	return failure_set(failure, FAILURE_REFUSED, NEXT, "cannot admit machine %s: %s",
			   request->name, why);
}

/* The errors reveal no details of the invite to a machine that lacks the token. */
int guest_check(const struct guest *guest, const char *fingerprint,
		const struct admit_request *request, struct failure *failure)
{
	if (!guest)
		return refuse(failure, request,
			      "the invite is no longer valid, or it was issued by another machine");
	if (!admit_is_signed(request, guest->bus_key))
		return refuse(failure, request, "the request is not signed with the token's key");
	if (!streq(request->fingerprint, fingerprint))
		return refuse(failure, request, "the token belongs to another cluster");
	return 0;
}

static bool has_used(const struct invite *record, const struct admit_request *request)
{
	return streq(record->machine, request->machine) &&
	       streq(record->public_key, request->public_key);
}

/* An older machine would ignore the keys that are new since its version. The invite stays unused,
 * so the token still works after an upgrade. */
static enum admit_step check_version(const struct admit_request *request, struct failure *failure)
{
	if (!version_is_older(request->version))
		return ADMIT_CONSUME;
	failure_set(failure, FAILURE_REFUSED,
		    "install the cluster's version of Ployz on that machine, and join again",
		    "cannot admit machine %s: its version of Ployz is older than %s", request->name,
		    version_current);
	return ADMIT_REFUSE;
}

enum admit_step guest_admit(const struct guest *guest, const struct invite *record,
			    const struct admit_request *request, const char *boot, uint64_t now,
			    struct failure *failure)
{
	const char *why;

	if (!guest)
		why = "the invite is no longer valid";
	else if (!record)
		why = "the store has no record of the invite";
	else if (record->state == INVITE_USED && !has_used(record, request))
		why = "another machine has used the invite";
	else if (record->state == INVITE_USED && !guest->ended)
		return ADMIT_CONTINUE;
	else if (record->state != INVITE_ISSUED || guest->ended || has_ended(guest, boot, now))
		why = record->revoked_by ? "the invite was revoked" : "the invite has expired";
	else
		return check_version(request, failure);
	refuse(failure, request, why);
	return ADMIT_REFUSE;
}

enum guest_step guest_decide(const struct guest *guest, const char *boot, uint64_t now)
{
	if (!has_ended(guest, boot, now))
		return GUEST_KEEP;
	if (guest->ended)
		return GUEST_DROP;
	return guest->machine ? GUEST_ABANDON : GUEST_EXPIRE;
}

/* An invite never replaces a record: the machine chooses its id and its facts, and could name
 * another operator in either. */
struct operator_record *guest_operator(const struct keyring *keyring, const char *machine,
				       const char *inviter, struct failure *failure)
{
	const struct operator_record *by = keyring_operator(keyring, inviter);
	_cleanup_free_ char *grant = xasprintf("run `ployzctl operator grant %s`", machine);
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;

	if (map_get(&keyring->operators, machine))
		return NULL;
	if (!by || !by->cluster) {
		failure_set(failure, FAILURE_REFUSED, grant,
			    "cannot give machine %s an operator: operator %s, who invited it, no "
			    "longer has the scope for the cluster",
			    machine, inviter);
		return NULL;
	}
	record = keyring_grant(keyring, machine, by, failure);
	return record && streq(record->name, machine) ? steal(record) : NULL;
}

/* --- what a guest can reach */

struct mesh_peers *guest_peers(const struct mesh_peers *peers, const struct guests *guests)
{
	struct mesh_peers *all = codec_copy(&mesh_peers_schema, peers);

	for (size_t i = 0; guests && i < guests->n_list; i++)
		*array_add(all->peers, all->n_peers) = (struct mesh_peer){
			.machine = xstrdup(guests->list[i].invite),
			.public_key = xstrdup(guests->list[i].public_key),
		};
	return all;
}

static void add_addresses(struct strbuf *out, const struct guests *guests)
{
	for (size_t i = 0; i < guests->n_list; i++) {
		_cleanup_free_ char *overlay = overlay_of_key(guests->list[i].public_key);

		strbuf_printf(out, "%s%s", i ? ", " : "", overlay);
	}
}

/* The chain runs at raw priority, before connection tracking and before another program's rules can
 * change the destination. Packets that are accepted here are still subject to all other tables. */
char *guest_rules(const char *device, const char *overlay, const struct guests *guests)
{
	struct strbuf out = STRBUF_INIT;

	/* Declare the table first, so that deleting it succeeds even if it did not exist. */
	strbuf_printf(&out, "table inet %s-guests\ndelete table inet %s-guests\n", device, device);
	if (!guests || !guests->n_list)
		return strbuf_steal(&out);
	strbuf_printf(
		&out,
		"table inet %s-guests {\n\tset guests {\n\t\ttype ipv6_addr\n\t\telements = { ",
		device);
	add_addresses(&out, guests);
	strbuf_printf(&out,
		      " }\n\t}\n\tchain guests {\n"
		      "\t\ttype filter hook prerouting priority -300\n"
		      "\t\tiifname \"%s\" ip6 saddr @guests ip6 daddr %s tcp dport %d accept\n"
		      "\t\tiifname \"%s\" ip6 saddr @guests drop\n\t}\n}\n",
		      device, overlay, STORE_PORT, device);
	return strbuf_steal(&out);
}
