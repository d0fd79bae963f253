/* The pause of a namespace's http routes, during which the gateways show a maintenance page. */
#ifndef PLOYZ_MODEL_PAUSE_H
#define PLOYZ_MODEL_PAUSE_H

#include "lib/codec/codec.h"

#define PAUSE_MESSAGE_MAX 500 /* bytes */

/* ployz.v1.intent.pause.<ns> */
struct route_pause {
	char *ns;
	bool paused;
	char *message; /* for the page, or NULL */
	char *operator_;
	char *at;    /* RFC 3339 */
	char *nonce; /* identifies this write */
};
struct pause_change { /* leased.route.pause */
	char *ns;
	bool paused;
	char *message;
	char *operator_;
};
DEFINE_MODEL(route_pause);
DEFINE_MODEL(pause_change);

#endif
