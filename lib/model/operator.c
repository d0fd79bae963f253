/* Schemas of operator records. */
#include "lib/model/operator.h"

#include "lib/base/str.h"
#include "lib/crypto/signature.h"

static int check_record(const void *object, struct failure *failure)
{
	const struct operator_record *record = object;

	if (record->key && !signature_key_valid(record->key))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "key must be an ed25519 public key");
	if (strv_count(record->namespaces) > OPERATOR_NAMESPACES_MAX)
		return failure_set(failure, FAILURE_TOO_LARGE, NULL,
				   "has %zu namespaces, but the limit is %d",
				   strv_count(record->namespaces), OPERATOR_NAMESPACES_MAX);
	for (char **ns = record->namespaces; ns && *ns; ns++)
		if (!streq(*ns, EVERY_NAMESPACE) && !name_valid(*ns))
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "has an invalid namespace name '%.64s'", *ns);
	return 0;
}

static const struct codec_field operator_record_fields[] = {
	FIELD(struct operator_record, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct operator_record, key, CODEC_STRING, .max = SIGNATURE_KEY_LENGTH,
	      .note = "ed25519 public key, hex; absent: the operator was removed"),
	FIELD(struct operator_record, namespaces, CODEC_STRV,
	      .note = "`*`: all namespaces except `system`"),
	FIELD(struct operator_record, system, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the operator may change namespace `system`"),
	FIELD(struct operator_record, cluster, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the operator may run cluster-wide commands and manage operators"),
	FIELD_KEY(struct operator_record, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR, .note = "the operator who wrote this entry"),
	FIELD(struct operator_record, since, CODEC_STRING),
	FIELD(struct operator_record, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema operator_record_schema = {
	.name = "operator_record",
	.size = sizeof(struct operator_record),
	.fields = operator_record_fields,
	.check = check_record,
};

static const struct codec_field operator_ref_fields[] = {
	FIELD(struct operator_ref, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct operator_ref, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema operator_ref_schema = {
	.name = "operator_ref",
	.size = sizeof(struct operator_ref),
	.fields = operator_ref_fields,
};
