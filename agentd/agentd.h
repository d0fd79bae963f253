/* agentd: this machine's containers. Only agentd uses the container engine; it publishes its own
 * containers as facts and reports about no other machine. */
#ifndef PLOYZ_AGENTD_H
#define PLOYZ_AGENTD_H

#include <assert.h>
#include <dirent.h>
#include <sys/queue.h>

#include "lib/health.h"
#include "lib/ployz.h"

#define PODMAN_API "/v4.0.0"	      /* of its own paths, which begin with /libpod */
#define ENGINE_USEC (60 * 1000000ull) /* an engine under load creates a container in seconds */
#define ENGINE_INFO_USEC                                                        \
	(5 * 1000000ull) /* a running engine reports its version well within it \
			  */
/* When agentd is stopped, it waits this long for containers that the engine is creating: no other
 * process knows of them. */
#define ENGINE_CREATING_USEC (15 * 1000000ull)
#define ENGINE_RETRY_USEC 250000ull	     /* until the next attempt after it went away */
#define ENGINE_ANSWER_MAX (16 * 1024 * 1024) /* a list of some hundred containers */
#define FACTS_GATHER_USEC \
	50000ull /* changes while containers are made share an entry: each is synced */
#define FACTS_PROBE_USEC \
	20000ull /* the first probe has mostly passed: starting and ready share one */
#define FACTS_RETRY_USEC 1000000ull /* until a fact that was not acknowledged is sent again */
#define FACTS_APPEND_USEC \
	(10 * 1000000ull) /* for one append; then the facts of that time are sent */
#define FACTS_READ_USEC (2 * 1000000ull)
#define HEAD_READ_USEC (2 * 1000000ull)	   /* for one answer; a healthy store needs milliseconds */
#define HEAD_RETRY_USEC 250000ull	   /* until a leader that is behind gets another request */
#define COMMAND_WAIT_USEC (4 * 1000000ull) /* leased waits 5 s for an answer */
#define COMMANDS_WAITING_MAX 256
#define QUERY_USEC (3 * 1000000ull) /* for the answer to agentd.probe */
#define ABORT_TICK_USEC \
	1000000ull /* interval of reading the head again: no event announces a late commit */
#define LOCK_TERM_USEC                                                             \
	LEASE_TERM_USEC /* a lock lapses this long after its holder's last message \
			 */
#define NETWORK_RETRY_USEC \
	(30 * 1000000ull) /* until a network that cannot be replaced is checked again */
#define FILTER_TIME_DIVISOR                                                    \
	20 /* an update takes at most one part in so many of agentd's time … \
	    */
#define FILTER_UPDATE_USEC                                                         \
	1000000ull /* … but waits no longer than this: until then connections of \
		      new containers are refused */
#define FILTER_IDLE_USEC 2000000ull /* without a change: memory for changes is returned */
#define FILTER_SAVE_USEC 1000000ull /* changes within it share a write of its file */
#define FILTER_RETRY_USEC                                                       \
	1000000ull /* until refused changes of the packet filter are sent again \
		    */
/* The engine changes its rules one by one: they are read after the last one. */
#define FILTER_FORWARD_USEC 100000ull
/* MTU in bytes until the mesh device exists: the value that meshd sets over Ethernet. */
#define MESH_MTU_DEFAULT 1420
/* Each client's stream has a connection to the engine for each instance: without these limits one
 * client takes the descriptors that the probes of all instances need. */
#define LOGS_STREAMS_MAX 32		 /* of a namespace */
#define LIST_IMAGES_MAX 2000		 /* names and ids of the images of one manifest */
#define LOGS_TERM_USEC (30 * 1000000ull) /* a stream that nobody renews ends */
#define LINE_MAX_BYTES (16 * 1024)	 /* a longer line is cut, and marked so */
#define LOGS_TIME_DIVISOR 5	  /* output takes at most one part in so many of agentd's time */
#define PULL_EVENT_USEC 200000ull /* progress of a pull: five times a second at most */
/* A pull without output is reported at this interval, and fails after PULL_STALL_USEC. Podman
 * prints nothing while it unpacks a layer, which can take minutes. */
#define PULL_IDLE_USEC (30 * 1000000ull)
#define PULL_STALL_USEC (5 * 60 * 1000000ull)
/* An export fails after this long without data. Docker writes the whole archive to its disk before
 * it sends the first byte. */
#define EXPORT_STALL_USEC (15 * 60 * 1000000ull)
/* A followed line without a newline is sent after this delay. */
#define LINE_HOLD_USEC 500000ull
/* Images that are copied between machines. */
#define COPY_USEC (60 * 60 * 1000000ull)      /* one image */
#define COPY_IDLE_USEC (20 * 1000000ull)      /* without a byte: the connection is broken */
#define COPY_STALL_USEC (60 * 1000000ull)     /* the copy fails after this long without data */
#define COPY_MISMATCHES_MAX 5		      /* contents that differ from their digest */
#define COPY_POLL_USEC 200000ull	      /* until an export is asked for again … */
#define COPY_RETRY_USEC 1000000ull	      /* … and after a broken connection */
#define COPY_OFFER_USEC (5 * 1000000ull)      /* for one answer */
#define COPY_TOKEN_USEC (30 * 1000000ull)     /* from the offer to the connection */
#define COPY_HANDSHAKE_USEC (5 * 1000000ull)  /* from the connection to its token */
#define COPY_KEEP_USEC (60 * 1000000ull)      /* an export without requests is removed */
#define COPY_LOAD_USEC (30 * 60 * 1000000ull) /* the engine unpacks the layers */
#define COPY_CONNECTIONS_MAX 256
#define COPY_CONFIG_MAX (1024 * 1024) /* bytes of an image's configuration */
#define COPY_LAYERS_MAX 1000
#define COPY_IMAGES_MAX 500	       /* local images searched for layers */
#define COPY_DISK_BYTES (512ull << 20) /* disk space to keep free */
#define REASON_LINES 5		       /* last lines of output that explain a failure */
#define REASON_MAX 600
#define REASON_MISSING "its container does not exist any more"
#define REASON_REMOVED "its container was removed from outside"
/* Output that is kept from failed deploys. */
#define KEPT_LINES 200 /* of a container */
#define KEPT_LINE_BYTES 2048
#define KEPT_PER_NAMESPACE 8 /* deploys */
#define KEPT_PER_MACHINE 128
#define KEPT_BYTES (64ull << 20)
#define KEPT_READ_USEC (10 * 1000000ull) /* for the engine; leased waits 30 s for a removal */
#define KEPT_SEND_USEC 10000ull		 /* between two containers, so that other work continues */

