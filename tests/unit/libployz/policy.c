/* Tests policies: the ports and routes that a namespace may use, its quota, and the parsing of
 * settings. */
#include "lib/model/manifest/policy.h"
#include "lib/ployz.h"
#include "tests/tap.h"

static struct service *service_of(const char *fields)
{
	_cleanup_free_ char *text = xasprintf("{\"name\":\"web\",\"image\":\"x\",\"ports\":{"
					      "\"a\":{\"port\":80}}%s%s}",
					      *fields ? "," : "", fields);
	void *service = NULL;

	codec_parse(&service_schema, text, strlen(text), CODEC_LENIENT, &service, NULL);
	return service;
}

static struct policy *policy_of(const char *fields, struct failure *failure)
{
	_cleanup_free_ char *text =
		xasprintf("{\"namespace\":\"shop\"%s%s}", *fields ? "," : "", fields);
	void *policy = NULL;

	codec_parse(&policy_schema, text, strlen(text), CODEC_LENIENT, &policy, failure);
	return policy;
}

static void note(const char *path, const char *message, void *userdata)
{
	strbuf_printf(userdata, "%s: %s\n", path, message);
}

#define PUBLISH(port, address) "\"publish\":[{\"port\":\"a\",\"host_port\":" port address "}]"
#define AT(address) ",\"address\":\"" address "\""
#define LISTEN(port) "\"routes\":[{\"tcp\":{\"port\":\"a\",\"listen\":" port "}}]"

/* `policy` NULL: the namespace has none. `refusal` NULL: permitted. */
static const struct {
	const char *ns, *policy, *service, *refusal;
} rows[] = {
	{ "shop", NULL, PUBLISH("8080", ""), NULL },
	{ "shop", NULL, PUBLISH("1024", AT("0.0.0.0")), NULL },
	{ "shop", NULL, PUBLISH("1023", ""), "publish[0].host_port: port 1023 is not permitted" },
	{ "shop", NULL, PUBLISH("22", AT("0.0.0.0")), "port 0.0.0.0 22 is not permitted" },
	{ "shop", NULL, PUBLISH("4222", ""), "port 4222 is not permitted" },
	{ "shop", NULL, PUBLISH("51820", ""), "port 51820 is not permitted" },
	{ "shop", NULL, LISTEN("5432"), NULL },
	{ "shop", NULL, LISTEN("443"), "routes[0].tcp.listen: port 443 is not permitted" },
	{ "shop", NULL, LISTEN("7421"), "port 7421 is not permitted" },
	{ "shop", NULL, LISTEN("7422"), "port 7422 is not permitted" },
	{ "shop", NULL, LISTEN("7423"), "port 7423 is not permitted" },
	{ "shop", NULL, PUBLISH("422", ""), "port 422 is not permitted" },
	{ "shop", "\"ports\":[\"400-443\"]", PUBLISH("422", ""), "port 422 is reserved for Ployz" },
	{ "shop", "\"ports\":[\"400-443\"]", PUBLISH("423", ""), "port 423 is reserved for Ployz" },
	{ "shop", "\"ports\":[\"1-65535\"]", LISTEN("424"), "port 424 is reserved for Ployz" },
	{ "shop", "\"ports\":[\"1-65535\"]", LISTEN("4222"), "port 4222 is reserved for Ployz" },
	{ "shop", "\"ports\":[\"1-65535\",\"422\"]", LISTEN("422"), NULL },
	{ "shop", "\"devices\":[\"/dev/dri\"]", "\"devices\":[\"/dev/dri/../b\"]", "devices[0]: " },
	{ "system", NULL, LISTEN("422"), NULL },
	{ "system", NULL, LISTEN("443"), NULL },
	{ "shop", "", LISTEN("443"), "port 443 is not permitted" },
	{ "shop", "\"ports\":[\"443\"]", LISTEN("443"), NULL },
	{ "shop", "\"ports\":[\"443\"]", LISTEN("8080"),
	  "port 8080 is not permitted in namespace shop, which may use 443" },
	{ "shop", "\"ports\":[\"1-5\",\"400-443\"]", PUBLISH("443", AT("10.0.0.1")), NULL },
	{ "shop", "\"ports\":[\"10.0.0.1:443\"]", PUBLISH("443", AT("10.0.0.1")), NULL },
	{ "shop", "\"ports\":[\"10.0.0.1:443\"]", PUBLISH("443", AT("10.0.0.2")), "not permitted" },
	{ "shop", "\"ports\":[\"10.0.0.1:443\"]", PUBLISH("443", ""), "not permitted" },
	{ "shop", "\"ports\":[\"[::1]:443\"]", PUBLISH("443", AT("::1")), NULL },
	{ "shop", "\"ports\":[\"none\"]", PUBLISH("8080", ""), "which may use none" },
	{ "system", "\"ports\":[\"80\"]", LISTEN("443"), "port 443 is not permitted" },
	{ "shop", "\"memory\":\"1G\"", "", "resources.memory: must be set" },
	{ "shop", "\"cpus\":2", "", "resources.cpus: must be set" },
	{ "shop", "\"memory\":\"1G\",\"cpus\":2", "\"resources\":{\"memory\":\"2G\",\"cpus\":1}",
	  NULL },
};

