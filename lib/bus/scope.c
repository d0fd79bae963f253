/* Checks operators against the scope that each request needs (pure). */
#include "lib/bus/scope.h"

#include <errno.h>

#include "lib/base/str.h"
#include "lib/model/cluster/secret.h"
#include "lib/model/cluster/usage.h"
#include "lib/model/gateway/traffic.h"
#include "lib/model/manifest/policy.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/outline.h"
#include "lib/model/namespace/takeover.h"
#include "lib/model/namespace/volume.h"
#include "lib/model/recovery/risk.h"

bool scope_has_namespace(const struct operator_record *record, const char *ns)
{
	if (!ns)
		return strv_contains(operator_namespaces(record), EVERY_NAMESPACE) &&
		       operator_has_system(record);
	if (streq(ns, SYSTEM_NAMESPACE) || streq(ns, TLS_NAMESPACE))
		return operator_has_system(record);
	return operator_list_matches(operator_namespaces(record), ns);
}

/* The data and the secrets of `system` give root on the machines, so `branch_from` excludes them.
 */
static bool may_branch(const struct operator_record *record, const char *ns)
{
	return record->narrow && name_valid(ns) && !streq(ns, SYSTEM_NAMESPACE) &&
	       operator_list_matches(record->narrow->branch_from, ns);
}

bool scope_may_copy(const struct operator_record *record, const char *ns)
{
	return scope_has_namespace(record, ns) || may_branch(record, ns);
}

char *scope_release_text(const struct operator_record *record, const char *subject,
			 const char *text, size_t size)
{
	_cleanup_free_ char *ns = nullptr;

	if (record && subject_match(SUBJECT_MANIFEST, subject, &ns, nullptr) &&
	    scope_may_copy(record, ns))
		return xstrndup(text, size);
	return outline_of(text, size);
}

static const struct codec_field *field_find(const struct codec_schema *schema, const char *key)
{
	for (const struct codec_field *field = schema->fields; field->key; field++)
		if (streq(field->key, key))
			return field;
	return NULL;
}

/* Returns the address of a request's string field, or NULL if it has no such field. */
static char **string_of(const struct codec_schema *schema, void *object, const char *key)
{
	const struct codec_field *field = field_find(schema, key);

	/* The custom types of these keys are strings too. */
	if (!field || (field->type != CODEC_STRING && field->type != CODEC_NAME &&
		       field->type != CODEC_CUSTOM))
		return NULL;
	return (char **)((char *)object + field->offset);
}

/* Returns a string of the object that the request's field `outer` points to, or NULL. */
static const char *inner_string(const struct codec_schema *schema, void *request, const char *outer,
				const char *key)
{
	const struct codec_field *field = field_find(schema, outer);
	void *inner = NULL;
	char **string;

	if (field && field->type == CODEC_POINTER)
		memcpy(&inner, (char *)request + field->offset, sizeof(inner));
	string = inner ? string_of(field->schema, inner, key) : NULL;
	return string ? *string : NULL;
}

#define NAMESPACES_MAX 4

struct named_namespace {
	const char *name;
	bool branched; /* the request only copies from it into a branch */
};

/* Collects the namespaces that a request names: directly, in its manifest, or as its source. */
static size_t namespaces_of(enum subject_id subject, void *request,
			    struct named_namespace ret[NAMESPACES_MAX])
{
	const struct codec_schema *schema = subjects[subject].request;
	char **ns = string_of(schema, request, "namespace");
	const struct named_namespace all[NAMESPACES_MAX] = {
		{ ns ? *ns : NULL, false },
		{ inner_string(schema, request, "manifest", "namespace"), false },
		{ inner_string(schema, request, "lineage", "source"),
		  subject == SUBJECT_BRANCH || subject == SUBJECT_PLAN },
		{ inner_string(schema, request, "original", "namespace"),
		  subject == SUBJECT_AGENT_REBIND || subject == SUBJECT_AGENT_OPEN },
	};
	size_t n = 0;

	for (size_t i = 0; i < NAMESPACES_MAX; i++)
		if (all[i].name)
			ret[n++] = all[i];
	return n;
}

static int refuse(const struct operator_record *record, enum subject_id subject,
		  const char *missing, struct failure *failure)
{
	return failure_set(failure, FAILURE_REFUSED,
			   "run `ployzctl operator ls` to see each operator's scopes",
			   "cannot authorise request %s: operator %s has no scope for %s",
			   subject_verb(subject), record->name, missing);
}

