/* Subjects, requests and endpoints on NATS. It may use base/, crypto/, codec/ and model/.
 *
 *   subjects    every subject, stream and bucket
 *   head-decode decodes the head on a subject; one that it refuses is unknown, and never absent
 *   scope       what an operator may request
 *   handoff     messages from the threads of nats.c to the loop
 *   distance    the round trip that time limits allow for
 *   deadline    how long a request waits for a slow machine
 *   bus         the NATS connection: requests, subscriptions, endpoints, services protocol */

/* The NATS connection.
 *
 * Messages from nats.c's threads are queued for the loop. All functions and callbacks run on the
 * loop's thread, and none blocks unless it is documented to. */
#ifndef PLOYZ_BUS_H
#define PLOYZ_BUS_H

#include <systemd/sd-event.h>

#include "lib/bus/deadline.h"
#include "lib/bus/subjects.h"
#include "lib/codec/codec.h"

/* Maximum payload size; the servers are configured with the same limit. */
#define BUS_PAYLOAD_MAX (8u * 1024 * 1024)

struct bus;

struct bus_options {
	const char *url;  /* nats://127.0.0.1:4222 */
	const char *name; /* connection name that nats-server shows */
	const char *user; /* NULL: connect without authentication */
	const char *password;
	/* An operator's private key, which signs in in place of the password; may be NULL. It is
	 * borrowed until bus_free(). */
	const char *key;
	uint64_t connect_usec; /* how long bus_open may wait for a first answer; 0: 2 s */
	const char *service;   /* the server's systemd service and Unix user; NULL: ployz-nats */
	/* Resend idempotent requests (most stream reads, and the creation of consumers) until they
	 * are answered or time out. The store drops requests during a reload or an election.
	 * Also resend the first requests that find no subscriber on another machine.
	 * Daemons leave this off, because they retry with a backoff. */
	bool resends;
};

/* Replies are sent to `_INBOX.<user>.<machine>.<connection>.<128 random bits>`, one subject per
 * request; <machine> is the name of the local nats-server, which is named after its machine.
 * <connection> is a public key, which daemons on other machines use to encrypt replies and progress
 * events. */

/* Connects, blocking for at most connect_usec. Afterwards the bus reconnects automatically, and
 * each loss of the connection fails the pending requests. If the server later rejects the user, the
 * loop ends with -EACCES. A nats-server older than 2.10 is refused. A loopback port owned by an
 * untrusted user is refused before anything is sent to it. Returns 0, or a negative errno with
 * `failure` set. */
int bus_open(sd_event *loop, const struct bus_options *options, struct bus **ret,
	     struct failure *failure);
/* Reads the version from the INFO line of the server at `url`, over a separate connection because
 * nats.c 3.4 does not expose the version. Blocks for at most `timeout_usec`. `ret_name` may be
 * NULL; it receives the server's name, or NULL if that is not a valid subject token. The caller
 * owns both strings. Returns 0 or a negative errno. */
int bus_server_version(const char *url, uint64_t timeout_usec, char **ret, char **ret_name);
/* Returns 0 if `version` (such as `2.10.27`) is supported. Otherwise returns -EPROTONOSUPPORT and
 * sets `failure` to `code`, with a message that names `server`. */
int bus_version_check(const char *server, const char *version, enum failure_code code,
		      struct failure *failure);
/* Checks that the nats-server `program` is installed and has a supported version. Blocks for at
 * most 5 s. Returns 0, or a negative errno with `failure` set. */
int bus_program_check(const char *program, struct failure *failure);
/* Like bus_program_check(), but only reads the version; it is left unchanged if there is none. */
#define BUS_VERSION_MAX 64
int bus_program_version(const char *program, char version[static BUS_VERSION_MAX],
			struct failure *failure);
void bus_free(struct bus *bus);
DEFINE_CLEANUP(struct bus, bus_free);
sd_event *bus_loop(const struct bus *bus);
/* `fn` is called each time the connection is lost or restored, until bus_unwatch_state() is called
 * with the same userdata. `fn` itself may call bus_unwatch_state(). */
typedef void (*bus_state_fn)(bool connected, void *userdata);
void bus_watch_state(struct bus *bus, bus_state_fn fn, void *userdata);
void bus_unwatch_state(struct bus *bus, const void *userdata);
/* A new subject under the private inbox prefix; owned by the caller. */
char *bus_inbox(struct bus *bus);
/* The same for the entries of a stream. An operator gets those of PLOYZ_MANIFESTS, which are not
 * sealed, on `_INBOX.operator.<machine>.<128 random bits>`, to which no restricted key may
 * subscribe. */
char *bus_stream_inbox(struct bus *bus, const char *stream);
/* Whether the connection has signed in with an operator's key. */
bool bus_uses_key(const struct bus *bus);
/* Blocks for at most `usec` until all published messages have reached the server; used before a
 * program exits. Returns 0 or -ETIMEDOUT. */
