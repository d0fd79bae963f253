/* Decodes the heads in the log, and compares each with its subject (pure). */
#include "lib/bus/head-decode.h"

#include "lib/base/str.h"
#include "lib/bus/subjects.h"

/* Takes ownership of `decoded`. */
static int check_subject(const char *subject, struct head *decoded, struct head **ret,
			 struct failure *failure)
{
	_cleanup_(head_freep) struct head *head = decoded;
	_cleanup_free_ char *ns = NULL;

	if (!subject_match(SUBJECT_NAMESPACE, subject, &ns, NULL) || !streq(ns, head->ns)) {
		failure_set(failure, FAILURE_INVALID, NULL,
			    "its content does not match its subject");
		return -EBADMSG;
	}
	*ret = steal(head);
	return 0;
}

int head_decode(const char *subject, const void *data, size_t size, struct head **ret,
		struct failure *failure)
{
	void *head = NULL;

	if (codec_parse(&head_schema, data, size, CODEC_LENIENT, &head, failure) < 0)
		return -EBADMSG;
	return check_subject(subject, head, ret, failure);
}

int head_decode_json(const char *subject, const json_t *json, struct head **ret,
		     struct failure *failure)
{
	void *head = NULL;

	if (codec_decode_new(&head_schema, json, CODEC_LENIENT, &head, failure) < 0)
		return -EBADMSG;
	return check_subject(subject, head, ret, failure);
}

int head_decode_or_parse(const struct codec_schema *schema, const char *subject, const void *data,
			 size_t size, void **ret, struct failure *failure)
{
	struct head *head = NULL;

	if (schema != &head_schema)
		return codec_parse(schema, data, size, CODEC_LENIENT, ret, failure);
	if (head_decode(subject, data, size, &head, failure) < 0)
		return -EBADMSG;
	*ret = head;
	return 0;
}
