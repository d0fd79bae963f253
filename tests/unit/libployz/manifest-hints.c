/* Tests the order and the hints of the errors for a manifest that is written like a Compose
 * file. */
#include "lib/ployz.h"
#include "tests/lib/manifest-record.h"
#include "tests/tap.h"

struct row {
	const char *yaml, *hint;
};

static const struct row of_service[] = {
	{ "command: ls", "write `[\"/bin/sh\",\"-c\",\"ls\"]`" },
	{ "command: echo \"a\"", "\"-c\",\"echo \\\"a\\\"\"]" },
	{ "entrypoint: /start", "write `[\"/start\"]`" },
	{ "entrypoint: /start now", "\"-c\",\"/start now\"]" },
	{ "pre_deploy: {command: up}", "\"-c\",\"up\"]" },
	{ "pre_deploy: up", "`pre_deploy: {command:" },
	{ "args: [a]", "`command: [" },
	{ "environment: {A: b}", "unknown key; `environment` is called `env` here" },
	{ "env: [A=b]", "`env: {KEY:" },
	{ "env_file: .env", "`env: {KEY:" },
	{ "secrets: [db]", "ployzctl secret set" },
	{ "configs: [a]", "`files: {" },
	{ "files: [a]", "`files: {" },
	{ "ports: ['80:8080']", "`ports: {http: {port: 8080}}`" },
	{ "ports: 8080", "`ports: {http: {port: 8080}}`" },
	{ "ports: {http: 8080}", "`ports: {http: {port: 8080}}`" },
	{ "ports: {http: {port: 1, published: 80}}", "`publish: [" },
	{ "expose: [80]", "`ports: {" },
	{ "publish: ['80:80']", "`publish: [" },
	{ "routes: [a.test]", "`routes: [" },
	{ "routes: [{host: a.test}]", "`routes: [" },
	{ "routes: [{http: {port: 80, hosts: [a]}}]", "{port: http," },
	{ "routes: [{http: {port: http, hosts: [a], https: true}}]", "tls: auto" },
	{ "routes: [{http: {port: http, hosts: [a]}, tls: auto}]", "tls: auto" },
	{ "routes: [{http: {port: http, hosts: [a], auth: staff}}]", "{secret: NAME}" },
	{ "routes: [{tcp: 5432}]", "listen: 5432" },
	{ "volumes: ['data:/data']", "is called `mounts` here" },
	{ "volumes_from: [db]", "`mounts: [" },
	{ "mounts: ['data:/data']", "`mounts: [" },
	{ "mounts: [{source: data, target: /a}]", "{volume: data" },
	{ "tmpfs: /tmp", "{tmpfs: 64M" },
	{ "healthcheck: {test: [CMD, x]}", "is called `ready` here" },
	{ "ready: /health", "`ready: {http:" },
	{ "ready: {test: x}", "`ready: {exec:" },
	{ "ready: {tcp: 80}", "`ready: {tcp:" },
	{ "depends_on: {db: {condition: service_healthy}}", "`depends_on: [db]`" },
	{ "deploy: {replicas: 2}", "`replicas: 2`" },
	{ "scale: 2", "is called `replicas` here" },
	{ "mem_limit: 1g", "`resources: {" },
	{ "resources: {limits: {}}", "`resources: {" },
	{ "resources: {cpus: half}", "{cpus: 0.5" },
	{ "ulimits: {nofile: 1}", "`resources: {ulimits:" },
	{ "pids_limit: 1", "`resources: {pids:" },
	{ "shm_size: 1g", "`resources: {shm_size:" },
	{ "logging: {}", "{log: 10M}" },
	{ "placement: {constraints: []}", "`placement: {" },
	{ "labels: [a=b]", "`labels: {" },
	{ "sysctls: [a=1]", "`sysctls: {" },
	{ "build: .", "build the image first" },
	{ "networks: [a]", "`reachable_from: [" },
	{ "network_mode: host", "`host_network: true`" },
	{ "pull_policy: always", "is called `pull` here" },
	{ "stop_grace_period: 1s", "is called `stop_grace` here" },
	{ "container_name: a", "remove it" },
	{ "dns: 192.0.2.1", "unknown key; remove it" },
	{ "profiles: [a]", "remove it" },
	{ "stdin_open: true", "remove it" },
	{ "comand: [ls]", "did you mean 'command'" },
};

