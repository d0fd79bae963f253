/* Internals that the bus-*.c and stream*.c files share. */
#ifndef PLOYZ_BUS_PRIVATE_H
#define PLOYZ_BUS_PRIVATE_H

#include <sys/queue.h>
#include <sys/types.h>

#include "lib/bus.h"
#include "lib/loop.h"

struct bus_watcher {
	bus_state_fn fn;
	void *userdata;
};

struct __natsConnection;

/* --- bus-listener.c: who listens at the bus's port. */

struct bus_listener {
	unsigned port;	  /* on this machine's loopback; 0: the bus is elsewhere */
	uid_t trusted[2]; /* owners of the server beside root: the service's, and its own */
};
#define BUS_SERVICE "ployz-nats"
enum bus_listens { BUS_LISTENS_NONE, BUS_LISTENS_SERVER, BUS_LISTENS_STRANGER };
/* `service` is also the name of its user. */
void bus_listener_init(struct bus_listener *listener, const char *url, const char *service);
/* *ret_stranger is the owner of what listens there instead of the server. */
enum bus_listens bus_listener_find(const struct bus_listener *listener, uid_t *ret_stranger);
/* A line of /proc/net/tcp or tcp6. 1: a socket that accepts connections to loopback at `port`, with
 * its owner; 0: another line; -ENOENT: the last listening socket was before. */
int bus_listener_parse(const char *line, unsigned port, uid_t *ret_uid);
/* The message for the operator; owned by the caller. */
char *bus_listener_refusal(const char *url, uid_t stranger);
/* Called by nats.c, on a thread of its own, before each attempt to connect again: returns when the
 * server listens, or when the connection was closed. `userdata` is the struct bus_listener. */
int64_t bus_listener_await(struct __natsConnection *native, int attempts, void *userdata);

/* Gets the host, which the caller frees, and the port of a NATS URL. Returns 0 or -EINVAL. */
int bus_url_split(const char *url, char **ret_host, int64_t *ret_port);

struct bus {
	struct bus_listener listener;
	sd_event *loop;
	struct __natsConnection *native;
	struct handoff *handoff; /* queue from nats.c's threads */
	sd_event_source *source; /* its eventfd */
	bool connected;		 /* as far as the loop has processed it */
	char *user;		 /* as which it has signed in, or NULL */
	char *inbox;		 /* private prefix of this connection */
	uint64_t next_request;
	uint64_t next_subscription;
	LIST_HEAD(bus_requests, bus_request)
	requests[64]; /* pending, by the first character of their token */
	LIST_HEAD(, bus_subscription) subscriptions;
	LIST_HEAD(, bus_subscription)
	retired;			     /* freed; nats.c's reading thread may still use them */
	struct __natsStatistics *statistics; /* buffer for the connection's counters */
	struct bus_watcher *watchers;	     /* fn NULL: unused */
	size_t n_watchers;
	bus_status_fn problems; /* or NULL */
	void *problems_userdata;
	LIST_HEAD(, bus_service) services; /* of bus_serve */
	bus_guard_fn guard;		   /* NULL: everybody may send requests to them */
	void *guard_userdata;
	struct signer *signer; /* NULL: this program's requests are not signed */
	struct sealer *sealer;
};

/* Runs `call` unless something before it failed. */
#define IFOK(status, call)                 \
	do {                               \
		if ((status) == NATS_OK)   \
			(status) = (call); \
	} while (0)

/* `destroy` frees the request's userdata when the request is cancelled before it was answered. */
void bus_request_own(struct bus_request *request, void (*destroy)(void *userdata));
void bus_services_free(struct bus *bus);

/* --- bus-seal.c */

#define HEADER_SEALED "Ployz-Sealed" /* the sender's public key */
#define HEADER_ERROR "Nats-Service-Error"

/* A new key pair for a connection to the local bus of `machine`. */
struct sealer *sealer_new(const char *machine);
void sealer_free(struct sealer *sealer);
/* The connection's inbox prefix, which ends with its public key; owned by the caller. An operator's
 * signature covers the reply subject, and with it the key. */
char *sealer_inbox(const struct sealer *sealer, const char *user);
/* Decrypts a message for which bus_is_sealed holds, and points its data to the result, which the
 * caller owns. NULL: it was changed, or is for another connection or subject. */
char *sealer_open(struct sealer *sealer, struct bus_message *message);
/* Publishes `text` for the connection that has `inbox`. If that is on another machine and has a
 * key, the text is sealed and HEADER_ERROR is omitted. At most three `headers`; errors as
 * bus_publish. */
int bus_publish_for(struct bus *bus, const char *inbox, const char *subject,
		    const struct bus_headers *headers, const char *text);

/* --- bus-sign.c: the operator's side of lib/guard */

#define HEADER_OPERATOR "Ployz-Operator"
#define HEADER_CHALLENGE "Ployz-Challenge"
#define HEADER_SIGNATURE "Ployz-Signature"
#define CHALLENGE_NONE "none" /* the client does not know one yet */

/* A request that may have to be signed again. */
struct signed_message;
/* NULL: requests with this subject are not signed. Copies `data`. */
struct signed_message *signed_message_new(const struct bus *bus, const char *subject,
					  const char *reply, const void *data, size_t size);
/* Signs and publishes it; errors as bus_publish. */
int signed_message_send(struct bus *bus, struct signed_message *message);
/* Whether the answer was only a new challenge, and the request was sent again. `message` may be
 * NULL. */
bool signed_message_retry(struct bus *bus, struct signed_message *message,
			  const struct bus_message *answer);
void signed_message_free(struct signed_message *message);
void signer_free(struct signer *signer);

#endif
