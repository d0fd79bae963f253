/* Parses manifests and collects their errors with line and column. */
#include "lib/model/manifest.h"

#include <errno.h>

#include "lib/base/str.h"
#include "lib/codec/document.h"
#include "lib/model/manifest-check.h"
#include "lib/model/manifest-hint.h"

#define ERRORS_MAX 100 /* further errors are not reported */

/* In these maps of a service, even unquoted values are read as strings, as in a Compose file. */
static const char *const text_maps[] = { "env", "labels", "sysctls" };

static void first_rule(const char *path, const char *message, void *userdata)
{
	struct failure *failure = userdata;

	if (failure_is_set(failure))
		return;
	failure_set(failure, FAILURE_INVALID, NULL, "%s", message);
	failure_prefix(failure, path);
}

static int first_error(void (*check)(const struct manifest *, manifest_report *, void *),
		       const struct manifest *manifest, struct failure *failure)
{
	struct failure broken = FAILURE_INIT;

	check(manifest, first_rule, &broken);
	if (!failure_is_set(&broken))
		return 0;
	failure_move(failure, &broken);
	return -EINVAL;
}

int manifest_permits(const char *ns, const struct service *service, const struct volume *volumes,
		     size_t n_volumes, struct failure *failure)
{
	const struct manifest part = {
		.ns = (char *)ns,
		.services = (struct service *)service,
		.n_services = 1,
		.volumes = (struct volume *)volumes,
		.n_volumes = n_volumes,
	};

	return first_error(manifest_check_service, &part, failure);
}

int manifest_recheck(const struct manifest *manifest, struct failure *failure)
{
	_cleanup_free_ char *text = codec_print(&manifest_schema, manifest);

	if (strlen(text) > MANIFEST_MAX_BYTES)
		return failure_set(failure, FAILURE_TOO_LARGE,
				   "shrink the manifest, for example by moving large `files` or "
				   "`env` values into the image",
				   "cannot accept the manifest of namespace %s: it has %zu bytes, "
				   "but the limit is %d",
				   manifest->ns, strlen(text), MANIFEST_MAX_BYTES);
	return first_error(manifest_check, manifest, failure);
}

struct position {
	int line, column;
};

struct collector {
	const char *name;
	const struct document *document;
	char **errors; /* sorted by position */
	struct position positions[ERRORS_MAX];
	bool skip_rules; /* `services` or `volumes` is invalid, so references cannot be checked */
};

static bool is_before(struct position a, struct position b)
{
	return a.line != b.line ? a.line < b.line : a.column < b.column;
}

static void report(struct collector *c, struct position at, const char *path, const char *message,
		   const char *hint)
{
	size_t i = strv_count(c->errors);
	char *error;

	if (i == ERRORS_MAX)
		return;
	error = xasprintf("%s:%d:%d: %s%s%s%s%s", c->name, at.line, at.column, path ? path : "",
			  path ? ": " : "", message, hint ? "; " : "", hint ? hint : "");
	strv_push(&c->errors, error);
	for (; i > 0 && is_before(at, c->positions[i - 1]); i--) {
		c->errors[i] = c->errors[i - 1];
		c->positions[i] = c->positions[i - 1];
	}
	c->errors[i] = error;
	c->positions[i] = at;
}

static void on_decode_error(const struct codec_value *value, struct failure *failure,
			    void *userdata)
{
	struct collector *c = userdata;
	struct position at;

	c->skip_rules |= streq(failure->path, "services") || streq(failure->path, "volumes");
	document_locate(c->document, value, &at.line, &at.column);
	manifest_hint(value->json, failure);
	report(c, at, failure->path, failure->message, failure->hint);
}

static void on_broken_rule(const char *path, const char *message, void *userdata)
{
	struct collector *c = userdata;
	struct position at;

	document_where(c->document, path, &at.line, &at.column);
	report(c, at, path, message, NULL);
}

static void name_default_routes(struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			struct http_route *http = manifest->services[i].routes[j].http;

			if (http && !http->hosts)
				strv_push(&http->hosts, xstrdup(ROUTE_DEFAULT_HOST));
		}
}

int manifest_parse(const char *name, const char *text, size_t size, struct manifest **ret,
		   char ***ret_errors)
{
	_cleanup_(document_freep) struct document *document = NULL;
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct collector c = { .name = name };
	int r;

	*ret_errors = NULL;
	if (size > MANIFEST_MAX_BYTES) {
		strv_push(ret_errors, xasprintf("%s:1:1: the manifest is larger than %d bytes",
						name, MANIFEST_MAX_BYTES));
		return -EFBIG;
	}
	r = document_parse(name, text, size, &document, &failure);
	if (r < 0) {
		strv_push(ret_errors, steal(failure.message));
		return r;
	}
	for (size_t i = 0; i < ARRAY_SIZE(text_maps); i++)
		document_quote(document,
			       (const char *const[]){ "services", "*", text_maps[i], "*", NULL });
	c.document = document;
	manifest = xmalloc(sizeof(*manifest));
	if (codec_decode_all(&manifest_schema, document_root(document), ERRORS_MAX, on_decode_error,
			     &c, manifest) < ERRORS_MAX &&
	    !c.skip_rules) {
		name_default_routes(manifest);
		manifest_check(manifest, on_broken_rule, &c);
	}
	*ret_errors = c.errors;
	if (c.errors)
		return -EINVAL;
	*ret = steal(manifest);
	return 0;
}
