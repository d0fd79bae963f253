/* Controls each instance from its start request to its removal: its files and secrets, its
 * container, its probes and its restarts. It may use engine/, output/, facts/, locks/, network/,
 * volume/ and lib/. */
#ifndef PLOYZ_AGENTD_INSTANCE_H
#define PLOYZ_AGENTD_INSTANCE_H

#include "agentd/engine/engine.h"
#include "agentd/facts/facts.h"
#include "agentd/instance/answers.h"
#include "agentd/instance/secrets.h"
#include "agentd/locks/locks.h"
#include "agentd/network/network.h"
#include "agentd/output/output.h"
#include "agentd/volume/volume.h"
#include "lib/ployz.h"

#define REASON_FINISHED "its process has finished"
#define REASON_MISSING "its container no longer exists"
#define REASON_REMOVED "its container was removed outside Ployz"

struct agentd;
struct agentd_config;

/* --- schedule.c (pure): when the next probe is due, and when an instance has failed */
struct schedule {
	uint64_t begun;	  /* when probing began, boot-time clock */
	uint64_t counted; /* when a failure was last counted */
	unsigned tries;
	int64_t failures; /* consecutive counted failures */
	bool ready;
	uint64_t missed;       /* when the last probe failed; 0: it passed, or gave no verdict */
	uint64_t failing_usec; /* the time between failed probes since the last success */
};
void schedule_begin(struct schedule *schedule, uint64_t now, bool ready);
/* Records a successful probe; returns the delay until the next probe, in microseconds. */
uint64_t schedule_passed(struct schedule *schedule, const struct ready *ready);
enum schedule_verdict { SCHEDULE_WAIT, SCHEDULE_MISSED, SCHEDULE_EXHAUSTED };
/* Records a failed probe; *ret_usec is the delay until the next probe. */
enum schedule_verdict schedule_missed(struct schedule *schedule, const struct ready *ready,
				      uint64_t now, uint64_t *ret_usec);
/* Returns the longest delay between the probes of an instance that is not ready. */
uint64_t schedule_unready_usec(const struct ready *ready);
/* Returns the delay before another command may start beside this many that are stuck. */
uint64_t schedule_stuck(size_t count);
/* Counts a restart and returns its delay; `ran_usec` is how long the process ran. */
uint64_t schedule_restart(unsigned *restarts, uint64_t ran_usec);

/* --- image-probe.c (pure) */
struct image_probe {
	const char *source; /* where the probe comes from, for messages; may be NULL */
	char **exec;	    /* the HEALTHCHECK, or NULL; the caller frees it */
	uint16_t ports[32]; /* exposed TCP ports, of which one must be open */
	size_t n_ports;
	uint64_t guess_usec; /* the probe is dropped unless it succeeds in this time; 0: never */
};
/* Reads an image's inspection. `ready` comes from service_ready(), and borrows from *ret. */
void image_probe_read(const json_t *image, const struct service *service, struct ready *ready,
		      struct image_probe *ret);

/* --- exec-probe.c */
/* Encloses the output of the command in the reason of a failed probe. */
#define PROBE_OUTPUT_MARK "\x1f"
struct exec_probe;
/* EXEC_UNKNOWN: the engine has given no verdict. */
enum exec_verdict { EXEC_PASSED, EXEC_FAILED, EXEC_TIMED_OUT, EXEC_UNKNOWN };
struct exec_probe_options { /* all members are borrowed */
	const char *container;
	const struct service *service;
	const struct ready *ready;
	/* `why` explains EXEC_FAILED. `waited_usec` is the time that the engine's answers took. */
	void (*fn)(enum exec_verdict verdict, const char *why, uint64_t waited_usec,
		   void *userdata);
	void *userdata;
};
struct exec_probe *exec_probe_new(struct agentd *agentd, const struct exec_probe_options *options);
/* Makes one probe. Unless it is cancelled, `fn` is called once, possibly before this returns. */
void exec_probe_start(struct exec_probe *probe);
void exec_probe_cancel(struct exec_probe *probe);
void exec_probe_free(struct exec_probe *probe);

/* --- prober.c */
struct prober;
typedef void (*prober_fn)(enum event event, const char *reason, void *userdata);
/* Probes an instance until the prober is freed, and reports EVENT_PASSED, EVENT_MISSED or
 * EVENT_EXHAUSTED to `fn`. `service` and `address` are copied; `ready` is the last known state. */
