/* Waits for the gateways and reads their failed requests, and has the steps of a deploy that
 * concern certificates and passwords.
 *
 * It may use core/, secrets/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_GATEWAY_H
#define PLOYZ_PLOYZCTL_GATEWAY_H

#include "ployzctl/core/core.h"

struct cert_request;
struct certificate;

#define CERTD_USEC \
	(30 * 1000000ULL) /* timeout of a request to certd, which may wait for the store */

/* --- lend.c: passes the secrets of a manifest's routes to certd */

/* Sends certd.check or certd.keep with the secrets that exist. Returns like await_answer(). */
int lend_secrets(struct ployzctl *ctl, enum subject_id subject, const struct manifest *manifest,
		 void *ret, struct failure *failure);

/* --- confirm.c: waits until every gateway has made a change */

/* Returns what the gateway still lacks for the route (borrowed), or NULL. */
typedef const char *(*confirm_judge_fn)(const struct route_view *route, const void *wanted);
enum confirm_extent {
	CONFIRM_SERVED, /* skips routes with an error, and only mentions a silent gateway */
	CONFIRM_ALL,
};
/* Judges the routes of `ns`, or of all namespaces if that is NULL. Returns 0, or an exit code after
 * printing an error. */
int confirm_gateways(struct ployzctl *ctl, const char *ns, enum confirm_extent extent,
		     confirm_judge_fn judge, const void *wanted);
/* The same for the settings that the entry at this sequence of the intent has changed. */
int confirm_settings(struct ployzctl *ctl, int64_t sequence);
/* Warns of each way in which visitors may still come to these draining machines. */
void confirm_leaving(struct ployzctl *ctl, char *const *machines);
/* Waits until the gateway of this machine, which is about to be removed, reads this generation of
 * the store. A gateway that is behind loses the store with the removal, and never learns of it. */
void confirm_generation(struct ployzctl *ctl, const char *machine, int64_t generation);

/* --- obtain.c */

/* Sends certd.renew or certd.rotate, shows the progress, and waits until every gateway has the
 * certificates. Returns like confirm_gateways(). */
int obtain_certificates(struct ployzctl *ctl, enum subject_id subject,
			const struct cert_request *request);
/* Returns the end of the certificate as YYYY-MM-DD, or NULL. The caller owns the result. */
char *obtain_end_date(const struct certificate *certificate);

#endif
