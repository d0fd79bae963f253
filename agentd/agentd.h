/* Declarations for agentd, the only daemon that uses the container engine; it controls this
 * machine's containers and publishes their states as facts. */
#ifndef PLOYZ_AGENTD_H
#define PLOYZ_AGENTD_H

#include <assert.h>
#include <dirent.h>
#include <sys/queue.h>

#include "lib/daemon/health.h"
#include "lib/ployz.h"

#include "agentd/engine/engine.h"
#include "agentd/facts/facts.h"
#include "agentd/locks/locks.h"
#include "agentd/network/network.h"
#include "agentd/output/output.h"
#include "agentd/volume/volume.h"

/* Timeout for reading a head; a healthy store answers within milliseconds. */
#define HEAD_READ_USEC (2 * 1000000ull)
/* Delay before the head is read again if the store's leader has not caught up. */
#define HEAD_RETRY_USEC 250000ull
/* Maximum time a command waits for admission; leased times out after 5 s. */
#define COMMAND_WAIT_USEC (4 * 1000000ull)
#define COMMANDS_WAITING_MAX 256
#define QUERY_USEC (3 * 1000000ull) /* deadline for answering agentd.probe */
/* Poll interval for the head during presumed abort; no event announces a late commit. */
#define ABORT_TICK_USEC 1000000ull
/* Maximum number of output streams per namespace. Each stream opens one engine connection per
 * instance, so without a limit clients could use up the file descriptors that probes need. */
#define LOGS_STREAMS_MAX 32
#define LIST_IMAGES_MAX 2000 /* maximum image names and ids per list request */
/* An output stream ends unless renewed within this time. */
#define LOGS_TERM_USEC (30 * 1000000ull)
/* Streaming container output may use at most 1/LOGS_TIME_DIVISOR of agentd's time. */
#define LOGS_TIME_DIVISOR 5
#define PULL_EVENT_USEC 200000ull /* minimum interval between progress reports of a pull */
/* While a pull produces no output, a notice is sent at this interval; the pull fails after
 * PULL_STALL_USEC. Podman prints nothing while it unpacks a layer, which can take minutes. */
#define PULL_IDLE_USEC (30 * 1000000ull)
#define PULL_STALL_USEC (5 * 60 * 1000000ull)
/* An export fails after this long without data. Docker writes the whole archive to its disk before
 * it sends the first byte. */
#define EXPORT_STALL_USEC (15 * 60 * 1000000ull)
/* Limits for copying images between machines. */
#define COPY_USEC (60 * 60 * 1000000ull)      /* timeout for the whole copy */
#define COPY_IDLE_USEC (20 * 1000000ull)      /* an idle connection is closed after this long */
#define COPY_STALL_USEC (60 * 1000000ull)     /* the copy fails after this long without data */
#define COPY_MISMATCHES_MAX 5		      /* digest mismatches before the copy fails */
#define COPY_POLL_USEC 200000ull	      /* poll interval while the source exports the image */
#define COPY_RETRY_USEC 1000000ull	      /* delay before reconnecting */
#define COPY_OFFER_USEC (5 * 1000000ull)      /* timeout for an image.offer request */
#define COPY_TOKEN_USEC (30 * 1000000ull)     /* lifetime of an offer's token */
#define COPY_HANDSHAKE_USEC (5 * 1000000ull)  /* time for a new connection to send its token */
#define COPY_KEEP_USEC (60 * 1000000ull)      /* an unused export is removed after this long */
#define COPY_LOAD_USEC (30 * 60 * 1000000ull) /* time for the engine to unpack the layers */
#define COPY_CONNECTIONS_MAX 256
#define COPY_CONFIG_MAX (1024 * 1024) /* maximum size of an image configuration */
#define COPY_LAYERS_MAX 1000
#define COPY_IMAGES_MAX 500	       /* maximum number of local images searched for layers */
#define COPY_DISK_BYTES (512ull << 20) /* disk space to keep free */
#define REASON_LINES 5		       /* lines of output quoted in a failure reason */
#define REASON_MAX 600
#define REASON_MISSING "its container no longer exists"
#define REASON_REMOVED "its container was removed outside Ployz"
/* Pause after sending each container's saved output, so that other work can run. */
#define KEPT_SEND_USEC 10000ull

