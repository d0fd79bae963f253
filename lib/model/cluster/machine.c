/* Schemas of members, machine facts and regions, and the parsing of container subnets. */
#include "lib/model/cluster/machine.h"

#include <arpa/inet.h>
#include <errno.h>
#include <sodium.h>

#include "lib/base/address.h"
#include "lib/base/str.h"
#include "lib/base/previous-release.h"

const char *const life_cycle_names[] = {
	[MACHINE_JOINING] = "joining",	 [MACHINE_ACTIVE] = "active",
	[MACHINE_DRAINING] = "draining", [MACHINE_STANDBY] = "standby",
	[MACHINE_REMOVED] = "removed",	 NULL,
};
const char *const region_role_names[] = {
	[REGION_HOME_DATA] = "home_data",
	[REGION_COMPUTE] = "compute",
	[REGION_DRAINING] = "draining",
	[REGION_DISABLED] = "disabled",
	NULL,
};

static const struct codec_field member_fields[] = {
	FIELD(struct member, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct member, name, CODEC_STRING),
	FIELD(struct member, public_key, CODEC_STRING, .note = "WireGuard public key, base64"),
	FIELD(struct member, overlay, CODEC_STRING, .note = "IPv6 address in the mesh"),
	FIELD(struct member, bus_key, CODEC_STRING,
	      .note = "public nkey with which the machine's bus authenticates to the store"),
	FIELD(struct member, subnet, CODEC_STRING, .note = "the containers' IPv4 network"),
	FIELD(struct member, region, CODEC_STRING),
	FIELD(struct member, zone, CODEC_STRING),
	FIELD(struct member, labels, CODEC_PAIRS),
	FIELD(struct member, life_cycle, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = life_cycle_names),
	FIELD(struct member, seat, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "whether the machine has a seat in the quorum"),
	FIELD(struct member, since, CODEC_STRING),
	FIELD(struct member, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_KEY(struct member, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR,
		  .note = "operator who wrote this entry; absent: the machine itself"),
	FIELD(struct member, wiped, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it is removed, and an operator has stated that its disk was wiped, or has "
		      "dismissed the note about its secrets"),
	FIELD(struct member, erased, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "with wiped: the disk was wiped, and the note not just dismissed"),
	FIELD(struct member, why, CODEC_STRING, .max = TEXT_MAX_WHY),
	FIELD_END,
};
const struct codec_schema member_schema = {
	.name = "member",
	.size = sizeof(struct member),
	.fields = member_fields,
};

static const struct codec_field machine_facts_fields[] = {
	FIELD(struct machine_facts, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct machine_facts, endpoints, CODEC_STRV,
	      .note = "WireGuard endpoints, as address:port"),
	FIELD(struct machine_facts, version, CODEC_STRING),
	FIELD(struct machine_facts, arch, CODEC_STRING,
	      .note = "CPU architecture as reported by the container engine"),
	FIELD(struct machine_facts, cpus, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct machine_facts, memory, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct machine_facts, agentd_key, CODEC_STRING,
	      .note = "public key of agentd, to which secrets are sealed"),
	FIELD(struct machine_facts, certd_key, CODEC_STRING, .note = "the same for its certd"),
	FIELD(struct machine_facts, operator_key, CODEC_STRING,
	      .note = "public key used to seal secrets for the machine's operators"),
	FIELD_KEY(struct machine_facts, operator_, "operator", CODEC_NAME,
		  .note = "the operator as which root on the machine signs requests"),
	FIELD(struct machine_facts, signing_key, CODEC_STRING,
	      .note = "ed25519 public key with which it signs, hex"),
	FIELD(struct machine_facts, own_operator, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "that key was generated on the machine"),
	FIELD(struct machine_facts, generation, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "highest store generation that the machine has seen"),
	FIELD(struct machine_facts, shutdown, CODEC_STRING,
	      .note = "when it has last announced a shutdown"),
	FIELD(struct machine_facts, stopping, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its meshd has not started since"),
	FIELD(struct machine_facts, since, CODEC_STRING),
	FIELD(struct machine_facts, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema machine_facts_schema = {
	.name = "machine_facts",
	.after_encode = previous_add_features,
	.size = sizeof(struct machine_facts),
	.fields = machine_facts_fields,
};

static const struct codec_field region_fields[] = {
	FIELD(struct region, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct region, role, CODEC_ENUM, .flags = CODEC_REQUIRED, .names = region_role_names),
	FIELD(struct region, since, CODEC_STRING),
	FIELD(struct region, who, CODEC_STRING),
	FIELD(struct region, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD(struct region, removed, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema region_schema = {
	.name = "region",
	.size = sizeof(struct region),
	.fields = region_fields,
};

static const struct codec_field machine_claim_fields[] = {
	FIELD(struct machine_claim, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct machine_claim, since, CODEC_STRING),
	FIELD(struct machine_claim, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema machine_claim_schema = {
	.name = "machine_claim",
	.size = sizeof(struct machine_claim),
	.fields = machine_claim_fields,
};

static const struct codec_field machine_set_fields[] = {
	FIELD(struct machine_set, machine, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "id or name"),
	FIELD(struct machine_set, name, CODEC_NAME, .note = "new name"),
	FIELD(struct machine_set, region, CODEC_NAME),
	FIELD(struct machine_set, zone, CODEC_STRING, .max = NAME_LENGTH_MAX, .note = "`-`: none"),
	FIELD(struct machine_set, labels, CODEC_PAIRS, .note = "an empty value removes the label"),
	FIELD(struct machine_set, why, CODEC_STRING, .max = TEXT_MAX_WHY),
	FIELD_KEY(struct machine_set, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema machine_set_schema = {
	.name = "machine_set",
	.size = sizeof(struct machine_set),
	.fields = machine_set_fields,
};

static const struct codec_field machine_state_fields[] = {
	FIELD(struct machine_state, machine, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "id or name"),
	FIELD(struct machine_state, life_cycle, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = life_cycle_names),
	FIELD(struct machine_state, wiped, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "for a removal, also a repeated one: its disk was wiped"),
	FIELD(struct machine_state, erased, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "with wiped: the disk was wiped, and the note is not just dismissed"),
	FIELD(struct machine_state, force, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "remove the machine even if it has instances or volumes"),
	FIELD(struct machine_state, asked, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "refuse the removal if the machine has a volume that was not shown"),
	FIELD(struct machine_state, shown, CODEC_STRV,
	      .note = "the volumes that the operator has seen"),
	FIELD(struct machine_state, why, CODEC_STRING, .max = TEXT_MAX_WHY),
	FIELD_KEY(struct machine_state, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema machine_state_schema = {
	.name = "machine_state",
	.size = sizeof(struct machine_state),
	.fields = machine_state_fields,
};

static const struct codec_field region_set_fields[] = {
	FIELD(struct region_set, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct region_set, role, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = region_role_names),
	FIELD_KEY(struct region_set, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema region_set_schema = {
	.name = "region_set",
	.size = sizeof(struct region_set),
	.fields = region_set_fields,
};

static const struct codec_field region_ref_fields[] = {
	FIELD(struct region_ref, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct region_ref, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema region_ref_schema = {
	.name = "region_ref",
	.size = sizeof(struct region_ref),
	.fields = region_ref_fields,
};

char *overlay_of_key(const char *public_key)
{
	unsigned char bytes[33] = { 0xfd };
	char text[INET6_ADDRSTRLEN];
	const char *end = NULL;
	size_t size = 0;

	crypto_prepare();
	if (!public_key ||
	    sodium_base642bin(bytes + 1, sizeof(bytes) - 1, public_key, strlen(public_key), NULL,
			      &size, &end, sodium_base64_VARIANT_ORIGINAL) != 0 ||
	    *end || size != sizeof(bytes) - 1)
		return NULL;
	return xstrdup(inet_ntop(AF_INET6, bytes, text, sizeof(text)));
}

int subnet_parse(const char *text, struct subnet *ret)
{
	_cleanup_free_ char *network = xasprintf("%s%s", text, strchr(text, '/') ? "" : "/24");
	struct prefix prefix;

	if (prefix_parse_masked(network, &prefix) < 0 || prefix.family != AF_INET ||
	    prefix.bits < 8 || prefix.bits > 30 || !prefix_ipv4(&prefix))
		return -EBADMSG;
	*ret = (struct subnet){ prefix_ipv4(&prefix), UINT32_MAX << (32 - prefix.bits) };
	return 0;
}

bool subnet_has_container(const struct subnet *subnet, uint32_t address)
{
	return !subnet->mask ||
	       ((address & subnet->mask) == subnet->network && address - subnet->network > 1);
}

bool member_has_container(const struct member *member, const char *address)
{
	struct subnet subnet = { 0, 0 };

	if (member && member->subnet)
		subnet_parse(member->subnet, &subnet);
	return ip_family(address) == AF_INET && subnet_has_container(&subnet, ipv4_parse(address));
}

/* The ranges of RFC 1918 and RFC 6598. */
static bool is_private(const unsigned char *bytes)
{
	return bytes[0] == 10 || (bytes[0] == 172 && bytes[1] >> 4 == 1) ||
	       (bytes[0] == 192 && bytes[1] == 168) || (bytes[0] == 100 && bytes[1] >> 6 == 1);
}

int subnet_pool_parse(const char *text, struct subnet_pool *ret)
{
	_cleanup_free_ char *canonical = NULL;
	struct prefix prefix;

	if (!text || prefix_parse(text, &prefix) < 0 || prefix.family != AF_INET ||
	    !is_private(prefix.bytes) || (prefix.bits != 16 && prefix.bits != 24))
		return -EINVAL;
	canonical = prefix_text(&prefix);
	if (!streq(canonical, text))
		return -EINVAL;
	*ret = (struct subnet_pool){ prefix.bytes[0], prefix.bytes[1],
				     prefix.bits == 24 ? prefix.bytes[2] : -1 };
	return 0;
}

char *machines_phrase(char *const *machines)
{
	const size_t count = strv_count(machines);
	const size_t named = count > MACHINES_NAMED_MAX ? MACHINES_NAMED_MAX - 1 : count;
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, count == 1 ? "machine " : "machines ");
	for (size_t i = 0; i < named; i++) {
		if (i)
			strbuf_puts(&text, i + 1 == count ? " and " : ", ");
		strbuf_puts(&text, machines[i]);
	}
	if (named < count)
		strbuf_printf(&text, " and %zu others", count - named);
	return strbuf_steal(&text);
}
