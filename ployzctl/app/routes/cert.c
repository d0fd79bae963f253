/* `ployzctl cert`: lists and renews certificates, prints the cluster's CA, and replaces all keys.
 */
#include "lib/model/gateway/tls.h"
#include "ployzctl/app/routes/routes.h"
#include "ployzctl/client/gateway/gateway.h"

/* --- ls */

static void add_row(struct table *table, const struct cert_view *view)
{
	_cleanup_free_ char *end = obtain_end_date(&view->certificate);
	_cleanup_free_ char *next =
		view->renew_s ? time_format((uint64_t)view->renew_s * 1000000) : NULL;
	_cleanup_free_ char *minute =
		next ? xasprintf("%.10s %.5s", next, strchr(next, 'T') + 1) : NULL;

	table_row(table, view->host, view->ns, view->kind, cert_state_names[view->state], end,
		  minute, view->certificate.issuer);
}

int verb_cert_ls(struct ployzctl *ctl, const struct command *command)
{
	static const char *const heading[] = { "HOST",	  "NAMESPACE",		"SOURCE", "STATE",
					       "EXPIRES", "NEXT ATTEMPT (UTC)", "ISSUER", NULL };
	_cleanup_(cert_list_freep) struct cert_list *list = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(table_clear) struct table table = { 0 };
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_CERT_LIST, &(struct cert_request){ .ns = command->words[0] },
			 CERTD_USEC, (void *)&list, &failure) < 0)
		return await_report(ctl, &failure);
	table_init(&table, heading);
	table.optional = "ISSUER,NEXT ATTEMPT (UTC),NAMESPACE";
	for (size_t i = 0; i < list->n_certificates; i++)
		if (ctl->options.json)
			session_json(&cert_view_schema, &list->certificates[i]);
		else
			add_row(&table, &list->certificates[i]);
	if (!ctl->options.json)
		table_print(&table);
	for (size_t i = 0; i < list->n_certificates; i++)
		if (list->certificates[i].problem)
			code = session_refuse(FAILURE_NOT_READY, NULL, "%s",
					      list->certificates[i].problem);
	if (list->stale_since)
		code = session_refuse(FAILURE_NOT_READY, NEXT_STATUS,
				      "list stale since %s: certd cannot follow the store",
				      list->stale_since);
	return code;
}

/* --- renew */

static const struct config_row renew_rows[] = {
	{ "no-check", CONFIG_BOOL, offsetof(struct cert_request, unchecked), NULL, NULL,
	  "order without testing that the name leads here, also at later renewals\n"
	  "That lasts until the command is run without the option.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_cert_renew = { renew_rows, sizeof(struct cert_request), NULL };

int verb_cert_renew(struct ployzctl *ctl, const struct command *command)
{
	const struct cert_request *options = command->options;
	struct cert_request request = { .host = command->words[0],
					.unchecked = options->unchecked };
	_cleanup_(cert_list_freep) struct cert_list *list = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_CERT_LIST, &request, CERTD_USEC, (void *)&list, &failure) < 0)
		return await_report(ctl, &failure);
	if (!list->n_certificates)
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl cert ls` to list the hosts",
				      "cannot renew the certificate of %s: no route needs one",
				      request.host);
	/* The request is checked against the operator's scope for this namespace. */
	request.ns = list->certificates[0].ns;
	return obtain_certificates(ctl, SUBJECT_CERT_RENEW, &request);
}

/* --- ca */

int verb_cert_ca(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(cert_ca_freep) struct cert_ca *ca = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_CERT_CA, NULL, CERTD_USEC, (void *)&ca, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&cert_ca_schema, ca);
	else
		terminal_document(stdout, ca->pem);
	return EXIT_DONE;
}

/* --- rotate */

int verb_cert_rotate(struct ployzctl *ctl, _unused_ const struct command *command)
{
	int code = session_open(ctl);

	if (code)
		return code;
	if (!session_confirm(ctl->options.yes,
			     "Replace the cluster's CA and the ACME account's key, and order every "
			     "certificate again? Clients that trust the old CA will fail.",
			     "replace the keys of the gateways", &code))
		return code;
	code = obtain_certificates(ctl, SUBJECT_CERT_ROTATE, &(struct cert_request){ .ns = NULL });
	if (code == EXIT_DONE && !ctl->options.json)
		terminal_line(stdout,
			      "keys and certificates replaced; give clients the new `ployzctl "
			      "cert ca`, and replace the secrets of routes yourself");
	else if (code == EXIT_NO)
		terminal_line(stderr, "the rotation is incomplete; clients may already need the "
				      "new `ployzctl cert ca`");
	return code;
}
