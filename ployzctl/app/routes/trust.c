/* `ployzctl route trust`: shows or sets the proxies that all gateways trust. */
#include "lib/base/address.h"
#include "lib/model/gateway/trust.h"
#include "lib/model/manifest/policy.h"
#include "ployzctl/app/routes/routes.h"
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/client/gateway/hosts.h"

#include <limits.h>

#define NEXT_HELP "run `ployzctl route trust --help`"
#define NEXT_NARROW "name only the addresses of the proxies"
/* No provider's proxies fill a larger network. */
#define WIDEST_IPV4_BITS 8
#define WIDEST_IPV6_BITS 16

struct trust_options {
	bool proxy_protocol, none;
	char **headers;
};

static const struct config_row trust_rows[] = {
	{ "proxy-protocol", CONFIG_BOOL, offsetof(struct trust_options, proxy_protocol), NULL, NULL,
	  "require the PROXY protocol on their connections\n"
	  "No machine of the cluster may be among their addresses.",
	  0, 0 },
	{ "header", CONFIG_STRV, offsetof(struct trust_options, headers), NULL, "NAME",
	  "also believe this header, such as X-Real-IP, or `none`; may be repeated\n"
	  "X-Forwarded-For and X-Forwarded-Proto are always believed, and up to 16 others may be "
	  "given. Without a network, the list stays.",
	  0, 0 },
	{ "none", CONFIG_BOOL, offsetof(struct trust_options, none), NULL, NULL, "empty the list",
	  0, 0 },
	OPTION_YES(" before a proxy or the PROXY protocol is dropped"),
	CONFIG_END,
};
const struct verb_options options_route_trust = { trust_rows, sizeof(struct trust_options), NULL };

static void print_headers(const struct route_trust *trust)
{
	_cleanup_(strv_freep) char **unlimited = trust_unlimited(trust);
	_cleanup_free_ char *networks = strv_join(unlimited, " "),
			    *headers = strv_join(trust->headers, ", ");

	if (strv_count(trust->limited))
		terminal_line(stderr, "believed headers: X-Forwarded-For, X-Forwarded-Proto%s%s",
			      *headers ? ", " : "", headers);
	if (unlimited)
		terminal_line(stderr,
			      "note: all headers are believed from %s; to end that, run `ployzctl "
			      "route trust --header none`",
			      networks);
}

static void print_trust(const struct ployzctl *ctl, const struct route_trust *trust)
{
	_cleanup_free_ char *networks = strv_join(trust->networks, " ");

	if (ctl->options.json)
		session_json(&route_trust_schema, trust);
	else
		terminal_line(stdout, "trusted proxies of the cluster: %s%s",
			      strv_count(trust->networks) ? networks : "none",
			      trust->proxy_protocol ? ", with the PROXY protocol" : "");
	if (!ctl->options.json)
		print_headers(trust);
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
	if (old && strv_count(old->headers) && !trust->limited)
		return "the headers of an earlier --header";
	return old && old->proxy_protocol && !trust->proxy_protocol ? "the PROXY protocol" : NULL;
}

/* A script gets only a warning, because earlier releases accept such a network. */
static int question_width(const struct ployzctl *ctl, const char *network)
{
	struct prefix prefix;
	const bool has_host_bits = prefix_parse_masked(network, &prefix) > 0;
	_cleanup_free_ char *whole = prefix_text(&prefix), *what = xasprintf("trust %s", network);
	int code = 0;

	if (!has_host_bits &&
	    prefix.bits >= (prefix.family == AF_INET ? WIDEST_IPV4_BITS : WIDEST_IPV6_BITS))
		return 0;
	terminal_line(stderr,
		      "warning: %s means all 2^%d addresses of %s, each of which can then claim to "
		      "be any visitor",
		      network, (int)prefix_address_bytes(prefix.family) * CHAR_BIT - prefix.bits,
		      whole);
	return session_confirm(ctl->options.yes || !isatty(STDIN_FILENO),
			       "Trust that whole network?", what, &code)
		       ? 0
		       : code;
}

/* With --header alone, the proxies stay. */
static int take_headers(struct route_trust *trust, const struct route_trust *old)
{
	if (!strv_count(trust->networks)) {
		if (!old || !strv_count(old->networks))
			return session_refuse(FAILURE_INVALID, "name its address too",
					      "cannot use --header: no proxy is trusted");
		strv_free(trust->networks);
		trust->networks = strv_copy(old->networks);
		trust->proxy_protocol = old->proxy_protocol;
	}
	trust_limit_new(trust, NULL);
	return 0;
}

/* Completes `trust`. Returns 0, or an exit code after printing an error. */
static int check(struct ployzctl *ctl, struct route_trust *trust, bool has_headers)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_free_ char *question = NULL, *what = NULL;
	const char *loss = NULL;
	int code = 0;

	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (char **network = trust->networks; !code && *network; network++)
		code = check_network(snapshot, *network, trust->proxy_protocol)
			       ?: question_width(ctl, *network);
	if (!code && has_headers)
		code = take_headers(trust, snapshot->trust);
	if (code)
		return code;
	loss = dropped(snapshot->trust, trust);
	trust_limit_new(trust, snapshot->trust);
	if (!loss)
		return 0;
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
	_cleanup_(route_trust_freep) struct route_trust *trust =
		codec_copy(&route_trust_schema,
			   &(struct route_trust){ .networks = command->words,
						  .proxy_protocol = options->proxy_protocol });
	const bool sets = *command->words || options->headers;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code;

	for (char **header = options->headers; header && *header; header++)
		if (!streq(*header, "none"))
			strv_push_unique(&trust->headers, xstrdup(*header));
	if (options->none && sets)
		return session_refuse(FAILURE_INVALID, NEXT_HELP,
				      "cannot use --none: the command also names %s",
				      *command->words ? "networks" : "headers");
	if (options->proxy_protocol && !*command->words)
		return session_refuse(FAILURE_INVALID, NEXT_HELP,
				      "cannot use --proxy-protocol: the command names no network");
	if (route_trust_schema.check(trust, &failure) < 0)
		return session_refuse(FAILURE_INVALID, NEXT_HELP,
				      "cannot set the trusted proxies: %s", failure.message);
	code = session_open(ctl);
	if (!code && sets)
		code = check(ctl, trust, options->headers);
	if (code)
		return code;
	return options->none || sets ? change(ctl, trust) : show(ctl);
}