struct agentd;

struct agentd_config {
	struct daemon_config daemon;
	char *engine;	       /* socket URL, such as unix:///var/run/docker.sock */
	char *network;	       /* name of the containers' network in the engine */
	char *bridge;	       /* name of the network's bridge interface */
	char *publish_address; /* default address for published ports */
	char *isolation;       /* namespace isolation: closed, open or off */
	char *wireguard;       /* `none`: there is no mesh between the machines */
	char *wireguard_device;
	char **gateway_http;   /* the gateway's HTTP listen addresses */
	char **machine_port;   /* additional host ports that containers may connect to */
	bool temporary_filter; /* remove the packet filter when agentd exits */
	bool restore_filter;   /* only load the saved packet filter, then exit */
	char *secrets;	       /* directory for decrypted secrets, on a tmpfs */
};

/* Returns the name of the mesh device, or NULL if there is no mesh. */
static inline const char *agentd_mesh(const struct agentd_config *config)
{
	return !config->wireguard || streq(config->wireguard, "none") ? NULL
								      : config->wireguard_device;
}

/* --- schedule.c (pure): when the next probe is due, and when an instance has failed */
struct schedule {
	uint64_t begun;	  /* when probing began, boot-time clock */
	uint64_t counted; /* when a failure was last counted */
	unsigned tries;
	int64_t failures; /* consecutive counted failures */
	bool ready;
};
void schedule_begin(struct schedule *schedule, uint64_t now, bool ready);
/* Records a successful probe; returns the delay until the next probe, in microseconds. */
uint64_t schedule_passed(struct schedule *schedule, const struct ready *ready);
enum schedule_verdict { SCHEDULE_WAIT, SCHEDULE_MISSED, SCHEDULE_EXHAUSTED };
/* Records a failed probe; *ret_usec is the delay until the next probe. */
enum schedule_verdict schedule_missed(struct schedule *schedule, const struct ready *ready,
				      uint64_t now, uint64_t *ret_usec);
/* Counts a restart and returns its delay; `ran_usec` is how long the process ran. */
uint64_t schedule_restart(unsigned *restarts, uint64_t ran_usec);

/* --- prober.c */
struct prober;
typedef void (*prober_fn)(enum event event, const char *reason, void *userdata);
/* Probes an instance until the prober is freed, and reports EVENT_PASSED, EVENT_MISSED or
 * EVENT_EXHAUSTED to `fn`. `service` and `address` are copied; `ready` is the last known state. */
struct prober *prober_new(struct agentd *agentd, const struct service *service,
			  const char *container, const char *address, bool ready, prober_fn fn,
			  void *userdata);
void prober_free(struct prober *prober);