struct prober *prober_new(struct agentd *agentd, const struct service *service,
			  const char *container, const char *address, bool ready, prober_fn fn,
			  void *userdata);
/* Replaces the uptime that the default probe of a new prober requires. */
void prober_use_uptime(struct prober *prober, uint64_t usec);
/* Applies `ready.image` to a new prober. `fact` must outlive the prober. */
void prober_use_image(struct prober *prober, const struct instance *fact);
/* Has a new prober also require `expected`, which may be NULL, and keep its last failure in *miss,
 * until the instance is ready. Both must outlive the prober. */
void prober_use_expected(struct prober *prober, struct port_checks *expected,
			 struct probe_miss **miss);
/* Notifies a new prober that the process has been ready, and has then failed its probes. */
void prober_use_unhealthy(struct prober *prober);
/* Applies `ready.restart_hung`. `fn` may free the prober. */
void prober_use_hung(struct prober *prober, void (*fn)(uint64_t silent_usec, void *userdata));
/* Suspends or resumes the probes. */
void prober_set_frozen(struct prober *prober, bool frozen);
/* How long the probes have been failing, without freezes and waits for the engine. */
uint64_t prober_failing_usec(const struct prober *prober);
/* Returns the command of the probe (borrowed), which may be the image's, or NULL. */
char *const *prober_command(const struct prober *prober);
bool prober_timed_out(const struct prober *prober); /* about the last probe */
void prober_reset_failing(struct prober *prober);
void prober_free(struct prober *prober);

/* --- control.c: instance control */
enum want { WANT_RUN, WANT_STOP, WANT_REMOVE };
/* Whether agentd has received the engine's events since the process was last known to run. */
enum events_seen { EVENTS_UNKNOWN, EVENTS_SEEN, EVENTS_MISSED };
/* What the last inspection has shown, unless the process may have started or ended since. */
enum process_seen { PROCESS_UNKNOWN, PROCESS_RUNS, PROCESS_ENDED };
enum job_step { JOB_IDLE, JOB_CLAIMED, JOB_STARTING, JOB_STARTED };
struct job_state {
	enum job_step step; /* of the run that a client follows */
	char *error;	    /* why the engine has not started that run, or NULL */
	int64_t exit_code;  /* from the last inspection */
};
struct retirement {
	struct timer *poll;  /* NULL: not begun */
	uint64_t until_usec; /* the end of its grace, boot-time clock */
	bool signalled;
};
struct known_sockets { /* see sockets.h */
	pid_t pid;
	enum instance_sockets kind;
	size_t tested_ports;
	uint64_t read_usec; /* by sockets_follow(), boot-time clock */
};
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
	bool ending;	       /* a stop or removal request is pending */
	bool in_grace;	       /* `request` is a stop that gives the process time to exit */
	bool ended;	       /* the engine last reported the process as not running */
	bool start_wanted;     /* a start is due but has not completed */
	bool halt_wanted;      /* the instance failed, but its process may still be running */
	struct saving *saving; /* of its output, before the container is removed */
	bool record_wanted;    /* creation waits until the name is recorded on disk */
	/* The event to raise after the last output is fetched; EVENT_COUNT: none. */
	enum event verdict;
	char *verdict_reason;		/* reason for `verdict` */
	const char *verdict_cause;	/* its cause; static */
	struct engine_request *request; /* the pending engine request; at most one */
	char **mounts;			/* the engine's names of the volumes that it mounts */
	bool outdated;			/* the head names another copy of one of its volumes */
	struct volume_check *volumes;
	struct ownership *ownership;
	struct image_scan *scan;
	bool compared; /* the VOLUMEs of the slot's previous instance have been scanned */
	bool recorded; /* its own VOLUMEs have been scanned before the first start */
	bool aborted;  /* its own deploy removes it */
	/* The first start waits for it; NULL: not begun, or not needed. */
	struct announcement *announcement;
	bool volumes_owned;	       /* the owner and mode of its volumes are set */
	struct engine_request *policy; /* pending update of the restart policy */
	bool engine_restarts;	       /* the container has a restart policy */
	bool policy_stuck;	       /* the engine has refused to clear the policy */
	struct timer *restart;	       /* delay before agentd restarts the container itself */
	/* Restart if the next inspection shows that the process has exited. */
	bool restart_due;
	bool verified; /* a head or its deploy has shown that no standby has replaced its copies */
	bool frozen;   /* one of its volumes is frozen */
	int64_t counted;      /* the engine's restart count while the process last ran */
	unsigned restarts;    /* consecutive restarts by agentd */
	bool inspect_again;   /* inspect when the pending request has completed */
	int unsaved;	      /* negative errno if the start request could not be saved */
	uint64_t inspections; /* number of inspections started */
	uint64_t inspected;   /* sequence number of the last answered inspection */
	/* agentd requested the start, so the start event is ignored. */
	bool own_start;
	bool oom;	     /* the OOM killer has killed one of its processes */
	bool killed;	     /* the process was killed by SIGKILL and not restarted since */
	uint64_t oom_usec;   /* the last OOM event since the start, boot-time clock; 0: none */
	bool exit_seen;	     /* `ended` of the fact describes the exit before the next start */
	struct timer *hold;  /* resets `returning` of the fact */
	struct timer *quiet; /* resets `recent_exits` of the fact, and `exit_nsec` */
	int64_t exit_nsec;   /* the engine's time of the last exit that was counted; 0: none */
	bool hangs;	     /* the next stop does not wait for the grace period */
	bool paused;	     /* another program has paused the container */
	struct prober *prober;
	unsigned refusals;    /* consecutive starts that the engine refused */
	uint64_t start_after; /* earliest time of the next start, boot-time clock */
	/* Beginning of the deadline for `ready.restart`, boot-time clock. */
	uint64_t first_start_usec;
	uint64_t uptime_usec; /* the `uptime` of its start request */
	enum events_seen events;
	enum process_seen process;
	struct writer writer;
	bool signalled;	 /* the engine has stopped the process, or sent it a signal */
	bool confirming; /* the instance finishes when `restart` expires, unless it was stopped */
	struct job_state job;
	struct excerpt *crash; /* as in struct agent_instance */
	struct engine_request *crash_request;
	struct probe_miss *miss;      /* as in struct agent_instance */
	struct port_checks *expected; /* this field and the next: as in its start request */
	bool may_fail;
	struct retirement retirement;
	pid_t pid;	      /* of its process at the last inspection; 0: unknown */
	struct timer *outage; /* polls that process while the engine is unreachable */
	struct known_sockets sockets;
};