static int check_listed(const struct operator_record *record, enum subject_id subject,
			char *const *namespaces, struct failure *failure)
{
	for (char *const *ns = namespaces; ns && *ns; ns++) {
		_cleanup_free_ char *missing = xasprintf("namespace %.64s", *ns);

		if (!scope_has_namespace(record, *ns))
			return refuse(record, subject, missing, failure);
	}
	return 0;
}

static int check_namespaces(const struct operator_record *record, enum subject_id subject,
			    const void *request, struct failure *failure)
{
	struct named_namespace named[NAMESPACES_MAX] = { 0 };
	size_t n = namespaces_of(subject, (void *)request, named);

	for (size_t i = 0; i < MAX2(n, 1); i++) {
		const char *name = named[i].name;
		_cleanup_free_ char *missing =
			name ? xasprintf("namespace %.64s", name)
			     : xstrdup("every namespace (the request does not name one)");

		/* The first name is that of the branch itself. */
		if (i > 0 && named[i].branched && may_branch(record, name))
			continue;
		if (!scope_has_namespace(record, name))
			return refuse(record, subject, missing, failure);
	}
	return 0;
}

/* Returns the namespaces that may own the engine volume; the caller owns the list. The names of
 * format 1, `ployz-NS-VOLUME`, can be split at any hyphen. */
static char **owners_of(const char *volume)
{
	char **owners = NULL;
	const char *rest = str_starts(volume, "ployz") ? volume + strlen("ployz") : "";
	const char separator = *rest;

	if (separator != '.' && separator != '-')
		return NULL;
	for (const char *end = ++rest; (end = strchr(end, separator)); end++)
		if (separator == '-' || !owners)
			strv_push(&owners, xstrndup(rest, (size_t)(end - rest)));
	return owners;
}

static int check_adoption(const struct operator_record *record,
			  const struct deploy_request *request, struct failure *failure)
{
	const char *source = request->change ? request->change->source : NULL;
	_cleanup_(strv_freep) char **owners = source ? owners_of(source) : NULL;
	int r = check_namespaces(record, SUBJECT_VOLUME_ADOPT, request, failure);

	return r < 0 ? r : check_listed(record, SUBJECT_VOLUME_ADOPT, owners, failure);
}

/* Opening or comparing a secret changes nothing, but it shows a value, or confirms a guess. */
static bool only_shows(enum subject_id subject)
{
	return subject == SUBJECT_AGENT_LOGS ||
	       (subjects[subject].effect == REQUEST_READS && subject != SUBJECT_AGENT_COMPARE &&
		subject != SUBJECT_AGENT_OPEN && subject != SUBJECT_ALERT_TEST);
}

/* A takeover can stop any container of the machine, and measure or copy any of its directories.
 * Its check names the other containers, and confirms a guess of a variable. */
static bool is_takeover(enum subject_id subject, const void *request)
{
	if (subject == SUBJECT_AGENT_PROJECT)
		return ((const struct project_ref *)request)->check;
	if (subject == SUBJECT_COPY_LIST)
		return ((const struct volume_list *)request)->takeover;
	return subject == SUBJECT_DEPLOY && ((const struct deploy_request *)request)->takeover;
}

int scope_check(const struct operator_record *record, enum subject_id subject, const void *request,
		struct failure *failure)
{
	if (operator_only_reads(record) && (!only_shows(subject) || is_takeover(subject, request)))
		return failure_set(failure, FAILURE_REFUSED,
				   "ask an operator who may make changes to run the command",
				   "cannot authorise request %s: operator %s may only read",
				   subject_verb(subject), record->name);
	if (operator_only_reads(record) &&
	    (subject == SUBJECT_IMAGE_LIST || subject == SUBJECT_IMAGE_NEEDS))
		return check_listed(record, subject, (char *const[]){ EVERY_NAMESPACE, NULL },
				    failure);
	if (is_takeover(subject, request) && !(record->cluster && record->system))
		return refuse(record, subject,
			      "the cluster and namespace system, which a takeover needs", failure);
	/* The deploys of a failover have the manifests of any namespace. */
	if (subject == SUBJECT_RISK && ((const struct risk_request *)request)->deploys &&
	    !scope_has_namespace(record, nullptr))
		return refuse(record, subject, "every namespace, including system", failure);
	switch (subjects[subject].scope) {
	case SCOPE_ANY:
		return 0;
	case SCOPE_NAMESPACE:
		if (subjects[subject].request == &usage_request_schema)
			return check_listed(record, subject,
					    ((const struct usage_request *)request)->namespaces,
					    failure);
		if (subjects[subject].request == &traffic_request_schema)
			return check_listed(record, subject,
					    ((const struct traffic_request *)request)->namespaces,
					    failure);
		return check_namespaces(record, subject, request, failure);
	case SCOPE_CLUSTER:
		if (subject == SUBJECT_POLICY_SET && !record->system &&
		    ((const struct policy_change *)request)->privileges)
			return refuse(record, subject,
				      "namespace system, which a change of host privileges needs",
				      failure);
		if (subject == SUBJECT_VOLUME_ADOPT && record->cluster)
			return check_adoption(record, request, failure);
		return record->cluster ? 0 : refuse(record, subject, "the cluster", failure);
	case SCOPE_EVERY:
		if (!scope_has_namespace(record, NULL))
			return refuse(record, subject, "every namespace, including system",
				      failure);
		return record->cluster ? 0 : refuse(record, subject, "the cluster", failure);
	case SCOPE_NOBODY:
		break;
	}
	return failure_set(failure, FAILURE_REFUSED,
			   "run `ployzctl help` to list the commands for operators",
			   "cannot authorise request %s.%s: only daemons may send it",
			   subjects[subject].owner, subject_verb(subject));
}

