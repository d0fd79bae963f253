/* Internals that the bus-*.c and stream*.c files share. */
#ifndef PLOYZ_BUS_PRIVATE_H
#define PLOYZ_BUS_PRIVATE_H

#include <nats/nats.h>
#include <sys/queue.h>
#include <sys/types.h>

#include "lib/base/loop.h"
#include "lib/bus/bus.h"
#include "lib/bus/distance.h"

#define STATUS_VERB "status" /* every daemon answers it, without a signature */

struct bus_watcher {
	bus_state_fn fn;
	void *userdata;
};

struct __natsConnection;

/* --- bus-listener.c: finds the owner of the bus's port */

struct bus_listener {
	unsigned port;	  /* loopback port; 0 if the bus is on another machine */
	uid_t trusted[2]; /* trusted besides root: this process's user and the service user */
};
#define BUS_SERVICE "ployz-nats"
enum bus_listens { BUS_LISTENS_NONE, BUS_LISTENS_SERVER, BUS_LISTENS_UNTRUSTED };
/* `service` is also the name of the user that the service runs as. */
void bus_listener_init(struct bus_listener *listener, const char *url, const char *service);
/* For BUS_LISTENS_UNTRUSTED, *ret_uid is the owner of the listening socket. */
enum bus_listens bus_listener_find(const struct bus_listener *listener, uid_t *ret_uid);
/* Parses a line of /proc/net/tcp or tcp6. Returns 1 and the owner for a socket that accepts
 * loopback connections on `port`, 0 for any other listening socket or header, and -ENOENT after the
 * last listening socket. */
int bus_listener_parse(const char *line, unsigned port, uid_t *ret_uid);
/* Returns the error message for a port in use by the untrusted user `uid`. The caller owns the
 * result. */
char *bus_listener_refusal(const char *url, uid_t uid);
/* Called by nats.c, on one of its threads, before each attempt to reconnect. Returns once the
 * server is listening or the connection has been closed. `userdata` is the struct bus_listener. */
int64_t bus_listener_await(struct __natsConnection *native, int attempts, void *userdata);

/* Extracts the host and port from a NATS URL. The caller frees *ret_host. Returns 0 or -EINVAL. */
int bus_url_split(const char *url, char **ret_host, int64_t *ret_port);

struct bus {
	struct bus_listener listener;
	sd_event *loop;
	struct __natsConnection *native;
	struct handoff *handoff; /* queue from nats.c's threads */
	sd_event_source *source; /* event source for the queue's eventfd */
	bool connected;		 /* as of the last event that the loop has processed */
	bool resends;		 /* as in struct bus_options */
	bool asked_change;	 /* see bus_asked_change() */
	char *user;		 /* the authenticated user, or NULL */
	char *inbox;		 /* this connection's private inbox prefix */
	bool uses_key;		 /* see bus_uses_key() */
	/* For the replies with manifests. It exists only while requests for them are pending,
	 * because it also gets those of other operators; see bus_stream_inbox(). */
	struct bus_subscription *manifests;
	size_t manifests_pending;
	uint64_t next_request;
	uint64_t next_subscription;
	LIST_HEAD(bus_requests, bus_request)
	requests[64]; /* pending requests, hashed by their token */
	LIST_HEAD(, bus_subscription) subscriptions;
	LIST_HEAD(, bus_subscription)
	retired;			     /* cancelled, but nats.c may still be using them */
	struct __natsStatistics *statistics; /* buffer for the connection's counters */
	struct bus_watcher *watchers;	     /* entries with a NULL `fn` are unused */
	size_t n_watchers;
	bus_status_fn extension; /* adds members to the status; may be NULL */
	void *extension_userdata;
	LIST_HEAD(, bus_service) services; /* registered by bus_serve() */
	bus_guard_fn guard;		   /* NULL: requests are not authorised individually */
	void *guard_userdata;
	struct signer *signer; /* NULL: this program's requests are not signed */
	struct sealer *sealer;
	struct distance distance;
	char *local_prefix;   /* of the subjects of this machine's daemons */
	char *machine;	      /* the name of the local server */
	struct map exhausted; /* the daemons that have let a deadline pass; see struct overdue */
	struct timer *gap;    /* NULL: no request has waited for subscribers yet */
	TAILQ_HEAD(, bus_request) in_gap; /* those that wait, in their order */
	uint64_t gap_end_usec;		  /* of the last wait for subscribers; 0: none */
};

/* Runs `call` unless `status` is already an error. */
#define IFOK(status, call)                 \
	do {                               \
		if ((status) == NATS_OK)   \
			(status) = (call); \
	} while (0)

/* `destroy` frees the request's userdata when the request is cancelled before it has been
 * answered. */
void bus_request_own(struct bus_request *request, void (*destroy)(void *userdata));
/* Declares that the request may be sent several times; see `resends` in struct bus_options. */
void bus_request_idempotent(struct bus_request *request);
void bus_services_free(struct bus *bus);

/* --- bus-deadline.c */

