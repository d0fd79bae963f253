/* The commands of ufw and firewalld that permit Ployz's traffic, and the schema of a probe's
 * report. Ployz's own packet filter restricts that traffic further. */
#include "lib/model/cluster/firewall.h"

#include "lib/base/file.h"
#include "lib/base/str.h"

#define UFW_CONFIG_MAX 65536 /* bytes */

const char *const firewall_tool_names[] = { "ufw", "firewalld", NULL };

static const char *const purpose_names[] = { "doctor", "setup", "takeover", NULL };

static const struct codec_field firewall_request_fields[] = {
	FIELD(struct firewall_request, purpose, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = purpose_names, .note = "selects the ports to test"),
	FIELD(struct firewall_request, http, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the takeover has an HTTP route"),
	FIELD(struct firewall_request, tls, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it has a route with TLS"),
	FIELD(struct firewall_request, listens, CODEC_STRV, .note = "the ports of its tcp routes"),
	FIELD_END,
};
const struct codec_schema firewall_request_schema = SCHEMA(firewall_request);

static const struct codec_field firewall_report_fields[] = {
	FIELD(struct firewall_report, problems, CODEC_STRV,
	      .note = "each kind of packet that was dropped, with the rule to add"),
	{ .key = "problem_details",
	  .type = CODEC_LIST,
	  .offset = offsetof(struct firewall_report, found.problems),
	  .count_offset = offsetof(struct firewall_report, found.n_problems),
	  .schema = &problem_schema,
	  .note = "the problems as fields" },
	FIELD(struct firewall_report, silent, CODEC_STRV,
	      .note = "machines that neither accept nor refuse a connection"),
	FIELD(struct firewall_report, untested, CODEC_STRING, .note = "why nothing was tested"),
	FIELD(struct firewall_report, has_ports, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the test has included the machine's ports"),
	FIELD(struct firewall_report, unreached, CODEC_STRV,
	      .note = "ports at which no test packet has arrived"),
	FIELD(struct firewall_report, bypassed, CODEC_STRV,
	      .note = "for a takeover, the operator's rules in the chain DOCKER-USER"),
	FIELD_END,
};
const struct codec_schema firewall_report_schema = SCHEMA(firewall_report);

char *firewall_report_gap(const struct firewall_report *report)
{
	_cleanup_free_ char *ports = strv_join(report->unreached, ", ");

	if (report->untested)
		return xstrdup(report->untested);
	if (!report->has_ports)
		return xstrdup("the test has not reached the gateway's ports");
	return strv_count(report->unreached) ? xasprintf("no test packet arrives at port %s", ports)
					     : NULL;
}

char *firewall_rule(enum firewall_tool tool, enum firewall_path path,
		    const struct firewall_links *links)
{
	bool mesh = path == FIREWALL_MESH || path == FIREWALL_TO_BRIDGE;

	if (tool == FIREWALL_FIREWALLD)
		return xasprintf("firewall-cmd --zone=trusted --add-interface=%s",
				 mesh ? links->mesh : links->bridge);
	if (path == FIREWALL_LOOKUP)
		return xasprintf("ufw allow in on %s to any port 53", links->bridge);
	if (path == FIREWALL_MESH)
		return xasprintf("ufw allow in on %s", links->mesh);
	if (path == FIREWALL_FROM_BRIDGE)
		return xasprintf("ufw route allow in on %s", links->bridge);
	return xasprintf("ufw route allow in on %s out on %s", links->mesh, links->bridge);
}

char *firewall_port_rule(enum firewall_tool tool, int64_t port, const char *protocol)
{
	return xasprintf("%s%d/%s",
			 tool == FIREWALL_UFW ? "ufw allow " : "firewall-cmd --add-port=",
			 (int)port, protocol);
}

bool firewall_ufw_is_enabled(void)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *text = NULL;

	if (file_read("/etc/ufw/ufw.conf", UFW_CONFIG_MAX, &text, NULL) >= 0)
		words = strv_split(text, "\n\r \t");
	return strv_contains(words, "ENABLED=yes");
}
