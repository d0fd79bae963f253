/* The facts that each machine records about its own containers. */
#ifndef PLOYZ_MODEL_INSTANCE_H
#define PLOYZ_MODEL_INSTANCE_H

#include "lib/model/manifest/manifest.h"

enum instance_state {
	INSTANCE_PULLING,
	INSTANCE_CREATED,
	INSTANCE_STARTING,
	INSTANCE_READY,
	INSTANCE_UNREADY,
	INSTANCE_DRAINING,
	INSTANCE_STOPPED, /* stopped, and kept until its deploy commits or fails */
	INSTANCE_GONE,
	INSTANCE_FAILED,
};
extern const char *const instance_state_names[];
/* Returns the name of a state as shown to operators. `pulling` is shown as `creating`, because the
 * image is already present by then. */
const char *instance_state_label(int state);

/* The slot number of a pre_deploy container. The container is listed in the facts so that the
 * resolver can map its address to its deploy, but it is never committed and receives no traffic. */
#define INSTANCE_RUN_SLOT (-1)

/* A process restarts repeatedly if it has ended this often without a quiet period in between. */
#define INSTANCE_LOOP_EXITS 3
#define INSTANCE_QUIET_USEC (5 * 60 * 1000000ull)

/* The causes of a reason. They are strings, so that a program accepts those of a later version. */
#define INSTANCE_EXITED "exit" /* its process has ended */
#define INSTANCE_RESTARTED                                                                       \
	"restart"		     /* its process was restarted with its machine or its engine \
				      */
#define INSTANCE_TIMED_OUT "timeout" /* a probe got no answer in time */
#define INSTANCE_OTHER "other"

/* Why an instance is in its state. All fields are borrowed, and may be NULL. */
struct instance_reason {
	const char *text, *cause, *hint;
};

/* What the sockets of an instance's process show. */
enum instance_sockets {
	SOCKETS_UNKNOWN,
	SOCKETS_NONE,	  /* it listens on no port that other containers can reach */
	SOCKETS_REQUESTS, /* it answers HTTP, or has the usual port of an application server */
	SOCKETS_PEERS,	  /* it is connected to another host on a port on which it listens too */
	SOCKETS_OTHER,
};

struct instance {
	char *id;	 /* container name: <ns>.<service>.<slot>.<deploy> */
	char *container; /* container id assigned by the engine; NULL before creation */
	char *ns;
	char *service;
	int64_t slot;
	char *deploy; /* deploy that started the instance */
	int64_t epoch;
	int state;
	char *address; /* IPv4 address on ployz0, or NULL */
	struct port *ports;
	size_t n_ports;
	char **published;  /* the TCP ports of the machine that lead to it, in decimal */
	char *image;	   /* image name from the manifest */
	char *digest;	   /* id of the running image */
	char *hash;	   /* service_hash() when the instance was created */
	char *reason;	   /* reason for the state unready, failed or gone */
	char *cause;	   /* of the reason; NULL in the facts of agentd up to 0.3.0 */
	char *hint;	   /* the next step, with which the reason may also end, or NULL */
	bool lost;	   /* the instance's container has disappeared */
	bool unhealthy;	   /* its process has been ready, still runs, and now fails its probes */
	bool returning;	   /* it is unready because of a restart, and requests wait for it */
	bool finished;	   /* its process has completed; `ready` then implies no traffic */
	bool job;	   /* it has a `schedule`, and counts as finished also during a run */
	bool running;	   /* only in agentd's answers: a run of the job is in progress */
	int64_t exit_code; /* -1: none */
	int64_t restarts;
	/* How often the process has ended by itself since it last ran for INSTANCE_QUIET_USEC. */
	int64_t recent_exits;
	/* How the process last exited, kept across restarts; NULL if it never exited. */
	char *ended;
	char *started;	/* start time of the process, in the engine's format */
	char *since;	/* when the state last changed; RFC 3339 */
	char *hostname; /* the name that its deploy has chosen, or NULL; see hostname.h */
	bool retiring;	/* it is replaced, and agentd removes it when its process has ended */
	bool internal;	/* it belongs to an internal branch */
	bool copy;	/* as in struct agent_start */
	/* The kernel has killed one of its processes for lack of memory; kept across restarts. */
	bool oom_killed;
	/* Only in agentd's answers, and never stored: the volumes that it can write to. */
	char **writes;
	/* The same for the unmounted VOLUMEs of its image that have data: path → name as a volume.
	 */
	struct pairs image_data;
	int sockets; /* enum instance_sockets; only for the services in `sockets_of` of agentd.list
		      */
	/* Not encoded: identifies the text from which instances_parse() decoded the instance. */
	uint64_t text_hash;
};
DEFINE_MODEL(instance);

/* ployz.v1.facts.<machine>.<ns>: all instances of a namespace on a machine. */
struct instances {
	char *machine;
	char *ns;
	struct instance *instances;
	size_t n_instances;
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(instances);
/* Like a lenient codec_parse(), but copies the instances whose text is unchanged from `before`,
 * which is an earlier result or NULL. */
int instances_parse(const char *data, size_t size, const struct instances *before,
		    struct instances **ret, struct failure *failure);

/* Replaces `reason`, `cause` and `hint`. The new values may point to the old ones. */
void instance_set_reason(struct instance *instance, struct instance_reason reason);
/* Returns the id of an instance, which the caller frees. A repeated request yields the same id. */
char *instance_id(const char *ns, const char *service, int64_t slot, const char *deploy);
/* Whether the text is a valid instance id. Ids are used in paths, subjects and the gateway's
 * configuration. */
bool instance_id_valid(const char *id);
/* Whether the text is an IPv4 address; false for NULL. */
bool instance_address_valid(const char *address);
const struct instance *instances_find(const struct instances *instances, const char *id);
/* Like instance_state_label(), but a ready instance that has finished is shown as `finished`, and
 * a job as `idle` or `running`. */
const char *instance_label(const struct instance *instance);
/* Whether the instance is running, or is stopped and may be resumed. */
bool instance_holds_capacity(const struct instance *instance);
/* A stopped container keeps its address. */
bool instance_holds_address(const struct instance *instance);
/* Whether an instance in this state may receive traffic. */
bool instance_is_routable(enum instance_state state);

#endif
