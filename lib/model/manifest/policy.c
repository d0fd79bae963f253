/* Checks the quota of a namespace and the ports and privileges that it may use (pure). */
#include "lib/model/manifest/policy.h"

#include <errno.h>

#include "lib/base/address.h"
#include "lib/base/str.h"
#include "lib/model/manifest/cdi.h"

#define PORT_MAX 65535
#define PORT_UNPRIVILEGED 1024
#define PORTS_COUNT_MAX 64
#define PORTS_NONE "none"
#define SHELL_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:,"

/* Ports reserved for Ployz: the local bus, the store's leaf and admin listeners (as used in
 * installations and by `ployzctl dev`), the routes between store servers, and WireGuard. If a
 * container bound such a port while the daemon was down, the container would receive the daemon's
 * connections. */
static const int64_t system_ports[] = { 422, 423, 424, 4222, 7421, 7422, 7423, 6222, 51820 };

struct port_rule {
	char *address; /* NULL: any */
	int64_t first, last;
};

static void rule_clear(struct port_rule *rule)
{
	free(rule->address);
}

/* Parses [ADDRESS:]PORT[-PORT] into `rule`, which must be zeroed. The caller must clear `rule`
 * afterwards. */
static int rule_parse(const char *text, struct port_rule *rule)
{
	const char *dash = strchrnul(text, '-');
	_cleanup_free_ char *first = xstrndup(text, (size_t)(dash - text));

	if (!strchr(first, ':')) {
		if (int_parse(first, 1, PORT_MAX, &rule->first) < 0)
			return -EINVAL;
	} else if (address_split(first, ADDRESS_PORT_REQUIRED, &rule->address, &rule->first) < 0 ||
		   ip_family(rule->address) != (*first == '[' ? AF_INET6 : AF_INET)) {
		return -EINVAL;
	}
	rule->last = rule->first;
	return *dash && int_parse(dash + 1, rule->first, PORT_MAX, &rule->last) < 0 ? -EINVAL : 0;
}

static int check_lists(const void *object, struct failure *failure)
{
	const struct policy *policy = object;
	size_t count = strv_count(policy->ports);

	if (privileges_validate(&policy->privileges, failure) < 0)
		return -EINVAL;
	if (count > PORTS_COUNT_MAX)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "ports: %zu ranges exceed the limit of %d", count,
				   PORTS_COUNT_MAX);
	if (count == 1 && streq(policy->ports[0], PORTS_NONE))
		return 0;
	for (size_t i = 0; i < count; i++) {
		_cleanup_(rule_clear) struct port_rule rule = { 0 };

		if (rule_parse(policy->ports[i], &rule) < 0)
			return failure_set(failure, FAILURE_INVALID,
					   "write 443, 8000-8999 or 10.0.0.1:443",
					   "ports: '%.80s' is not a port range", policy->ports[i]);
	}
	return 0;
}

/* The list of devices is stored under two keys, because an earlier version cannot decode a policy
 * with a CDI name in `devices`, and its ployzctl would replace such a policy. */
static int add_device(const struct codec_value *value, void *at)
{
	char *device = NULL;
	const int r = codec_string(value, &device);

	if (r == 0)
		strv_push(at, device);
	return r;
}

static int devices_decode(const struct codec_value *value, void *at)
{
	if (!json_is_array(value->json))
		return codec_refuse(value, NULL, "must be a list of strings");
	return codec_each(value, add_device, at);
}

static json_t *devices_encode(char *const *devices, bool cdi)
{
	_cleanup_json_ json_t *list = json_array();

	for (; devices && *devices; devices++)
		if (cdi_name_valid(*devices) == cdi)
			json_array_append_new(list, json_utf8(*devices));
	return json_array_size(list) ? steal(list) : NULL;
}

static json_t *paths_encode(const void *at)
{
	return devices_encode(*(char **const *)at, false);
}

static json_t *names_encode(const void *at)
{
	return devices_encode(*(char **const *)at, true);
}

static void devices_copy(void *to, const void *from)
{
	*(char ***)to = strv_copy(*(char **const *)from);
}

static void devices_free(void *at)
{
	strv_free(steal(*(char ***)at));
}

#define DEVICE_LIST                                                            \
	.type = "list of string",                                              \
	.json_schema = "{\"type\":\"array\",\"items\":{\"type\":\"string\"}}", \
	.decode = devices_decode
static const struct codec_custom paths_custom = { DEVICE_LIST, .encode = paths_encode,
						  .copy = devices_copy, .free = devices_free };
static const struct codec_custom names_custom = { DEVICE_LIST, .encode = names_encode };

