/* Builds and matches subjects using the patterns in subjects.def. */
#include "lib/bus/subjects.h"

#include <errno.h>

#include "lib/base/str.h"
#include "lib/model/cluster/alert.h"
#include "lib/model/cluster/backup.h"
#include "lib/model/cluster/firewall.h"
#include "lib/model/cluster/invite.h"
#include "lib/model/cluster/lost.h"
#include "lib/model/cluster/machine.h"
#include "lib/model/cluster/mesh.h"
#include "lib/model/cluster/operator.h"
#include "lib/model/cluster/quorum.h"
#include "lib/model/cluster/schedule.h"
#include "lib/model/cluster/secret.h"
#include "lib/model/cluster/store.h"
#include "lib/model/gateway/pause.h"
#include "lib/model/gateway/route.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/gateway/traffic.h"
#include "lib/model/gateway/trust.h"
#include "lib/model/manifest/policy.h"
#include "lib/model/namespace/agent.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/lease.h"
#include "lib/model/namespace/lookups.h"
#include "lib/model/namespace/namespace.h"
#include "lib/model/namespace/outline.h"
#include "lib/model/namespace/plan.h"
#include "lib/model/namespace/record-index.h"
#include "lib/model/namespace/release.h"
#include "lib/model/namespace/takeover.h"
#include "lib/model/namespace/volume.h"
#include "lib/model/problem/quote.h"
#include "lib/model/recovery/offsite.h"
#include "lib/model/recovery/risk.h"
#include "lib/model/transfer/attach.h"
#include "lib/model/transfer/layers.h"