/* --- control.c: instance control */
enum want { WANT_RUN, WANT_STOP, WANT_REMOVE };
struct control {
	struct agentd *agentd;
	struct instance *fact;	   /* owned by facts.c */
	struct service *service;   /* NULL: unknown */
	struct agent_start *order; /* the start request; NULL once started, or if adopted */
	char *container;	   /* container id, or NULL */
	char *started_at;	   /* start time reported by the last inspection */
	/* When `started_at` was first seen, boot-time clock; 0: not running. */
	uint64_t started_usec;
	char *subscriber; /* the deploy to which state changes are reported */
	enum want want;
	int64_t grace_ms;
	bool ending;	    /* a stop or removal request is pending */
	bool ended;	    /* the engine last reported the process as not running */
	bool start_wanted;  /* a start is due but has not completed */
	bool halt_wanted;   /* the instance failed, but its process may still be running */
	bool keep_output;   /* save the last output before removing the container */
	bool record_wanted; /* creation waits until the name is recorded on disk */
	/* The event to raise after the last output is fetched; EVENT_COUNT: none. */
	enum event verdict;
	char *verdict_reason;		/* reason for `verdict` */
	struct engine_request *request; /* the pending engine request; at most one */
	struct volume_check *volumes;
	struct ownership *ownership;
	/* The first start waits for it; NULL: not begun, or not needed. */
	struct announcement *announcement;
	bool volumes_owned;	       /* the owner and mode of its volumes are set */
	struct engine_request *policy; /* pending update of the restart policy */
	bool engine_restarts;	       /* the container has a restart policy */
	struct timer *restart;	       /* delay before agentd restarts the container itself */
	/* Restart if the next inspection shows that the process has exited. */
	bool restart_due;
	int64_t counted;      /* the engine's restart count while the process last ran */
	unsigned restarts;    /* consecutive restarts by agentd */
	bool inspect_again;   /* inspect when the pending request has completed */
	int unsaved;	      /* negative errno if the start request could not be saved */
	uint64_t inspections; /* number of inspections started */
	uint64_t inspected;   /* sequence number of the last answered inspection */
	/* agentd requested the start, so the start event is ignored. */
	bool own_start;
	bool oom;    /* the OOM killer has killed one of its processes */
	bool killed; /* the process was killed by SIGKILL and not restarted since */
	bool paused; /* another program has paused the container */
	struct prober *prober;
	unsigned refusals;    /* consecutive starts that the engine refused */
	uint64_t start_after; /* earliest time of the next start, boot-time clock */
};
struct control *control_new(struct agentd *agentd, struct instance *fact);
void control_free(struct control *control);
/* The control of an instance, borrowed; NULL: there is none. */
struct control *control_get(const struct agentd *agentd, const char *instance);
/* Applies an event. Returns false if the control was freed, as do the other bool functions
 * below. */
bool control_event(struct control *control, enum event event, const char *reason);
/* Fetches the container's last output, appends it to `reason`, and then applies the event. */
bool control_verdict(struct control *control, enum event event, const char *reason);
/* Requests an inspection and returns its sequence number. */
uint64_t control_inspect(struct control *control);
void control_order(struct control *control, const struct agent_start *order);
/* Applies a drain, stop, resume or remove command. If `subscriber` is NULL, the current subscriber
 * is kept. */
bool control_command(struct control *control, enum event event, int64_t grace_ms,
		     const char *subscriber);
/* Whether the instance is draining or stopped, and is not being removed. `control` may be NULL. */
bool control_is_out_of_service(const struct control *control);
/* Resumes the instance if it is out of service. `control` may be NULL. */
void control_resume(struct control *control);
/* Whether this exit may be an OOM kill that only an inspection can reveal. */
bool control_may_hide_oom(const struct control *control, int64_t exit_code);
/* Handles the engine's OOM event, which may arrive before or after the exit event. */
void control_oom(struct control *control);
/* Handles the exit of the container's process. */
bool control_died(struct control *control, int64_t exit_code);
/* Sends the next request that is due, unless one is pending. */
void control_next(struct control *control);
/* Resumes pending work after an outage of the engine, the network or agentd. */
void control_continue(struct control *control);
void control_set_container(struct control *control, const char *id);

/* --- control-engine.c: engine requests for instance control */
void control_create(struct control *control);
void control_start(struct control *control);
void control_halt(struct control *control);
bool control_end(struct control *control);
/* Enables automatic restarts of an instance that has become ready. */
void control_allow_restarts(struct control *control);
void control_last_output(struct control *control, engine_fn fn);
/* Returns the output fetched by control_last_output as a single line, owned by the caller, or NULL
 * if there is no output. */
char *control_output(const struct engine_answer *answer);

/* --- orders.c: start requests, kept on disk with their secrets sealed */
/* Returns 0 or a negative errno. */
int order_save(const struct agentd *agentd, const struct agent_start *order);
/* Returns the saved request, owned by the caller, or NULL if it is missing or unreadable (which is
 * logged). */
struct agent_start *order_load(const struct agentd *agentd, const char *instance);
void order_remove(const struct agentd *agentd, const char *instance);
/* Returns the ids of the instances with a saved request; owned by the caller. */
char **orders_list(const struct agentd *agentd);

