/* The schema of the cluster's trusted proxies. */
#include "lib/model/trust.h"

#include "lib/base/address.h"
#include "lib/base/str.h"

/* The networks become part of HAProxy's configuration. */
static int check_trust(const void *object, struct failure *failure)
{
	const struct route_trust *trust = object;
	struct prefix prefix;

	if (strv_count(trust->networks) > TRUST_NETWORKS_MAX)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "there are more than %d networks", TRUST_NETWORKS_MAX);
	for (char **network = trust->networks; network && *network; network++)
		if (prefix_parse_masked(*network, &prefix) < 0)
			return failure_set(
				failure, FAILURE_INVALID, NULL,
				"'%s' is neither an address nor a network such as 192.0.2.0/24",
				*network);
	return 0;
}

static const struct codec_field route_trust_fields[] = {
	FIELD(struct route_trust, networks, CODEC_STRV),
	FIELD(struct route_trust, proxy_protocol, CODEC_BOOL),
	FIELD_KEY(struct route_trust, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD(struct route_trust, at, CODEC_STRING),
	FIELD(struct route_trust, nonce, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema route_trust_schema = {
	.name = "route_trust",
	.size = sizeof(struct route_trust),
	.fields = route_trust_fields,
	.check = check_trust,
};
