/* The schema of the cluster's trusted proxies. */
#include "lib/model/gateway/trust.h"

#include "lib/base/address.h"
#include "lib/base/str.h"

#define HEADER_LENGTH_MAX 64

static int check_headers(char *const *headers, struct failure *failure)
{
	static const char characters[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-";

	if (strv_count(headers) > TRUST_HEADERS_MAX)
		return failure_set(failure, FAILURE_INVALID, NULL, "there are more than %d headers",
				   TRUST_HEADERS_MAX);
	for (; headers && *headers; headers++) {
		const char *name = *headers;

		if (!*name || *name == '-' || name[strspn(name, characters)] ||
		    strlen(name) > HEADER_LENGTH_MAX)
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "'%.80s' is not the name of a header, such as X-Real-IP",
					   name);
	}
	return 0;
}

/* The networks and the headers become part of HAProxy's configuration. */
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
	return check_headers(trust->headers, failure);
}

static const struct codec_field route_trust_fields[] = {
	FIELD(struct route_trust, networks, CODEC_STRV),
	FIELD(struct route_trust, proxy_protocol, CODEC_BOOL),
	FIELD_KEY(struct route_trust, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD(struct route_trust, at, CODEC_STRING),
	FIELD(struct route_trust, nonce, CODEC_STRING),
	FIELD(struct route_trust, limited, CODEC_STRV,
	      .note = "networks that are not believed for all headers; leased adds the new ones"),
	FIELD(struct route_trust, headers, CODEC_STRV,
	      .note = "that those may set, beside X-Forwarded-For and X-Forwarded-Proto"),
	FIELD_END,
};
const struct codec_schema route_trust_schema = {
	.name = "route_trust",
	.size = sizeof(struct route_trust),
	.fields = route_trust_fields,
	.check = check_trust,
};

char **trust_unlimited(const struct route_trust *trust)
{
	char **networks = NULL;

	for (char **network = trust ? trust->networks : NULL; network && *network; network++)
		if (!strv_contains(trust->limited, *network))
			strv_push(&networks, xstrdup(*network));
	return networks;
}

static bool is_within(char *const *networks, const char *network)
{
	struct prefix outer, inner;

	for (; networks && *networks; networks++)
		if (prefix_parse_masked(*networks, &outer) >= 0 &&
		    prefix_parse_masked(network, &inner) >= 0 && prefix_contains(&outer, &inner))
			return true;
	return false;
}

void trust_limit_new(struct route_trust *trust, const struct route_trust *before)
{
	_cleanup_(strv_freep) char **kept = trust_unlimited(before);

	for (char **network = trust->networks; network && *network; network++)
		if (!is_within(kept, *network))
			strv_push_unique(&trust->limited, xstrdup(*network));
}
