/* Checks the certificates and passwords of a manifest's routes, and keeps their secrets for the
 * gateways. */
#include "certd/certd.h"

struct checking {
	const struct certd *certd;
	const struct tls_check *request;
	struct tls_verdict *verdict;
	char *path; /* of the route that is being checked */
};

static bool open_secret(const struct certd *certd, const struct tls_check *request,
			const struct setting *secret, struct value *ret)
{
	const struct secret_about about = { request->manifest->ns, secret->secret,
					    secret->version };

	for (size_t i = 0; i < request->n_secrets; i++)
		if (streq(request->secrets[i].name, about.name) &&
		    request->secrets[i].version == about.version)
			return value_open(&about, &request->secrets[i], certd->private_key, ret);
	return false;
}

/* Takes ownership of `what`. */
static void refuse(const struct checking *checking, const char *key, char *what,
		   const struct failure *failure)
{
	*array_add(checking->verdict->refusals, checking->verdict->n_refusals) =
		(struct plan_refusal){
			.path = xasprintf("%s.%s", checking->path, key),
			.message = xasprintf("cannot %s: %s", what, failure->message),
			.hint = xstrdup(failure->hint),
		};
	free(what);
}

/* `hosts` is NULL for a secret with passwords. A secret that the request lacks is not checked: a
 * branch gets its secrets after its plan. */
static void check_secret(const struct checking *checking, const struct setting *secret,
			 char *const *hosts)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_(bundle_clear) struct bundle bundle = { .leaf = NULL };
	_cleanup_(strv_freep) char **digests = NULL;
	int r = 0;

	if (!open_secret(checking->certd, checking->request, secret, &value))
		return;
	r = hosts ? bundle_read(value.text, value.size, &bundle, &failure)
		  : passwords_read(value.text, value.size, "", &digests, &failure);
	for (char *const *host = hosts; r == 0 && host && *host; host++)
		r = bundle_check(&bundle, *host, now_s(), &failure);
	if (r < 0)
		refuse(checking, hosts ? "tls" : "auth",
		       xasprintf("use secret %s/%s", checking->request->manifest->ns,
				 secret->secret),
		       &failure);
}

static void check_orders(const struct checking *checking, const struct http_route *http)
{
	const struct schedule schedule = certd_schedule(checking->certd);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (char **host = http->hosts; host && *host && !failure_is_set(&failure); host++) {
		if (schedule_issuer(&schedule, *host, TLS_AUTO) != ISSUER_ACME)
			continue;
		if (!strchr(*host, '.'))
			failure_set(&failure, FAILURE_REFUSED, "use `tls: local`",
				    "a CA issues certificates only for names with a domain");
		else
			schedule_may_order(schedule.vault, *host, &failure);
		if (failure_is_set(&failure))
			refuse(checking, "tls", xasprintf("obtain a certificate for %s", *host),
			       &failure);
	}
}

void check_routes(struct task *task)
{
	const struct tls_check *request = bus_call_request(task->call);
	_cleanup_(tls_verdict_freep) struct tls_verdict *verdict = codec_new(&tls_verdict_schema);

	if (vault_locked(&task->certd->vault))
		return;
	for (size_t i = 0; i < request->manifest->n_services; i++) {
		const struct service *service = &request->manifest->services[i];

		for (size_t j = 0; j < service->n_routes; j++) {
			const struct http_route *http = service->routes[j].http;
			_cleanup_free_ char *path =
				xasprintf("services.%s.routes[%zu].http", service->name, j);
			const struct checking checking = { task->certd, request, verdict, path };

			if (http && http->options.auth)
				check_secret(&checking, http->options.auth, NULL);
			if (http && http->options.tls.secret)
				check_secret(&checking, http->options.tls.secret, http->hosts);
			if (http && http->options.tls.mode == TLS_AUTO)
				check_orders(&checking, http);
		}
	}
	task_ok(task, verdict);
}

/* Returns like keys_ensure_gateway(). */
static bool keep_secret(struct task *task, const struct tls_check *request,
			const struct setting *secret)
{
	_cleanup_(next_step_clear) struct next_step restart = next_restart("certd");
	const struct vault *vault = &task->certd->vault;
	_cleanup_free_ char *name = tls_secret_name(request->manifest->ns, secret);
	const struct stored *stored = vault_get(vault, ENTRY_SECRET, name);
	_cleanup_(value_clear) struct value value = { NULL, 0 }, kept = { NULL, 0 };
	_cleanup_(tls_entry_freep) struct tls_entry *entry = vault_edit(vault, ENTRY_SECRET, name);
	_cleanup_(bundle_clear) struct bundle bundle = { .leaf = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!open_secret(task->certd, request, secret, &value) ||
	    !vault_seal(vault, entry, value.text, value.size)) {
		failure_set(
			&failure, FAILURE_INVALID, restart.text,
			"cannot keep secret %s for the gateways: it is not sealed to this certd",
			name);
		task_fail(task, &failure);
		return false;
	}
	if (vault_is_current(vault, stored) && vault_open(vault, stored, &kept) &&
	    kept.size == value.size && memcmp(kept.text, value.text, value.size) == 0)
		return true;
	codec_clear(&certificate_schema, &entry->certificate);
	if (bundle_read(value.text, value.size, &bundle, NULL) == 0)
		codec_copy_into(&certificate_schema, &entry->certificate, &bundle.certificate);
	task_write(task, entry, false);
	return false;
}

void check_keep(struct task *task)
{
	const struct tls_check *request = bus_call_request(task->call);

	if (!keys_ensure_gateway(task))
		return;
	for (size_t i = 0; i < request->manifest->n_services; i++)
		for (const struct setting *at = NULL;
		     (at = service_route_secret(&request->manifest->services[i], at));)
			if (!keep_secret(task, request, at))
				return;
	task_ok(task, NULL);
}
