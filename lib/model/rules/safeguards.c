/* Decides what a copy with safeguards may run (pure decision). */
#include "lib/model/rules/safeguards.h"

#include "lib/base/str.h"
#include "lib/model/manifest/cdi.h"
#include "lib/model/manifest/path.h"
#include "lib/model/manifest/privileges.h"
#include "lib/model/namespace/operations.h"

/* A namespace stays a branch until it is empty, and a deploy uses its name again. */
const struct lineage *safeguards_lineage(const struct head *head, const char *verb)
{
	if (!head || (head_is_empty(head) && !operation_has(verb, TRAIT_GOES_BACK)))
		return NULL;
	return head->lineage;
}

bool safeguards_is_internal(const struct head *head)
{
	const struct lineage *lineage =
		safeguards_lineage(head, head->open ? head->open->verb : VERB_DEPLOY);

	return head->internal || (head->open && head->open->internal) ||
	       (lineage && lineage->internal);
}

/* These requests say themselves what the namespace becomes. */
static bool sets_kind(const struct deploy_request *request)
{
	return request->lineage || request->not_a_copy ||
	       operation_has(request->verb, TRAIT_FROM_BACKUP);
}

/* The isolation is fixed while services exist, because a container keeps it until its removal. */
bool safeguards_next_internal(const struct head *head, const struct deploy_request *request)
{
	if (head && (head->n_services || !sets_kind(request)))
		return head->internal;
	return request->internal;
}

const char *safeguards_next_copy_of(const struct head *head, const struct deploy_request *request)
{
	if (sets_kind(request))
		return request->lineage ? request->lineage->source : nullptr;
	if (!head || head->n_services)
		return nullptr;
	return head->lineage ? head->lineage->source : head->copy_of;
}

int safeguards_check_name(const struct head *head, const struct deploy_request *request,
			  struct failure *failure)
{
	const bool is_branch = safeguards_lineage(head, request->verb);
	const char *source = safeguards_next_copy_of(head, request);
	_cleanup_free_ char *hint = nullptr;

	if (!head)
		return 0;
	if (request->internal && head->n_services && !safeguards_is_internal(head))
		return failure_set(failure, FAILURE_REFUSED,
				   "restore it beside them with --as NEW, or leave out --internal",
				   "cannot isolate namespace %s: it has services", head->ns);
	if (request->not_a_copy && (is_branch || (head->internal && head->n_services))) {
		hint = xasprintf("leave out that option, or first run `ployzctl ns rm %s%s`",
				 head->ns, is_branch ? " --volumes" : "");
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot use --not-a-copy: namespace %s is still a copy",
				   head->ns);
	}
	if (is_branch || sets_kind(request))
		return 0;
	if (head->internal && head_is_empty(head) && !operation_has(request->verb, TRAIT_GOES_BACK))
		return failure_set(failure, FAILURE_REFUSED,
				   "for an ordinary namespace, deploy with --not-a-copy",
				   "cannot deploy namespace %s: it is a removed internal restore",
				   head->ns);
	if (!source)
		return 0;
	hint = xasprintf("first run `ployzctl branch %s %s` with its options, or, for an ordinary "
			 "namespace, deploy with --not-a-copy",
			 source, head->ns);
	return failure_set(
		failure, FAILURE_REFUSED, hint,
		"cannot deploy namespace %s: it is a removed branch, and would reach the "
		"outside with the values of the files",
		head->ns);
}

void safeguards_inherit(struct lineage *lineage, const struct lineage *parent)
{
	lineage->internal |= parent->internal;
	lineage->auth |= parent->auth;
	lineage->tls |= parent->tls;
}

void safeguards_apply(const struct lineage *lineage, const struct head *head,
		      struct manifest *manifest)
{
	int64_t version = 0;

	for (size_t i = 0; head && i < head->n_routes; i++) {
		const struct setting *auth = head->routes[i].options.auth;

		if (auth && streq(auth->secret, SECRET_BRANCH_AUTH))
			version = auth->version;
	}
	lineage_protect(lineage, manifest, version);
}

/* --- isolation */

/* A container can connect to a Unix socket also through a read-only mount. */
static bool may_have_sockets(const char *bind)
{
	static const char *const directories[] = { "/run/", "/var/run/",   "/var/lib/", "/var/tmp/",
						   "/tmp/", "/var/spool/", "/dev/",	"/proc/" };
	_cleanup_free_ char *path = path_normalize(bind);

	for (size_t i = 0; i < ARRAY_SIZE(directories); i++)
		if (str_starts(path, directories[i]) || str_starts(directories[i], path))
			return true;
	return strstr(path, ".sock");
}

/* These affect only the container's own processes. */
static bool is_harmless(const char *ns, char *capability)
{
	static char *const harmless[] = { "IPC_LOCK", "SYS_NICE", "SYS_PTRACE", "SYS_RESOURCE",
					  NULL };
	const struct privileges given = { .capabilities = (char **)harmless };
	const struct service needing = { .cap_add = (char *[]){ capability, NULL } };

	return !privileges_unlimited(ns) && !privileges_missing(&given, ns, &needing, NULL, NULL);
}

/* Returns what gives the service a way out, or NULL. The caller owns it. */
static char *way_out(const char *ns, const struct service *service)
{
	if (service->host_network)
		return xstrdup("uses the host's network");
	if (service->privileged)
		return xstrdup("is privileged");
	for (char **name = service->cap_add; name && *name; name++)
		if (!is_harmless(ns, *name))
			return xasprintf("has capability %s", *name);
	for (char **device = service->devices; device && *device; device++)
		if (!cdi_name_valid(*device))
			return xasprintf("has device %s", *device);
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];

		if (mount->bind && !mount->readonly)
			return xasprintf("can write to host path %s", mount->bind);
		if (mount->bind && may_have_sockets(mount->bind))
			return xasprintf("mounts host path %s, which may have a socket",
					 mount->bind);
	}
	return NULL;
}

int safeguards_check_service(const char *ns, const struct service *service, struct failure *failure)
{
	_cleanup_free_ char *reason = way_out(ns, service);

	if (!reason)
		return 0;
	return failure_set(failure, FAILURE_REFUSED,
			   "remove that from the service, or make a branch with --allow-outside",
			   "cannot isolate namespace %s: service %s %s", ns, service->name, reason);
}

/* --- passwords */

/* Returns how a client reaches the service without a password (static), or NULL. */
static const char *way_in(const struct service *service)
{
	for (size_t i = 0; i < service->n_routes; i++) {
		const struct http_route *http = service->routes[i].http;

		if (!http)
			return "has a tcp route";
		if (http->options.tls.mode == TLS_PASSTHROUGH)
			return "has a route with `tls: passthrough`";
	}
	if (service->n_publish)
		return "publishes a port";
	return service->host_network ? "uses the host's network" : NULL;
}

int safeguards_check(const struct lineage *lineage, const struct manifest *manifest,
		     struct failure *failure)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];
		const char *open = lineage->auth ? way_in(service) : NULL;

		if (open)
			return failure_set(
				failure, FAILURE_REFUSED, "remove that from the service",
				"cannot protect branch %s with a password: service %s %s",
				manifest->ns, service->name, open);
		if (lineage->internal &&
		    safeguards_check_service(manifest->ns, service, failure) < 0)
			return -EPERM;
	}
	return 0;
}
