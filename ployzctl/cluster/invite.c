/* `ployzctl machine invite`: creates the token that a new machine needs to join. */
#include "lib/model/invite.h"
#include "ployzctl/cluster/cluster.h"

struct invite_options {
	char *lifetime;
	char *region, *zone;
	bool keep_store, no_operator;
};
static const struct config_row invite_rows[] = {
	{ "lifetime", CONFIG_STRING, offsetof(struct invite_options, lifetime), INVITE_LIFETIME,
	  "DURATION", "how long the token is valid, from 1m to 24h", 0, 0 },
	{ "region", CONFIG_STRING, offsetof(struct invite_options, region), NULL, "REGION",
	  "region of the new machine; by default, the inviting machine's region", 0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct invite_options, zone), NULL, "ZONE",
	  "zone of the new machine", 0, 0 },
	{ "keep-store", CONFIG_BOOL, offsetof(struct invite_options, keep_store), NULL, NULL,
	  "keep a single store, even with three or more machines", 0, 0 },
	{ "no-operator", CONFIG_BOOL, offsetof(struct invite_options, no_operator), NULL, NULL,
	  "do not give root on the new machine your scopes", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_machine_invite = { invite_rows, sizeof(struct invite_options),
						     NULL };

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

int invite_issue(struct ployzctl *ctl, const struct invite_request *terms, char **ret_token,
		 struct failure *failure)
{
	_cleanup_(secret_text_freep) char *secret = token_secret();
	_cleanup_(secret_text_freep) char *seed = token_bus_seed(secret);
	_cleanup_free_ char *public_key = secret_public_key(secret), *bus_key = nkey_public(seed);
	_cleanup_(invited_freep) struct invited *invited = NULL;
	struct invite_request request = *terms;
	int r = terms->zone ? features_check(ctl, FEATURE_REGIONS, "use `--zone`", failure) : 0;

	if (r < 0)
		return r;
	request.public_key = public_key;
	request.bus_key = bus_key;
	r = await_answer(ctl, SUBJECT_INVITE, &request, CHANGE_USEC, &invited, failure);
	if (r < 0)
		return r;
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
	code = session_open(ctl);
	if (code)
		return code;
	if (invite_issue(ctl, &request, &token, &failure) < 0)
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