/* --- secrets.c: decrypts an instance's secrets when it starts */
struct sealed_list {
	const char *ns;
	const struct sealed *items;
	size_t count;
};
/* This machine's private key, owned by the caller; NULL: the machine has no key. */
char *secrets_key(const struct agentd_config *config);
/* Returns the directory of the instance's secret files; owned by the caller. */
char *secrets_directory(const struct agentd *agentd, const char *instance);
/* Whether the service has secret files; `service` may be NULL. */
bool secrets_in_files(const struct service *service);
/* Writes the secret files, and adds the secret variables to `ret_env` (may be NULL). Returns 0, or
 * a negative errno with `failure`. */
int secrets_open(const struct agentd *agentd, const char *instance, const struct service *service,
		 const struct sealed_list *from, struct pairs *ret_env, struct failure *failure);
/* Wipes and frees decrypted variables. */
void secrets_forget(struct pairs *env);
/* Recreates missing secret files from the saved start request, after a reboot or a stop. */
int secrets_open_again(const struct agentd *agentd, const char *instance,
		       const struct service *service, struct failure *failure);
/* Removes the secret files. A running container keeps the files that it has mounted. */
void secrets_close(const struct agentd *agentd, const char *instance);
/* Decrypts the request's registry credentials, if any. *ret_header receives the HTTP header that
 * passes them to the engine; the caller frees it with secret_text_free(). Returns 0, or a negative
 * errno with `failure`. */
int secrets_open_login(const struct agentd *agentd, const struct agent_prepare *order,
		       char **ret_header, struct failure *failure);

/* --- files.c: a service's small files */
char *files_directory(const struct agentd *agentd, const char *instance);
/* Writes the non-secret files; secrets.c writes the secret files. */
int files_write(const struct agentd *agentd, const char *instance, const struct settings *files,
		struct failure *failure);
/* Writes a container's resolv.conf and sets *ret_path, unless the engine's own file is suitable.
 * Returns 0, or a negative errno with `failure`. */
int files_write_resolver(const struct agentd *agentd, const char *instance, const char *ns,
			 char **ret_path, struct failure *failure);
void files_remove(const struct agentd *agentd, const char *instance);
void container_context_fill(const struct agentd *agentd, struct container_context *context);

/* --- creation.c: prepares the creation of a container */
struct creation {
	const char *name;    /* container name */
	const char *address; /* the container's address; NULL: it uses the host network */
	const struct agent_start *start; /* set for an instance; otherwise `run` is set */
	const struct agent_run *run;
	const json_t *image; /* see container_needs_image() */
};
/* Writes the container's files, decrypts its secrets, and returns the body of /containers/create,
 * owned by the caller. On error, returns NULL and sets `failure`. */
json_t *creation_body(const struct agentd *agentd, const struct creation *what,
		      struct failure *failure);

#include "agentd/participant.h"
#include "agentd/watch.h"

/* --- images.c */
struct images;
struct images *images_new(struct agentd *agentd);
void images_free(struct images *images);
void images_prepare(struct images *images, const struct agent_prepare *order,
		    struct agent_prepared *ret);
void images_forget(struct images *images, const char *ns);
/* Serves image.copy: copies the image from the requested machine unless it is already present. */
void images_copy(struct images *images, const struct image_copy *order, struct agent_prepared *ret);
/* Returns the NAME@DIGEST of an inspected image, preferring the repository of `name` (pure), or
 * NULL if no registry has the image. The caller frees the result. */
char *images_reference(const json_t *image, const char *name);
/* Splits a reference into repository and tag (pure); both are owned by the caller. */
void images_split(const char *reference, char **ret_repository, char **ret_tag);
/* Download progress of a pull; pull_line (pure) adds one line of the engine's output. */
struct pull_layers {
	struct map map; /* layer → struct pull_layer */
	char *error;
};
void pull_line(struct pull_layers *layers, const char *line, size_t size);
void pull_sum(const struct pull_layers *layers, int64_t *ret_done, int64_t *ret_total);
void pull_clear(struct pull_layers *layers);

