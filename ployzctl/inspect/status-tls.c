/* Finds the problems of certificates and of route options for `status` and `doctor` (pure). */
#include "ployzctl/inspect/inspect.h"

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

/* A host without a certificate is reported once, and not for each gateway. */
static void gateway_problems(const struct status *status, const struct observed_routes *routes,
			     struct problem_list *problems)
{
	for (size_t i = 0; routes->list && i < routes->list->n_routes; i++) {
		const struct route_view *route = &routes->list->routes[i];
		const struct cert_view *view =
			route->lacks ? certificate_of(status, route->key) : NULL;

		if (route->paused)
			problem_add(problems,
				    "routes of namespace %s paused; run `ployzctl route resume %s`",
				    route->ns, route->ns);
		if (route->lacks && !route->error && (!view || view->certificate.serial))
			problem_add(
				problems,
				"route %s of namespace %s incomplete on machine %s: %s; deploy the "
				"namespace again, or on that machine " NEXT_LOG("certd"),
				route->key, route->ns, routes->machine, route->lacks);
	}
}

/* The gateway key keeps the names of all machines to which it was ever sealed. */
static void rotation_problem(const struct keyring *keyring, struct problem_list *problems)
{
	_cleanup_free_ char *subject = secret_subject(TLS_NAMESPACE, TLS_KEY);
	const struct secret *key = map_get(&keyring->secrets, subject);
	const struct secret_version *last = key ? secret_version(key, 0) : NULL;

	for (struct map_item *i = NULL; last && (i = map_next(&keyring->removed, i));)
		if (secret_recipient(last, i->key)) {
			problem_add(problems,
				    "removed machine %s knows the keys of the certificates; run "
				    "`ployzctl cert rotate`",
				    member_name(i->value))
				->advisory = true;
			return;
		}
}

void status_tls_problems(const struct status *status, struct problem_list *problems)
{
	if (status->certificates_error)
		problem_add(problems, "cannot check the certificates: %s; " NEXT_LOG("certd"),
			    status->certificates_error);
	for (size_t i = 0; status->certificates && i < status->certificates->n_certificates; i++) {
		const struct cert_view *view = &status->certificates->certificates[i];

		if (view->problem)
			problem_add(problems, "%s", view->problem);
		else if (!view->certificate.serial)
			problem_add(problems,
				    "host %s has no certificate yet; run `ployzctl cert ls`",
				    view->host);
	}
	for (size_t i = 0; i < status->n_routes; i++)
		gateway_problems(status, &status->routes[i], problems);
	if (status->doctor)
		rotation_problem(&status->keyring, problems);
}
