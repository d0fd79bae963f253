/* Alerts: where problems are sent, and the memory of what has been sent (pure). */
#ifndef PLOYZ_MODEL_ALERT_H
#define PLOYZ_MODEL_ALERT_H

#include "lib/model/cluster/secret.h"
#include "lib/model/problem/problem.h"

#define ALERTS_MAX 10
/* The URLs of an alert are the secret with this prefix in namespace `system`. */
#define ALERT_SECRET "ployz-alert-"
#define ALERT_NAME_MAX 51 /* leaves room for the prefix */

#define NEXT_ALERTS "run `ployzctl alert ls` to list the alerts"

#define ALERT_CHECK_MS 15000	    /* interval of the checks */
#define ALERT_MEMORY_MAX (1u << 20) /* bytes; the size limit of an entry in PLOYZ_STATUS */
#define ALERT_TEST_USEC (15 * 1000000ull)

enum alert_format { ALERT_JSON, ALERT_SLACK, ALERT_NTFY };
extern const char *const alert_format_names[];

/* The entry at ployz.v1.intent.alert.<name>. The same struct is the request timerd.alert.set, in
 * which case timerd fills in the last two fields. */
struct alert {
	char *name;
	bool removed;
	enum alert_format format;
	char *webhook;	 /* only the host of the URL; NULL: there is none */
	char *heartbeat; /* likewise */
	int64_t version; /* of the secret */
	char *operator_;
	char *since; /* RFC 3339 */
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(alert);

/* The value of an alert's secret. */
struct alert_urls {
	char *webhook, *heartbeat;
};
DEFINE_MODEL(alert_urls);

/* The outcome of the last requests to an alert's URLs. */
struct alert_delivery {
	char *name;
	int64_t version;
	char *webhook_error, *heartbeat_error; /* NULL: the request has succeeded */
	char *sent;			       /* RFC 3339; NULL: no message yet */
	int64_t quiet_ms; /* until a chat gets the next message that is not urgent */
	/* While the webhook fails: */
	int64_t failures; /* in a row */
	int64_t retry_ms; /* until it may be called again */
	char *failed_on;  /* the machine of the last request */
};
DEFINE_MODEL(alert_delivery);

/* The members named *_ms count down to 0; see alert_memory_advance(). */
struct alert_problem {
	struct problem problem;
	bool present;	   /* the last check that could see the problem has found it */
	bool open;	   /* it was announced, and its end was not */
	bool repeated;	   /* the last announcement was a reminder */
	bool cause_ended;  /* the open problem keeps its former cause until `wait_ms` is over */
	bool redundant;	   /* see alert_repeats_outage(); a chat does not get it */
	bool unshared;	   /* `open` or `owed` has changed since the store was written */
	char **owed;	   /* the alerts that have not received the value of `open` */
	char **unaware;	   /* the alerts that have not received the problem's beginning */
	int64_t severity;  /* the highest one that was announced since the problem has begun */
	int64_t wait_ms;   /* until it has lasted long enough */
	int64_t hold_ms;   /* until it may be announced again */
	int64_t repeat_ms; /* until the reminder, or until an undelivered end is dropped */
	bool found;	   /* by the current check; not encoded */
};
DEFINE_MODEL(alert_problem);

/* ployz.v1.status.alerts.memory. It depends on no wall clock. */
struct alert_memory {
	char *machine;	 /* runs the checks */
	int64_t checks;	 /* the number of those that have queried the cluster */
	int64_t boot_ms; /* the holder's CLOCK_BOOTTIME, at which the countdowns are valid */
	int64_t check_ms, heartbeat_ms, firewalls_ms, protection_ms; /* until each is due */
	struct alert_problem *problems;
	size_t n_problems;
	struct alert_delivery *deliveries;
	size_t n_deliveries;
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(alert_memory);

/* What timerd passes to `ployzctl alert check`, which answers with an alert_memory. */
struct alert_target {
	struct alert alert;
	struct secret_version *urls; /* NULL: the store has no such version */
};
struct alert_order {
	char *machine; /* the name of this machine */
	struct alert_target *targets;
	size_t n_targets;
	struct alert_memory memory;
	char *error; /* why the previous check has failed; this one only reports that */
	bool test;   /* only send a test message */
};
DEFINE_MODEL(alert_target);
DEFINE_MODEL(alert_order);

/* The member `alerts` in the status of a timerd that may run the checks. */
struct alert_report {
	int64_t checks;
	int64_t idle_ms; /* since this timerd has seen `checks` change */
	struct alert_delivery *deliveries;
	size_t n_deliveries;
};
DEFINE_MODEL(alert_report);

/* Returns the name of the alert's secret, which the caller frees. */
char *alert_secret(const char *name);
/* These lookups return a pointer into the memory, or NULL. */
struct alert_problem *alert_memory_problem(const struct alert_memory *memory,
					   const struct problem *problem);
struct alert_delivery *alert_memory_delivery(const struct alert_memory *memory,
					     const struct alert *alert);
/* Lowers the countdowns by the time since `boot_ms`. After a reboot, that is less than the time
 * that has passed, and never more. */
void alert_memory_advance(struct alert_memory *memory, uint64_t boot_usec);
/* Copies the unshared problems of `own` into `stored`. */
void alert_memory_merge(struct alert_memory *stored, const struct alert_memory *own);
bool alert_memory_is_unshared(const struct alert_memory *memory);

#endif