DEFINE_CLEANUP(DIR, closedir);
/* Cleanup function for a map that does not own its values. */
static inline void map_clear_keys(struct map *map)
{
	map_clear(map, NULL);
}

struct agentd;

struct agentd_config {
	struct daemon_config daemon;
	char *engine;	       /* unix:///var/run/docker.sock */
	char *network;	       /* the engine's name of the containers' network */
	char *bridge;	       /* the link that it is on the machine */
	char *publish_address; /* where ports are published that name no address */
	char *isolation;       /* between namespaces: closed, open or off */
	char *wireguard;       /* `none`: there is no mesh between the machines */
	char *wireguard_device;
	char **gateway_http;   /* where the gateway accepts HTTP */
	char **machine_port;   /* more ports of the machine that containers may connect to */
	bool temporary_filter; /* the packet filter ends with agentd */
	bool restore_filter;   /* that is the whole task */
	char *secrets;	       /* directory of opened ones, on a tmpfs */
};

/* The device of the mesh; NULL: there is none. */
static inline const char *agentd_mesh(const struct agentd_config *config)
{
	return !config->wireguard || streq(config->wireguard, "none") ? NULL
								      : config->wireguard_device;
}

/* engine.c: requests to the container engine */
struct engine_answer {
	int error;	     /* negative errno: the engine did not answer; its state is unknown */
	int status;	     /* HTTP's; 0 with an error */
	const json_t *json;  /* or NULL */
	const char *message; /* the engine's message, or the reason why there is no answer; never
				NULL */
	const char *body;    /* as it came */
	size_t size;
};
static inline bool engine_ok(const struct engine_answer *answer)
{
	return answer->error == 0 && answer->status >= 200 && answer->status < 400;
}
/* A creation whose name is in use. Podman 4 answers it with another status. */
static inline bool engine_name_taken(const struct engine_answer *answer)
{
	return answer->status == 409 ||
	       (answer->status == 500 && strstr(answer->message, "is already in use"));
}
typedef void (*engine_fn)(const struct engine_answer *answer, void *userdata);
struct engine_request;
TAILQ_HEAD(engine_requests, engine_request);
struct engine_ops {
	/* The engine has answered, for the first time or again; its events are followed. */
	void (*up)(struct agentd *agentd);
	/* The engine has become unreachable. */
	void (*down)(struct agentd *agentd);
	/* An event about one of this machine's containers; `event` is borrowed. */
	void (*event)(struct agentd *agentd, const json_t *event);
	/* A request has ended, and no container or network is being created. */
	void (*idle)(struct agentd *agentd);
};
struct engine {
	struct agentd *agentd;
	const struct engine_ops *ops;
	char *socket;
	bool up;    /* it answered, and its events are followed */
	bool tried; /* it answered or failed at least once */
	bool podman;
	bool unsupported; /* it refuses the version of the API */
	char *version;
	char *arch;
	char *root;	 /* its data directory */
	char *error;	 /* why it is not up */
	uint64_t memory; /* of the machine, bytes */
	int64_t cpus;
	bool limits_memory, limits_pids; /* the kernel lets it */
	struct engine_request *info;
	struct engine_request *events;
	struct http_request *ping;
	unsigned unanswered_polls;     /* since its last answer, while a ping waits */
	size_t creating;	       /* requests under way that make a container or a network */
	struct engine_requests unsent; /* that could not be started: answered in the next turn */
	struct deferred *answer_unsent;
	struct strbuf line; /* of the events, not whole yet */
	struct timer *timer;
};
int engine_new(struct agentd *agentd, const char *address, const struct engine_ops *ops,
	       struct engine **ret, struct failure *failure);
void engine_free(struct engine *engine);
/* Sends a request; `path` without the version. `fn` is called once unless it is cancelled, never
 * before this has returned. `body` is borrowed. */
void engine_ask(struct engine *engine, const char *method, const char *path, const json_t *body,
		uint64_t usec, engine_fn fn, void *userdata, struct engine_request **ret);
void engine_cancel(struct engine_request *request);
/* Sends a request whose refusal is only logged. */
void engine_ask_detached(struct engine *engine, const char *method, const char *path,
			 uint64_t usec);
/* A request whose answer streams, by the rules of lib/http.h; `done` is called as `fn` above. */
void engine_stream(struct engine *engine, const char *method, const char *path, const json_t *body,
		   http_body_fn on_body, http_done_fn done, void *userdata,
		   struct engine_request **ret);
void engine_resume(struct engine_request *request);
/* POSTs the first `size` bytes of a tar archive. The caller owns `file` and keeps it open. */
void engine_upload(struct engine *engine, const char *path, int file, uint64_t size, uint64_t usec,
		   engine_fn fn, void *userdata, struct engine_request **ret);
/* Reports a missing answer: the engine counts as unreachable until it answers again. */
void engine_lost(struct engine *engine, const char *why);
/* The engine's message, whose ownership passes; that of a full disk gets the machine and the next
 * step. Owned by the caller. */