bool scope_sees(const struct operator_record *by, const struct operator_record *record)
{
	if ((operator_has_system(record) && !operator_has_system(by)) ||
	    (record->cluster && !by->cluster))
		return false;
	for (char *const *ns = operator_namespaces(record); ns && *ns; ns++)
		if (!scope_has_namespace(by, *ns))
			return false;
	return true;
}

bool scope_covers(const struct operator_record *by, const struct operator_record *record)
{
	if (operator_only_reads(by) && !operator_only_reads(record))
		return false;
	for (char **ns = record->narrow ? record->narrow->branch_from : NULL; ns && *ns; ns++)
		if (!scope_has_namespace(by, *ns))
			return false;
	return scope_sees(by, record);
}

int scope_check_change(const struct operator_record *by, const struct operator_record *old,
		       const struct operator_record *wanted, bool removal, struct failure *failure)
{
	const char *verb = removal ? "remove" : "add";

	if (removal && !operator_key(old))
		return failure_set(failure, FAILURE_NOT_FOUND,
				   "run `ployzctl operator ls` to list the operators",
				   "cannot remove operator %s: it does not exist", wanted->name);
	if (!removal && !operator_key(wanted))
		return failure_set(failure, FAILURE_INVALID, "specify its public key",
				   "cannot add operator %s: the request has no key", wanted->name);
	if (!scope_covers(by, wanted) || (operator_key(old) && !scope_covers(by, old)))
		return failure_set(
			failure, FAILURE_REFUSED,
			"run `ployzctl operator ls` to see each operator's scopes",
			"cannot %s operator %s: it has a scope that operator %s does not have",
			verb, wanted->name, by->name);
	/* This ensures that at least one operator can still add others. */
	if (streq(by->name, wanted->name) && !wanted->cluster)
		return failure_set(failure, FAILURE_REFUSED,
				   "ask another operator to make this change",
				   "cannot %s operator %s: operators cannot remove their own scope "
				   "for the cluster",
				   verb, wanted->name);
	return 0;
}

char *scope_text(const struct operator_record *record)
{
	_cleanup_(strv_freep) char **parts = NULL;
	_cleanup_free_ char *list = NULL;

	if (strv_contains(operator_namespaces(record), EVERY_NAMESPACE))
		strv_push(&parts, xstrdup("every namespace"));
	else
		parts = strv_copy(operator_namespaces(record));
	if (operator_has_system(record))
		strv_push(&parts, xstrdup(SYSTEM_NAMESPACE));
	if (record->cluster)
		strv_push(&parts, xstrdup("cluster"));
	for (char **ns = record->narrow ? record->narrow->branch_from : NULL; ns && *ns; ns++)
		strv_push(&parts, xasprintf("branches of %s", *ns));
	list = parts ? strv_join(parts, ", ") : xstrdup("none");
	return operator_only_reads(record) ? xasprintf("%s (read-only)", list) : steal(list);
}

static void sign_object(const struct codec_schema *schema, void *object, const char *operator_)
{
	char **field = object ? string_of(schema, object, "operator") : NULL;

	if (!field)
		return;
	free(*field);
	*field = xstrdup(operator_);
}

void scope_sign_request(enum subject_id subject, void *request, const char *operator_)
{
	const struct codec_schema *schema = subjects[subject].request;

	sign_object(schema, request, operator_);
	/* An object with a signature keeps its operator, for whom that signature is checked. */
	for (const struct codec_field *field = schema->fields; field->key; field++)
		if (field->type == CODEC_POINTER && !field_find(field->schema, "signature"))
			sign_object(field->schema, *(void **)((char *)request + field->offset),
				    operator_);
}
