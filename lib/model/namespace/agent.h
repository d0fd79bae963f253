/* Requests to agentd, and its answers. */
#ifndef PLOYZ_MODEL_AGENT_H
#define PLOYZ_MODEL_AGENT_H

#include "lib/model/cluster/secret.h"
#include "lib/model/cluster/usage.h"
#include "lib/model/namespace/plan.h"

#define ENGINE_DEFAULT "unix:///var/run/docker.sock"

/* Every command begins with these five fields (COMMAND_FIELDS). agentd reads the namespace's head
 * at sequence `opened` or later. It accepts the command only if generation, epoch and deploy match
 * the head's open deploy or, if no deploy is open, the head's writer. Otherwise it answers
 * FENCED. */
struct agent_command {
	char *ns;
	int64_t epoch;
	char *deploy;
	int64_t generation; /* generation of the store */
	int64_t opened;	    /* sequence of the PLOYZ_INTENT entry that opened the deploy */
};
/* The schema rows for struct agent_command, which is the first member of every command. */
#define COMMAND_FIELDS(type)                                                                    \
	FIELD_KEY(type, command.ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),          \
		FIELD_KEY(type, command.epoch, "epoch", CODEC_INT, .flags = CODEC_REQUIRED,     \
			  .max = EPOCH_MAX),                                                    \
		FIELD_KEY(type, command.deploy, "deploy", CODEC_NAME, .flags = CODEC_REQUIRED), \
		FIELD_KEY(type, command.generation, "generation", CODEC_INT,                    \
			  .flags = CODEC_REQUIRED, .max = EPOCH_MAX,                            \
			  .note = "generation of the store"),                                   \
		FIELD_KEY(type, command.opened, "opened", CODEC_INT, .flags = CODEC_REQUIRED,   \
			  .note = "sequence of the entry that opened the deploy")
struct agent_lock { /* agentd.lock: takes or renews the lock; a higher epoch wins */
	struct agent_command command;
	char *holder; /* machine whose leased daemon holds the lease */
	struct reservation reserve;
	bool admits_jobs; /* the deploy replaces no instance from now on */
};
struct agent_locked {		    /* answer to agentd.lock */
	struct instance *instances; /* current instances of the namespace on this machine */
	size_t n_instances;
};
struct agent_unlock {
	struct agent_command command;
};
/* How much of a disk a piece of work may take; see lib/model/rules/room.h. */
enum room_claim {
	CLAIM_ORDINARY, /* pulls, uploads, moves, takeovers, snapshots and backups */
	CLAIM_SPARE,	/* standbys, branches and spare images */
	CLAIM_RECOVERY, /* recoveries, heals and rollbacks */
};
extern const char *const room_claim_names[];

/* agentd.prepare: fetches the image; a repeated request returns the progress. */
struct agent_prepare {
	struct agent_command command;
	char *image;
	int pull;
	char *digest;		   /* required image id; NULL: any */
	char *reference;	   /* the image's NAME@DIGEST in a registry, or NULL */
	char *from;		   /* a machine that has this image, or NULL */
	struct sealed *login;	   /* credentials for the registry, or NULL */
	char *login_ns;		   /* namespace of `login`: the command's namespace, or `system` */
	struct image_seen *source; /* the required image as `from` has it, or NULL */
	char *name;		   /* the service's image, if `digest` is set; otherwise NULL */
	char *committed;	   /* the id to answer with if the name still means that image */
	int claim;		   /* enum room_claim */
};
enum prepared_state { PREPARED_PULLING, PREPARED_READY, PREPARED_FAILED };
extern const char *const prepared_state_names[];
struct agent_prepared {
	int state; /* enum prepared_state */
	char *digest;
	char *reference; /* NAME@DIGEST in a registry, or NULL */
	char *reason;
	char *hint; /* the next step, with which the reason may also end, or NULL */
	int64_t done_bytes;
	int64_t total_bytes;
	struct image_seen *seen; /* the image as this machine has it, once it is ready */
	char *warning;		 /* about the room that the image has left, or NULL */
};
/* agentd.image.copy: copies an image from another machine unless the image is already present. A
 * repeated request returns the progress as a struct agent_prepared. */
