/* Schemas of certd's entries and requests, and of its supply to routed. */
#include "lib/model/gateway/tls.h"

#include "lib/base/str.h"

#define TIME_MAX_S 253402300799LL /* the end of the year 9999, as in X.509 */
#define TIME(type, member) \
	FIELD(type, member, CODEC_INT, .flags = CODEC_OMIT, .min = 0, .max = TIME_MAX_S)
#define CERTIFICATE(type) \
	FIELD(type, certificate, CODEC_STRUCT, .flags = CODEC_OMIT, .schema = &certificate_schema)
#define OPERATOR(type) \
	FIELD_KEY(type, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR)

static const char *const attempt_state_names[] = { "none",	"requested", "ordering",
						   "unreached", "failed",    NULL };
static const struct codec_field cert_attempt_fields[] = {
	FIELD(struct cert_attempt, state, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = attempt_state_names),
	FIELD(struct cert_attempt, machine, CODEC_STRING),
	FIELD(struct cert_attempt, error, CODEC_STRING),
	FIELD(struct cert_attempt, step, CODEC_STRING,
	      .note = "the next step with which error ends"),
	FIELD(struct cert_attempt, failures, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX),
	TIME(struct cert_attempt, at_s),
	TIME(struct cert_attempt, next_s),
	FIELD(struct cert_attempt, limited, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the CA has named next_s"),
	FIELD_END,
};
static const struct codec_schema cert_attempt_schema = SCHEMA(cert_attempt);

static const struct codec_field certificate_fields[] = {
	FIELD(struct certificate, serial, CODEC_STRING, .note = "hexadecimal"),
	FIELD(struct certificate, issuer, CODEC_STRING),
	TIME(struct certificate, not_before_s),
	TIME(struct certificate, not_after_s),
	FIELD_END,
};
const struct codec_schema certificate_schema = SCHEMA(certificate);

static const struct codec_field tls_entry_fields[] = {
	FIELD(struct tls_entry, name, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "account, ca, host:HOST or secret:NS/NAME/VERSION"),
	FIELD(struct tls_entry, sealed, CODEC_STRING, .note = "the encrypted value"),
	FIELD(struct tls_entry, key, CODEC_STRING, .note = "its key, sealed to the gateway key"),
	FIELD(struct tls_entry, public_key, CODEC_STRING, .note = "of that gateway key"),
	FIELD(struct tls_entry, source, CODEC_STRING,
	      .note = "the ACME directory, or the serial of the cluster's CA"),
	CERTIFICATE(struct tls_entry),
	FIELD(struct tls_entry, attempt, CODEC_STRUCT, .flags = CODEC_OMIT,
	      .schema = &cert_attempt_schema),
	FIELD(struct tls_entry, unchecked, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "orders are placed without the test of the host's name"),
	FIELD(struct tls_entry, nonce, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema tls_entry_schema = SCHEMA(tls_entry);

static const struct codec_field acme_fields[] = {
	FIELD(struct acme, directory, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct acme, email, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct acme, roots, CODEC_STRING),
	FIELD(struct acme, eab, CODEC_STRING),
	FIELD(struct acme, dns, CODEC_STRING),
	FIELD(struct acme, env, CODEC_PAIRS),
	FIELD(struct acme, resolvers, CODEC_STRV),
	FIELD(struct acme, account_key, CODEC_STRING),
	FIELD(struct acme, thumbprint, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema acme_schema = SCHEMA(acme);

static const struct codec_field acme_change_fields[] = {
	FIELD(struct acme_change, settings, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &sealed_schema, .note = "sealed to that certd"),
	OPERATOR(struct acme_change),
	FIELD_END,
};
const struct codec_schema acme_change_schema = SCHEMA(acme_change);

static const struct codec_field secret_lend_fields[] = {
	FIELD(struct secret_lend, original, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &secret_set_schema, .note = "a stored version of a secret"),
	FIELD_END,
};
const struct codec_schema secret_lend_schema = SCHEMA(secret_lend);

static const struct codec_field tls_check_fields[] = {
	FIELD(struct tls_check, manifest, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &manifest_schema),
	FIELD_LIST(struct tls_check, secrets, n_secrets, CODEC_LIST, &sealed_schema,
		   .note = "those that its routes name, sealed to that certd"),
	FIELD_END,
};
const struct codec_schema tls_check_schema = SCHEMA(tls_check);

static const struct codec_field tls_verdict_fields[] = {
	FIELD_LIST(struct tls_verdict, refusals, n_refusals, CODEC_LIST, &plan_refusal_schema),
	FIELD_END,
};
const struct codec_schema tls_verdict_schema = SCHEMA(tls_verdict);

static const struct codec_field cert_request_fields[] = {
	FIELD_KEY(struct cert_request, ns, "namespace", CODEC_NAME),
	FIELD(struct cert_request, host, CODEC_STRING,
	      .note = "absent: the namespace's hosts that have no certificate"),
	FIELD(struct cert_request, unchecked, CODEC_BOOL, .flags = CODEC_OMIT),
	OPERATOR(struct cert_request),
	FIELD_END,
};
const struct codec_schema cert_request_schema = SCHEMA(cert_request);

const char *const cert_state_names[] = { "valid", "pending", "ordering", "failed", NULL };
static const struct codec_field cert_view_fields[] = {
	FIELD(struct cert_view, host, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct cert_view, ns, "namespace", CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct cert_view, kind, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "acme, local, or secret NAME"),
	FIELD(struct cert_view, state, CODEC_ENUM, .names = cert_state_names),
	CERTIFICATE(struct cert_view),
	FIELD(struct cert_view, usable, CODEC_BOOL,
	      .note = "valid now, and from the issuer that the route asks for"),
	TIME(struct cert_view, renew_s),
	FIELD(struct cert_view, machine, CODEC_STRING, .note = "of the last attempt"),
	FIELD(struct cert_view, problem, CODEC_STRING),
	FIELD(struct cert_view, problem_detail, CODEC_POINTER, .schema = &problem_schema,
	      .note = "the problem as fields"),
	FIELD_END,
};
const struct codec_schema cert_view_schema = SCHEMA(cert_view);

static const struct codec_field cert_list_fields[] = {
	FIELD_LIST(struct cert_list, certificates, n_certificates, CODEC_LIST, &cert_view_schema),
	FIELD(struct cert_list, directory, CODEC_STRING, .note = "the ACME directory"),
	FIELD(struct cert_list, stale_since, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema cert_list_schema = SCHEMA(cert_list);

static const struct codec_field cert_ca_fields[] = {
	FIELD(struct cert_ca, pem, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema cert_ca_schema = SCHEMA(cert_ca);

static const struct codec_field supply_item_fields[] = {
	FIELD(struct supply_item, name, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct supply_item, ns, "namespace", CODEC_STRING),
	FIELD(struct supply_item, source, CODEC_STRING),
	FIELD(struct supply_item, pem, CODEC_STRING),
	FIELD(struct supply_item, serial, CODEC_STRING),
	FIELD(struct supply_item, thumbprint, CODEC_STRING),
	FIELD(struct supply_item, challenges_from_s, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct supply_item, not_ecdsa, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct supply_item, salt, CODEC_STRING),
	FIELD(struct supply_item, digests, CODEC_STRV),
	FIELD(struct supply_item, cookie_key, CODEC_STRING),
	FIELD(struct supply_item, temporary, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema supply_item_schema = SCHEMA(supply_item);

static const struct codec_field supply_fields[] = {
	FIELD_LIST(struct supply, items, n_items, CODEC_LIST, &supply_item_schema),
	FIELD_END,
};
const struct codec_schema supply_schema = SCHEMA(supply);

char *tls_secret_name(const char *ns, const struct setting *secret)
{
	return xasprintf("%s/%s/%lld", ns, secret->secret, (long long)secret->version);
}

bool tls_is_needed(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			const struct http_route *http = manifest->services[i].routes[j].http;

			if (http &&
			    (http->options.auth || tls_has_certificate(http->options.tls.mode)))
				return true;
		}
	return false;
}