int bus_flush(struct bus *bus, uint64_t usec);

/* A received message; valid during the callback only. */
struct bus_message {
	const char *subject;
	const char *reply; /* may be NULL */
	const char *data;  /* NUL-terminated; `size` excludes the NUL */
	size_t size;
	void *native; /* natsMsg, for headers */
};
/* A header's value, borrowed from the message, or NULL. */
const char *bus_header(const struct bus_message *message, const char *key);
/* The message's Status header as a number (503: no responders; 100: control; 404, 408, 409 …), or
 * 0. */
int bus_status(const struct bus_message *message);

/* Whether the message was published as an event, without a reply subject. This excludes deliveries
 * from a JetStream consumer, which can deliver to subjects that its creator is not allowed to
 * publish to. */
static inline bool bus_is_event(const struct bus_message *message)
{
	return !message->reply || !*message->reply;
}

/* Whether the message arrived sealed, so that no other subscriber could read it. `data` holds the
 * plaintext. */
bool bus_is_sealed(const struct bus_message *message);

struct bus_headers {
	const char *keys[5];
	const char *values[5];
	size_t count;
};

/* Publishes a message; `headers` and `reply` may be NULL. Returns 0, -EMSGSIZE above the payload
 * limit, -ENOTCONN, or an error from subject_check() for `subject` or `reply`. */
int bus_publish(struct bus *bus, const char *subject, const char *reply,
		const struct bus_headers *headers, const void *data, size_t size);

/* A subscription; `fn` is called with each message until the subscription is freed. `fn` itself may
 * free the subscription. */
struct bus_subscription;
typedef void (*bus_message_fn)(const struct bus_message *message, void *userdata);
/* Returns 0, an error from subject_check(), or -ENOTCONN. */
int bus_subscribe(struct bus *bus, const char *subject, bus_message_fn fn, void *userdata,
		  struct bus_subscription **ret);
void bus_subscription_free(struct bus_subscription *subscription);

/* A pending request. `fn` is called exactly once unless the request is cancelled: with 0 and the
 * reply, or with NULL and -EHOSTUNREACH (immediately, if there is no subscriber), -ETIMEDOUT,
 * -ECONNRESET (the connection was lost after the request was sent) or an error from bus_publish().
 * `fn` is never called before bus_request() has returned. *ret (`ret` may be NULL) is valid until
 * `fn` is called. The time limit is for a near cluster, and grows with the measured round trip. */
struct bus_request;
typedef void (*bus_reply_fn)(int error, const struct bus_message *reply, void *userdata);
void bus_request(struct bus *bus, const char *subject, const struct bus_headers *headers,
		 const void *data, size_t size, uint64_t timeout_usec, bus_reply_fn fn,
		 void *userdata, struct bus_request **ret);
/* Returns what the time limit of a request to a daemon grows by; 0 in a near cluster. A timer that
 * spans requests must add it too. */
uint64_t bus_allowance_usec(const struct bus *bus);
void bus_request_cancel(struct bus_request *request);
static inline void bus_request_cancelp(struct bus_request **request)
{
	if (*request)
		bus_request_cancel(*request);
}

/* Signs all further requests to daemons as this operator. Returns -EINVAL if the name or the
 * private key (lib/crypto/signature.h) is invalid. */
int bus_sign_as(struct bus *bus, const char *operator_, const char *private_key);
/* After bus_sign_as(): names the schedule in those requests, which limits them to its scopes. */
void bus_sign_for(struct bus *bus, const char *schedule);

/* Sends a request to a daemon: encodes `request` with the subject's request schema (NULL request:
 * `{}`) and decodes the answer with its reply schema. `fn` gets either a failure or the decoded
 * answer, which is freed after `fn` returns. If the daemon does not answer, the failure names the
 * daemon, its machine and the next step. `machine` is NULL if the subject has no machine; it must
 * not be "all". A request that changes the cluster and may have been delivered fails with
 * FAILURE_UNKNOWN if it has no valid answer. */
typedef void (*bus_answer_fn)(const struct failure *failure, void *answer, void *userdata);
void bus_ask(struct bus *bus, enum subject_id subject, const char *machine, const void *request,
	     uint64_t timeout_usec, bus_answer_fn fn, void *userdata, struct bus_request **ret);
/* The same with a deadline; `deadline` is copied, and may be NULL. The user must be permitted to
 * ask meshd for its peers. */
void bus_ask_until(struct bus *bus, enum subject_id subject, const char *machine,
		   const void *request, uint64_t timeout_usec, const struct deadline *deadline,
		   bus_answer_fn fn, void *userdata, struct bus_request **ret);
/* Whether bus_ask() has sent a request that changes the cluster. `bus` may be NULL. */
bool bus_asked_change(const struct bus *bus);