static const struct row of_top[] = {
	{ "version: '3'", "a manifest has no version" },
	{ "name: shop", "is called `namespace` here" },
	{ "services: {}", "is missing; write `namespace: shop`" },
	{ "services: [web]", "not a list; write `services: {" },
	{ "services: {web: {}}", "is missing; write `image:" },
	{ "networks: {}", "reach each other by name" },
	{ "volumes: {data: local}", "`volumes: {data: {}}`" },
	{ "volumes: {data: {external: true}}", "a deploy creates" },
	{ "volumes: {data: {driver: local}}", "the machine's default" },
};

/* One error per line; "" if the manifest is valid. */
static char *errors_of(const char *text)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(strv_freep) char **errors = NULL;

	manifest_parse("m", text, strlen(text), &manifest, &errors);
	return errors ? strv_join(errors, "\n") : xstrdup("");
}

static char *errors_of_service(const char *yaml)
{
	_cleanup_free_ char *text = xasprintf(
		"namespace: %s\nvolumes: {data: {}}\nservices:\n db: {image: x}\n web:\n  %s\n%s%s",
		str_starts(yaml, "host_network:") ? "system" : "shop", yaml,
		str_starts(yaml, "image:") ? "" : "  image: x\n",
		str_starts(yaml, "ports:") || streq(yaml, "network: none")
			? ""
			: "  ports: {http: {port: 1}, db: {port: 2}}\n");

	return errors_of(text);
}

/* Each `key: value` of a hint is valid in a service. */
static void check_examples(const char *error)
{
	_cleanup_(strv_freep) char **parts = strv_split(error, "`");

	for (size_t i = 1; i < strv_count(parts); i += 2)
		if (strstr(parts[i], ": ")) {
			_cleanup_free_ char *errors = errors_of_service(parts[i]);

			is(errors, "", parts[i]);
		}
}

static void check_hint(const char *errors, const struct row *row)
{
	if (!ok(strstr(errors, row->hint), "hint: %s", row->hint))
		tap_show("got", errors);
}

static void test_order(void)
{
	_cleanup_free_ char *errors =
		errors_of("services:\n a: {image: x, depends_on: [z]}\n\n\n\n\n\n\n"
			  " b: {user: [],image: []}\nnamespace: A\nmore: 1\n");
	_cleanup_(strv_freep) char **lines = strv_split(errors, "\n");
	_cleanup_(strbuf_clear) struct strbuf positions = STRBUF_INIT;

	for (char **line = lines; line && *line; line++)
		strbuf_add(&positions, *line, strcspn(*line, " "));
	is(positions.text, "m:2:29:m:9:6:m:9:15:m:10:1:m:11:1:", "errors by line and column");
}

static void test_schema(void)
{
	_cleanup_free_ char *errors =
		errors_of("{\"$schema\":\"m.json\",\"namespace\":\"a\",\"services\":{}}");

	is(errors, "", "an editor's $schema is ignored");
}

int main(void)
{
	test_schema();
	for (size_t i = 0; i < ARRAY_SIZE(of_service); i++) {
		_cleanup_free_ char *errors = errors_of_service(of_service[i].yaml);

		check_hint(errors, &of_service[i]);
		check_examples(errors);
	}
	for (size_t i = 0; i < ARRAY_SIZE(of_top); i++) {
		_cleanup_free_ char *errors = errors_of(of_top[i].yaml);

		check_hint(errors, &of_top[i]);
	}
	test_order();
	return tap_done();
}
