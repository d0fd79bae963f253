/* Registries: the host that an image is pulled from, and the secret that holds the credentials for
 * that host. */
#ifndef PLOYZ_MODEL_REGISTRY_H
#define PLOYZ_MODEL_REGISTRY_H

#include "lib/base/mem.h"

/* The secret `registry.<host>` has the value `USER:PASSWORD`. A manifest cannot refer to such a
 * name, so no service can read the secret. */
#define REGISTRY_SECRET "registry."
/* The user name that marks the password as an identity token, as in Docker's credential helpers. */
#define REGISTRY_TOKEN_USER "<token>"

/* Returns the name of the secret for a registry, given as `HOST[:PORT]` or as a URL, or NULL if the
 * host is invalid. All aliases of Docker Hub map to docker.io. The caller frees the result. */
char *registry_secret(const char *registry);
/* Like registry_secret(), for the registry in the name of an image. */
char *registry_secret_of_image(const char *image);
/* Returns true if the image name begins with the host of a registry. */
bool registry_in_image(const char *image);
/* Returns the `HOST[:PORT]` part of a registry secret's name (borrowed), or NULL for any other
 * secret. */
const char *registry_host(const char *secret);

#endif
