/* Tests the verdict on the test packets, and the rules that are advised. */
#include "agentd/network/network.h"
#include "tests/tap.h"

#define CHAIN(family, table, name, hook, policy)                                               \
	"{\"chain\":{\"family\":\"" family "\",\"table\":\"" table "\",\"name\":\"" name "\"," \
	"\"hook\":\"" hook "\",\"policy\":\"" policy "\"}}"

static const struct firewall_links links = { "ployz0", "ployz-mesh", true };

static void verdicts(void)
{
	static const struct {
		const char *name;
		int early, late;
		bool seen, dropped;
	} rows[] = {
		{ "no packet gives no verdict", 0, 0, false, false },
		{ "nor does one that may be on its way", 1, 0, false, false },
		{ "all were dropped", 2, 0, true, true },
		{ "one has passed", 9, 1, true, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *counters =
			json_pack("{s:[{s:{s:s, s:i}}, {s:{s:s, s:i}}]}", "nftables", "counter",
				  "name", "early0", "packets", rows[i].early, "counter", "name",
				  "late0", "packets", rows[i].late);

		ok(trial_has_seen(counters, FIREWALL_LOOKUP) == rows[i].seen &&
			   trial_is_dropped(counters, FIREWALL_LOOKUP) == rows[i].dropped &&
			   !trial_is_dropped(counters, FIREWALL_MESH),
		   "%s", rows[i].name);
	}
}

static void advice(void)
{
	static const struct {
		const char *items;
		enum firewall_path path;
		const char *command;
	} rows[] = {
		{ "", FIREWALL_LOOKUP, "iptables -I INPUT -i ployz0 -j ACCEPT" },
		{ CHAIN("ip6", "filter", "INPUT", "input", "drop"), FIREWALL_MESH,
		  "ip6tables -I INPUT -i ployz-mesh -j ACCEPT" },
		{ CHAIN("inet", "filter", "forward", "forward", "accept"), FIREWALL_FROM_BRIDGE,
		  "iptables -I FORWARD -i ployz0 -j ACCEPT" },
		{ CHAIN("inet", "ployz0", "input", "input", "drop") "," CHAIN("inet", "host", "in",
									      "input", "drop"),
		  FIREWALL_MESH, "nft insert rule inet host in iifname ployz-mesh accept" },
		{ CHAIN("ip", "host", "f", "forward",
			"accept") ",{\"rule\":{\"family\":\"ip\","
				  "\"table\":\"host\",\"chain\":\"f\",\"expr\":[{\"drop\":null}]}}",
		  FIREWALL_TO_BRIDGE, "nft insert rule ip host f iifname ployz-mesh accept" },
		{ CHAIN("inet", "filter", "INPUT", "input", "drop"), FIREWALL_LOOKUP,
		  "nft insert rule inet filter INPUT iifname ployz0 accept" },
		{ CHAIN("ip", "host", "f", "forward", "drop"), FIREWALL_FROM_BRIDGE,
		  "nft insert rule ip host f iifname ployz0 accept && "
		  "nft insert rule ip host f oifname ployz0 ct state established,related accept" },
		{ CHAIN("ip", "host", "p", "prerouting", "drop"), FIREWALL_LOOKUP,
		  "nft insert rule ip host p iifname ployz0 accept" },
		{ "{\"chain\":{\"name\":\"ufw-user-input\"}}", FIREWALL_TO_BRIDGE,
		  "ufw route delete allow in on ployz-mesh out on ployz0 && "
		  "ufw route prepend allow in on ployz-mesh out on ployz0" },
		{ "{\"chain\":{\"table\":\"firewalld\"}}", FIREWALL_MESH,
		  "firewall-cmd --zone=trusted --add-interface=ployz-mesh" },
		{ "{\"chain\":{\"table\":\"firewalld\"}}", FIREWALL_LOOKUP,
		  "systemctl restart docker" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = xasprintf("{\"nftables\":[%s]}", rows[i].items);
		_cleanup_json_ json_t *ruleset = json_loads(text, 0, NULL);
		_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
		_cleanup_(strv_freep) char **parts = NULL;
		_cleanup_free_ char *problem = NULL;

		trial_advice(ruleset, rows[i].path, &links, &list);
		problem = problem_text(&list.problems[0]);
		parts = strv_split(problem, "`");

		is(strv_count(parts) <= 3 ? parts[1] : problem, rows[i].command, rows[i].command);
	}
}

int main(void)
{
	verdicts();
	advice();
	return tap_done();
}
