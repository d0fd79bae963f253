/* Makes a manifest that of a branch, for `branch` and for a restore under another name. */
#include "lib/model/rules/mounts.h"
#include "lib/model/rules/safeguards.h"
#include "ployzctl/data/redeploy/redeploy.h"

static int take_host(struct lineage *lineage, const char *word)
{
	const char *equals = strchr(word, '=');
	_cleanup_free_ char *old = equals ? xstrndup(word, (size_t)(equals - word)) : NULL;

	if (!equals || !(hostname_valid(old) || streq(old, ROUTE_DEFAULT_HOST)) ||
	    !hostname_valid(equals + 1))
		return session_refuse(FAILURE_INVALID,
				      "write OLD=NEW, such as shop.example=staging.shop.example",
				      "cannot use --host '%s': not two host names", word);
	pairs_add(&lineage->hosts, old, equals + 1);
	return 0;
}

int branch_take_hosts(char *const *words, struct lineage *lineage)
{
	int code = 0;

	for (char *const *word = words; !code && word && *word; word++)
		code = take_host(lineage, *word);
	return code || !words ? code : assignment_arguments(words);
}

static int check_hosts(const struct lineage *lineage, const struct manifest *manifest,
		       const char *what)
{
	_cleanup_free_ char *show =
		xasprintf("run `ployzctl ns show %s` to list its routes", lineage->source);
	const bool has_default = lineage_has_host(manifest, ROUTE_DEFAULT_HOST);

	for (size_t i = 0; i < lineage->hosts.count; i++) {
		const struct pair *host = &lineage->hosts.items[i];
		_cleanup_free_ char *use_default =
			xasprintf("for its default route, write --host '*=%s'", host->value);

		if (!lineage_has_host(manifest, host->key))
			return session_refuse(FAILURE_INVALID, has_default ? use_default : show,
					      "cannot %s: the source has no route for host %s",
					      what, host->key);
		if (lineage_has_host(manifest, host->value))
			return session_refuse(FAILURE_INVALID, "choose another new name",
					      "cannot %s: host %s belongs to the source", what,
					      host->value);
	}
	return 0;
}

static int check_paths(const struct manifest *manifest, const char *what)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];
		const char *path = services_shared_path(service, service);

		if (path)
			return session_refuse(
				FAILURE_INVALID,
				"move that data into a volume, mount it read-only, or deploy a "
				"file with another path as the new namespace",
				"cannot %s: service %s would write to the source's host path %s",
				what, service->name, path);
	}
	return 0;
}

/* A later deploy of the manifest file names the hosts of the first source. */
static void inherit(struct lineage *lineage, const struct lineage *parent)
{
	safeguards_inherit(lineage, parent);
	lineage->ancestors = lineage_sources(parent);
	for (size_t i = 0; i < parent->hosts.count; i++) {
		const char *host = pairs_get(&lineage->hosts, parent->hosts.items[i].value);

		if (host)
			pairs_add(&lineage->hosts, parent->hosts.items[i].key, host);
	}
}

int branch_adapt(struct manifest *manifest, const char *ns, struct lineage *lineage,
		 const struct lineage *parent, const char *what)
{
	const int code = check_hosts(lineage, manifest, what) ?: check_paths(manifest, what);

	if (!code && parent)
		inherit(lineage, parent);
	return code ? code : manifest_file_adapt(manifest, ns, lineage);
}