static void test_check(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(policy_freep) struct policy *policy =
			rows[i].policy ? policy_of(rows[i].policy, NULL) : NULL;
		_cleanup_(service_freep) struct service *service = service_of(rows[i].service);
		_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

		policy_check(policy, rows[i].ns, service, note, &text);
		ok(rows[i].refusal ? text.text && strstr(text.text, rows[i].refusal) : !text.text,
		   "%s %s: %s: %s", rows[i].ns, rows[i].policy ? rows[i].policy : "defaults",
		   rows[i].service, text.text ? "refused" : "permitted");
	}
}

/* `copies` of one service against a quota. */
static const struct {
	const char *policy, *service;
	int copies;
	const char *refusal;
} quotas[] = {
	{ "", "", 1000, NULL },
	{ "\"instances\":3", "", 3, NULL },
	{ "\"instances\":3", "", 4, "would have 4 instances, but its quota is 3" },
	{ "\"memory\":\"1G\"", "\"resources\":{\"memory\":\"512M\"}", 2, NULL },
	{ "\"memory\":\"1G\"", "\"resources\":{\"memory\":\"512M\"}", 3,
	  "would have 1.5 GiB of memory, but its quota is 1.0 GiB" },
	{ "\"cpus\":0.3", "\"resources\":{\"cpus\":0.1}", 3, NULL },
	{ "\"cpus\":0.3", "\"resources\":{\"cpus\":0.1}", 4, "0.4 CPUs, but its quota is 0.3" },
	{ "\"log\":\"64M\"", "", 2, NULL },
	{ "\"log\":\"64M\"", "", 3, "96 MiB of log output, but its quota is 64 MiB" },
	{ "\"log\":\"64M\"", "\"resources\":{\"log\":\"1M\"}", 64, NULL },
	{ "\"memory\":\"1G\"", "\"resources\":{\"memory\":9223372036854775807}", 3, "of memory" },
};

static void test_quotas(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(quotas); i++) {
		_cleanup_(policy_freep) struct policy *policy = policy_of(quotas[i].policy, NULL);
		_cleanup_(service_freep) struct service *service = service_of(quotas[i].service);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		struct policy_use use = { .instances = 0 };
		int r;

		for (int copy = 0; copy < quotas[i].copies; copy++)
			policy_use_add(&use, service);
		r = policy_fits(policy, &use, &failure);
		ok(quotas[i].refusal ? r < 0 && strstr(failure.message, quotas[i].refusal) : r == 0,
		   "%d with %s: %s", quotas[i].copies, quotas[i].policy,
		   failure.message ? failure.message : "permitted");
		if (r < 0)
			ok(strstr(failure.hint, "`ployzctl ns policy shop ") &&
				   strchr(failure.hint, '='),
			   "the next step sets the quota: %s", failure.hint);
	}
}

static void test_ranges(void)
{
	static const struct {
		const char *text;
		bool valid;
	} ranges[] = {
		{ "80", true },		{ "80-90", true },
		{ "1.2.3.4:80", true }, { "[::]:80-81", true },
		{ "none", true },	{ "0", false },
		{ "65536", false },	{ "90-80", false },
		{ "80-", false },	{ "-80", false },
		{ "", false },		{ "x:80", false },
		{ "::1:80", false },	{ "[1.2.3.4]:80", false },
		{ "[]:80", false },	{ "1.2.3.4:", false },
		{ "80 ", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(ranges); i++) {
		_cleanup_free_ char *fields = xasprintf("\"ports\":[\"%s\"]", ranges[i].text);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(policy_freep) struct policy *policy = policy_of(fields, &failure);

		ok(!!policy == ranges[i].valid, "'%s' is %s", ranges[i].text,
		   ranges[i].valid ? "a range of ports" : "none");
	}
}

static bool permits(const struct policy *policy, const struct service *service,
		    const struct policy_use *use)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	policy_check(policy, "shop", service, note, &text);
	return !text.text && policy_fits(policy, use, NULL) == 0;
}