/* --- layers.c (pure): the layers of an image */
/* Returns the layer digests in an image configuration, lowest first; owned by the caller. The
 * configuration must have the digest `id`. On failure, returns NULL and stores a static message in
 * *ret_why. */
char **layers_read(const char *id, const char *config, size_t size, const char **ret_why);
/* Returns the number of base layers that two images share. */
size_t layers_common(char *const *a, char *const *b);
/* Whether `digest` is `sha256:` followed by 64 hex digits. */
bool layers_digest_valid(const char *digest);
/* Returns the manifest.json for an archive of this image; owned by the caller. */
char *layers_manifest(const char *id, char *const *layers);
/* Parses a `<digest> <offset>` request line of an image transfer. Returns 0 or -EINVAL. */
int layers_request_parse(const char *line, char **ret_digest, int64_t *ret_offset);

/* --- image-source.c: images that other machines copy from this one */
struct exports;
struct exports *exports_new(struct agentd *agentd);
void exports_free(struct exports *exports);
/* Answers an image.offer; the answer is owned by the caller. */
void exports_offer(struct exports *exports, const char *id, struct image_offered *ret);

/* --- image-copy.c: copies the missing layers of an image from another machine */
struct copy;
/* `progress` is called when data arrives. `done` is called once: with an error, or with NULL after
 * the engine has loaded the image (without a tag). Neither callback is called before this function
 * returns. */
struct copy *copy_new(struct agentd *agentd, const char *id, const char *from, loop_fn progress,
		      void (*done)(const char *error, void *userdata), void *userdata);
void copy_free(struct copy *copy);
void copy_sum(const struct copy *copy, int64_t *ret_done, int64_t *ret_total);

/* --- logs.c */
struct logs;
struct logs *logs_new(struct agentd *agentd);
void logs_free(struct logs *logs);
/* Starts, renews or stops a stream of output to the inbox `reader`. Returns the number of instances
 * in the stream, or -EBUSY if the namespace already has LOGS_STREAMS_MAX streams. */
int64_t logs_serve(struct logs *logs, const struct agent_logs *request, const char *reader);

/* --- policies.c: the resource policies, in a map keyed by namespace */
void policies_clear(struct map *policies);
/* Called before and after the store is read from the beginning. A policy that is not delivered in
 * between stays in effect until the second call, which drops it. */
void policies_reload(struct map *policies);
void policies_reloaded(struct map *policies);
/* Stores a policy entry; returns false if the entry is not a policy. */
bool policies_take(struct map *policies, const struct stream_entry *entry);
/* Checks that the namespace's policy permits another container of this service. Returns 0, or a
 * negative errno with `failure`. */
int policies_permit(const struct agentd *agentd, const struct agent_command *command,
		    const struct service *service, struct failure *failure);
/* --- run.c: pre_deploy commands */
struct runs;
/* `relist` is called when the engine's containers must be listed again to find out whether a
 * pre_deploy container exists. */
struct runs *runs_new(struct agentd *agentd, void (*relist)(struct agentd *agentd));
void runs_free(struct runs *runs);
void runs_order(struct runs *runs, const struct agent_run *order, struct agent_ran *ret);
/* Stops a pre_deploy command and removes its container, even if an earlier agentd process started
 * the command. `name` is the command's instance id. */
void runs_remove(struct runs *runs, const char *name);
/* Stops the pre_deploy commands whose deploy no longer holds its lock. */
void runs_unlocked(struct runs *runs);
/* Removes the namespace's pre_deploy commands that do not belong to `deploy`. */
void runs_sweep(struct runs *runs, const char *ns, const char *deploy);
/* Adopts a listed pre_deploy container; may take ownership of `seen->command`. */
void runs_found(struct runs *runs, struct container_seen *seen);
/* Forgets finished commands whose container no longer exists. `containers` holds the names of all
 * existing pre_deploy containers. */
