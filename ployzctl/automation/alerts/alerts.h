/* The verbs `alert`: the check for problems, and the messages about them.
 *
 * It may use core/, secrets/, workload/, diagnosis/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_ALERTS_H
#define PLOYZ_PLOYZCTL_ALERTS_H

#include "lib/model/cluster/alert.h"
#include "ployzctl/core/core.h"

/* --- alert-decide.c (pure): which problems are sent, and when */

#define ALERT_WAIT_MS 20000		    /* how long a problem must last */
#define ALERT_HOLD_MS (10 * 60 * 1000)	    /* least time between two announcements of it */
#define ALERT_REPEAT_MS (24 * 3600 * 1000)  /* interval of the reminders */
#define ALERT_PROTECTION_MS (3 * 60 * 1000) /* interval of the plans for protected volumes */
#define ALERT_FIREWALLS_MS (5 * 60 * 1000)  /* interval of the test of the firewalls */
#define ALERT_QUIET_MS (5 * 60 * 1000) /* after a message to a chat, only urgent ones are sent */
#define ALERT_RETRY_MS 5000 /* interval of the checks while a new problem cannot be confirmed */

/* The result of one check. */
struct alert_findings {
	const struct problem_list *problems;
	/* Whether the check could not have found this problem. */
	bool (*is_hidden)(const struct problem *problem, const void *userdata);
	const void *userdata;
	bool partial;	 /* the store has not answered */
	const char *now; /* RFC 3339; it is only shown */
};
/* Whether the next check must test the firewalls. */
bool alert_tests_firewalls(const struct alert_memory *memory);
bool alert_plans_protection(const struct alert_memory *memory);
/* Whether the problem is the errors of a site whose outage is open, or has just been sent. */
bool alert_repeats_outage(const struct alert_memory *memory, const struct problem *problem);
/* Updates order->memory, which then has a delivery for each target. */
void alert_decide(struct alert_order *order, const struct alert_findings *findings);
/* Whether the next message to the alert contains the problem. */
bool alert_is_owed(const struct alert_problem *entry, const struct alert *alert);
/* Whether that message must wait, so that a chat gets many changes in one. */
bool alert_is_postponed(const struct alert_memory *memory, const struct alert *alert);
/* Returns the wait after a webhook has failed that often in a row. `asked_s` is its Retry-After, or
 * 0; it has arrived `elapsed_ms` after the start of the check, from which the wait counts. */
int64_t alert_backoff_ms(int64_t failures, int64_t asked_s, int64_t elapsed_ms);
/* Records that the alert has received its message, or that it needs none. */
void alert_delivered(struct alert_memory *memory, const struct alert *alert, bool has_message);

/* --- alert-format.c (pure) */

#define ALERT_URL_MAX 2000
struct alert_message {
	char *body;
	const char *type;
	char **headers;
};
/* Returns HOST[:PORT], which the caller frees, or NULL if this is not a usable http or https
 * URL. */
char *alert_url_host(const char *url);
/* Builds the message with what the alert is owed, or the test message. Returns false if there is
 * nothing to send. */
bool alert_message(const struct alert_order *order, const struct alert *alert, const char *now,
		   struct alert_message *ret);
void alert_message_clear(struct alert_message *message);

/* --- alert-check.c */

int verb_alert_check(struct ployzctl *ctl, const struct command *command);

/* --- alert.c */

/* Validates the name of an alert. Returns 0, or an exit code after printing an error. */
int alert_argument(const char *name);
extern const struct verb_options options_alert_add;
int verb_alert_add(struct ployzctl *ctl, const struct command *command);
int verb_alert_ls(struct ployzctl *ctl, const struct command *command);
int verb_alert_test(struct ployzctl *ctl, const struct command *command);
int verb_alert_rm(struct ployzctl *ctl, const struct command *command);

#endif