/* Whether an answer of the engine or of ployz-volume is pending. */
static inline bool control_is_busy(const struct control *control)
{
	return control->request || control->ownership || control->scan || control->saving;
}
struct control *control_new(struct agentd *agentd, struct instance *fact);
void control_free(struct control *control);
/* The control of an instance, borrowed; NULL: there is none. */
struct control *control_get(const struct agentd *agentd, const char *instance);
/* Applies an event. Returns false if the control was freed, as do the other bool functions
 * below. */
bool control_event(struct control *control, enum event event, const char *reason);
bool control_explain(struct control *control, enum event event, struct instance_reason reason);
/* Fetches the container's last output, appends it to `reason`, and then applies the event. */
bool control_verdict(struct control *control, enum event event, struct instance_reason reason);
/* Requests an inspection and returns its sequence number. */
uint64_t control_inspect(struct control *control);
/* Sets the service and what it writes, unless they are known. The arguments are those of
 * conflicts_describe(), and `service` may be NULL. */
void control_describe(struct control *control, const struct service *service,
		      const struct volume_set *volumes);
/* Like control_describe(), with all that a start request adds to the service. */
void control_describe_order(struct control *control, const struct agent_start *order);
/* Takes ownership of the start request, without acting on it. */
void control_take_order(struct control *control, struct agent_start *order);
void control_order(struct control *control, const struct agent_start *order);
/* Applies a drain, stop, resume or remove command. If `subscriber` is NULL, the current subscriber
 * is kept. */
bool control_command(struct control *control, enum event event, int64_t grace_ms,
		     const char *subscriber);
/* Whether the instance is draining or stopped, and is not being removed. `control` may be NULL. */
bool control_is_out_of_service(const struct control *control);
/* Resumes the instance if it is out of service. `control` may be NULL. */
void control_resume(struct control *control);
/* Sends the next request that is due, unless one is pending. */
void control_next(struct control *control);
/* Resumes pending work after an outage of the engine, the network or agentd. */
void control_continue(struct control *control);
void control_forget_container(struct control *control);
void control_set_container(struct control *control, const char *id);

/* --- control-engine.c: engine requests for instance control */
void control_create(struct control *control);
void control_start(struct control *control);
/* Returns true if the instance must not start on its copies. It waits for a copy that may become
 * live, and fails on a replaced one. */
