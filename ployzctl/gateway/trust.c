/* `ployzctl route trust`: shows or sets the proxies that all gateways trust. */
#include "lib/model/trust.h"
#include "lib/model/policy.h"
#include "ployzctl/gateway/gateway.h"

#define NEXT_HELP "run `ployzctl route trust --help`"

struct trust_options {
	bool proxy_protocol, none;
};

static const struct config_row trust_rows[] = {
	{ "proxy-protocol", CONFIG_BOOL, offsetof(struct trust_options, proxy_protocol), NULL, NULL,
	  "require the PROXY protocol on their connections", 0, 0 },
	{ "none", CONFIG_BOOL, offsetof(struct trust_options, none), NULL, NULL, "empty the list",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_route_trust = { trust_rows, sizeof(struct trust_options), NULL };

static void print_trust(const struct ployzctl *ctl, const struct route_trust *trust)
{
	_cleanup_free_ char *networks = strv_join(trust->networks, " ");

	if (ctl->options.json)
		session_json(&route_trust_schema, trust);
	else
		terminal_line(stdout, "trusted proxies of the cluster: %s%s",
			      strv_count(trust->networks) ? networks : "none",
			      trust->proxy_protocol ? ", with the PROXY protocol" : "");
}

static int show(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_TRUST, NULL, NULL);
	_cleanup_(route_trust_freep) struct route_trust *trust = NULL;

	if (await_entry(ctl, STREAM_INTENT, subject, 0, &route_trust_schema, (void *)&trust,
			&failure) < 0)
		return await_report(ctl, &failure);
	if (!trust)
		trust = codec_new(&route_trust_schema);
	print_trust(ctl, trust);
	return EXIT_DONE;
}

static int change(struct ployzctl *ctl, const struct route_trust *trust)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(policy_changed_freep) struct policy_changed *changed = NULL;
	int code;

	if (await_answer(ctl, SUBJECT_ROUTE_TRUST, trust, CERTD_USEC, (void *)&changed, &failure) <
	    0)
		return await_report(ctl, &failure);
	code = confirm_settings(ctl, changed->sequence);
	if (!code)
		print_trust(ctl, trust);
	return code;
}

int verb_route_trust(struct ployzctl *ctl, const struct command *command)
{
	const struct trust_options *options = command->options;
	const struct route_trust trust = { .networks = command->words,
					   .proxy_protocol = options->proxy_protocol };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code;

	if (options->none && *command->words)
		return session_refuse(FAILURE_INVALID, NEXT_HELP,
				      "cannot use --none: the command also names networks");
	if (options->proxy_protocol && !*command->words)
		return session_refuse(FAILURE_INVALID, NEXT_HELP,
				      "cannot use --proxy-protocol: the command names no network");
	if (route_trust_schema.check(&trust, &failure) < 0)
		return session_refuse(FAILURE_INVALID, NEXT_HELP,
				      "cannot set the trusted proxies: %s", failure.message);
	code = session_open(ctl);
	if (code)
		return code;
	return options->none || *command->words ? change(ctl, &trust) : show(ctl);
}
