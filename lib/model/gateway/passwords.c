/* Chooses and reads the secret of a route's `auth`, and makes the digests that a gateway compares
 * (pure). */
#include "lib/model/gateway/passwords.h"

#include "lib/base/str.h"
#include "lib/crypto/secret.h"
#include "lib/model/cluster/secret.h"
#include "lib/model/namespace/operations.h"

#define USERS_MAX 200
#define BOM "\xef\xbb\xbf"
#define NEXT_FORM "store one line USER:PASSWORD for each user"

/* Nobody could log in with the line of an htpasswd file. */
static bool is_hashed(const char *password)
{
	static const char *const marks[] = { "$2a$", "$2b$", "$2y$", "$apr1$", "$1$",
					     "$5$",  "$6$",  "$y$",  "{SHA}" };

	for (size_t i = 0; i < ARRAY_SIZE(marks); i++)
		if (str_starts(password, marks[i]))
			return true;
	return false;
}

/* Such a space is invisible in an editor, and nobody would type it. */
static bool has_outer_space(const char *line, const char *colon)
{
	const char ends[] = { *line, colon[-1], colon[1], line[strlen(line) - 1], '\0' };

	return strpbrk(ends, " \t");
}

static int take_line(const char *line, size_t number, const char *salt, char ***users,
		     char ***digests, struct failure *failure)
{
	const char *colon = strchr(line, ':');
	_cleanup_(secret_text_freep) char *encoded = NULL, *salted = NULL;
	_cleanup_free_ char *digest = NULL, *user = NULL;

	if (!line[strspn(line, " \t")] || *line == '#')
		return 0;
	if (!colon || colon == line || !colon[1])
		return failure_set(failure, FAILURE_INVALID, NEXT_FORM,
				   "line %zu is not of the form USER:PASSWORD", number);
	if (has_outer_space(line, colon))
		return failure_set(failure, FAILURE_INVALID,
				   "remove it, and store the secret again",
				   "line %zu has a space around its user or password", number);
	if (is_hashed(colon + 1))
		return failure_set(failure, FAILURE_INVALID,
				   "store the password itself; the secret is encrypted",
				   "line %zu has the hash of a password", number);
	if (strv_count(*digests) == USERS_MAX)
		return failure_set(failure, FAILURE_INVALID, "let the service check the passwords",
				   "it has more than %d users", USERS_MAX);
	encoded = base64_text(line, strlen(line));
	salted = xasprintf("%s%s", encoded, salt);
	digest = hash_hex(salted, strlen(salted));
	user = xstrndup(line, (size_t)(colon - line));
	if (strv_contains(*users, user) && !strv_contains(*digests, digest))
		return failure_set(failure, FAILURE_INVALID, NEXT_FORM,
				   "line %zu gives a user a second password", number);
	strv_push_unique(users, steal(user));
	strv_push_unique(digests, steal(digest));
	return 0;
}

int passwords_read(const char *text, size_t size, const char *salt, char ***ret,
		   struct failure *failure)
{
	_cleanup_(strv_freep) char **users = NULL, **digests = NULL;
	size_t number = 1;

	if (strlen(text) != size)
		return failure_set(failure, FAILURE_INVALID, "save it as UTF-8, and store it again",
				   "it has zero bytes, like a file in UTF-16");
	for (const char *at = text + (str_starts(text, BOM) ? strlen(BOM) : 0); *at; number++) {
		const size_t length = strcspn(at, "\r\n");
		_cleanup_(secret_text_freep) char *line = xstrndup(at, length);
		const int r = take_line(line, number, salt, &users, &digests, failure);

		if (r < 0)
			return r;
		at += length;
		at += str_starts(at, "\r\n") ? 2 : *at != '\0';
	}
	if (!digests)
		return failure_set(failure, FAILURE_INVALID, NEXT_FORM, "it has no user");
	*ret = steal(digests);
	return 0;
}

/* Operations without new code repeat the committed manifest, which has the passwords of the last
 * deploy. In a deploy, the version of a generated secret is the one with the project's value. */
void passwords_unpin(struct manifest *manifest, const char *verb, char *const *supplied)
{
	for (size_t i = 0; operation_has(verb, TRAIT_NEW_CODE) && i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			const struct http_route *http = manifest->services[i].routes[j].http;
			struct setting *auth = http ? http->options.auth : nullptr;

			if (auth && !strv_contains(supplied, auth->secret) &&
			    (operation_has(verb, TRAIT_GOES_BACK) ||
			     !secret_is_generated(auth->secret)))
				auth->version = 0;
		}
}
