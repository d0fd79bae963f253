/* Schemas of a fill and a lineage, and the manifest of a branch (pure). */
#include "lib/model/namespace/lineage.h"

#include "lib/base/str.h"
#include "lib/model/namespace/branch-env.h"
#include "lib/model/namespace/volume.h"

static const struct codec_field fill_fields[] = {
	FIELD(struct fill, volume, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct fill, machine, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "machine of the new copy"),
	FIELD(struct fill, from, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "machine of the copy that is read"),
	FIELD(struct fill, generation, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1,
	      .max = EPOCH_MAX, .note = "of the copy that is read"),
	FIELD(struct fill, driver, CODEC_ENUM, .flags = CODEC_OMIT, .names = volume_driver_names),
	FIELD(struct fill, snapshot, CODEC_NAME, .note = "absent: the live copy of the source"),
	FIELD(struct fill, chosen, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a standby is used even if the volume does not descend from it"),
	FIELD(struct fill, temporary, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the snapshot need not outlast the deploy"),
	FIELD(struct fill, epoch, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "of the data, if it is from an old copy or a backup of this cluster"),
	FIELD_END,
};
const struct codec_schema fill_schema = SCHEMA(fill);

static const struct codec_field lineage_fields[] = {
	FIELD(struct lineage, source, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct lineage, ancestors, CODEC_STRV, .note = "the sources of the source"),
	FIELD(struct lineage, revision, CODEC_INT, .note = "of the source"),
	FIELD(struct lineage, hosts, CODEC_PAIRS, .note = "for a host of the source, its new name"),
	FIELD(struct lineage, replicas, CODEC_INT, .flags = CODEC_OMIT, .max = MANIFEST_MAX_SLOTS,
	      .note = "replicas of each service; absent: as in the manifest"),
	FIELD(struct lineage, machine, CODEC_NAME, .note = "the machine that runs the branch"),
	FIELD(struct lineage, has_env, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the branch has variables of its own"),
	FIELD_LIST(struct lineage, volumes, n_volumes, CODEC_LIST, &fill_schema,
		   .note = "the volumes that were copied"),
	FIELD(struct lineage, data_at, CODEC_STRING, .max = 40,
	      .note = "the time of its data, if that is an earlier state"),
	FIELD(struct lineage, deploy, CODEC_STRING),
	FIELD_KEY(struct lineage, operator_, "operator", CODEC_STRING),
	FIELD(struct lineage, at, CODEC_STRING, .note = "when the data was copied"),
	FIELD(struct lineage, internal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its containers reach only each other"),
	FIELD(struct lineage, auth, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its routes ask for the passwords in the secret " SECRET_BRANCH_AUTH),
	FIELD(struct lineage, tls, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its routes have `tls: auto`"),
	FIELD(struct lineage, rehearsal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it exists only to rehearse a release of its source"),
	FIELD(struct lineage, expire, CODEC_DURATION, .flags = CODEC_OMIT, .max = EXPIRE_MAX_USEC,
	      .note = "its lifetime after each deploy or rollback"),
	FIELD(struct lineage, expires, CODEC_STRING, .note = "when it is removed with its volumes"),
	FIELD_END,
};
const struct codec_schema lineage_schema = SCHEMA(lineage);

char **lineage_sources(const struct lineage *lineage)
{
	char **sources = strv_copy(lineage->ancestors);

	strv_push(&sources, xstrdup(lineage->source));
	return sources;
}

bool lineage_has_host(const struct manifest *manifest, const char *host)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			const struct http_route *http = manifest->services[i].routes[j].http;

			if (http && strv_contains(http->hosts, host))
				return true;
		}
	return false;
}

/* Returns the host's name in the branch, or NULL. A host that has its new name keeps that name. */
static const char *new_host(const struct lineage *lineage, const char *host)
{
	for (size_t i = 0; i < lineage->hosts.count; i++)
		if (streq(lineage->hosts.items[i].key, host) ||
		    streq(lineage->hosts.items[i].value, host))
			return lineage->hosts.items[i].value;
	return NULL;
}

/* Returns whether the route is left with a host. */
static bool remap(const struct lineage *lineage, const char *service, struct route_spec *route,
		  char ***omitted)
{
	_cleanup_(strv_freep) char **hosts = route->http ? steal(route->http->hosts) : NULL;

	if (route->tcp)
		strv_push(omitted, xasprintf("route tcp/%lld of service %s",
					     (long long)route->tcp->listen, service));
	for (char **host = hosts; host && *host; host++) {
		const char *name = route_options_host(&route->http->options, *host);

		if (new_host(lineage, name))
			strv_push_unique(&route->http->hosts, xstrdup(new_host(lineage, name)));
		else
			strv_push_unique(omitted,
					 xasprintf("host %s of service %s", name, service));
	}
	/* Changes to automatic TLS, because the operator's certificate names the hosts of the
	 * source. */
	if (route->http && route->http->options.tls.secret) {
		route_tls_custom.free(&route->http->options.tls);
		route->http->options.tls.mode = TLS_AUTO;
	}
	return route->http && route->http->hosts;
}

static void drop_traffic(const struct lineage *lineage, struct service *service, char ***omitted)
{
	size_t kept = 0;

	for (size_t i = 0; i < service->n_routes; i++)
		if (remap(lineage, service->name, &service->routes[i], omitted))
			service->routes[kept++] = service->routes[i];
		else
			codec_clear(&route_spec_schema, &service->routes[i]);
	service->n_routes = kept;
	for (size_t i = 0; i < service->n_publish; i++) {
		strv_push(omitted,
			  xasprintf("published port %lld of service %s",
				    (long long)service->publish[i].host_port, service->name));
		codec_clear(&publish_schema, &service->publish[i]);
	}
	service->n_publish = 0;
}

static void protect_route(const struct lineage *lineage, struct route_options *options,
			  int64_t version)
{
	if (lineage->tls && (options->tls.mode == TLS_OFF || options->tls.mode == TLS_LOCAL))
		options->tls.mode = TLS_AUTO;
	if (!lineage->auth || (options->auth && streq(options->auth->secret, SECRET_BRANCH_AUTH)))
		return;
	codec_destroy(&env_value_schema, options->auth);
	options->auth = codec_new(&env_value_schema);
	options->auth->secret = xstrdup(SECRET_BRANCH_AUTH);
	options->auth->version = version;
}

void lineage_protect(const struct lineage *lineage, struct manifest *manifest, int64_t version)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			struct http_route *http = manifest->services[i].routes[j].http;

			if (http)
				protect_route(lineage, &http->options, version);
		}
}

char **lineage_apply(const struct lineage *lineage, const char *ns, struct manifest *manifest)
{
	char **omitted = NULL;

	free(manifest->ns);
	manifest->ns = xstrdup(ns);
	for (size_t i = 0; i < manifest->grants.count; i++)
		codec_clear(&grant_schema, &manifest->grants.items[i]);
	manifest->grants.count = 0;
	branch_env_apply(manifest);
	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		drop_traffic(lineage, service, &omitted);
		if (lineage->replicas && service->replicas && !service->schedule &&
		    !service_is_sole_writer(manifest, service))
			service->replicas = lineage->replicas;
		if (!lineage->machine)
			continue;
		codec_clear(&placement_schema, &service->placement);
		codec_init(&placement_schema, &service->placement);
		strv_push(&service->placement.machines, xstrdup(lineage->machine));
	}
	lineage_protect(lineage, manifest, 0);
	return omitted;
}

/* Until an earlier state is rebuilt, its fill names the standby. */
const char *fill_snapshot_text(const struct fill *fill)
{
	return fill->temporary && streq(fill->snapshot, STANDBY_NAME) ? "an earlier state"
								      : fill->snapshot;
}