char *engine_disk_message(const struct engine *engine, char *message);
/* Sends a ping, or counts a poll in `unanswered_polls` if the last one has no answer yet. */
void engine_ping(struct engine *engine);
json_t *engine_status(const struct engine *engine);

/* container.c (pure): the engine's description of a container for a service */
struct container_context {
	const char *machine;
	const char *network;
	const char *bridge_address; /* the resolver's */
	const char *publish_address;
	const char *address;	    /* its own; NULL: on the host's network */
	const char *files;	    /* directory of this instance's files */
	const char *secrets;	    /* the same of those that are secrets */
	const char *resolver;	    /* its resolv.conf; NULL: the engine's suits */
	const struct pairs *opened; /* variables that are secrets, with their values; or NULL */
	bool podman;
	bool limits_memory, limits_pids; /* whether the engine can */
	uint64_t memory;		 /* bytes of the machine; 0: unknown */
	uint64_t nofile, nproc; /* what this process may have: where the engine may not raise limits
				 */
};
/* Whether a manifest could have this service: 0, or -EINVAL with `failure`. The functions below
 * refuse every other one. */
int container_permit(const char *ns, const struct service *service, const struct volume *volumes,
		     size_t n_volumes, struct failure *failure);
/* The body of /containers/create. 0 and an own reference, or -EINVAL with `failure`. */
int container_config(const struct agent_start *order, const struct container_context *context,
		     json_t **ret, struct failure *failure);
/* The same for the one-shot container of a service's pre_deploy command. */
int container_run_config(const struct agent_run *order, const struct container_context *context,
			 json_t **ret, struct failure *failure);
/* The name of that container, and its instance id; owned by the caller. */
char *container_run_name(const struct agent_run *order);
/* The engine's name of a volume; owned by the caller. */
char *container_volume(const char *ns, const char *volume);

/* container-read.c (pure): a container as the engine describes it (an item of /containers/json or
 * an inspection) */
struct container_seen {
	char *id;		   /* the engine's */
	char *name;		   /* the engine's, without the slash */
	char *machine;		   /* that made it, by its label */
	struct instance *instance; /* from its labels and state; NULL: the labels name none */
	struct service *service;   /* what matters to it while it runs; may be NULL */
	char *run;		   /* of a pre_deploy container: its instance id … */
	struct instance *command;  /* … and the same as `instance` */
	bool running;
	bool paused;
	bool created;	      /* made and never started */
	bool engine_restarts; /* the engine restarts it when it ends; only of an inspection */
	bool restarting;      /* it has ended, and the engine is about to restart it */
	bool oom;	      /* the OOM killer has killed one of its processes */
	char *started_at;     /* as the engine writes it; NULL in a list */
	char *address;	      /* on our network */
	int64_t exit_code;    /* -1: none */
	struct host_port *host_ports; /* without their owner */
	size_t n_host_ports;
};
void container_read(const json_t *json, const char *network, struct container_seen *ret);
void container_clear(struct container_seen *seen);
#define EXIT_KILLED 137 /* 128 + SIGKILL, the signal that the OOM killer sends */
/* Describes an exit as "`subject` ended with exit code N", and names a lack of memory if it is the
 * known (`oom`) or a possible cause. `service` may be NULL. Owned by the caller. */
char *container_exit_text(const char *subject, int64_t exit_code, bool oom, bool podman,
			  const struct service *service);

/* records.c: the containers that agentd has made */
struct records;
/* `saved` is called after each write of the file, with 0 or a negative errno. */
int records_new(sd_event *loop, const char *directory, void (*saved)(int error, void *userdata),
		void *userdata, struct records **ret);
void records_free(struct records *records);
DEFINE_CLEANUP(struct records, records_free);
/* Records that a container of this name is about to be created. True: the record is on the disk;
 * false: it is written with the others of this turn, then `saved` is called. */
bool records_expect(struct records *records, const char *name);
/* The answer is missing: the container may have been created. */
void records_set_uncertain(struct records *records, const char *name);
void records_created(struct records *records, const char *name, const char *id);
/* Its container does not exist. If the engine may still make it, the record stays until
 * records_forget. */
void records_remove(struct records *records, const char *name);
/* Whether the engine may still make it for an earlier request, or has made it. */
bool records_awaits(const struct records *records, const char *name);
/* Another deploy has locked the namespace. */
void records_forget(struct records *records, const char *ns);
/* Whether agentd starts the container after a reboot, because the engine cannot. */
void records_set_restart(struct records *records, const char *name, bool restart);
bool records_restart(const struct records *records, const char *name);
/* The engine's id of the container of this name; NULL: not known. Borrowed. */
const char *records_id(const struct records *records, const char *name);
/* Whether agentd made this container: by the recorded engine id or, where no answer contained it,
 * by label and name. */
bool records_owner(const struct records *records, const struct container_seen *seen,
		   const char *machine);
/* Ids of this process and of the last one that wrote facts (NULL: none); borrowed. */
const char *records_incarnation(const struct records *records);
const char *records_previous(const struct records *records);
/* Records that this process writes facts from now on. */
void records_write_facts(struct records *records);

