/* `ployzctl route trace`: the steps that a request takes, judged from the records and from the
 * daemons' answers. */
#ifndef PLOYZ_PLOYZCTL_TRACE_H
#define PLOYZ_PLOYZCTL_TRACE_H

#include "lib/store/claims.h"
#include "ployzctl/client/workload/workload.h"

/* --- trace-url.c (pure) */

enum url_scheme { URL_HTTP, URL_HTTPS, URL_TCP };
struct trace_url {
	enum url_scheme scheme;
	char *host;   /* in lower case, without a final dot */
	int64_t port; /* 0: the URL has none */
	char *path;   /* normalized as the gateway does it; empty for tcp */
	char *text;   /* the parts above as a URL; the query is left out, as it may have secrets */
};
/* A URL without a scheme is http. The caller clears `ret` in every case. Returns 0, or a negative
 * errno and sets `failure`. */
int trace_url_parse(const char *text, struct trace_url *ret, struct failure *failure);
void trace_url_clear(struct trace_url *url);

/* --- trace-route.c (pure) */

struct chosen_route {
	const struct head *head;
	const struct head_route *route; /* NULL: none */
};
/* What a gateway does with a URL. All pointers but `refusal` are borrowed from the view. */
struct choice {
	struct chosen_route served;
	struct chosen_route refused; /* a route that would be chosen if it were served */
	char *refusal;		     /* why it is not served */
	bool unclaimed;		     /* `refusal` ends with NEXT_CLAIM */
	const char *closed_by;	 /* the host's owner, if it keeps the URL from another namespace */
	const char *certificate; /* the host whose certificate the request needs, or NULL */
	bool upgraded;		 /* a request without TLS is redirected to HTTPS */
	bool passed;		 /* the service gets the TLS connection */
	int status;		 /* with which the gateway refuses the request; 0: it does not */
	const char *objection;	 /* the reason for that status, if there is a route */
};
void trace_choose(const struct view *view, const struct trace_url *url, struct choice *ret);
void choice_clear(struct choice *choice);

/* --- trace-steps.c (pure) */

enum trace_step { STEP_ROUTE, STEP_CERTIFICATE, STEP_GATEWAY, STEP_INSTANCE, STEP_PROBE };
/* In the order of severity. */
enum trace_result {
	TRACE_OK,
	TRACE_WARNING, /* something is wrong, but the request is served */
	TRACE_UNKNOWN, /* the step cannot be checked */
	TRACE_FAILED,
};
extern const char *const trace_step_names[], *const trace_result_names[];

struct trace_finding {
	enum trace_step step;
	enum trace_result result;
	char *what;
	char *next;	 /* the next step for the operator, or NULL */
	char **machines; /* the gateways to which it applies */
};
struct trace {
	char *url;
	char *route, *ns, *service; /* NULL: no route matches */
	enum trace_result result;   /* the worst of the findings */
	/* The first finding with that result, if a step has failed or cannot be checked. */
	struct trace_finding *cause;
	struct trace_finding *findings; /* in the order of the steps */
	size_t n_findings;
};
DEFINE_MODEL(trace);

struct trace_input {
	struct trace_url url;
	struct view view;
	struct choice choice;
	/* The remaining fields are set only if the choice needs them. */
	struct answers certd;	 /* one answer, whose value is a struct cert_list */
	struct answers gateways; /* the value of each is a struct route_list */
	struct answers agentds;	 /* the status of each, for its paused containers */
	struct workload workload;
};
/* The caller owns the result. */
struct trace *trace_judge(const struct trace_input *input);

/* --- trace.c */

int verb_route_trace(struct ployzctl *ctl, const struct command *command);

#endif