struct image_copy {
	char *image;		   /* name to give the image */
	char *digest;		   /* image id */
	char *from;		   /* machine that has the image */
	struct image_seen *source; /* the image as that machine has it, or NULL */
	char *ns;		   /* the namespace that knows the image by `digest`; NULL: all */
	char *name;		   /* as in struct agent_prepare */
};
/* agentd.image.offer: exports an image for another machine. That machine repeats the request until
 * the export is ready, and after each broken connection. */
struct image_offer {
	char *digest; /* image id */
	int claim;    /* enum room_claim */
	char *built;  /* its name if it was built there for a deploy, so that it can become old */
};
struct image_blob { /* the configuration of an image, or the archive of one layer */
	char *digest;
	int64_t size; /* bytes */
	char *layer;  /* digest of the uncompressed archive, if that is another */
};
enum offered_state { OFFERED_EXPORTING, OFFERED_READY, OFFERED_FAILED };
struct image_offered {
	int state;		  /* enum offered_state */
	char *reason;		  /* set if the export failed */
	char *address;		  /* address:port to connect to */
	char *token;		  /* valid for one connection within 30 s */
	struct image_blob *blobs; /* image configuration, then the layers, lowest first */
	size_t n_blobs;
};
/* A test of one TCP port of an instance. */
struct port_check {
	char *instance; /* only in agentd.probe */
	int64_t port;
	char *host;	/* `GET /` is sent with this Host; NULL: only a connection is opened */
	bool open;	/* result: the port has accepted the connection */
	int64_t status; /* result: of the response; 0: none */
};
struct port_checks {
	struct port_check *items;
	size_t count;
};
DEFINE_MODEL(port_check);
DEFINE_MODEL(port_checks);
/* agentd.start: a repeated request returns the instance and does not create a second container. */
struct agent_start {
	struct agent_command command;
	char *instance;
	int64_t slot;
	struct service *service;
	struct volume *volumes; /* the volumes that the service mounts */
	size_t n_volumes;
	/* The subset of `volumes` that the plan creates; the others must exist. */
	char **new_volumes;
	/* Volume → the generation to mount. For the other volumes, the head names it. */
	struct pairs generations;
	/* The secrets that the service uses. The key that encrypts each value is sealed to this
	 * machine's public key. */
	struct sealed *secrets;
	size_t n_secrets;
	char *digest;
	char **unmounted; /* the VOLUMEs of the image that the service does not mount */
	char **new_paths; /* as in struct plan_slot */
	uint64_t uptime;  /* µs that replace READY_RUNNING_USEC for the first start; 0: none */
	char *address_of; /* the stopped instance of the slot whose address it gets, or NULL */
	char *hostname;	  /* applies unless the service has one; may be NULL */
	struct port_checks *expected; /* it is not ready before it passes these; may be NULL */
	bool may_fail;		      /* any exit code finishes it */
	bool finished;		      /* as in struct plan_slot */
	char **filled;	       /* those of `new_volumes` that have got the files of the images */
	bool report_listening; /* the answers get `listens` */
	bool internal;	       /* as in struct lineage */
	bool copy;	       /* its namespace has a lineage */
};
/* The end of a container's output. It is never stored. */
struct excerpt {
	char **lines;
	char *summary; /* one line for a message */
};
DEFINE_MODEL(excerpt);
/* Why the last probe of a new instance has failed. It is never stored. */
struct probe_miss {
	char *text;	/* may have the output of a command */
	bool expected;	/* the test is one of `expected` in struct agent_start */
	int64_t status; /* as in its struct port_check */
};
DEFINE_MODEL(probe_miss);
struct agent_instance {		   /* answer to start, drain, stop, resume and remove */
	struct instance *instance; /* NULL if the container does not exist */
	/* Sequence of the entry in PLOYZ_FACTS that records this state; 0 if the state has not been
	 * published yet. */
	int64_t sequence;
	bool finishing;		  /* agentd removes the instance when its run has ended */
	struct excerpt *crash;	  /* from the last exit during its own deploy, or NULL */
	struct probe_miss *miss;  /* NULL once it has been ready */
	int64_t engine_silent_ms; /* how long the engine has left a ping unanswered */
	bool listens;		  /* it is starting, and already listens on a port */
};
struct agent_ref { /* request for drain, stop, resume and remove */
	struct agent_command command;
	char *instance;
	/* For stop: time between SIGTERM and SIGKILL; -1: the service's stop_grace. */
	int64_t grace_ms;
	bool after_run; /* for remove: a job finishes its run first */
	bool retire;	/* for remove: agentd completes the removal without the deploy */
};
/* agentd.run: runs a pre_deploy command in its own container; a repeated request returns the
 * command's state. */
