/* Finds the problems of certificates and of route options for `status` and `doctor` (pure). */
#include "lib/model/gateway/tls.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define HOSTS_NAMED 3

static const struct cert_view *certificate_of(const struct status *status, const char *key)
{
	const size_t length = strcspn(key, "/");

	for (size_t i = 0; status->certificates && i < status->certificates->n_certificates; i++) {
		const struct cert_view *view = &status->certificates->certificates[i];

		if (strncmp(view->host, key, length) == 0 && !view->host[length])
			return view;
	}
	return NULL;
}

static void add_paused(const struct status *status, const char *ns, struct problem_list *problems)
{
	const struct snapshot_head *at = snapshot_head(status->snapshot, ns);
	_cleanup_(strv_freep) char **hosts = NULL;
	_cleanup_free_ char *names = NULL;

	for (size_t i = 0; at && i < at->head->n_routes && strv_count(hosts) <= HOSTS_NAMED; i++)
		if (at->head->routes[i].host)
			strv_push_unique(&hosts, xstrdup(strv_count(hosts) < HOSTS_NAMED
								 ? at->head->routes[i].host
								 : "..."));
	names = hosts ? strv_join(hosts, ", ") : xstrdup("its hosts");
	problem_add(problems, PROBLEM_ROUTES_PAUSED, OBJECT_OF(ns),
		    next_step_new("run `ployzctl route resume %s`", ns),
		    "routes of namespace %s paused: visitors of %s get the maintenance page", ns,
		    names);
}

/* A host without a certificate is reported once, and not for each gateway. */
static void gateway_problems(const struct status *status, const struct observed_routes *routes,
			     struct problem_list *problems)
{
	_cleanup_(next_step_clear) struct next_step log = next_log("certd");

	for (size_t i = 0; routes->list && i < routes->list->n_routes; i++) {
		const struct route_view *route = &routes->list->routes[i];
		const struct cert_view *view =
			route->lacks ? certificate_of(status, route->key) : NULL;

		if (route->paused)
			add_paused(status, route->ns, problems);
		if (route->lacks && !route->error && (!view || view->certificate.serial))
			problem_add(
				problems, PROBLEM_ROUTE_INCOMPLETE,
				OBJECT_OF(routes->machine, route->ns, route->key),
				next_step_new("deploy the namespace again, or on that machine %s",
					      log.text),
				"route %s of namespace %s incomplete on machine %s: %s", route->key,
				route->ns, routes->machine, route->lacks);
	}
}

/* Advises a rotation if a removed machine that was not wiped is among the recipients of the gateway
 * key. The recipients include every machine to which the key was ever sealed. */
static void rotation_problem(const struct keyring *keyring, struct problem_list *problems)
{
	_cleanup_free_ char *subject = secret_subject(TLS_NAMESPACE, TLS_KEY);
	const struct secret *key = map_get(&keyring->secrets, subject);
	const struct secret_version *last = key ? secret_version(key, 0) : NULL;

	for (struct map_item *i = NULL; last && (i = map_next(&keyring->removed, i));) {
		const struct member *member = i->value;

		if (secret_recipient(last, i->key) && !member->erased) {
			problem_add(problems, PROBLEM_CERTIFICATE_KEYS_EXPOSED, NULL,
				    next_step_new("run `ployzctl cert rotate`"),
				    "removed machine %s knows the keys of the certificates",
				    member_name(member))
				->advisory = true;
			return;
		}
	}
}

void status_tls_problems(const struct status *status, struct problem_list *problems)
{
	if (status->certificates_error)
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("certificates"),
			    next_log("certd"), "cannot check the certificates: %s",
			    status->certificates_error);
	for (size_t i = 0; status->certificates && i < status->certificates->n_certificates; i++) {
		const struct cert_view *view = &status->certificates->certificates[i];

		if (view->problem_detail)
			problem_list_extend(problems,
					    &(struct problem_list){ view->problem_detail, 1 });
		else if (!view->certificate.serial)
			problem_add(problems, PROBLEM_CERTIFICATE_MISSING, OBJECT_OF(view->host),
				    next_step_new("run `ployzctl cert ls`"),
				    "host %s has no certificate yet", view->host)
				->mergeable = true;
	}
	for (size_t i = 0; i < status->n_routes; i++)
		gateway_problems(status, &status->routes[i], problems);
	if (status->doctor)
		rotation_problem(&status->keyring, problems);
}
