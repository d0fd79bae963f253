/* Gives a manifest another namespace. */
#include "lib/model/namespace/branch-env.h"
#include "lib/model/rules/safeguards.h"
#include "ployzctl/client/deploy/deploy.h"

/* The firewall refuses such a connection, unless the source admits the branch by name. */
static void warn_of_source(const struct service *service, const char *source)
{
	_cleanup_free_ char *domain = xasprintf(".%s.ployz.internal", source);

	for (size_t i = 0; i < service->env.count; i++)
		if (service->env.items[i].text && strstr(service->env.items[i].text, domain))
			terminal_line(
				stderr,
				"warning: variable %s of service %s names a service of %s, which "
				"a branch cannot reach; use its short name",
				service->env.items[i].key, service->name, source);
}

/* The service may have been removed on purpose, so this is no error. */
static void warn_of_unused(const struct manifest *manifest, const char *key, const char *source)
{
	_cleanup_free_ char *service = xstrndup(key, strcspn(key, "/"));

	if (strchr(key, '/') && !manifest_service(manifest, service))
		terminal_line(
			stderr,
			"warning: `--env %s` of the branch has no effect, because there is no "
			"service %s; to set the variable in every service, run `ployzctl ns rm %s "
			"--volumes`, then `ployzctl branch %s %s --env %s=VALUE`, and deploy again",
			key, service, manifest->ns, source, manifest->ns, branch_env_name(key));
}

static void warn_of_visitors(const struct manifest *manifest, const char *source)
{
	_cleanup_(strv_freep) char **hosts = NULL;
	_cleanup_free_ char *list = NULL;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			const struct http_route *http = manifest->services[i].routes[j].http;

			if (!http || http->options.auth || http->options.allow ||
			    http->options.redirect)
				continue;
			for (char **host = http->hosts; host && *host; host++)
				strv_push_unique(&hosts, xstrdup(*host));
		}
	if (!hosts)
		return;
	list = strv_join(hosts, ", ");
	terminal_line(stderr,
		      "warning: everyone can reach this copy of %s at %s; for a password, create "
		      "the branch with --auth FILE",
		      source, list);
}

int manifest_file_adapt(struct manifest *manifest, const char *ns, const struct lineage *lineage)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **omitted =
		lineage ? lineage_apply(lineage, ns, manifest) : NULL;

	free(manifest->ns);
	manifest->ns = xstrdup(ns);
	for (char **line = omitted; line && *line; line++)
		terminal_line(stderr, "left out of the branch: %s", *line);
	for (size_t i = 0; lineage && i < manifest->n_services; i++)
		warn_of_source(&manifest->services[i], lineage->source);
	for (size_t i = 0; lineage && i < manifest->branch_env.count; i++)
		warn_of_unused(manifest, manifest->branch_env.items[i].key, lineage->source);
	if ((lineage && safeguards_check(lineage, manifest, &failure) < 0) ||
	    manifest_recheck(manifest, &failure) < 0)
		return session_report(&failure);
	if (lineage)
		warn_of_visitors(manifest, lineage->source);
	return 0;
}
