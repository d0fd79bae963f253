/* `ployzctl route trust`: shows or sets the proxies that all gateways trust. */
#include "lib/model/trust.h"
#include "lib/base/address.h"
#include "lib/model/policy.h"
#include "ployzctl/gateway/gateway.h"
#include "ployzctl/gateway/hosts.h"

#define NEXT_HELP "run `ployzctl route trust --help`"
#define NEXT_NARROW "name only the addresses of the proxies"

struct trust_options {
	bool proxy_protocol, none;
};

static const struct config_row trust_rows[] = {
	{ "proxy-protocol", CONFIG_BOOL, offsetof(struct trust_options, proxy_protocol), NULL, NULL,
	  "require the PROXY protocol on their connections", 0, 0 },
	{ "none", CONFIG_BOOL, offsetof(struct trust_options, none), NULL, NULL, "empty the list",
	  0, 0 },
	OPTION_YES(" before a proxy or the PROXY protocol is dropped"),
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

static int check_network(const struct snapshot *snapshot, const char *network, bool proxy_protocol)
{
	if (hosts_network_contains(network, "0.0.0.0/0") ||
	    hosts_network_contains(network, "::ffff:0:0/96"))
		return session_refuse(FAILURE_INVALID, NEXT_NARROW,
				      "cannot trust %s: every visitor could claim any address",
				      network);
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];

		if (member->life_cycle == MACHINE_REMOVED)
			continue;
		if (hosts_network_contains(network, member->subnet) ||
		    hosts_network_contains(member->subnet, network))
			return session_refuse(FAILURE_INVALID, NEXT_NARROW,
					      "cannot trust %s: containers in %s could claim any "
					      "address",
					      network, member->subnet);
		if (proxy_protocol && hosts_has_endpoint(snapshot, member->id, network))
			return session_refuse(FAILURE_INVALID, NEXT_NARROW,
					      "cannot require the PROXY protocol from %s: machine "
					      "%s is in that network, and does not send it",
					      network, member->id);
	}
	return EXIT_DONE;
}

/* Returns what the new list takes away (borrowed), or NULL. */
static const char *dropped(const struct route_trust *old, const struct route_trust *trust)
{
	for (size_t i = 0; old && old->networks && old->networks[i]; i++) {
		bool kept = false;

		for (char **network = trust->networks; !kept && *network; network++)
			kept = hosts_network_contains(*network, old->networks[i]);
		if (!kept)
			return old->networks[i];
	}
	return old && old->proxy_protocol && !trust->proxy_protocol ? "the PROXY protocol" : NULL;
}

/* Returns 0, or an exit code after printing an error. */
static int check(struct ployzctl *ctl, const struct route_trust *trust)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_free_ char *question = NULL, *what = NULL;
	const char *loss = NULL;
	int code = features_require(ctl, FEATURE_EDGE, "route trust");

	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (char **network = trust->networks; !code && *network; network++)
		code = check_network(snapshot, *network, trust->proxy_protocol);
	loss = dropped(snapshot->trust, trust);
	if (code || !loss)
		return code;
	question = xasprintf("This replaces the whole setting, and drops %s. Continue?", loss);
	what = xasprintf("drop %s from the trusted proxies", loss);
	return session_confirm(ctl->options.yes, question, what, &code) ? EXIT_DONE : code;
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
	if (!code && *command->words)
		code = check(ctl, &trust);
	if (code)
		return code;
	return options->none || *command->words ? change(ctl, &trust) : show(ctl);
}