static void test_extend(void)
{
	static const struct {
		const char *policy, *service, *arguments;
	} changes[] = {
		{ "", "\"privileged\":true,\"host_network\":true",
		  " host_network=true privileged=true" },
		{ "", "\"cap_add\":[\"CAP_CHOWN\",\"cap_kill\",\"SetUID\"]", "" },
		{ "", "\"cap_add\":[\"NET_RAW\",\"cap_net_raw\",\"BPF\",\"ALL\"]",
		  " capabilities=NET_RAW,BPF,ALL" },
		{ "\"capabilities\":[\"ALL\"]", "\"cap_add\":[\"SYS_ADMIN\"]", "" },
		{ "", "\"sysctls\":{\"net.core.somaxconn\":\"1\",\"kernel.shmmax\":\"1\"}",
		  " sysctls=kernel.shmmax" },
		{ "\"devices\":[\"/dev/dri\"]",
		  "\"devices\":[\"/dev/dri/0:/x:r\",\"/dev/b:/dev/dri\"]",
		  " devices=/dev/dri,/dev/b" },
		{ "\"devices\":[\"/dev\"]", "\"devices\":[\"a/b=0:1\"]",
		  " devices='/dev,a/b=0:1'" },
		{ "\"devices\":[\"a/b=0\"]", "\"devices\":[\"a/b=0\",\"a/b=all\"]",
		  " devices='a/b=0,a/b=all'" },
		{ "\"devices\":[\"a/b=all\"]", "\"devices\":[\"a/b=0\",\"a/c=0\"]",
		  " devices='a/b=all,a/c=0'" },
		{ "\"host_paths\":[\"/a/\",\"/l:ro\"]",
		  "\"mounts\":[{\"bind\":\"//a/./b\",\"target\":\"/x\"}]", "" },
		{ "\"host_paths\":[\"/a/\",\"/l:ro\"]",
		  "\"mounts\":[{\"bind\":\"/a\",\"target\":\"/x\"}]", "" },
		{ "\"host_paths\":[\"/a/\",\"/l:ro\"]",
		  "\"mounts\":[{\"bind\":\"/l/x\",\"target\":\"/x\",\"readonly\":true}]", "" },
		{ "\"host_paths\":[\"/a/\",\"/l:ro\"]",
		  "\"mounts\":[{\"bind\":\"/ab\",\"target\":\"/x\"}]",
		  " host_paths=/a/,/l:ro,/ab" },
		{ "\"host_paths\":[\"/a/\",\"/l:ro\"]",
		  "\"mounts\":[{\"bind\":\"/l/x\",\"target\":\"/x\"}]",
		  " host_paths=/a/,/l:ro,/l/x" },
		{ "\"host_paths\":[\"/a/\",\"/l:ro\"]",
		  "\"mounts\":[{\"bind\":\"/\",\"target\":\"/x\",\"readonly\":true}]",
		  " host_paths=/a/,/l:ro,/:ro" },
		{ "", "\"mounts\":[{\"bind\":\"/$a b\",\"target\":\"/x\"}]",
		  " host_paths='/$a b'" },
		{ "", "\"publish\":[{\"port\":\"a\",\"host_port\":4222}]",
		  " ports=1024-65535,4222" },
		{ "\"ports\":[\"none\"]",
		  "\"publish\":[{\"port\":\"a\",\"host_port\":53,\"address\":\"::1\"}]",
		  " ports='[::1]:53'" },
		{ "\"memory\":\"1G\",\"cpus\":1",
		  "\"resources\":{\"memory_limit\":\"1G\",\"cpu_limit\":1}", "" },
		{ "\"memory\":\"1G\"", "\"resources\":{\"memory\":\"1G\",\"memory_limit\":\"2G\"}",
		  " memory=2G" },
		{ "\"cpus\":1", "\"resources\":{\"cpu_limit\":1.5}", " cpus=1.5" },
		{ "\"cpus\":1", "", " cpus=" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
		_cleanup_(policy_freep) struct policy *from = policy_of(changes[i].policy, NULL);
		_cleanup_(policy_freep) struct policy *to = codec_copy(&policy_schema, from);
		_cleanup_(service_freep) struct service *service = service_of(changes[i].service);
		_cleanup_free_ char *arguments = NULL;
		struct policy_use use = { .instances = 0 };

		policy_use_add(&use, service);
		policy_extend(to, service);
		policy_extend_quota(to, &use);
		arguments = policy_arguments(from, to);
		is(arguments, changes[i].arguments, changes[i].service);
		ok(permits(from, service, &use) == !*arguments && permits(to, service, &use),
		   "  the change is necessary and sufficient");
	}
}

static void test_many_ports(void)
{
	_cleanup_(policy_freep) struct policy *policy = policy_of("", NULL);
	_cleanup_(service_freep) struct service *service = service_of(PUBLISH("1", ""));
	_cleanup_free_ char *ports = NULL;

	for (service->publish->host_port = 400; service->publish->host_port < 500;
	     service->publish->host_port++)
		policy_extend(policy, service);
	ports = policy_ports(policy);
	is(ports, "422, 423, 424, 400-65535", "more ports than a policy can list become a range");
}

static void test_stored_devices(void)
{
	_cleanup_(policy_freep) struct policy *given =
		policy_of("\"devices\":[\"a/b=0\",\"/dev/a\"]", NULL);
	_cleanup_(policy_freep) struct policy *copy = codec_copy(&policy_schema, given),
					      *read = NULL;
	_cleanup_free_ char *text = codec_print(&policy_schema, copy), *shown = NULL;

	is(text, "{\"namespace\":\"shop\",\"devices\":[\"/dev/a\"],\"cdi_devices\":[\"a/b=0\"]}",
	   "an earlier version finds only paths in `devices`");
	codec_parse(&policy_schema, text, strlen(text), CODEC_STRICT, (void **)&read, NULL);
	shown = policy_privileges(read);
	is(shown, " devices='/dev/a,a/b=0'", "this one reads one list");
}

int main(void)
{
	test_check();
	test_quotas();
	test_ranges();
	test_extend();
	test_many_ports();
	test_stored_devices();
	return tap_done();
}
