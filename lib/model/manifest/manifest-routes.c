/* Finds the secrets that the routes of a manifest need, and the features of its values (pure). */
#include "lib/base/str.h"
#include "lib/model/manifest/cdi.h"
#include "lib/model/manifest/manifest.h"

/* Sets *found when it has passed `last`, and returns the next secret. */
static struct setting *next_of_routes(const struct service *service, const struct setting *last,
				      bool *found)
{
	for (size_t i = 0; i < service->n_routes; i++) {
		const struct http_route *http = service->routes[i].http;
		struct setting *const both[] = { http ? http->options.tls.secret : NULL,
						 http ? http->options.auth : NULL };

		for (size_t j = 0; j < ARRAY_SIZE(both); j++) {
			if (both[j] && both[j]->secret && *found)
				return both[j];
			*found |= both[j] && both[j] == last;
		}
	}
	return NULL;
}

struct setting *service_route_secret(const struct service *service, const struct setting *last)
{
	bool found = !last;

	return next_of_routes(service, last, &found);
}

struct setting *service_any_secret(const struct service *service, const struct setting *last)
{
	bool found = !last;
	struct setting *next = next_of_routes(service, last, &found);

	return next ? next : service_secret(service, found ? NULL : last);
}

bool manifest_has_route_secrets(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_route_secret(&manifest->services[i], NULL))
			return true;
	return false;
}

static void add_device_feature(const struct service *service, struct pairs *needs)
{
	const char *feature = feature_name(FEATURE_ALIKE);

	for (size_t i = 0; service->devices && service->devices[i]; i++) {
		_cleanup_free_ char *path = xasprintf("services.%s.devices[%zu]", service->name, i);

		if (cdi_name_valid(service->devices[i]) && !pairs_get(needs, feature))
			pairs_add(needs, feature, path);
	}
}

static void add_publish_features(const struct service *service, struct pairs *needs)
{
	for (size_t i = 0; i < service->n_publish; i++) {
		_cleanup_free_ char *path = NULL;

		if (!publish_is_twin(service, &service->publish[i]) ||
		    pairs_get(needs, feature_name(FEATURE_ALIKE)))
			continue;
		path = xasprintf("services.%s.publish[%zu]", service->name, i);
		pairs_add(needs, feature_name(FEATURE_ALIKE), path);
	}
}

void manifest_features(const struct manifest *manifest, struct pairs *needs)
{
	codec_features(&manifest_schema, manifest, needs);
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];

		add_device_feature(service, needs);
		add_publish_features(service, needs);
		for (size_t j = 0; j < service->n_routes; j++) {
			const struct http_route *http = service->routes[j].http;
			_cleanup_free_ char *path = NULL;
			const char *feature;

			if (!http || !strv_contains(http->hosts, ROUTE_DEFAULT_HOST))
				continue;
			path = xasprintf("services.%s.routes[%zu].http", service->name, j);
			feature = feature_name(http->options.tls.mode == TLS_PASSTHROUGH
						       ? FEATURE_COMPOSE
						       : FEATURE_TLS);
			if (!pairs_get(needs, feature))
				pairs_add(needs, feature, path);
		}
	}
}

bool manifest_has_secrets(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_any_secret(&manifest->services[i], NULL))
			return true;
	return false;
}
