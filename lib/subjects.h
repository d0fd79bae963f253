/* Subjects: subjects.def defines every subject, askers.def who may send the requests; this file
 * names the streams. */
#ifndef PLOYZ_SUBJECTS_H
#define PLOYZ_SUBJECTS_H

#include "lib/codec.h"

enum subject_kind {
	SUBJECT_REQUEST,   /* request/reply; <machine> first */
	SUBJECT_INTENT,	   /* stored in PLOYZ_INTENT */
	SUBJECT_FACTS,	   /* stored in PLOYZ_FACTS */
	SUBJECT_MANIFESTS, /* stored in PLOYZ_MANIFESTS */
	SUBJECT_SECRETS,   /* stored in PLOYZ_SECRETS */
	SUBJECT_STATUS,	   /* stored in PLOYZ_STATUS */
	SUBJECT_EVENT,	   /* published, not stored */
};

enum subject_id {
#define SUBJECT(id, pattern, kind, request, reply, owner, note) SUBJECT_##id,
#include "lib/subjects.def"
#undef SUBJECT
	SUBJECT_COUNT,
};

struct subject {
	const char *pattern;
	enum subject_kind kind;
	const struct codec_schema *request; /* requests: the request; others: the entry or event */
	const struct codec_schema *reply;   /* requests only */
	const char *owner;		    /* the daemon that answers, or the only writer */
	const char *askers; /* requests: users that may send them, separated by blanks */
	const char *note;
};
extern const struct subject subjects[SUBJECT_COUNT];

/* The user of an operator's programs; the other users have the names of their daemons. Operators
 * alone ask daemons for their status and use the NATS Services protocol. */
#define USER_OPERATOR "operator"

#define STREAM_INTENT "PLOYZ_INTENT"
#define STREAM_FACTS "PLOYZ_FACTS"
#define STREAM_MANIFESTS "PLOYZ_MANIFESTS"
#define STREAM_SECRETS "PLOYZ_SECRETS"
#define STREAM_STATUS "PLOYZ_STATUS"
#define BUCKET_LEASES "PLOYZ_LEASES"
/* The domain of the store; a machine's local bus has its machine id as domain. */
#define STORE_DOMAIN "ployz"
#define SUBJECT_PREFIX "ployz.v1."
#define INTENT_ALL "ployz.v1.intent.>"
#define INTENT_NAMESPACES "ployz.v1.intent.namespace.*"
#define FACTS_ALL "ployz.v1.facts.>"
#define MANIFESTS_ALL "ployz.v1.manifest.*"
/* `sealed` keeps these subjects apart from requests: a namespace may have the name of a daemon.
 * With
 * `>` at the end, nats-server 2.10.27 gives a leaf with these permissions no way to the stream. */
#define SECRETS_ALL "ployz.v1.secret.sealed.*.*"
#define STATUS_ALL "ployz.v1.status.>"
#define PAUSED_PREFIX "ployz.paused." /* see streams_pause */

/* A stream takes and stores an entry on the entry's subject behind this prefix, which nats-server
 * reserves: it refuses a client's message whose reply subject begins so. JetStream answers on any
 * other reply subject, whatever its requester may publish, and a stream that took entries there
 * would store the answer as an entry. Only lib/stream*.c, the streams' configuration and the
 * permissions have the stored subjects; all others use the subjects without the prefix. */
#define SUBJECT_STORED "_R_."
/* The stored subject or filter of a subject or filter; the caller owns it. */
char *subject_to_store(const char *subject);
/* The reverse; borrowed from `stored`. */
const char *subject_from_store(const char *stored);

/* The reply subjects that nats-server gives to requests from another account, those of guests.
 * Every stored subject has more words. */
#define SUBJECT_GUEST_REPLIES "_R_.*.*"
bool subject_is_guest_reply(const char *reply);

/* Longest subject that is sent. nats-server closes a connection whose control line, which holds the
 * subject, the reply subject and the sizes, has more than 4096 bytes. */
#define SUBJECT_MAX 2000
/* Whether a subject may be sent: 0; -ENAMETOOLONG: it has more than SUBJECT_MAX bytes; -EINVAL: it
 * is empty or has a blank or a control character, which would end it on the wire. */
int subject_check(const char *subject);

/* The subject with its <placeholders> filled in order by `a` and `b` (NULL where there are fewer; a
 * machine NULL becomes "all"). The caller owns it. */
char *subject_make(enum subject_id id, const char *a, const char *b);
/* Whether `subject` is one of `id`; fills the placeholders' values (owned by the caller) in order
 * when so. `ret_a` and `ret_b` may be NULL. */
bool subject_match(enum subject_id id, const char *subject, char **ret_a, char **ret_b);
/* The same with `*` for every placeholder: for filters and permissions. The caller owns it. */
char *subject_filter(enum subject_id id);
/* The stream that keeps this kind, or NULL. */
const char *subject_stream(enum subject_kind kind);
/* The verb of a request: `start`, `lease.show`. Borrowed from the table. */
const char *subject_verb(enum subject_id id);
/* The same of a subject: what follows `ployz.v1.<machine>.<daemon>.`; NULL: it is shorter. */
const char *subject_verb_in(const char *subject);
/* Whether `user` is one of `users`, which are separated by blanks; NULL: there are none. */
bool subject_user_in(const char *users, const char *user);
/* Whether `reply` is an inbox of one of `users`:
 * `_INBOX.<user>.<machine>.<connection>.<random bits>`. `users` NULL: an inbox of anybody, as on a
 * bus without sign-in. A reply subject NULL is not an inbox. */
bool subject_is_inbox_of(const char *reply, const char *users);
/* The machine in such an inbox; owned by the caller. NULL: it has none, as on a bus without
 * sign-in. */
char *subject_inbox_machine(const char *reply);
/* The subject of a daemon's status, which every daemon answers with an object of its own. The
 * caller owns it. */
char *subject_status(const char *machine, const char *daemon);
/* Matches all requests to a daemon of a machine (NULL: of all). The caller owns it. */
char *subject_endpoints(const char *machine, const char *daemon);

#endif