/* states.c (pure): what becomes of an instance */
enum event {
	EVENT_ORDERED,	 /* asked to start it */
	EVENT_CREATED,	 /* its container is made */
	EVENT_STARTED,	 /* its container runs for the first time, or again by our request */
	EVENT_PASSED,	 /* a probe was answered, or it has run for long enough */
	EVENT_MISSED,	 /* probes are not answered any more */
	EVENT_EXHAUSTED, /* not ready after `retries` failed probes */
	EVENT_DIED,	 /* its process ended and is restarted */
	EVENT_ENDED,	 /* its process ended for good */
	EVENT_RESTARTED, /* it was restarted, not by our request */
	EVENT_REFUSED,	 /* the engine would not make or start it */
	EVENT_DRAIN,
	EVENT_STOP,
	EVENT_STOPPED,
	EVENT_RESUME,
	EVENT_REMOVE,
	EVENT_REMOVED,
	EVENT_LOST, /* its container does not exist any more */
	EVENT_COUNT,
};
enum action {
	ACTION_NOP,
	ACTION_CREATE,
	ACTION_START,
	ACTION_PROBE,	/* from now on */
	ACTION_UNPROBE, /* no more probes */
	ACTION_HALT,	/* no more probes, and its process ends */
	ACTION_END,	/* stop it, or stop and remove it, as was asked */
	ACTION_FREE,	/* nothing is left to control */
};
struct move {
	enum instance_state next;
	enum action action;
};
struct move states_move(enum instance_state state, enum event event);
extern const char *const event_names[];
/* Whether a container with this policy is started again after this exit. */
bool states_restarts(enum restart_policy policy, int64_t exit_code);
/* Whether the state is an end: nothing of it changes by itself any more. */
bool states_is_end(enum instance_state state);

/* schedule.c (pure): when the next probe is due, and when an instance has failed */
struct schedule {
	uint64_t begun;	  /* boot-time clock */
	uint64_t counted; /* when a failure was last counted */
	unsigned tries;
	int64_t failures; /* in a row, counted */
	bool ready;
};
void schedule_begin(struct schedule *schedule, uint64_t now, bool ready);
/* After an answered probe: until the next one. */
uint64_t schedule_passed(struct schedule *schedule, const struct ready *ready);
enum schedule_verdict { SCHEDULE_WAIT, SCHEDULE_MISSED, SCHEDULE_EXHAUSTED };
/* After a failed one. *ret_usec: until the next one. */
enum schedule_verdict schedule_missed(struct schedule *schedule, const struct ready *ready,
				      uint64_t now, uint64_t *ret_usec);
/* The delay before an ended process that ran for `ran_usec` is restarted. */
uint64_t schedule_restart(unsigned *restarts, uint64_t ran_usec);

/* prober.c */
struct prober;
typedef void (*prober_fn)(enum event event, const char *reason, void *userdata);
/* Probes until it is freed and reports each change to PASSED, MISSED or SPENT. `service` and
 * `address` are copied; `ready`: the last known state. */
struct prober *prober_new(struct agentd *agentd, const struct service *service,
			  const char *container, const char *address, bool ready, prober_fn fn,
			  void *userdata);
void prober_free(struct prober *prober);

/* conflicts.c (pure): whether two services need the same exclusive host port or volume */
bool services_conflict(const char *ns_a, const struct service *a, const char *ns_b,
		       const struct service *b);

/* volumes.c: whether the volumes that a service mounts exist */
enum volume_verdict {
	VOLUMES_THERE,
	VOLUMES_MISSING, /* the reason names the volume and the next step */
	VOLUMES_AWAY,	 /* the engine did not answer */
};
typedef void (*volume_fn)(enum volume_verdict verdict, const char *reason, void *userdata);
struct volume_check;
/* Checks all volumes but those of `created`, which may be created. NULL: the service mounts no
 * other one. `fn` is called once, never before this has returned; it may free the check. */
struct volume_check *volume_check_new(struct agentd *agentd, const char *ns,
				      const struct service *service, char *const *created,
				      volume_fn fn, void *userdata);
void volume_check_free(struct volume_check *check);
/* The manifest's names of the volumes that must exist (pure); owned by the caller. */
char **volumes_required(const struct service *service, char *const *created);

/* control.c: instance control */
enum want { WANT_RUN, WANT_STOP, WANT_REMOVE };
struct control {
	struct agentd *agentd;
	struct instance *fact;	   /* of facts.c, which owns it */
	struct service *service;   /* what matters while it runs; NULL: unknown */
	struct agent_start *order; /* until its container runs; NULL: adopted */
	char *container;	   /* the engine's id, or NULL */
	char *started_at;	   /* as last inspected */
	uint64_t started_usec;	   /* boot-time clock, when that was first seen; 0: not running */
	char *subscriber;	   /* the deploy whose progress gets its changes */
	enum want want;
	int64_t grace_ms;
	bool ending;	      /* the stop or removal is on its way */
	bool ended;	      /* its process does not run, as the engine last reported */
	bool start_wanted;    /* a start is due, and waits for something */
	bool halt_wanted;     /* it has failed, and its process may still run */
	bool keep_output;     /* its last lines are stored before it is removed */
	bool record_wanted;   /* its creation waits until its name is recorded */
	enum event verdict;   /* while its last output is fetched: the event that follows … */
	char *verdict_reason; /* … and its reason */
	struct engine_request *request; /* the one thing that the engine is asked for it now */
	struct volume_check *volumes;
	struct engine_request *policy; /* the restart policy is being set */
	bool engine_restarts;	       /* the engine restarts it when it ends */
	struct timer *restart;	       /* until agentd does, where the engine does not */
	bool restart_due;	       /* if the next inspection finds it ended */
	int64_t counted;	       /* restarts by the engine, when it was last seen running */
	unsigned restarts;	       /* in a row, by agentd */
	bool inspect_again;	       /* something happened while it was busy */
	int unsaved;		       /* negative errno: its order could not be stored */
	uint64_t inspections;	       /* begun */
	uint64_t inspected;	       /* number of the last one that was answered */
	bool own_start; /* by our request: its answer is inspected, its event adds nothing */
	bool oom;	/* the OOM killer has killed one of its processes */
	bool killed;	/* its process has exited by SIGKILL and has not been started again */
	bool paused;	/* by another program */
	struct prober *prober;
	unsigned refusals;    /* in a row, of starts by the engine */
	uint64_t start_after; /* boot-time clock: the next start is requested no earlier */
};
struct control *control_new(struct agentd *agentd, struct instance *fact);
void control_free(struct control *control);
/* The control of an instance, borrowed; NULL: there is none. */
struct control *control_get(const struct agentd *agentd, const char *instance);
/* False: the control was freed; the same for the other functions that return bool. */
bool control_event(struct control *control, enum event event, const char *reason);
/* The process ended by itself: the event follows with its last output in the reason. */
bool control_verdict(struct control *control, enum event event, const char *reason);
/* Gives the number of the inspection that begins after this call. */
uint64_t control_inspect(struct control *control);
void control_order(struct control *control, const struct agent_start *order);
/* drain, stop, resume, remove. `subscriber` NULL: as before. */
bool control_command(struct control *control, enum event event, int64_t grace_ms,
		     const char *subscriber);