struct agent_run {
	struct agent_command command;
	struct service *service; /* the service whose pre_deploy runs */
	struct volume *volumes;
	size_t n_volumes;
	char **new_volumes;
	struct pairs generations;
	struct sealed *secrets;
	size_t n_secrets;
	char *digest;
	char **new_paths;
	char **filled;	  /* as in struct agent_start */
	bool create_only; /* the container only fills its new volumes, and is not started */
	bool internal;	  /* as in struct lineage */
	bool copy;	  /* as in struct agent_start */
};
enum ran_state { RAN_RUNNING, RAN_DONE, RAN_FAILED };
extern const char *const ran_state_names[];
struct agent_ran {
	int state; /* enum ran_state */
	int64_t exit_code;
	char *reason;
	char *hint;	 /* the next step, with which the reason may also end, or NULL */
	bool oom_killed; /* as in struct instance */
};
/* agentd.list is read-only. agentd.fence takes only a struct agent_command; agentd stores the
 * command's epoch before answering. */
struct agent_list {
	struct agent_command command; /* only `ns` is sent; NULL: all namespaces */
	char **images;		      /* images whose digests the answer should contain */
	char *focus;	 /* the only namespace whose instances are listed in full; NULL: all */
	char *images_of; /* the namespace whose ids `images` has; NULL: `focus` */
	char **image_namespaces; /* in place of `images_of`: one for each of `images` */
	char **sockets_of;	 /* the services of `images_of` whose instances get `sockets` */
};
/* agentd.probe: the final check before the commit. agentd inspects each instance again. */
struct agent_probe {
	struct agent_command command;
	char **instances;
	struct port_checks *ports; /* tests to make, or NULL */
};
struct agent_probed {
	struct agent_instance
		*instances; /* in request order; a missing one has a NULL `instance` */
	size_t n_instances;
	struct port_checks *ports; /* those of the request, with their results */
};
struct agent_listed {
	/* Highest epoch that agentd has stored for the namespace; if it exceeds the epoch of the
	 * command, the command had no effect. */
	int64_t epoch;
	bool engine;
	char *engine_version;
	char *engine_error;
	/* agentd has not reached the store since its start. `engine` is false, and `instances` has
	 * only the engine's view: `starting` for a container that runs. */
	bool unadopted;
	bool slow; /* `engine` is false only because of a time-out */
	char *arch;
	uint64_t disk;
	uint64_t disk_free;
	uint64_t image_disk, image_disk_free; /* 0 unless the images are on another disk */
	bool btrfs;			      /* it has a pool for volumes with that driver */
	struct instance *instances;	      /* includes candidates and stopped instances */
	size_t n_instances;
	struct reservation *reservations;
	size_t n_reservations;
	struct host_port *host_ports; /* host ports published by this engine's containers */
	size_t n_host_ports;
	struct image_seen *images;
	size_t n_images;
	struct obstacle *obstacles;
	size_t n_obstacles;
	char **unenforced;	 /* keys of `resources` that the kernel cannot enforce */
	char **devices;		 /* the CDI devices that the engine can give to a container */
	char **others;		 /* ids of the instances outside `focus` that hold capacity */
	int64_t other_addresses; /* addresses that the instances outside `focus` hold */
	/* Only for fence: the standbys, the snapshots of deploys, and the marked copies. */
	struct volume_copy *copies;
	size_t n_copies;
};
/* Moves the instances of other namespaces than `focus` into `others` and `other_addresses`. */
void agent_listed_focus(struct agent_listed *listed, const char *focus);
/* Which removed containers a stream includes. */
enum log_history {
	LOG_HISTORY_NONE,
	LOG_HISTORY_REPLACED,
	LOG_HISTORY_ALL, /* also the candidates of failed deploys, and pre_deploy commands */
};
struct head;
struct agent_logs { /* agentd.logs: lines are published as PROGRESS_LINE on progress.<stream> */
	/* Id of the stream. The client chooses the id and subscribes to the stream; a repeated
	 * request keeps the stream open for another 30 s. */
	char *stream;
	char *ns;
	char *service;	/* NULL: all services of the namespace */
	char *instance; /* NULL: all instances of the service */
	/* The failed deploy whose saved output is requested; NULL requests the output of the
	 * current containers. */
	char *deploy;
	char **replaced; /* removed instances whose saved output is requested instead */
	bool follow;
	int64_t tail;	  /* number of lines per instance; -1: all */
	int64_t since_ms; /* maximum age of the lines; -1: no limit */
	bool stop;	  /* ends the stream */
	/* 1, 2, …: the lines come in the answers instead, one page for each request. The last page
	 * may be requested again. */
	int64_t page;
	int history;	     /* enum log_history */
	char *since, *until; /* RFC 3339, or NULL; `since` replaces `since_ms` */
	char **grep;	     /* a line must contain one of these texts; NULL: any line */
	int64_t removal;     /* agent_logs_removal() of the head that the client has read */
};
/* Returns the last revision that has removed the namespace, as far as the head shows it, or 0. */
int64_t agent_logs_removal(const struct head *head);
/* Whether the line passes a request's `grep`. */
bool agent_logs_match(char *const *grep, const char *line, size_t size);
/* Like time_format(), with microseconds. Such texts sort by time. */
char *agent_logs_time(uint64_t realtime_usec);
struct log_count {
	char *service;
	int64_t slot;
	int64_t lines;
};
struct agent_streaming {
	int64_t instances; /* number of instances included in the stream */
	int64_t page;	   /* as in the request; 0: the lines are published */
	struct progress *lines;
	size_t n_lines;
	bool caught_up; /* all lines from before the first request have been sent */
	char *opened;	/* the machine's time at the first request */
	/* With `tail`, once and no later than the first line: how many lines will be sent. */
	struct log_count *counts;
	size_t n_counts;
	char **gaps;   /* each describes requested output that the machine no longer has */
	char **errors; /* each describes output that cannot be read now */
};
struct empty {
	char nothing;
};
DEFINE_MODEL(agent_lock);
DEFINE_MODEL(agent_locked);
DEFINE_MODEL(agent_unlock);
DEFINE_MODEL(agent_prepare);
DEFINE_MODEL(agent_prepared);
DEFINE_MODEL(image_copy);
DEFINE_MODEL(image_offer);
DEFINE_MODEL(image_offered);
DEFINE_MODEL(agent_start);
DEFINE_MODEL(agent_instance);
DEFINE_MODEL(agent_ref);
DEFINE_MODEL(agent_run);
DEFINE_MODEL(agent_ran);
DEFINE_MODEL(agent_list);
DEFINE_MODEL(agent_probe);
DEFINE_MODEL(agent_probed);
DEFINE_MODEL(agent_command);
DEFINE_MODEL(agent_listed);
DEFINE_MODEL(agent_logs);
DEFINE_MODEL(agent_streaming);
DEFINE_MODEL(empty);

#endif