#define HEADER_DEADLINE "Ployz-Deadline" /* the milliseconds that the sender will wait */
#define HEADER_WAITING "Ployz-Waiting"	 /* the reply is no answer, but names what delays it */

/* Adds HEADER_DEADLINE and returns its value, which the caller frees after sending it. Returns NULL
 * if `deadline` is NULL. */
char *bus_deadline_add_header(const struct deadline *deadline, struct bus_headers *headers);

/* --- bus-handshake.c */

/* Like natsConnection_Connect(), but ends at the time-out even if the server stalls. */
natsStatus bus_handshake(natsOptions *options, natsConnection **ret);

/* --- bus-seal.c */

#define HEADER_SEALED "Ployz-Sealed" /* the sender's public key */
#define HEADER_ERROR "Nats-Service-Error"

/* A new key pair for a connection to the local bus of `machine`. */
struct sealer *sealer_new(const char *machine);
void sealer_free(struct sealer *sealer);
/* Returns the connection's inbox prefix, which ends with its public key. The caller owns the
 * result. An operator's signature covers the reply subject, and therefore the key. */
char *sealer_inbox(const struct sealer *sealer, const char *user);
/* Decrypts a sealed message and points its data at the returned plaintext, which the caller owns.
 * Returns NULL if the message was tampered with, or is for another connection or subject. */
char *sealer_open(struct sealer *sealer, struct bus_message *message);
/* Publishes `text` for the connection that owns `inbox`. If that connection has a key, and is on
 * another machine or gets the reply to an operator, the text is sealed and HEADER_ERROR is omitted.
 * Accepts at most three `headers`; returns the same errors as bus_publish(). */
int bus_publish_for(struct bus *bus, const char *inbox, const char *subject,
		    const struct bus_headers *headers, const char *text);

/* --- bus-request.c */

/* Keeps a request open after its time limit. bus-wait.c provides the functions, because they send
 * requests themselves. */
struct bus_extension {
	struct deadline deadline;
	/* Returns whether the answer is still to come. */
	bool (*take_reply)(struct bus_extension *extension, const struct bus_message *reply);
	/* Is called when the request's timer has expired. Returns whether it has armed that timer
	 * again. */
	bool (*extend)(struct bus_extension *extension, struct timer *timer);
	void (*destroy)(struct bus_extension *extension);
};

/* Like bus_request() without headers. The request owns `extension`, which may be NULL. */
struct bus_request *bus_request_extended(struct bus *bus, const char *subject, const char *text,
					 uint64_t timeout_usec, struct bus_extension *extension,
					 bus_reply_fn fn, void *userdata);
void bus_requests_on_reply(const struct bus_message *message, void *userdata);
void bus_requests_fail(struct bus *bus);
void bus_requests_cancel(struct bus *bus);

/* --- bus-ask.c */

/* Like bus_ask(). The request owns `extension`, which may be NULL. */
void bus_ask_extended(struct bus *bus, enum subject_id subject, const char *machine,
		      const void *request, uint64_t timeout_usec, struct bus_extension *extension,
		      bus_answer_fn fn, void *userdata, struct bus_request **ret);

/* --- bus-login.c */
/* The result of one in 256 attempts with a key. The next attempt gets another nonce. */
#define BUS_LOGIN_AGAIN NATS_INSUFFICIENT_BUFFER
natsStatus bus_login(natsOptions *native, const struct bus_options *options);

/* --- bus-doubt.c: changes whose outcome is unknown */

/* Returns the next step for an operator who does not know whether this request took effect, or NULL
 * if the request changes nothing. `request` may be NULL. The caller owns the result. */
char *doubt_hint(enum subject_id subject, const void *request);
/* Sets `failure` to FAILURE_UNKNOWN. `reason` may be the failure's current message. */
void doubt_set(struct failure *failure, enum subject_id subject, const char *hint,
	       const char *reason);

/* --- bus-sign.c: the operator's side of lib/daemon/guard */

#define HEADER_OPERATOR "Ployz-Operator"
#define HEADER_CHALLENGE "Ployz-Challenge"
#define HEADER_SIGNATURE "Ployz-Signature"
#define HEADER_SCHEDULE "Ployz-Schedule"
#define CHALLENGE_NONE "none" /* sent while the client has no challenge yet */

/* A request that may have to be signed again. */
struct signed_message;
/* Returns NULL if requests with this subject are not signed. Copies `data`, and borrows `deadline`,
 * which may be NULL. */
struct signed_message *signed_message_new(const struct bus *bus, const char *subject,
					  const char *reply, const void *data, size_t size,
					  const struct deadline *deadline);
/* Signs and publishes the message; returns the same errors as bus_publish(). */
int signed_message_send(struct bus *bus, struct signed_message *message);
/* Resends the request and returns true if the answer was only a new challenge. `message` may be
 * NULL. */
bool signed_message_retry(struct bus *bus, struct signed_message *message,
			  const struct bus_message *answer);
void signed_message_free(struct signed_message *message);
void signer_free(struct signer *signer);

#endif
