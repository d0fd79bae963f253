/* `ployzctl machine invite`: creates the token that a new machine needs to join. */
#include <netdb.h>

#include "lib/base/address.h"
#include "lib/model/cluster/invite.h"
#include "ployzctl/cluster/machines/machines.h"
#include "ployzctl/core/context.h"

#define RESOLVED_MAX 4 /* addresses of the ssh host in a token */

struct invite_options {
	char *lifetime;
	char *region, *zone, *endpoint;
	bool keep_store, no_operator;
};
static const struct config_row invite_rows[] = {
	{ "lifetime", CONFIG_STRING, offsetof(struct invite_options, lifetime), INVITE_LIFETIME,
	  "DURATION", "how long the token is valid, from 1m to 24h", 0, 0 },
	{ "region", CONFIG_STRING, offsetof(struct invite_options, region), NULL, "REGION",
	  "region of the new machine; by default, the inviting machine's region\n"
	  "A region that does not exist is created with the role `compute`.",
	  0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct invite_options, zone), NULL, "ZONE",
	  "zone of the new machine", 0, 0 },
	{ "keep-store", CONFIG_BOOL, offsetof(struct invite_options, keep_store), NULL, NULL,
	  "keep a single store, even with three or more machines", 0, 0 },
	{ "no-operator", CONFIG_BOOL, offsetof(struct invite_options, no_operator), NULL, NULL,
	  "do not give root on the new machine your scopes\n"
	  "`operator grant` can do so later. The machine still gets the secrets, which its "
	  "containers need.",
	  0, 0 },
	INVITE_ENDPOINT_ROW(struct invite_options),
	CONFIG_END,
};
const struct verb_options options_machine_invite = { invite_rows, sizeof(struct invite_options),
						     NULL };

static bool parse_endpoint(const char *text, int default_port, struct address *ret)
{
	return address_parse(text, default_port, ret) == 0 && !address_is_loopback(ret) &&
	       !address_is_wildcard(ret);
}

int invite_check_endpoint(const char *endpoint, struct failure *failure)
{
	struct address address;

	if (!endpoint || parse_endpoint(endpoint, 0, &address))
		return 0;
	return failure_set(
		failure, FAILURE_INVALID, "use a value such as 192.0.2.1 or 192.0.2.1:51820",
		"cannot use --endpoint '%s': not an address that another machine can reach",
		endpoint);
}

/* The machine's own endpoints stay first, because a private network is the better path. A full list
 * loses the one in the middle, so that it keeps both private and public ones. */
static void add_endpoint(struct invited *invited, const char *text)
{
	const size_t count = strv_count(invited->endpoints), middle = count / 2;
	_cleanup_free_ char *host = NULL, *endpoint = NULL;
	char **list = invited->endpoints;
	struct address address;
	int64_t port = 0;

	if (!count || address_split(list[0], 0, &host, &port) < 0 ||
	    !parse_endpoint(text, (int)port, &address))
		return;
	endpoint = address_format(&address);
	if (strv_contains(list, endpoint))
		return;
	if (count == TOKEN_ENDPOINTS_MAX) {
		free(list[middle]);
		memmove(list + middle, list + middle + 1, (count - middle) * sizeof(*list));
	}
	strv_push(&invited->endpoints, steal(endpoint));
}

/* A machine behind NAT learns its public address only from another member. A name that only a jump
 * host can resolve adds nothing. */
static void add_ssh_endpoints(const struct ployzctl *ctl, struct invited *invited)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_DGRAM };
	_cleanup_free_ char *name = tunnel_hostname(ctl);
	struct addrinfo *found = NULL;
	size_t count = 0;

	if (!name || getaddrinfo(name, NULL, &hints, &found) != 0)
		return;
	for (const struct addrinfo *i = found; i && count < RESOLVED_MAX; i = i->ai_next, count++) {
		char text[NI_MAXHOST];

		if (getnameinfo(i->ai_addr, i->ai_addrlen, text, sizeof(text), NULL, 0,
				NI_NUMERICHOST) == 0)
			add_endpoint(invited, text);
	}
	freeaddrinfo(found);
}

static char *token_of(const struct invited *invited, const char *machine, char *secret)
{
	const struct token token = {
		.invite = invited->invite,
		.machine = (char *)machine,
		.public_key = invited->public_key,
		.endpoints = invited->endpoints,
		.fingerprint = invited->fingerprint,
		.secret = secret,
	};

	return token_print(&token);
}

int invite_issue(struct ployzctl *ctl, const struct invite_request *terms, const char *endpoint,
		 char **ret_token, struct failure *failure)
{
	_cleanup_(secret_text_freep) char *secret = token_secret();
	_cleanup_(secret_text_freep) char *seed = token_bus_seed(secret);
	_cleanup_free_ char *public_key = secret_public_key(secret), *bus_key = nkey_public(seed);
	_cleanup_(invited_freep) struct invited *invited = NULL;
	struct invite_request request = *terms;
	int r = 0;

	request.public_key = public_key;
	request.bus_key = bus_key;
	r = await_answer(ctl, SUBJECT_INVITE, &request, CHANGE_USEC, &invited, failure);
	if (r < 0)
		return r;
	if (endpoint)
		add_endpoint(invited, endpoint);
	else if (streq(ctl->machine, ctl->local))
		add_ssh_endpoints(ctl, invited);
	*ret_token = token_of(invited, ctl->machine, secret);
	if (!*ret_token)
		return failure_set(failure, FAILURE_REFUSED, NULL,
				   "cannot invite a machine: machine %s has no address in the mesh",
				   ctl->machine);
	return 0;
}

static int invite(struct ployzctl *ctl, const struct invite_options *options)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_text_freep) char *token = NULL;
	struct invite_request request = { .region = options->region,
					  .zone = options->zone,
					  .keep_store = options->keep_store,
					  .no_operator = options->no_operator };
	int code;

	if (duration_parse(options->lifetime, &request.lifetime) < 0 ||
	    request.lifetime < INVITE_MIN_USEC || request.lifetime > INVITE_MAX_USEC)
		return session_refuse(FAILURE_INVALID, "use a value such as 10m or 2h",
				      "cannot use the lifetime '%s': not a duration from 1m to 24h",
				      options->lifetime);
	if (invite_check_endpoint(options->endpoint, &failure) < 0)
		return session_report(&failure);
	code = session_open(ctl);
	if (code)
		return code;
	if (invite_issue(ctl, &request, options->endpoint, &token, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json) {
		session_json_value(
			json_pack("{s:s, s:s}", "token", token, "lifetime", options->lifetime));
	} else {
		terminal_verbatim(stdout, "%s", token);
		terminal_line(stderr, "the token admits one machine and expires in %s",
			      options->lifetime);
	}
	return EXIT_DONE;
}

int verb_machine_invite(struct ployzctl *ctl, const struct command *command)
{
	return invite(ctl, command->options);
}
