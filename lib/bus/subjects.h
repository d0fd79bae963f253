/* Declares the subjects in subjects.def, the names of the streams, and the functions that build and
 * match subjects. */
#ifndef PLOYZ_SUBJECTS_H
#define PLOYZ_SUBJECTS_H

#include "lib/codec/codec.h"

enum subject_kind {
	SUBJECT_REQUEST,   /* request/reply; the first placeholder is <machine> */
	SUBJECT_INTENT,	   /* stored in PLOYZ_INTENT */
	SUBJECT_FACTS,	   /* stored in PLOYZ_FACTS */
	SUBJECT_MANIFESTS, /* stored in PLOYZ_MANIFESTS */
	SUBJECT_SECRETS,   /* stored in PLOYZ_SECRETS */
	SUBJECT_STATUS,	   /* stored in PLOYZ_STATUS */
	SUBJECT_EVENT,	   /* published, not stored */
};

/* The operators that may send a request. */
enum scope {
	SCOPE_NOBODY,	 /* not for operators: daemons only */
	SCOPE_ANY,	 /* every operator */
	SCOPE_NAMESPACE, /* operators of each namespace that the request names */
	SCOPE_CLUSTER,	 /* operators with `cluster` */
	SCOPE_EVERY,	 /* operators with `cluster`, `system` and every namespace */
};

enum subject_effect {
	/* The request may change something, or hands out more than its answer. If operators may
	 * send it, it always needs a signature. */
	REQUEST_ACTS,
	/* The request is read-only and its answer is sent only to the reply subject. No signature
	 * is needed if that subject is a daemon's inbox, which operators cannot read. */
	REQUEST_READS,
};

enum subject_id {
#define REQUEST(id, pattern, request, reply, owner, askers, scope, effect, note) SUBJECT_##id,
#define MESSAGE(id, pattern, kind, payload, owner, note) SUBJECT_##id,
#include "lib/bus/subjects.def"
#undef REQUEST
#undef MESSAGE
	SUBJECT_COUNT,
};
/* The records of machines, operators and proxies, which the restore of an older log keeps. */
#define SUBJECTS_OF_ACCESS                                                      \
	SUBJECT_MEMBER, SUBJECT_MACHINE_NAME, SUBJECT_SUBNET, SUBJECT_OPERATOR, \
		SUBJECT_INVITE_RECORD, SUBJECT_PASSWORD, SUBJECT_TRUST

struct subject {
	const char *pattern;
	enum subject_kind kind;
	const struct codec_schema *request; /* schema of the request, entry or event */
	const struct codec_schema *reply;   /* requests only */
	const char *owner;		    /* the daemon that answers, or the only writer */
	const char *askers;		    /* space-separated users that may send this request */
	enum scope scope;		    /* requests only */
	enum subject_effect effect;	    /* requests only */
	const char *note;
};
extern const struct subject subjects[SUBJECT_COUNT];

/* The bus user that operators' programs sign in as; all other users are named after their daemons.
 * Only operators request the status of daemons and use the NATS Services protocol. */
#define USER_OPERATOR "operator"

#define STREAM_INTENT "PLOYZ_INTENT"
#define STREAM_FACTS "PLOYZ_FACTS"
#define STREAM_MANIFESTS "PLOYZ_MANIFESTS"
#define STREAM_SECRETS "PLOYZ_SECRETS"
#define STREAM_STATUS "PLOYZ_STATUS"
#define BUCKET_LEASES "PLOYZ_LEASES"
/* The store's JetStream domain. A machine's local bus uses the machine id as its domain. */
#define STORE_DOMAIN "ployz"
#define SUBJECT_PREFIX "ployz.v1."
#define INTENT_ALL "ployz.v1.intent.>"
#define INTENT_NAMESPACES "ployz.v1.intent.namespace.*"
#define FACTS_ALL "ployz.v1.facts.>"
#define MANIFESTS_ALL "ployz.v1.manifest.*"
/* The `sealed` token distinguishes these subjects from requests, since a namespace may have the
 * name of a daemon. The filter must not end in `>`: with the publish permissions that meshd grants,
 * nats-server 2.10.27 would then not route messages from a leaf node to the stream. */