/* Whether only an inspection can show if the OOM killer caused this exit. */
bool control_may_hide_oom(const struct control *control, int64_t exit_code);
/* Handles the engine's OOM event, which may arrive before or after the event of the exit. */
void control_oom(struct control *control);
/* Handles the exit of the container's process. */
bool control_died(struct control *control, int64_t exit_code);
/* Continues with the request that waited for the last one's end. */
void control_next(struct control *control);
/* Continues after the engine, the network or agentd was unavailable. */
void control_continue(struct control *control);
void control_set_service(struct control *control, const struct service *service);
void control_set_container(struct control *control, const char *id);

/* control-engine.c: requests of instance control to the engine */
void control_create(struct control *control);
void control_start(struct control *control);
void control_halt(struct control *control);
bool control_end(struct control *control);
/* The instance is ready: makes the engine restart it from now on. */
void control_allow_restarts(struct control *control);
void control_last_output(struct control *control, engine_fn fn);
/* The output in such an answer as one line; owned by the caller; NULL: none. */
char *control_output(const struct engine_answer *answer);

/* orders.c: what `start` gave agentd, with its secrets sealed, until the instance is removed */
/* 0 or negative errno. */
int order_save(const struct agentd *agentd, const struct agent_start *order);
/* Owned by the caller; NULL: there is none, or it cannot be read, which was logged. */
struct agent_start *order_load(const struct agentd *agentd, const char *instance);
void order_remove(const struct agentd *agentd, const char *instance);
/* The instances that have one; owned by the caller. */
char **orders_list(const struct agentd *agentd);

/* secrets.c: opens the secrets of an instance that is started */
struct sealed_list {
	const char *ns;
	const struct sealed *items;
	size_t count;
};
/* This machine's private key, owned by the caller; NULL: it has none. */
char *secrets_key(const struct agentd_config *config);
/* Directory of the instance's files that are secrets; owned by the caller. */
char *secrets_directory(const struct agentd *agentd, const char *instance);
/* Whether the service has such files; `service` may be NULL. */
bool secrets_in_files(const struct service *service);
/* Writes these files, and adds the variables that are secrets to `ret_env` (may be NULL). 0, or a
 * negative errno with `failure`. */
int secrets_open(const struct agentd *agentd, const char *instance, const struct service *service,
		 const struct sealed_list *from, struct pairs *ret_env, struct failure *failure);
/* Overwrites and frees these variables. */
void secrets_forget(struct pairs *env);
/* Writes the files again, if they are gone, from what agentd has stored: after a reboot or a stop.
 */
int secrets_open_again(const struct agentd *agentd, const char *instance,
		       const struct service *service, struct failure *failure);
/* Removes the files. A process that runs keeps those that it has mounted. */
void secrets_close(const struct agentd *agentd, const char *instance);

/* files.c: a service's small files */
char *files_directory(const struct agentd *agentd, const char *instance);
/* Those that are secrets are written by secrets.c. */
int files_write(const struct agentd *agentd, const char *instance, const struct settings *files,
		struct failure *failure);
/* Writes the resolv.conf of a container, whose path the caller gets; NULL: the engine's own suits.
 * 0, or a negative errno with `failure`. */
int files_write_resolver(const struct agentd *agentd, const char *instance, const char *ns,
			 char **ret_path, struct failure *failure);
void files_remove(const struct agentd *agentd, const char *instance);
void container_context_fill(const struct agentd *agentd, struct container_context *context);

/* creation.c: one container to be made */
struct creation {
	const char *name;		 /* of the container */
	const char *address;		 /* its own; NULL: on the host's network */
	const struct agent_start *start; /* of an instance; NULL: `run` is set */
	const struct agent_run *run;
};
/* Writes its files, opens its secrets, and returns the body of /containers/create, owned by the
 * caller. NULL with `failure`. */
json_t *creation_body(const struct agentd *agentd, const struct creation *what,
		      struct failure *failure);

/* progress.c */
/* Remembers the machine that sent `call` as the recipient of the progress of `id`. */
void progress_set_reader(struct agentd *agentd, const char *id, const struct bus_call *call);
/* Sends progress of a deploy or an output stream to the machine that requested it. After a restart
 * of agentd, progress is published locally until the request is repeated. */
void progress_send(struct agentd *agentd, const char *id, struct progress *progress);

/* facts.c: the states of this machine's instances, and their writes to the store */
struct facts;
struct facts_ops {
	/* The facts of the previous process have been read. */
	void (*loaded)(struct agentd *agentd);
	/* They cannot be read yet; facts.c retries. */
	void (*error)(struct agentd *agentd);
	/* An instance was added, changed or removed; the change is not stored yet. */
	void (*changed)(struct agentd *agentd);
	/* The store has acknowledged the facts of a namespace. */
	void (*stored)(struct agentd *agentd);
};
struct facts *facts_new(struct agentd *agentd, const struct facts_ops *ops);
void facts_free(struct facts *facts);
/* Starts to read the facts that the previous process wrote. */
void facts_load(struct facts *facts);
bool facts_loaded(const struct facts *facts);
struct instance *facts_get(struct facts *facts, const char *id);
/* Takes ownership; returns the instance's new address in memory. */
struct instance *facts_add(struct facts *facts, struct instance *instance);
/* Removes it from the facts and frees it. */
void facts_drop(struct facts *facts, struct instance *instance);
/* A member changed: it is published at the end of this turn. */
void facts_touch(struct facts *facts, const struct instance *instance);
/* Publishes a change of its state; the subscriber (may be NULL) gets it once it is acknowledged. */
void facts_state(struct facts *facts, struct instance *instance, enum instance_state state,
		 const char *reason, const char *subscriber);