bool control_bar_start(struct control *control);
/* Only sends the request. */
void control_ask_start(struct control *control, engine_fn fn);
void control_halt(struct control *control);
bool control_end(struct control *control);
/* Kills the process if its stop has begun with a grace period. */
void control_end_grace(struct control *control);
/* Enables automatic restarts of an instance that has become ready. */
void control_allow_restarts(struct control *control);
/* Like excerpt_read(), but the summary is the reference to a quote. */
struct excerpt *control_excerpt(const struct control *control, const struct engine_answer *answer);
/* Requests the input of control_excerpt(); `ret` works as in engine_ask(). */
void control_last_output(struct control *control, engine_fn fn, struct engine_request **ret);
/* Whether the deploy that has created the instance still holds its lock. */
bool control_is_deploying(const struct control *control);

/* --- control-probe.c: the probes of an instance */
/* Returns the address (borrowed) at which agentd reaches the instance, or NULL. */
const char *control_probe_address(const struct control *control);
/* Replaces the instance's prober. */
void control_probe(struct control *control);
/* Applies the settings of a head that names the instance. */
void control_take_checks(struct control *control, const struct head_checks *checks);
/* Resumes an interrupted restart for `ready.restart_after`, unless a new process runs. */
void control_continue_restart(struct control *control, bool restarted);

/* --- control-exit.c: the exits of an instance's process */
#define STARTED_OUTSIDE "it was started outside Ployz"
/* Whether this exit may be an OOM kill that only an inspection can reveal. */
bool control_may_hide_oom(const struct control *control, int64_t exit_code);
/* Handles the engine's OOM event, which may arrive before or after the exit event. */
void control_oom(struct control *control);
/* Takes the engine's flag from the inspection of a container that has ended. */
void control_oom_flag(struct control *control, bool oom, int64_t exit_code);
/* Forgets what is known about the causes of an exit, because a new process has started. */
void control_forget_causes(struct control *control);
/* Notes that the process was started again, after this many exits. */
void control_restarted(struct control *control, int64_t exits);
/* Counts an exit, unless a program has stopped the process. `nsec` is the time of the engine's
 * event, or 0; an event that a new stream repeats is not counted again. */
void control_count_exit(struct control *control, int64_t nsec);
/* The function of the timer `quiet`. */
void control_on_quiet(void *userdata);
/* Has the gateways hold requests for an unready instance, unless it is in a crash loop. */
void control_expect_return(struct control *control);
void control_on_hold(void *userdata);
/* Handles the exit of the container's process. Returns false if the control was freed. */
bool control_died(struct control *control, int64_t exit_code);
/* Describes the exit; the caller owns the text. */
char *control_exit_text(const struct control *control, int64_t exit_code);
/* Whether this exit finishes the instance, as far as is known now. */
bool control_is_finishing(const struct control *control, int64_t exit_code);
/* Schedules the inspection that decides whether the instance has finished. */
void control_confirm_exit(struct control *control);
void control_set_finished(struct control *control, bool finished);

/* --- control-outage.c: an exit while the engine is unreachable */
void control_take_pid(struct control *control, const json_t *inspection);
/* The function of the timer `outage`. Makes the instance unready if its process has ended. */
void control_on_outage(void *userdata);

/* --- control-retire.c: a replaced instance that takes long to stop */
/* Marks the instance, so that its removal continues after a restart of agentd or the machine. */
void control_set_retiring(struct control *control);
/* Continues that removal. It may free the control. */
void control_continue_retiring(struct control *control);
/* Returns true if the request to stop the container has to wait; control_end() is then called
 * again. */
bool control_retire(struct control *control, uint64_t grace_usec);

/* --- control-volumes.c: the instances whose copies are not live */
/* Whether the container must not run on the copies that it mounts. */
bool control_is_barred(const struct control *control);
void control_clear_policy(struct control *control);
/* Clears the container's restart policy, so that agentd restarts it. */
void control_take_restarts(struct control *control);
/* A frozen instance is neither probed nor started. */
void control_set_frozen(struct control *control, bool frozen);
/* Applies an inspection of a barred instance: clears its restart policy, and requests the stop of
 * its process. An instance that should run starts when it is no longer barred. Returns false if the
 * control was freed. */
bool control_hold(struct control *control, const struct container_seen *seen);

