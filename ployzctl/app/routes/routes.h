/* The verbs `acme`, `cert`, `route pause`, `route resume` and `route trust`.
 *
 * It may use core/, gateway/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_ROUTES_H
#define PLOYZ_PLOYZCTL_ROUTES_H

#include "ployzctl/core/core.h"

/* --- acme.c */

extern const struct verb_options options_acme_set;
int verb_acme_set(struct ployzctl *ctl, const struct command *command);

/* --- cert.c */

int verb_cert_ls(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_cert_renew;
int verb_cert_renew(struct ployzctl *ctl, const struct command *command);
int verb_cert_ca(struct ployzctl *ctl, const struct command *command);
int verb_cert_rotate(struct ployzctl *ctl, const struct command *command);

/* --- pause.c */

extern const struct verb_options options_route_pause;
int verb_route_pause(struct ployzctl *ctl, const struct command *command);
int verb_route_resume(struct ployzctl *ctl, const struct command *command);

/* --- trust.c */

extern const struct verb_options options_route_trust;
int verb_route_trust(struct ployzctl *ctl, const struct command *command);

#endif