/* Removes the ended instances of a namespace that have no container from the facts. */
void facts_forget(struct facts *facts, const char *ns, const struct map *controls);
/* A head has this generation of the store. After an operator has accepted a store, its entries may
 * be older than this machine's last ones. */
void facts_generation(struct facts *facts, int64_t generation);
/* Sequence in PLOYZ_FACTS of the entry that holds the instance as it is now; 0: not acknowledged.
 */
uint64_t facts_sequence(const struct facts *facts, const struct instance *instance);
void facts_each(struct facts *facts, void (*fn)(struct instance *fact, void *userdata),
		void *userdata);
/* Why no instance of the namespace (NULL: of any) may be started because its fact could not be
 * published: another machine has this one's id, the store refuses facts, or the namespace's are too
 * many. Borrowed; NULL: there is no known reason. */
const struct failure *facts_refused(const struct facts *facts, const char *ns);
/* Adds the reasons why facts are not read or not published. */
void facts_check(const struct facts *facts, struct problem_list *list);
json_t *facts_status(const struct facts *facts);
/* facts-judge.c (pure): classifies the entry with which an append of facts conflicted */
enum facts_verdict {
	FACTS_STORED, /* it is the one that was sent */
	FACTS_RETRY,  /* it is this machine's, or the store has lost entries: append after it */
	FACTS_CLONED, /* another machine with this id wrote it */
};
enum facts_verdict facts_judge(const struct instances *entry, uint64_t sequence, uint64_t expected,
			       const char *sent_nonce, const char *incarnation,
			       const char *previous);

#include "agentd/filter.h"
#include "agentd/participant.h"
#include "agentd/watch.h"

/* images.c */
struct images;
struct images *images_new(struct agentd *agentd);
void images_free(struct images *images);
void images_prepare(struct images *images, const struct agent_prepare *order,
		    struct agent_prepared *ret);
void images_forget(struct images *images, const char *ns);
/* Serves image.copy: copies the image from the requested machine unless it is already present. */
void images_copy(struct images *images, const struct image_copy *order, struct agent_prepared *ret);
/* The image's NAME@DIGEST in a registry, of the repository that `name` has if there is one (pure);
 * owned by the caller; NULL: there is none. `image`: as the engine describes it. */
char *images_reference(const json_t *image, const char *name);
/* `repository` and `tag` of a reference (pure); owned by the caller. */
void images_split(const char *reference, char **ret_repository, char **ret_tag);
/* Bytes of a pull (pure): one line of the engine's progress. */
struct pull_layers {
	struct map map; /* layer → struct pull_layer */
	char *error;
};
void pull_line(struct pull_layers *layers, const char *line, size_t size);
void pull_sum(const struct pull_layers *layers, int64_t *ret_done, int64_t *ret_total);
void pull_clear(struct pull_layers *layers);

/* tar.c (pure): archives of images */
#define TAR_BLOCK 512
#define TAR_SIZE_MAX (8ull << 30) /* of a member: its header has eleven octal digits */
struct tar_ops {
	/* A regular file begins, its content comes in pieces, and it ends. False: stop. */
	bool (*begin)(uint64_t size, void *userdata);
	bool (*data)(const void *data, size_t size, void *userdata);
	bool (*end)(void *userdata);
};
struct tar_reader {
	const struct tar_ops *ops;
	void *userdata;
	unsigned char header[TAR_BLOCK];
	size_t have;	  /* of the header */
	uint64_t left;	  /* of the member */
	uint64_t padding; /* behind it */
	bool regular, inside, ended;
};
/* 0; -EINVAL: these bytes are not an archive; -ECANCELED: a function of `ops` returned false. */
int tar_feed(struct tar_reader *reader, const void *data, size_t size);
/* The header of a regular file. `size` is below TAR_SIZE_MAX, `name` shorter than 100 bytes. */
void tar_header(const char *name, uint64_t size, unsigned char ret[TAR_BLOCK]);
/* `size` rounded up to whole blocks. */
uint64_t tar_padded(uint64_t size);

/* layers.c (pure): the layers of an image, and the archive of those that an engine lacks */
/* Returns the layer digests in an image configuration, lowest first; owned by the caller. The
 * configuration must have the digest `id`. On failure, returns NULL and a literal in *ret_why. */
char **layers_read(const char *id, const char *config, size_t size, const char **ret_why);
/* How many of the lowest layers both images have. */
size_t layers_common(char *const *a, char *const *b);
/* `sha256:` and 64 hex digits. */
bool layers_digest_valid(const char *digest);
/* The manifest.json of an archive with this configuration; owned by the caller. */
char *layers_manifest(const char *id, char *const *layers);
/* A line of a connection between two agentds, `<digest> <offset>`: 0 or -EINVAL. */
int layers_request_parse(const char *line, char **ret_digest, int64_t *ret_offset);

/* image-source.c: images that other machines copy from this one */
struct exports;
struct exports *exports_new(struct agentd *agentd);
void exports_free(struct exports *exports);
/* Answers an image.offer; the answer is owned by the caller. */
void exports_offer(struct exports *exports, const char *id, struct image_offered *ret);

/* image-copy.c: copies an image from another machine: the layers that this one lacks */
struct copy;
/* `progress` is called when data arrives. `done` is called once, with an error, or with NULL when
 * the engine has loaded the image, untagged. Neither is called before this function returns. */
struct copy *copy_new(struct agentd *agentd, const char *id, const char *from, loop_fn progress,
		      void (*done)(const char *error, void *userdata), void *userdata);