static const struct codec_field policy_fields[] = {
	FIELD_KEY(struct policy, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct policy, instances, CODEC_INT, .flags = CODEC_OMIT, .note = "0: no limit"),
	FIELD(struct policy, memory, CODEC_SIZE, .flags = CODEC_OMIT,
	      .note = "total memory that instances may request; 0: no limit"),
	FIELD(struct policy, cpus, CODEC_REAL, .flags = CODEC_OMIT, .min = 0, .max = 1000000,
	      .note = "total CPUs that instances may request; 0: no limit"),
	FIELD(struct policy, log, CODEC_SIZE, .flags = CODEC_OMIT,
	      .note = "total log size that instances may request; 0: no limit"),
	FIELD(struct policy, secrets, CODEC_SIZE, .flags = CODEC_OMIT,
	      .note = "total size of the stored secrets; 0: 32 MiB"),
	FIELD(struct policy, ports, CODEC_STRV,
	      .note = "permitted ports as [ADDRESS:]PORT[-PORT], or `none`; absent: the default "
		      "ports"),
	FIELD_KEY(struct policy, privileges.host_paths, "host_paths", CODEC_STRV,
		  .flags = CODEC_OMIT, .note = "PATH or PATH:ro"),
	FIELD_KEY(struct policy, privileges.capabilities, "capabilities", CODEC_STRV,
		  .flags = CODEC_OMIT),
	FIELD_KEY(struct policy, privileges.devices, "devices", CODEC_CUSTOM,
		  .custom = &paths_custom, .note = "paths"),
	FIELD_KEY(struct policy, privileges.devices, "cdi_devices", CODEC_CUSTOM,
		  .custom = &names_custom, .note = "the CDI names among the devices"),
	FIELD_KEY(struct policy, privileges.sysctls, "sysctls", CODEC_STRV, .flags = CODEC_OMIT),
	FIELD_KEY(struct policy, privileges.host_network, "host_network", CODEC_BOOL,
		  .flags = CODEC_OMIT),
	FIELD_KEY(struct policy, privileges.privileged, "privileged", CODEC_BOOL,
		  .flags = CODEC_OMIT),
	FIELD_KEY(struct policy, privileges.new_privileges, "new_privileges", CODEC_BOOL,
		  .flags = CODEC_OMIT),
	FIELD_KEY(struct policy, privileges.registry, "registry", CODEC_BOOL, .flags = CODEC_OMIT,
		  .note = "images may be pulled from the namespace's services"),
	FIELD_KEY(struct policy, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD(struct policy, why, CODEC_STRING, .max = TEXT_MAX_WHY),
	FIELD(struct policy, at, CODEC_STRING),
	FIELD(struct policy, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema policy_schema = {
	.name = "policy",
	.size = sizeof(struct policy),
	.fields = policy_fields,
	.check = check_lists,
};

static const struct codec_field policy_change_fields[] = {
	FIELD(struct policy_change, policy, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &policy_schema),
	FIELD(struct policy_change, sequence, CODEC_INT,
	      .note = "sequence of the entry to replace; 0: none"),
	FIELD(struct policy_change, privileges, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "also set the privileges; otherwise the stored ones are kept"),
	FIELD_END,
};
const struct codec_schema policy_change_schema = {
	.name = "policy_change",
	.size = sizeof(struct policy_change),
	.fields = policy_change_fields,
};

static const struct codec_field policy_changed_fields[] = {
	FIELD(struct policy_changed, sequence, CODEC_INT, .note = "sequence of the new entry"),
	FIELD_END,
};
const struct codec_schema policy_changed_schema = {
	.name = "policy_changed",
	.size = sizeof(struct policy_changed),
	.fields = policy_changed_fields,
};

/* --- quota */

static uint64_t memory_of(const struct service *service)
{
	return MAX2(service->resources.memory, service->resources.memory_limit);
}

static double cpus_of(const struct service *service)
{
	return MAX2(service->resources.cpus, service->resources.cpu_limit);
}

void policy_use_add(struct policy_use *use, const struct service *service)
{
	const struct resources *resources = &service->resources;

	use->instances++;
	use->memory += MIN2(memory_of(service), UINT64_MAX - use->memory);
	use->cpus += cpus_of(service);
	use->log += MIN2(resources->log, UINT64_MAX - use->log);
}

/* `setting` is the argument that raises the quota, such as `memory=SIZE`. */
static int exceeds(const struct policy *policy, const char *setting, const char *what, char *wanted,
		   char *limit, struct failure *failure)
{
	_cleanup_free_ char *owned_wanted = wanted, *owned_limit = limit;
	_cleanup_free_ char *hint = xasprintf(
		"request fewer resources, or raise the quota with `ployzctl ns policy %s %s`",
		policy->ns, setting);

	failure_set(failure, FAILURE_REFUSED, hint,
		    "cannot deploy namespace %s: it would have %s%s, but its quota is %s",
		    policy->ns, wanted, what, limit);
	return -EDQUOT;
}

int policy_fits(const struct policy *policy, const struct policy_use *use, struct failure *failure)
{
	if (!policy)
		return 0;
	if (policy->instances && use->instances > policy->instances)
		return exceeds(policy, "instances=N", " instances",
			       xasprintf("%lld", (long long)use->instances),
			       xasprintf("%lld", (long long)policy->instances), failure);
	if (policy->memory && use->memory > policy->memory)
		return exceeds(policy, "memory=SIZE", " of memory", size_human(use->memory),
			       size_human(policy->memory), failure);
	/* Allows for rounding errors in sums of decimal fractions. */
	if (policy->cpus > 0 && use->cpus > policy->cpus + 1e-6)
		return exceeds(policy, "cpus=N", " CPUs", xasprintf("%.4g", use->cpus),
			       xasprintf("%.4g", policy->cpus), failure);
	if (policy->log && use->log > policy->log)
		return exceeds(policy, "log=SIZE", " of log output", size_human(use->log),
			       size_human(policy->log), failure);
	return 0;
}

int policy_fits_secrets(const struct policy *policy, const char *ns, uint64_t bytes,
			struct failure *failure)
{
	uint64_t limit = policy && policy->secrets ? policy->secrets : POLICY_SECRETS;
	_cleanup_free_ char *wanted = size_human(bytes), *most = size_human(limit);
	_cleanup_free_ char *hint = xasprintf(
		"raise the quota with `ployzctl ns policy %s secrets=SIZE`; `ployzctl store "
		"compact --keep 1` may also make room, but drops the history of every namespace",
		ns);

	if (bytes <= limit)
		return 0;
	failure_set(failure, FAILURE_REFUSED, hint,
		    "cannot store the secret: the secrets of namespace %s would use %s in the "
		    "store, but the quota is %s",
		    ns, wanted, most);
	return -EDQUOT;
}

/* --- ports */

static bool port_reserved(int64_t port)
{
	for (size_t i = 0; i < ARRAY_SIZE(system_ports); i++)
		if (port == system_ports[i])
			return true;
	return false;
}

/* Whether a rule of the policy covers this port. If `single` is set, only single-port rules count.
 * A NULL `address` means the machine's default address, and matches only rules that have no
 * address. */
static bool port_named(const struct policy *policy, const char *address, int64_t port, bool single)
{
	bool named = false;

	for (char **text = policy->ports; *text && !named; text++) {
		_cleanup_(rule_clear) struct port_rule rule = { 0 };

		if (rule_parse(*text, &rule) < 0)
			continue;
		named = port >= rule.first && port <= rule.last &&
			(!single || rule.first == rule.last) &&
			(!rule.address || streq(rule.address, address));
	}
	return named;
}

static bool port_permitted(const struct policy *policy, const char *ns, const char *address,
			   int64_t port)
{
	bool reserved = port_reserved(port);

	if (!policy || !policy->ports)
		return privileges_unlimited(ns) || (port >= PORT_UNPRIVILEGED && !reserved);
	return port_named(policy, address, port, reserved);
}

char *policy_ports(const struct policy *policy)
{
	if (policy && policy->ports)
		return strv_join(policy->ports, ", ");
	return privileges_unlimited(policy ? policy->ns : NULL)
		       ? xstrdup("all")
		       : xstrdup("1024 and above, except those reserved for Ployz");
}

struct policy_checking {
	const struct policy *policy;
	const char *ns;
	manifest_report *report;
	void *userdata;
};

static void check_port(const struct policy_checking *c, char *path, const char *address,
		       int64_t port)
{
	_cleanup_free_ char *owned = path, *ports = NULL, *message = NULL;

	if (port_permitted(c->policy, c->ns, address, port))
		return;
	ports = policy_ports(c->policy);
	if (c->policy && c->policy->ports && port_named(c->policy, address, port, false))
		message = xasprintf("port %lld is reserved for Ployz; to use it, list it "
				    "individually in the policy of namespace %s, not in a range",
				    (long long)port, c->ns);
	else
		message = xasprintf(
			"port %s%s%lld is not permitted in namespace %s, which may use %s",
			address ? address : "", address ? " " : "", (long long)port, c->ns, ports);
	c->report(owned, message, c->userdata);
}

static void check_request(const struct policy_checking *c, bool missing, const char *path)
{
	_cleanup_free_ char *message = NULL;

	if (!missing)
		return;
	message = xasprintf("must be set, because namespace %s has a quota", c->ns);
	c->report(path, message, c->userdata);
}

void policy_check(const struct policy *policy, const char *ns, const struct service *service,
		  manifest_report *report, void *userdata)
{
	const struct policy_checking c = { policy, ns, report, userdata };

	privileges_missing(policy ? &policy->privileges : NULL, ns, service, report, userdata);
	for (size_t i = 0; i < service->n_publish; i++)
		check_port(&c, xasprintf("publish[%zu].host_port", i), service->publish[i].address,
			   service->publish[i].host_port);
	for (size_t i = 0; i < service->n_routes; i++)
		if (service->routes[i].tcp)
			check_port(&c, xasprintf("routes[%zu].tcp.listen", i), NULL,
				   service->routes[i].tcp->listen);
	check_request(&c, policy && policy->memory && !memory_of(service), "resources.memory");
	check_request(&c, policy && policy->cpus > 0 && cpus_of(service) <= 0, "resources.cpus");
}

/* --- the change that permits a manifest */

/* Replaces a list that has become too long by one range and the reserved ports that it names. */
static void merge_ports(struct policy *policy)
{
	_cleanup_(strv_freep) char **old = steal(policy->ports);
	int64_t first = PORT_MAX, last = 1;

	for (char **text = old; *text; text++) {
		_cleanup_(rule_clear) struct port_rule rule = { 0 };

		if (rule_parse(*text, &rule) < 0)
			continue;
		if (rule.first == rule.last && port_reserved(rule.first))
			strv_push(&policy->ports, xstrdup(*text));
		first = MIN2(first, rule.first);
		last = MAX2(last, rule.last);
	}
	strv_push(&policy->ports, xasprintf("%lld-%lld", (long long)first, (long long)last));
}

static void extend_ports(struct policy *policy, const char *address, int64_t port)
{
	if (port_permitted(policy, policy->ns, address, port))
		return;
	if (!policy->ports)
		strv_push(&policy->ports, xasprintf("%d-%d", PORT_UNPRIVILEGED, PORT_MAX));
	if (streq(policy->ports[0], PORTS_NONE))
		strv_free(steal(policy->ports));
	if (!address || address_is_any(address))
		strv_push(&policy->ports, xasprintf("%lld", (long long)port));
	else
		strv_push(&policy->ports, xasprintf(strchr(address, ':') ? "[%s]:%lld" : "%s:%lld",
						    address, (long long)port));
	if (strv_count(policy->ports) > PORTS_COUNT_MAX)
		merge_ports(policy);
}

void policy_extend(struct policy *policy, const struct service *service)
{
	privileges_extend(&policy->privileges, policy->ns, service);
	for (size_t i = 0; i < service->n_publish; i++)
		extend_ports(policy, service->publish[i].address, service->publish[i].host_port);
	for (size_t i = 0; i < service->n_routes; i++)
		if (service->routes[i].tcp)
			extend_ports(policy, NULL, service->routes[i].tcp->listen);
	if (!memory_of(service))
		policy->memory = 0;
	if (cpus_of(service) <= 0)
		policy->cpus = 0;
}

void policy_extend_quota(struct policy *policy, const struct policy_use *use)
{
	if (policy->instances)
		policy->instances = MAX2(policy->instances, use->instances);
	if (policy->memory)
		policy->memory = MAX2(policy->memory, use->memory);
	if (policy->cpus > 0)
		policy->cpus = MAX2(policy->cpus, use->cpus);
	if (policy->log)
		policy->log = MAX2(policy->log, use->log);
}

/* Returns a field as `ns policy` reads it. A default, and a field that it cannot set, are empty. */
static char *value_text(const struct policy *policy, const struct codec_field *field)
{
	const void *at = (const char *)policy + field->offset;

	if (field->type == CODEC_STRV || streq(field->key, "devices"))
		return strv_join(*(char **const *)at, ",");
	if (field->type == CODEC_INT && *(const int64_t *)at)
		return xasprintf("%lld", (long long)*(const int64_t *)at);
	if (field->type == CODEC_SIZE && *(const uint64_t *)at)
		return size_format(*(const uint64_t *)at);
	if (field->type == CODEC_REAL && *(const double *)at > 0)
		return xasprintf("%.12g", *(const double *)at);
	return xstrdup(field->type == CODEC_BOOL && *(const bool *)at ? "true" : "");
}

char *policy_arguments(const struct policy *from, const struct policy *to)
{
	struct strbuf text = STRBUF_INIT;

	for (const struct codec_field *field = policy_fields; field->key; field++) {
		_cleanup_free_ char *old = value_text(from, field), *value = value_text(to, field);
		const char *quote = value[strspn(value, SHELL_BYTES)] ? "'" : "";

		if (streq(old, value))
			continue;
		strbuf_printf(&text, " %s=%s", field->key, quote);
		for (const char *p = value; *p; p++)
			if (*p == '\'')
				strbuf_puts(&text, "'\"'\"'");
			else
				strbuf_add(&text, p, 1);
		strbuf_puts(&text, quote);
	}
	return strbuf_steal(&text);
}

char *policy_privileges(const struct policy *policy)
{
	return policy_arguments(&(struct policy){ 0 },
				&(struct policy){ .privileges = policy->privileges });
}