/* --- control-job.c: the runs of a job, each of which starts the instance's own container */
/* Takes the place of the first start. */
void control_job_prepared(struct control *control);
/* Applies an inspection. A process is stopped if no client follows it, or if it is barred. */
void control_job_inspected(struct control *control, const struct container_seen *seen);
/* Whether a deploy has replaced the instance, and lets its run finish. */
bool control_job_is_replaced(const struct control *control);
/* Creates the lost container of a job again. Returns false if the instance is lost with it. */
bool control_job_recreate(struct control *control);
/* Adds the current or last run to a copy of the fact. Does nothing for other instances. */
void control_job_describe(const struct control *control, struct instance *instance);
/* Returns false if a client already follows a run of this job on this machine. */
bool control_job_claim(struct control *control);
/* Returns why the container must not start now (borrowed), or NULL. */
const char *control_job_obstacle(struct control *control);
/* Call it only if there is no obstacle. The engine's answer leads to JOB_STARTED. */
void control_job_start(struct control *control);
void control_job_stop(struct control *control);
/* Ends the claim, and has the process stopped if it still runs. */
void control_job_release(struct control *control);

/* --- writers.c: the one-writer rule */
struct writers {
	struct map commands; /* name of a pre_deploy or one-off container → struct writer */
	unsigned booting;    /* pending start requests of boot.c */
};
/* Whether both need the same host port or address, or the same volume that has one writer. */
bool writers_conflict(const struct control *a, const struct control *b);
/* Whether no other container can write to the instance's exclusive volumes. If one can, a new
 * instance fails unless that container is on its way out, and any other waits for `changed`. */
bool writers_admit(struct control *control);
/* Returns the name of a pre_deploy container that can write to an exclusive volume of `writer` and
 * is not of `deploy` (may be NULL), and sets *ret_volume; or returns NULL. Both are borrowed. */
const char *writers_command(const struct agentd *agentd, const struct writer *writer,
			    const char *deploy, const char **ret_volume);
/* Call it when the process may have started or ended. */
void writers_forget_process(struct control *control);
/* The arguments are those of conflicts_describe(); `fact` and `service` may be NULL. */
void writers_add_command(struct agentd *agentd, const struct instance *fact,
			 const struct service *service, const struct volume_set *volumes);
/* Adds a one-off container. It keeps other writers only from the volumes in `alone`. */
void writers_add_one_off(struct agentd *agentd, const char *name, const char *ns,
			 const struct service *service, char *const *alone);
void writers_remove_command(struct agentd *agentd, const char *name);
void writers_clear(struct writers *writers);
void writers_check(const struct agentd *agentd, struct problem_list *list);

/* --- inheritance.c: the data in the VOLUMEs of an instance's image */
/* Returns true if the creation has to wait; control_create() is then called again. */
bool inheritance_compare(struct control *control);
/* Adds the inherited directories to the body of /containers/create. Returns 0, or a negative errno
 * with `failure`. */
int inheritance_mount(struct control *control, json_t *body, struct failure *failure);
/* Returns true if the first start has to wait; control_next() is then called. */
bool inheritance_record(struct control *control);
/* Gives up the directories that the engine has created for this instance. */
void inheritance_discard(const struct control *control);

/* --- orders.c: start requests, kept on disk with their secrets sealed */
/* Returns 0 or a negative errno. */
[[nodiscard]] int order_save(const struct agentd *agentd, const struct agent_start *order);
/* Returns the saved request, owned by the caller, or NULL if it is missing or unreadable (which is
 * logged). */
struct agent_start *order_load(const struct agentd *agentd, const char *instance);
void order_remove(const struct agentd *agentd, const char *instance);
/* Returns the ids of the instances with a saved request; owned by the caller. */
char **orders_list(const struct agentd *agentd);

/* --- files.c: a service's small files */
char *files_directory(const struct agentd *agentd, const char *instance);
/* Writes the non-secret files; secrets.c writes the secret files. */
[[nodiscard]] int files_write(const struct agentd *agentd, const char *instance,
			      const struct service *service, struct failure *failure);
/* Returns the text of the machine's resolv.conf, which may be empty. The caller frees it. */
char *files_read_resolver(void);
/* Writes a container's resolv.conf and sets *ret_path, unless the engine's own file is suitable.
 * Returns 0, or a negative errno with `failure`. */
[[nodiscard]] int files_write_resolver(const struct container_context *context, const char *ns,
				       char **ret_path, struct failure *failure);
/* Writes a container's `hostname` and `hosts` if container_hides_hostname() holds. Returns 0, or a
 * negative errno with `failure`. */
[[nodiscard]] int files_write_hosts(const struct service *service,
				    const struct container_context *context,
				    struct failure *failure);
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

#endif