void copy_free(struct copy *copy);
void copy_sum(const struct copy *copy, int64_t *ret_done, int64_t *ret_total);

/* lines.c (pure): the engine's multiplexed output becomes lines */
typedef void (*line_fn)(const char *stream, const char *line, size_t size, bool cut,
			void *userdata);
struct lines {
	unsigned char header[8];
	size_t have; /* of the header */
	size_t left; /* of the frame */
	struct {
		char *text;
		size_t size;
		bool cut;     /* the rest of this line is dropped */
		bool flushed; /* the start of this line was already passed to `fn` */
	} streams[2];
	bool broken; /* no frame: it is passed on as plain text */
	line_fn fn;
	void *userdata;
};
void lines_feed(struct lines *lines, const char *data, size_t size);
/* Passes incomplete lines to `fn`. If such a line continues later, the rest is a line of its own.
 */
void lines_flush(struct lines *lines);
void lines_clear(struct lines *lines);

/* kept.c: the last output of containers that a failed deploy has removed */
struct last_lines {
	struct strbuf frames; /* in the engine's format, one for each line */
	size_t count;
};
/* A line_fn whose userdata is a struct last_lines, which holds the last KEPT_LINES lines. */
void last_lines_add(const char *stream, const char *line, size_t size, bool cut, void *userdata);
/* Drops all but the last `count` lines. */
void last_lines_limit(struct last_lines *last, size_t count);
void last_lines_clear(struct last_lines *last);
/* Stores the lines of an instance below the directory `state`, and removes the oldest deploys that
 * exceed a limit. A failure is logged. */
void kept_save(const char *state, const struct instance *of, const struct last_lines *last);
/* Requests the last lines of a container, as engine_ask does. */
void kept_ask(struct engine *engine, const char *container, engine_fn fn, void *userdata,
	      struct engine_request **ret);
/* Stores the answer, as kept_save does. */
void kept_take(const char *state, const struct instance *of, const struct engine_answer *answer);
/* Adds the stored lines of an instance to `last`. 0 or negative errno. */
int kept_load(const char *state, const struct instance *of, struct last_lines *last);
/* Calls `fn` for each instance of the deploy whose lines are stored. */
void kept_each(const char *state, const char *ns, const char *deploy,
	       void (*fn)(const char *service, int64_t slot, void *userdata), void *userdata);

/* logs.c */
struct logs;
struct logs *logs_new(struct agentd *agentd);
void logs_free(struct logs *logs);
/* The number of instances whose output the request gets, or -EBUSY: the namespace has
 * LOGS_STREAMS_MAX streams. */
int64_t logs_serve(struct logs *logs, const struct agent_logs *request);

/* policies.c: what each namespace may use; a map of namespaces */
void policies_clear(struct map *policies);
/* False: the entry is not a policy. */
bool policies_take(struct map *policies, const struct stream_entry *entry);
/* Whether the namespace's policy permits another container of this service, for an instance or a
 * pre_deploy command: 0, or a negative errno with `failure`. */
int policies_permit(const struct agentd *agentd, const struct agent_command *command,
		    const struct service *service, struct failure *failure);
/* address.c (pure): addresses of containers on the bridge, a /24 of which `bridge` is .1 */
struct address_use {
	bool taken[256]; /* by the last byte */
};
bool address_is_on(const char *bridge, const char *address);
/* Marks an address as taken; one that is not on the bridge changes nothing. */
void address_take(struct address_use *use, const char *bridge, const char *address);
/* The next free address after *last, which is updated: an address that was given back is the last
 * to be given again, because others may still know it. Owned by the caller; NULL: none is free. */
char *address_choose(const struct address_use *use, const char *bridge, unsigned *last);
/* The MAC address that a container with this address has; owned by the caller. */
char *address_mac(const char *address);

/* network-plan.c (pure): the engine's network as this machine needs it */
#define NETWORK_LABEL "ployz.machine"
struct network_plan {
	const char *name, *bridge;
	const char *subnet, *address; /* the bridge's address */
	const char *machine;
	const char *mesh;   /* the device that leads to other machines; NULL: there is none */
	int mtu;	    /* of this device, bytes */
	const char *engine; /* its version */
	bool podman;
};
/* The body of the request that creates it. */
json_t *network_body(const struct network_plan *plan);
enum network_verdict {
	NETWORK_GOOD,
	NETWORK_USABLE, /* containers can start, but connections to other machines may fail */
	NETWORK_WRONG,
};
/* Compares the plan with an inspection of the network. `ret_difference` is owned by the
 * caller; NULL: there is none. */
enum network_verdict network_compare(const struct network_plan *plan, const json_t *seen,
				     char **ret_difference);

/* network.c: the containers' bridge */
struct network {
	struct agentd *agentd;
	bool ready;
	char *subnet;	     /* from the member record; NULL: none yet */
	char *address;	     /* of the bridge */
	char *overlay;	     /* this machine's overlay address, or NULL */
	unsigned last;	     /* byte of the container's address that was given last */
	char *error;	     /* why it is not ready */
	bool started;	     /* network_start was called */
	int mtu;	     /* of the mesh device, bytes */
	struct map commands; /* address → struct agent_run of the pre_deploy command that has it;
				borrowed */
	void (*on_ready)(struct agentd *agentd);
	struct engine_request *request;
	enum network_verdict verdict; /* about the engine's network … */
	char *differs;		      /* … and its reason */
	struct failure difference;    /* it differs, but containers can start */
	struct timer *retry;	      /* while it differs */
};
/* `on_ready` is called after each check that finds the network usable. */
void network_new(struct agentd *agentd, void (*on_ready)(struct agentd *agentd));
void network_free(struct network *network);
/* Takes the subnet and the overlay address from this machine's member record. */
void network_set_member(struct network *network, const struct member *member);
/* Allows network_ensure to create the network. No container starts before this call. */
void network_start(struct network *network);
typedef void (*network_address_fn)(const char *ns, const char *service, const char *address,
				   void *userdata);
