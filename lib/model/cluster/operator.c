/* Operator records, their narrow keys, and the patterns that these may have. */
#include "lib/model/cluster/operator.h"

#include <fnmatch.h>

#include "lib/base/str.h"
#include "lib/crypto/signature.h"
#include "lib/model/manifest/privileges.h"
#include "lib/model/cluster/rehearsal-name.h"

/* --- names and patterns */

static bool is_pattern(const char *word)
{
	return strchr(word, '*') && !streq(word, EVERY_NAMESPACE);
}

/* A valid pattern becomes a valid name if each `*` is replaced by a letter. */
static bool pattern_valid(const char *word)
{
	_cleanup_free_ char *name = xstrdup(word);

	for (char *star = name; (star = strchr(star, '*'));)
		*star = 'a';
	return name_valid(name) && !strstr(word, "**");
}

bool operator_list_matches(char *const *list, const char *ns)
{
	_cleanup_free_ char *owner = rehearsal_owner(ns);

	if (strv_contains(list, ns) && name_valid(ns))
		return true;
	if (streq(owner, SYSTEM_NAMESPACE))
		return strv_contains(list, owner);
	/* Other special characters would let a text match more than the pattern that it matches. */
	if (strpbrk(ns, "?[\\"))
		return false;
	for (; list && *list; list++)
		if (fnmatch(*list, owner, 0) == 0)
			return true;
	return false;
}

static int check_list(char *const *list, bool patterns, struct failure *failure)
{
	if (strv_count(list) > OPERATOR_NAMESPACES_MAX)
		return failure_set(failure, FAILURE_TOO_LARGE, NULL,
				   "has %zu namespaces, but the limit is %d", strv_count(list),
				   OPERATOR_NAMESPACES_MAX);
	for (; list && *list; list++)
		if (!pattern_valid(*list) || (!patterns && is_pattern(*list)))
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "has an invalid namespace name '%.64s'", *list);
	return 0;
}

static int check_key(const char *key, struct failure *failure)
{
	if (key && !signature_key_valid(key))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "key must be an ed25519 public key");
	return 0;
}

/* --- narrow keys */

const char *operator_key(const struct operator_record *record)
{
	if (!record)
		return NULL;
	return record->narrow ? record->narrow->key : record->key;
}

char *const *operator_namespaces(const struct operator_record *record)
{
	return record->narrow ? record->narrow->namespaces : record->namespaces;
}

bool operator_has_system(const struct operator_record *record)
{
	return record->narrow ? record->narrow->system : record->system;
}

bool operator_only_reads(const struct operator_record *record)
{
	return record->narrow && record->narrow->read_only;
}

void operator_narrow(struct operator_record *record, bool read_only, char *const *branch_from)
{
	bool needed = read_only || branch_from;

	for (char **ns = record->namespaces; ns && *ns; ns++)
		needed = needed || is_pattern(*ns);
	if (!needed)
		return;
	record->narrow = xmalloc(sizeof(*record->narrow));
	*record->narrow = (struct narrow_key){ .key = steal(record->key),
					       .namespaces = steal(record->namespaces),
					       .system = record->system,
					       .read_only = read_only,
					       .branch_from = strv_copy(branch_from) };
	record->system = false;
}

static int check_narrow(const void *object, struct failure *failure)
{
	const struct narrow_key *narrow = object;

	if (narrow->system && !narrow->read_only)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "may have namespace system only if it is read-only");
	if (narrow->branch_from && narrow->read_only)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "is read-only, and therefore cannot branch");
	if (check_key(narrow->key, failure) < 0 ||
	    check_list(narrow->namespaces, true, failure) < 0)
		return -EINVAL;
	return check_list(narrow->branch_from, true, failure);
}

static const struct codec_field narrow_key_fields[] = {
	FIELD(struct narrow_key, key, CODEC_STRING, .max = SIGNATURE_KEY_LENGTH,
	      .note = "ed25519 public key, hex"),
	FIELD(struct narrow_key, namespaces, CODEC_STRV, .note = "names, and patterns with `*`"),
	FIELD(struct narrow_key, system, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the operator may read namespace `system`"),
	FIELD(struct narrow_key, read_only, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the operator may change nothing"),
	FIELD(struct narrow_key, branch_from, CODEC_STRV,
	      .note = "names and patterns of further namespaces that may be branched"),
	FIELD_END,
};
const struct codec_schema narrow_key_schema = SCHEMA(narrow_key, .check = check_narrow);

/* --- records */

static int check_record(const void *object, struct failure *failure)
{
	const struct operator_record *record = object;

	if (record->narrow &&
	    (record->key || record->namespaces || record->system || record->cluster))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "has a narrow key, and also a key or scopes beside it");
	return check_key(record->key, failure) ?: check_list(record->namespaces, false, failure);
}

static const struct codec_field operator_record_fields[] = {
	FIELD(struct operator_record, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct operator_record, key, CODEC_STRING, .max = SIGNATURE_KEY_LENGTH,
	      .note = "ed25519 public key, hex; absent: narrow, or the operator was removed"),
	FIELD(struct operator_record, namespaces, CODEC_STRV,
	      .note = "`*`: all namespaces except `system`"),
	FIELD(struct operator_record, system, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the operator may change namespace `system`"),
	FIELD(struct operator_record, cluster, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the operator may run cluster-wide commands and manage operators"),
	FIELD(struct operator_record, narrow, CODEC_POINTER, .schema = &narrow_key_schema,
	      .note = "replaces the key and the scopes above"),
	FIELD(struct operator_record, no_password, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its context was written without the password of a bus"),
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

static const struct codec_field password_change_fields[] = {
	FIELD(struct password_change, machines, CODEC_STRV, .note = "the members at that time"),
	FIELD_KEY(struct password_change, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD(struct password_change, since, CODEC_STRING),
	FIELD(struct password_change, nonce, CODEC_STRING, .note = "identifies this change"),
	FIELD_END,
};
const struct codec_schema password_change_schema = SCHEMA(password_change);
