/* Derives the names of the secrets that hold registry credentials. */
#include "lib/model/manifest/registry.h"

#include <ctype.h>

#include "lib/base/str.h"

#define DOCKER_HUB "docker.io"

char *registry_secret(const char *registry)
{
	const char *scheme = strstr(registry, "://"), *begin = scheme ? scheme + 3 : registry;
	_cleanup_free_ char *host = xstrndup(begin, strcspn(begin, "/"));

	for (char *p = host; *p; p++)
		*p = (char)tolower((unsigned char)*p);
	if (streq(host, "index." DOCKER_HUB) || streq(host, "registry-1." DOCKER_HUB))
		return xstrdup(REGISTRY_SECRET DOCKER_HUB);
	return authority_valid(host) ? xasprintf(REGISTRY_SECRET "%s", host) : NULL;
}

/* As in Docker, the first component is a host only if it cannot be a Docker Hub user name. */
bool registry_in_image(const char *image)
{
	size_t length = strcspn(image, "/");

	return image[length] && (strcspn(image, ".:ABCDEFGHIJKLMNOPQRSTUVWXYZ") < length ||
				 str_starts(image, "localhost/"));
}

char *registry_secret_of_image(const char *image)
{
	return registry_secret(registry_in_image(image) ? image : DOCKER_HUB);
}

const char *registry_host(const char *secret)
{
	if (!str_starts(secret, REGISTRY_SECRET))
		return NULL;
	secret += strlen(REGISTRY_SECRET);
	return authority_valid(secret) ? secret : NULL;
}
