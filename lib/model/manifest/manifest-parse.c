/* Parses manifests and collects their errors with line and column. */
#include "lib/model/manifest/manifest.h"

#include <errno.h>

#include "lib/base/clock.h"
#include "lib/base/str.h"
#include "lib/codec/text.h"
#include "lib/model/manifest/manifest-check.h"
#include "lib/model/manifest/manifest-forms.h"
#include "lib/model/manifest/manifest-hint.h"

#define ERRORS_MAX 100 /* further errors are not reported */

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

struct collector {
	const struct node *root;
	char **errors; /* sorted by position */
	const struct node *positions[ERRORS_MAX];
	bool skip_rules; /* `services` or `volumes` is invalid, so references cannot be checked */
};

static bool is_before(const struct node *a, const struct node *b)
{
	return a->line != b->line ? a->line < b->line : a->column < b->column;
}

static void report(struct collector *c, const struct node *at, const char *path,
		   const char *message, const char *hint)
{
	const char *odd = text_invisible(at->key, SIZE_MAX) ?: text_invisible(at->text, SIZE_MAX);
	size_t i = strv_count(c->errors);
	char *error;

	if (i == ERRORS_MAX)
		return;
	error = xasprintf("%s:%d:%d: %s%s%s%s%s%s%s", at->file, at->line, at->column,
			  path ? path : "", path ? ": " : "", message, odd ? "; it contains " : "",
			  odd ? odd : "", hint ? "; " : "", hint ? hint : "");
	strv_push(&c->errors, error);
	for (; i > 0 && is_before(at, c->positions[i - 1]); i--) {
		c->errors[i] = c->errors[i - 1];
		c->positions[i] = c->positions[i - 1];
	}
	c->errors[i] = error;
	c->positions[i] = at;
}

/* An absent member has the position of its parent. */
static const struct node *locate(const struct node *root, const struct codec_value *value)
{
	const struct node *parent = value->parent ? locate(root, value->parent) : NULL;

	if (!parent)
		return root;
	return (value->key ? node_get(parent, value->key) : node_item(parent, value->index))
		       ?: parent;
}

static void on_decode_error(const struct codec_value *value, struct failure *failure,
			    void *userdata)
{
	struct collector *c = userdata;
	const struct node *at = locate(c->root, value);

	c->skip_rules |= streq(failure->path, "services") || streq(failure->path, "volumes");
	manifest_hint(at->written ? NULL : value->json, failure);
	report(c, at, failure->path, failure->message, failure->hint);
}

static void on_broken_rule(const char *path, const char *message, void *userdata)
{
	struct collector *c = userdata;

	report(c, node_nearest(c->root, path), path, message, NULL);
}

/* Only a new text is checked, so that a stored manifest stays usable where a zone is missing. */
static void check_schedules(struct collector *c, const struct manifest *manifest)
{
	const int64_t now_s = (int64_t)(time_now_usec() / 1000000);

	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *path = NULL;

		if (!service->schedule ||
		    times_check(&service->schedule->times, now_s, &failure) == 0)
			continue;
		path = xasprintf("services.%s.schedule", service->name);
		report(c, node_nearest(c->root, path), path, failure.message, failure.hint);
	}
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

int manifest_from_nodes(struct node *root, struct manifest **ret, char ***ret_errors)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;
	struct collector c = { .root = root };

	*ret_errors = NULL;
	manifest_forms(root);
	if (node_to_json(root, &json, &failure) < 0) {
		strv_push(ret_errors, steal(failure.message));
		return -EINVAL;
	}
	manifest = xmalloc(sizeof(*manifest));
	if (codec_decode_all(&manifest_schema, json, ERRORS_MAX, on_decode_error, &c, manifest) <
		    ERRORS_MAX &&
	    !c.skip_rules) {
		name_default_routes(manifest);
		manifest_check(manifest, on_broken_rule, &c);
		check_schedules(&c, manifest);
	}
	*ret_errors = c.errors;
	if (c.errors)
		return -EINVAL;
	*ret = steal(manifest);
	return 0;
}

int manifest_parse(const char *name, const char *text, size_t size, struct manifest **ret,
		   char ***ret_errors)
{
	_cleanup_(document_freep) struct document *document = document_new();
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct node *root = NULL;

	*ret_errors = NULL;
	if (size > MANIFEST_MAX_BYTES) {
		strv_push(ret_errors, xasprintf("%s:1:1: the manifest is larger than %d bytes",
						name, MANIFEST_MAX_BYTES));
		return -EFBIG;
	}
	if (document_read(document, name, text, size, &root, &failure) == 0)
		return manifest_from_nodes(root, ret, ret_errors);
	strv_push(ret_errors, steal(failure.message));
	return -EINVAL;
}
