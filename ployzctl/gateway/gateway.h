/* The verbs `acme`, `cert`, `route pause` and `route resume`, and the steps of a deploy that
 * concern certificates and passwords.
 *
 * It may use ployzctl/, access/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_GATEWAY_H
#define PLOYZ_PLOYZCTL_GATEWAY_H

#include "ployzctl/access/access.h"

#define CERTD_USEC \
	(30 * 1000000ULL) /* timeout of a request to certd, which may wait for the store */

/* --- lend.c: passes the secrets of a manifest's routes to certd */

/* Exactly one of `failure` and `answer` is set; both are borrowed. */
typedef void (*lend_fn)(const struct failure *failure, const void *answer, void *userdata);
/* Sends certd.check or certd.keep with the secrets that exist. `manifest` is borrowed. */
void lend_secrets(struct ployzctl *ctl, enum subject_id subject, const struct manifest *manifest,
		  lend_fn fn, void *userdata);

/* --- confirm.c: waits until every gateway has made a change */

/* Returns what the gateway still lacks for the route (borrowed), or NULL. */
typedef const char *(*confirm_judge_fn)(const struct route_view *route, void *userdata);
/* Gets EXIT_DONE, or an exit code after an error was printed. */
typedef void (*confirm_fn)(int exit_code, void *userdata);
enum confirm_extent {
	CONFIRM_SERVED, /* skips routes with an error, and only mentions a silent gateway */
	CONFIRM_ALL,
};
/* Judges the routes of `ns`, or of all namespaces if that is NULL. */
void confirm_gateways(struct ployzctl *ctl, const char *ns, enum confirm_extent extent,
		      confirm_judge_fn judge, confirm_fn fn, void *userdata);

/* --- obtain.c */

/* Sends certd.renew or certd.rotate, shows the progress, and waits until every gateway has the
 * certificates. The members of `request` are borrowed. */
void obtain_certificates(struct ployzctl *ctl, enum subject_id subject,
			 const struct cert_request *request, confirm_fn fn, void *userdata);
/* Returns the end of the certificate as YYYY-MM-DD, or NULL. The caller owns the result. */
char *obtain_end_date(const struct certificate *certificate);

/* --- acme.c */

int verb_acme_set(struct ployzctl *ctl, int argc, char **argv);

/* --- cert.c */

int verb_cert_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_cert_renew(struct ployzctl *ctl, int argc, char **argv);
int verb_cert_ca(struct ployzctl *ctl, int argc, char **argv);
int verb_cert_rotate(struct ployzctl *ctl, int argc, char **argv);

/* --- pause.c */

int verb_route_pause(struct ployzctl *ctl, int argc, char **argv);
int verb_route_resume(struct ployzctl *ctl, int argc, char **argv);

#endif
