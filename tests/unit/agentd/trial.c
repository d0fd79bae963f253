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
		  "firewall-cmd --zone=trusted --add-interface=ployz-mesh && "
		  "firewall-cmd --zone=trusted --add-interface=ployz-mesh --permanent" },
		{ "{\"chain\":{\"table\":\"firewalld\"}}", FIREWALL_LOOKUP,
		  "systemctl restart docker" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = xasprintf("{\"nftables\":[%s]}", rows[i].items);
		_cleanup_json_ json_t *ruleset = json_loads(text, 0, NULL);
		_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
		_cleanup_(strv_freep) char **parts = NULL;
		_cleanup_free_ char *problem = NULL;

		trial_advice(&(struct trial_host){ .ruleset = ruleset, .links = links },
			     rows[i].path, &list);
		problem = problem_text(&list.problems[0]);
		parts = strv_split(problem, "`");

		is(strv_count(parts) <= 3 ? parts[1] : problem, rows[i].command, rows[i].command);
	}
}

#define RULE(family, table, chain, parts)                                                  \
	",{\"rule\":{\"family\":\"" family "\",\"table\":\"" table "\",\"chain\":\"" chain \
	"\",\"expr\":[" parts "]}}"
#define REJECTING                                         \
	CHAIN("ip", "filter", "INPUT", "input", "accept") \
	RULE("ip", "filter", "INPUT", "{\"counter\":{}},{\"xt\":null}")
#define BANNING                                        \
	CHAIN("inet", "bans", "in", "input", "accept") \
	RULE("inet", "bans", "in", "{\"match\":{}},{\"drop\":null}")
#define IPTABLES "iptables -I INPUT -p tcp --dport 80 -j ACCEPT"
#define NFT "insert rule inet host in tcp dport 80 accept"
#define UNSAVED "`, and add that to the firewall's configuration; if"

static void ports(void)
{
	static const struct {
		const char *name, *items;
		bool has_iptables_file;
		const char *nft_file, *step;
	} rows[] = {
		{ "iptables without a file", REJECTING, false, NULL, "run `" IPTABLES UNSAVED },
		{ "iptables with a file", REJECTING, true, NULL,
		  "run `" IPTABLES " && sed -i '/^[*]filter/,/^COMMIT/s/^COMMIT/-I INPUT -p tcp "
		  "--dport 80 -j ACCEPT\\n&/' /etc/iptables/rules.v4`; if" },
		{ "a list of bans gets no rule", BANNING "," REJECTING, false, NULL,
		  "run `" IPTABLES UNSAVED },
		{ "unless no other chain drops", BANNING, false, NULL,
		  "run `nft insert rule inet bans in tcp dport 80 accept" UNSAVED },
		{ "two strict chains", CHAIN("inet", "host", "in", "input", "drop") "," REJECTING,
		  false, NULL, "run `nft " NFT " && " IPTABLES UNSAVED },
		{ "a table of nft's file", CHAIN("inet", "host", "in", "input", "drop"), false,
		  "flush ruleset\ntable inet host {\n",
		  "run `nft " NFT " && sed -i '$a " NFT "' /etc/nftables.conf`; if" },
		{ "a table from elsewhere", CHAIN("inet", "host", "in", "input", "drop"), false,
		  "flush ruleset\ntable inet filter {\n", "run `nft " NFT UNSAVED },
		{ "ufw", "{\"chain\":{\"name\":\"ufw-user-input\"}}," REJECTING, true, NULL,
		  "run `ufw delete allow 80/tcp && ufw prepend allow 80/tcp`; if the port" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = xasprintf("{\"nftables\":[%s]}", rows[i].items);
		_cleanup_json_ json_t *ruleset = json_loads(text, 0, NULL);
		_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
		const struct trial_host host = { ruleset, links, rows[i].has_iptables_file, false,
						 rows[i].nft_file };

		trial_advice_port(&host, &(struct trial_port){ .port = 80 }, &list);
		if (!ok(strstr(list.problems[0].next, rows[i].step) != NULL, "%s", rows[i].name))
			tap_show("step", list.problems[0].next);
	}
}

static void bypassed(void)
{
	static const struct {
		const char *name, *rules, *named;
	} rows[] = {
		{ "the rules of Docker and of agentd are not named",
		  "\t\tcounter accept comment \"ployz: a to b\"\n\t\tcounter return\n", "" },
		{ "nor are rules that only accept", "\t\tiifname \"wg0\" counter accept\n", "" },
		{ "a rule that drops is named with its exceptions",
		  "\t\tip saddr 192.0.2.7 counter return\n\t\tcounter drop\n\t\tcounter return\n",
		  "ip saddr 192.0.2.7 counter return|counter drop" },
		{ "so is one whose comment has a verdict",
		  "\t\tdrop comment \"we accept only the office\"\n",
		  "drop comment \"we accept only the office\"" },
		{ "but not one that accepts with a comment", "\t\taccept comment \"no drop\"\n",
		  "" },
		{ "a jump is named", "\t\tcounter jump bans\n", "counter jump bans" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *listing = xasprintf(
			"table ip filter {\n\tchain DOCKER-USER {\n%s\t}\n}\n", rows[i].rules);
		_cleanup_(strv_freep) char **rules = trial_advice_bypassed(listing);
		_cleanup_free_ char *named = strv_join(rules, "|");

		is(named, rows[i].named, rows[i].name);
	}
}

int main(void)
{
	verdicts();
	advice();
	ports();
	bypassed();
	return tap_done();
}