/* Sends the same request to several machines at once. `fn` is called once per machine, with a
 * failure or an answer, and a final time with `machine` set to NULL. Cancelling frees all pending
 * requests. */
struct bus_scatter;
typedef void (*bus_gather_fn)(const char *machine, const struct failure *failure, void *answer,
			      void *userdata);
void bus_scatter(struct bus *bus, enum subject_id subject, char *const *machines,
		 const void *request, uint64_t timeout_usec, bus_gather_fn fn, void *userdata,
		 struct bus_scatter **ret);
void bus_scatter_until(struct bus *bus, enum subject_id subject, char *const *machines,
		       const void *request, uint64_t timeout_usec, const struct deadline *deadline,
		       bus_gather_fn fn, void *userdata, struct bus_scatter **ret);
void bus_scatter_cancel(struct bus_scatter *scatter);

/* A request to this daemon. It is freed when it is answered or dropped, possibly long after the
 * handler has returned. */
struct bus_call;
/* `request` is decoded with the subject's schema and is owned by `call`. */
typedef void (*bus_endpoint_fn)(struct bus_call *call, void *request, void *userdata);
struct bus_endpoint {
	enum subject_id subject; /* must be of kind SUBJECT_REQUEST */
	bus_endpoint_fn handler;
};
/* Authorises requests to this bus's endpoints. The guard is called instead of the handler for every
 * request except `status`, which must work before there is a store. The guard must eventually call
 * bus_call_serve() or one of the answering functions below. */
typedef void (*bus_guard_fn)(struct bus_call *call, const struct bus_message *message,
			     void *userdata);
void bus_guard(struct bus *bus, bus_guard_fn fn, void *userdata);
/* Who has authorised a request. */
struct bus_signer {
	char *operator_; /* NULL: the request is not signed */
	char *key;
	char *creator;			/* of the schedule whose run has sent it, or NULL */
	struct operator_record *record; /* of `operator_`, or NULL */
};
/* The guard fills it in. It belongs to the call. */
struct bus_signer *bus_call_signer(struct bus_call *call);
/* Calls the handler of an authorised request. */
void bus_call_serve(struct bus_call *call);
enum subject_id bus_call_subject(const struct bus_call *call);
/* Returns the request's reply subject (borrowed) for bus_event_for(), or NULL if that subject does
 * not name a machine. */
const char *bus_call_inbox(const struct bus_call *call);
/* Returns what the reads for this call inherit; they must end before the call does. */
struct deadline bus_call_deadline(struct bus_call *call);
/* Reports to a sender with a deadline what the answer waits for. */
void bus_call_waiting(const struct bus_call *call, const char *what);
/* Refuses a request and sends the current challenge; a client with a key signs the request
 * again. */
void bus_call_challenge(struct bus_call *call, const char *challenge,
			const struct failure *failure);
/* Answers {"ok": …} with the subject's reply schema (object NULL: {"ok": {}}) and frees the
 * call. */
void bus_call_ok(struct bus_call *call, const void *object);
/* Answers {"error": …} and frees the call; `failure` is borrowed. A refusal is logged with its
 * sender. */
void bus_call_fail(struct bus_call *call, const struct failure *failure);
void bus_call_failf(struct bus_call *call, enum failure_code code, const char *hint,
		    const char *format, ...) _printf_(4, 5);
/* Frees the call without an answer (the client's request times out). */
void bus_call_drop(struct bus_call *call);
/* The decoded request; borrowed. */
void *bus_call_request(struct bus_call *call);

/* Serves a daemon's endpoints on ployz.v1.<machine>.<daemon>.<verb> and
 * ployz.v1.all.<daemon>.<verb>. A request that does not match its schema is refused with the
 * field's path; one whose reply subject is not an inbox of a permitted user is dropped. This
 * function also serves the NATS Services protocol (ADR-32: $SRV.PING|INFO|STATS) with counts,
 * errors and times, and the verb `status` with the JSON value (a new reference) that the `status`
 * callback returns. `status` may be NULL. */
typedef json_t *(*bus_status_fn)(void *userdata);
int bus_serve(struct bus *bus, const char *daemon, const char *machine,
	      const struct bus_endpoint *endpoints, size_t count, bus_status_fn status,
	      void *userdata);

/* Adds the members of the object that `fn` returns (a new reference) to each `status` answer. */
void bus_extend_status(struct bus *bus, bus_status_fn fn, void *userdata);
/* Publishes an event encoded with its subject's request schema. Returns the same errors as
 * bus_publish(). */
int bus_event(struct bus *bus, enum subject_id subject, const char *a, const char *b,
	      const void *object);
/* Like bus_event(), but addressed to the sender of a request: the subject is built from the machine
 * named in `inbox` and from `id`. An event for another machine is sealed like a reply, and so is
 * every line of a container's output. */
int bus_event_for(struct bus *bus, enum subject_id subject, const char *inbox, const char *id,
		  const void *object);

#endif