void runs_adopt(struct runs *runs, const struct map *containers);
void runs_saved(struct runs *runs, int error);
/* Handles the exit event of a pre_deploy container. */
void runs_died(struct runs *runs, const char *name, const char *container);
/* Handles the removal event of a pre_deploy container. */
void runs_destroyed(struct runs *runs, const char *name, const char *container);

/* --- run-output.c: the output of a pre_deploy command */
struct run_output;
/* Forwards the container's output from the beginning. `complete` is called once after
 * run_output_end. `order` is borrowed. */
struct run_output *run_output_new(struct agentd *agentd, const struct agent_run *order,
				  const char *container, loop_fn complete, void *userdata);
/* Notes that the command has exited, and limits the wait for the remaining output. */
void run_output_end(struct run_output *output);
/* Returns the last line of output, borrowed, or NULL. */
const char *run_output_last(const struct run_output *output);
void run_output_free(struct run_output *output);

/* --- adopt.c: reconciles the engine's containers with the facts */
void adopt_begin(struct agentd *agentd);
void adopt_engine_event(struct agentd *agentd, const json_t *event);

/* --- boot.c: starts containers after a reboot, until the facts are loaded */
void boot_begin(struct agentd *agentd);

/* --- list.c */
void list_answer(struct agentd *agentd, struct bus_call *call, const struct agent_list *request);
/* Answers with the namespace's epoch and instances, without a request to the engine. */
void list_fenced(struct agentd *agentd, struct bus_call *call, const char *ns);
/* Appends the controlled instances and the pre_deploy commands of a namespace (NULL: of all
 * namespaces) to the array. */
void list_instances(const struct agentd *agentd, const char *ns, struct instance **instances,
		    size_t *count);

/* --- query.c: agentd.probe, the last query before the commit */
struct queries;
struct queries *queries_new(struct agentd *agentd);
void queries_free(struct queries *queries);
void queries_serve(struct queries *queries, struct bus_call *call,
		   const struct agent_probe *request);
/* Answers the queries that are complete; called after an instance or its fact has changed. */
void queries_poll(struct queries *queries);

/* --- lock-end.c */
/* Called when a lock may have expired or been released. Starts presumed abort, stops orphaned
 * pre_deploy commands, and enables restart policies. */
void locks_ended(struct agentd *agentd);
/* The callback of the timer `lapse`: releases expired locks. `userdata` is the struct agentd. */
void locks_expire(void *userdata);

/* --- follow.c */
/* Starts to follow the member record, the policies and the entries that the packet filter needs. */
void follow_start(struct agentd *agentd);
void follow_stop(struct agentd *agentd);

/* --- bus.c: the endpoints */
int agentd_serve(struct agentd *agentd);

struct agentd {
	struct daemon *daemon;
	const struct agentd_config *config;
	char *key; /* private key that decrypts secrets; NULL: this machine has none */
	struct http *http;
	struct engine *engine;
	struct network network;
	struct stream_follow *follow;  /* follows the member record and all policies */
	struct projection *projection; /* follows the entries that the packet filter needs */
	struct map policies;	       /* namespace → policy; see policies.c */
	struct map readers;	       /* deploy id → inbox that receives its progress */
	struct filter *filter;	       /* NULL: the packet filter is off */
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
	struct announcements announcements;
	struct applied_queue applied;
	struct map unconfirmed;	  /* machine id → uint64_t; see unconfirmed.c */
	struct map controls;	  /* instance id → struct control */
	struct deferred *changed; /* scheduled whenever an instance changes */
	bool adopted;		  /* the engine's containers have been listed and adopted */
	struct timer *end;	  /* at shutdown, limits the wait for pending creations */
	struct engine_request *adopting;
	struct timer *lapse; /* expires locks */
};
/* --- agentd.c */
int agentd_new(struct daemon *daemon, const struct agentd_config *config, struct agentd **ret);
void agentd_free(struct agentd *agentd);
DEFINE_CLEANUP(struct agentd, agentd_free);
int agentd_start(struct agentd *agentd);

#endif
