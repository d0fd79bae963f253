/* Finds the secrets that the routes of a manifest need (pure). */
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

bool manifest_has_secrets(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_any_secret(&manifest->services[i], NULL))
			return true;
	return false;
}