/* The pasted empty string refuses NULL. */
#define REQUEST(id, pattern, request, reply, owner, askers, scope, effect, note) \
	_Static_assert(sizeof("" askers) > 1, #id " has no askers");
#define MESSAGE(id, pattern, kind, payload, owner, note) \
	_Static_assert((kind) != SUBJECT_REQUEST, #id " needs a REQUEST row");
#include "lib/bus/subjects.def"
#undef REQUEST
#undef MESSAGE

const struct subject subjects[SUBJECT_COUNT] = {
#define REQUEST(id, pattern_, request_, reply_, owner_, askers_, scope_, effect_, note_) \
	[SUBJECT_##id] = { .pattern = (pattern_),                                        \
			   .kind = SUBJECT_REQUEST,                                      \
			   .request = &request_##_schema,                                \
			   .reply = &reply_##_schema,                                    \
			   .owner = (owner_),                                            \
			   .askers = (askers_),                                          \
			   .scope = (scope_),                                            \
			   .effect = (effect_),                                          \
			   .note = (note_) },
#define MESSAGE(id, pattern_, kind_, payload_, owner_, note_) \
	[SUBJECT_##id] = { .pattern = (pattern_),             \
			   .kind = (kind_),                   \
			   .request = &payload_##_schema,     \
			   .reply = &payload_##_schema,       \
			   .owner = (owner_),                 \
			   .note = (note_) },
#include "lib/bus/subjects.def"
#undef REQUEST
#undef MESSAGE
};

char *subject_to_store(const char *subject)
{
	return xasprintf(SUBJECT_STORED "%s", subject);
}

const char *subject_from_store(const char *stored)
{
	return str_starts(stored, SUBJECT_STORED) ? stored + strlen(SUBJECT_STORED) : stored;
}

int subject_check(const char *subject)
{
	if (strlen(subject) > SUBJECT_MAX)
		return -ENAMETOOLONG;
	if (!*subject)
		return -EINVAL;
	for (const char *p = subject; *p; p++)
		if ((unsigned char)*p <= ' ' || *p == 0x7f)
			return -EINVAL;
	return 0;
}

char *subject_make(enum subject_id id, const char *a, const char *b)
{
	const char *values[2] = { a ? a : "all", b ? b : "all" };
	struct strbuf made = STRBUF_INIT;
	size_t n = 0;

	for (const char *p = subjects[id].pattern; *p; p++) {
		if (*p == '<' && n < ARRAY_SIZE(values)) {
			strbuf_puts(&made, values[n++]);
			p = strchr(p, '>');
		} else {
			strbuf_add(&made, p, 1);
		}
	}
	return strbuf_steal(&made);
}

bool subject_match(enum subject_id id, const char *subject, char **ret_a, char **ret_b)
{
	const char *pattern = subjects[id].pattern, *starts[2] = { NULL, NULL };
	size_t lengths[2] = { 0, 0 }, n = 0;

	while (*pattern) {
		if (*pattern == '<') {
			lengths[n] = strcspn(subject, ".");
			if (!lengths[n])
				return false;
			starts[n] = subject;
			subject += lengths[n++];
			pattern = strchr(pattern, '>') + 1;
		} else if (*pattern++ != *subject++) {
			return false;
		}
	}
	if (*subject)
		return false;
	if (ret_a)
		*ret_a = starts[0] ? xstrndup(starts[0], lengths[0]) : NULL;
	if (ret_b)
		*ret_b = starts[1] ? xstrndup(starts[1], lengths[1]) : NULL;
	return true;
}

char *subject_filter(enum subject_id id)
{
	return subject_make(id, "*", "*");
}

const char *subject_stream(enum subject_kind kind)
{
	switch (kind) {
	case SUBJECT_INTENT:
		return STREAM_INTENT;
	case SUBJECT_FACTS:
		return STREAM_FACTS;
	case SUBJECT_MANIFESTS:
		return STREAM_MANIFESTS;
	case SUBJECT_SECRETS:
		return STREAM_SECRETS;
	case SUBJECT_STATUS:
		return STREAM_STATUS;
	case SUBJECT_REQUEST:
	case SUBJECT_EVENT:
		return NULL;
	}
	return NULL;
}

const char *subject_verb(enum subject_id id)
{
	return subject_verb_in(subjects[id].pattern);
}

const char *subject_verb_in(const char *subject)
{
	/* ployz . v1 . <machine> . daemon . verb */
	for (int dots = 0; subject && dots < 4; dots++) {
		subject = strchr(subject, '.');
		subject = subject ? subject + 1 : NULL;
	}
	return subject;
}

bool subject_user_in(const char *users, const char *user)
{
	size_t length = strlen(user);

	while (users && *users) {
		size_t n = strcspn(users, " ");

		if (n == length && strncmp(users, user, n) == 0)
			return true;
		users += n + strspn(users + n, " ");
	}
	return false;
}

/* Returns NULL unless `reply` has the prefix and no empty token. strv_split() skips such a token,
 * which would shift the later ones. */
static char **reply_tokens(const char *reply, const char *prefix)
{
	if (!reply || !str_starts(reply, prefix) || strstr(reply, "..") ||
	    reply[strlen(reply) - 1] == '.')
		return NULL;
	return strv_split(reply, ".");
}

bool subject_is_inbox_of(const char *reply, const char *users)
{
	_cleanup_(strv_freep) char **words = reply_tokens(reply, "_INBOX.");

	return words && (!users || (strv_count(words) >= 5 && subject_user_in(users, words[1])));
}

bool subject_is_guest_reply(const char *reply)
{
	_cleanup_(strv_freep) char **words = reply_tokens(reply, SUBJECT_STORED);

	return strv_count(words) == 3;
}

char *subject_inbox_machine(const char *reply)
{
	_cleanup_(strv_freep) char **words = reply_tokens(reply, "_INBOX.");

	return words && strv_count(words) >= 5 ? xstrdup(words[2]) : NULL;
}

char *subject_status(const char *machine, const char *daemon)
{
	return xasprintf("ployz.v1.%s.%s.status", machine, daemon);
}

char *subject_endpoints(const char *machine, const char *daemon)
{
	return xasprintf("ployz.v1.%s.%s.>", machine ? machine : "all", daemon);
}

/* Dots would separate subject tokens, so they are replaced with underscores. Names and hosts never
 * contain underscores. */
char *secret_subject(const char *ns, const char *name)
{
	_cleanup_free_ char *token = xstrdup(name);

	for (char *dot = token; (dot = strchr(dot, '.'));)
		*dot = '_';
	return subject_make(SUBJECT_SECRET, ns, token);
}