/* Calls `fn` for each instance and pre_deploy command whose container may exist; `address` may be
 * NULL. */
void network_each_address(const struct network *network, network_address_fn fn, void *userdata);
/* The engine is reachable: checks the network and creates it if necessary. */
void network_ensure(struct network *network);
/* Whether an inspection of the engine's network shows what network_ensure has found. */
bool network_is_unchanged(const struct network *network, const json_t *seen);
/* An address for a new container; owned by the caller. NULL: all are in use. */
char *network_assign_address(struct network *network);
extern const char network_full[]; /* the reason then */
/* `.1` of a /24 (pure); owned by the caller; NULL: it is none. */
char *network_bridge_address(const char *subnet);

/* run.c: pre_deploy commands */
struct runs;
/* `relist` is called when only a new list of the engine's containers can show whether one exists.
 */
struct runs *runs_new(struct agentd *agentd, void (*relist)(struct agentd *agentd));
void runs_free(struct runs *runs);
void runs_order(struct runs *runs, const struct agent_run *order, struct agent_ran *ret);
/* Ends a pre_deploy command, also one that an earlier agentd process has started, and removes its
 * container; `name` is its instance id. */
void runs_remove(struct runs *runs, const char *name);
/* A lock may have ended: ends the pre_deploy commands of its deploy. */
void runs_unlocked(struct runs *runs);
/* Removes what earlier deploys' commands left of a namespace. */
void runs_sweep(struct runs *runs, const char *ns, const char *deploy);
/* The engine lists the container of a pre_deploy command; `seen->command` may be taken. */
void runs_found(struct runs *runs, struct container_seen *seen);
/* The containers are known: `containers` has the names of all pre_deploy commands among them. */
void runs_adopt(struct runs *runs, const struct map *containers);
void runs_saved(struct runs *runs, int error);
/* The process of a command's container has ended. */
void runs_died(struct runs *runs, const char *name, const char *container);
/* The engine has removed a command's container. */
void runs_destroyed(struct runs *runs, const char *name, const char *container);

/* run-output.c: what a pre_deploy command prints */
struct run_output;
/* Passes it on from the beginning. `complete` is called once after run_output_end. `order` is
 * borrowed. */
struct run_output *run_output_new(struct agentd *agentd, const struct agent_run *order,
				  const char *container, loop_fn complete, void *userdata);
/* The command has ended: what has not arrived is waited for only briefly. */
void run_output_end(struct run_output *output);
/* Its last line, or NULL; borrowed. */
const char *run_output_last(const struct run_output *output);
void run_output_free(struct run_output *output);

/* adopt.c: compares the engine's containers with our facts */
void adopt_begin(struct agentd *agentd);
void adopt_engine_event(struct agentd *agentd, const json_t *event);

/* boot.c: starts the containers that the engine cannot start after a reboot. Needs no bus; once the
 * facts are known, instance control does it. */
void boot_begin(struct agentd *agentd);

/* list.c */
void list_answer(struct agentd *agentd, struct bus_call *call, const struct agent_list *request);
/* Answers with the namespace's epoch and instances, without a request to the engine. */
void list_fenced(struct agentd *agentd, struct bus_call *call, const char *ns);
/* The instances of a namespace (NULL: of all) that have a container or will have one, and its
 * running pre_deploy commands. */
void list_instances(const struct agentd *agentd, const char *ns, struct instance **instances,
		    size_t *count);

/* query.c: agentd.probe, the last query before the commit */
struct queries;
struct queries *queries_new(struct agentd *agentd);
void queries_free(struct queries *queries);
void queries_serve(struct queries *queries, struct bus_call *call,
		   const struct agent_probe *request);
/* An instance or its fact has changed. */
void queries_poll(struct queries *queries);

/* lock-end.c */
/* A lock may have ended: presumed abort, pre_deploy commands and restart policies react. */
void locks_ended(struct agentd *agentd);
/* The callback of the timer `lapse`: releases expired locks. `userdata` is the struct agentd. */
void locks_expire(void *userdata);

/* follow.c */
/* Starts to follow the member record, the policies and the entries that the packet filter needs. */
void follow_start(struct agentd *agentd);
void follow_stop(struct agentd *agentd);

/* bus.c: the endpoints. 0 or negative errno after the reason was logged. */
int agentd_serve(struct agentd *agentd);

struct agentd {
	struct daemon *daemon;
	const struct agentd_config *config;
	char *key; /* private: opens secrets; NULL: this machine has none */
	struct http *http;
	struct engine *engine;
	struct network network;
	struct stream_follow *follow;  /* of the member record and all policies */
	struct projection *projection; /* of the entries that the packet filter needs */
	struct map policies;	       /* of policies.c */
	struct map readers;    /* ids of deploys and streams → machine that gets their progress */
	struct filter *filter; /* NULL: it is off */
	struct records *records;
	struct facts *facts;
	struct heads *heads;
	struct commands *commands;
	struct queries *queries;
	struct images *images;
	struct exports *exports;
	struct logs *logs;
	struct runs *runs;
	struct bridge_watch bridge_watch;
	struct image_watch image_watch;
	struct locks locks;
	struct aborts *aborts;
	struct map controls;	  /* instance id → struct control */
	struct deferred *changed; /* runs the reactions to a change of an instance */
	bool adopted;		  /* the containers of this engine are known */
	struct timer *end;	  /* until what is being made is waited for no more */
	struct engine_request *adopting;
	struct timer *lapse; /* of locks */
};
/* agentd.c */
int agentd_new(struct daemon *daemon, const struct agentd_config *config, struct agentd **ret);
void agentd_free(struct agentd *agentd);
DEFINE_CLEANUP(struct agentd, agentd_free);
int agentd_start(struct agentd *agentd);

#endif
