/* The cluster-wide key of a route, and its form in a subject. */
#ifndef PLOYZ_MODEL_ROUTE_KEY_H
#define PLOYZ_MODEL_ROUTE_KEY_H

#include <stdint.h>

/* Returns a route's cluster-wide key, such as `shop.example/api` or `tcp/5432`. The caller frees
 * it. */
char *route_key_http(const char *host, const char *path);
char *route_key_tcp(int64_t listen);
/* Encodes a key as a single subject token: bytes other than letters, digits, `-` and `_` become
 * %XX. The caller frees the result. */
char *route_token(const char *key);
/* Maximum length of a route token, which becomes part of the subject of the route's claim. */
#define ROUTE_TOKEN_MAX 1024

#endif