#define SECRETS_ALL "ployz.v1.secret.sealed.*.*"
#define SECRETS_RESERVED "ployz.v1.secret.sealed._" /* prefix of those of no namespace */
#define STATUS_ALL "ployz.v1.status.>"
#define PAUSED_PREFIX "ployz.paused." /* see streams_pause */

/* Prefix of the subjects that streams listen on and store entries under. nats-server reserves the
 * prefix and rejects client messages whose reply subject begins with it. Without the prefix, a
 * client could name a stream's subject as its reply subject, and JetStream's answer would be stored
 * as an entry regardless of the client's permissions. Only lib/store/stream*.c, the streams'
 * configuration and the permissions use the prefixed subjects. */
#define SUBJECT_STORED "_R_."
/* Adds SUBJECT_STORED to a subject or filter; the caller owns the result. */
char *subject_to_store(const char *subject);
/* Removes SUBJECT_STORED; the result is borrowed from `stored`. */
const char *subject_from_store(const char *stored);

/* Matches the reply subjects that nats-server assigns to requests from another account (guests).
 * Stored subjects always have more tokens. */
#define SUBJECT_GUEST_REPLIES "_R_.*.*"
bool subject_is_guest_reply(const char *reply);

/* Maximum length of a subject that may be sent. nats-server closes a connection whose control line,
 * which holds the subject, the reply subject and the sizes, has more than 4096 bytes. */
#define SUBJECT_MAX 2000
/* Checks whether a subject can be sent. Returns 0, -ENAMETOOLONG if it exceeds SUBJECT_MAX bytes,
 * or -EINVAL if it is empty or contains a space or control character, which would terminate it on
 * the wire. */
int subject_check(const char *subject);

/* Returns the subject with its <placeholders> replaced by `a` and `b`, in order. A NULL value
 * becomes "all"; unused arguments are ignored. The caller owns the result. */
char *subject_make(enum subject_id id, const char *a, const char *b);
/* Whether `subject` matches the pattern of `id`. On a match, the placeholders' values are returned
 * in order; the caller owns them. `ret_a` and `ret_b` may be NULL. */
bool subject_match(enum subject_id id, const char *subject, char **ret_a, char **ret_b);
/* Returns the pattern with `*` for every placeholder, for filters and permissions. The caller owns
 * it. */
char *subject_filter(enum subject_id id);
/* Returns the stream that stores subjects of this kind, or NULL. */
const char *subject_stream(enum subject_kind kind);
/* The verb of a request: `start`, `lease.show`. Borrowed from the table. */
const char *subject_verb(enum subject_id id);
/* Returns the part of a subject after `ployz.v1.<machine>.<daemon>.`, or NULL if there is none. */
const char *subject_verb_in(const char *subject);
/* Whether `user` is in the space-separated list `users`, which may be NULL. */
bool subject_user_in(const char *users, const char *user);
/* Whether `reply` is an inbox of one of `users`: `_INBOX.<user>.<machine>.<connection>.<random
 * bits>`. If `users` is NULL, any inbox matches, as on a bus without authentication. A NULL `reply`
 * never matches, nor does one with an empty token. */
bool subject_is_inbox_of(const char *reply, const char *users);
/* Returns the machine named in an inbox, owned by the caller, or NULL if there is none, as on a bus
 * without authentication. */
char *subject_inbox_machine(const char *reply);
/* Returns the subject on which a daemon serves its status object. The caller owns it. */
char *subject_status(const char *machine, const char *daemon);
/* Returns a filter for all requests to a daemon on `machine` (NULL: on all machines). The caller
 * owns it. */
char *subject_endpoints(const char *machine, const char *daemon);

/* Returns the subject of a secret, which the caller frees. Either argument may be `*`. */
char *secret_subject(const char *ns, const char *name);

#endif
