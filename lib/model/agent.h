/* Agent: requests to agentd and its answers. */
#ifndef PLOYZ_MODEL_AGENT_H
#define PLOYZ_MODEL_AGENT_H

#include "lib/model/plan.h"
#include "lib/model/secret.h"

#define ENGINE_API "/v1.41" /* the version of Docker's API that agentd uses */
#define ENGINE_DEFAULT "unix:///var/run/docker.sock"

/* Every command begins with these five fields (COMMAND_FIELDS). agentd accepts a command only if
 * the namespace's head, read at `opened` or later, shows this generation, epoch and deploy: those
 * of the open deploy or, once that is closed, of the entry's writer. Otherwise it answers FENCED.
 */
struct agent_command {
	char *ns;
	int64_t epoch;
	char *deploy;
	int64_t generation; /* of the store */
	int64_t opened;	    /* sequence of the opening entry in PLOYZ_INTENT */
};
struct agent_lock { /* agentd.lock: also renews; a higher epoch supersedes */
	struct agent_command command;
	char *holder; /* machine of the leased that holds the lease */
	struct reservation reserve;
};
struct agent_locked {		    /* answer of lock */
	struct instance *instances; /* the namespace's instances on this machine, as they are now */
	size_t n_instances;
};
struct agent_unlock {
	struct agent_command command;
};
struct agent_prepare { /* agentd.prepare: fetches the image; a repeated request returns the progress
			*/
	struct agent_command command;
	char *image;
	int pull;
	char *digest;	 /* required image id; NULL: any */
	char *reference; /* the same in a registry, as NAME@DIGEST, or NULL */
	char *from;	 /* a machine that has this image, or NULL */
};
enum prepared_state { PREPARED_PULLING, PREPARED_READY, PREPARED_FAILED };
extern const char *const prepared_state_names[];
struct agent_prepared {
	int state; /* enum prepared_state */
	char *digest;
	char *reference; /* NAME@DIGEST in a registry, or NULL */
	char *reason;
	int64_t done_bytes;
	int64_t total_bytes;
};
/* agentd.image.copy: copies an image from another machine, unless it is there; a repeated request
 * returns the progress, as an agent_prepared. */
struct image_copy {
	char *image;  /* name to give the image */
	char *digest; /* the image's id */
	char *from;   /* machine that has it */
};
/* agentd.image.offer: exports an image for another machine, which repeats the request until the
 * export is ready, and again after each connection that broke. */
struct image_offer {
	char *digest; /* the image's id */
};
struct image_blob { /* one content: the image's configuration, or the archive of a layer */
	char *digest;
	int64_t size; /* bytes */
};
enum offered_state { OFFERED_EXPORTING, OFFERED_READY, OFFERED_FAILED };
struct image_offered {
	int state;		  /* enum offered_state */
	char *reason;		  /* of failed */
	char *address;		  /* address:port to connect to */
	char *token;		  /* for one connection, within 30 s */
	struct image_blob *blobs; /* the configuration, then the layers from the lowest one */
	size_t n_blobs;
};
struct agent_start { /* agentd.start: a repeated request returns the instance and makes no second
			container */
	struct agent_command command;
	char *instance;
	int64_t slot;
	struct service *service;
	struct volume *volumes; /* the volumes that the service mounts */
	size_t n_volumes;
	char **new_volumes; /* the volumes among them that the plan creates; the others must exist
			     */
	struct sealed *secrets; /* those that the service names, each with the value key for this
				   machine */
	size_t n_secrets;
	char *digest;
};
struct agent_instance {		   /* answer of start, drain, stop, resume, remove */
	struct instance *instance; /* NULL: there is no such container (any more) */
	int64_t sequence; /* of the entry in PLOYZ_FACTS that holds this state; 0: not published yet
			   */
};
struct agent_ref { /* drain, stop, resume, remove */
	struct agent_command command;
	char *instance;
	int64_t grace_ms; /* stop: TERM, then KILL after this; -1: the service's own */
};
struct agent_run { /* agentd.run: runs a pre_deploy command in its own container; a repeated request
		      returns its state */
	struct agent_command command;
	struct service *service; /* the service whose pre_deploy runs */
	struct volume *volumes;
	size_t n_volumes;
	char **new_volumes;
	struct sealed *secrets;
	size_t n_secrets;
	char *digest;
};
enum ran_state { RAN_RUNNING, RAN_DONE, RAN_FAILED };
extern const char *const ran_state_names[];
struct agent_ran {
	int state; /* enum ran_state */
	int64_t exit_code;
	char *reason;
};
/* agentd.list: changes nothing. (agentd.fence has an agent_command alone: agentd stores its epoch
 * before it answers.) */
struct agent_list {
	struct agent_command command; /* only `ns` is sent; NULL: all namespaces */
	char **images;		      /* images whose digests the answer should contain */
};
/* agentd.probe: the last query before the commit. Each instance is inspected now. */
struct agent_probe {
	struct agent_command command;
	char **instances;
};
struct agent_probed {
	struct agent_instance *instances; /* in the order of the request; `instance` NULL: none */
	size_t n_instances;
};
struct agent_listed {
	int64_t epoch; /* highest epoch that agentd has stored for the namespace; if it is above the
			  command's, the command fenced nothing */
	bool engine;
	char *engine_version;
	char *engine_error;
	char *arch;
	uint64_t disk;
	uint64_t disk_free;
	struct instance *instances; /* as inspected, including candidates and stopped ones */
	size_t n_instances;
	struct reservation *reservations;
	size_t n_reservations;
	struct host_port *host_ports; /* host ports that containers of this engine publish */
	size_t n_host_ports;
	struct image_seen *images;
	size_t n_images;
};
struct agent_logs {   /* agentd.logs: lines are published as PROGRESS_LINE on progress.<stream> */
	char *stream; /* id chosen by the client, which subscribes to it; a repeated request extends
			 the stream by 30 s */
	char *ns;
	char *service;	/* NULL: all of the namespace */
	char *instance; /* NULL: all of the service */
	char *deploy;	/* the output that was kept of this failed deploy; NULL: of containers */
	bool follow;
	int64_t tail;	  /* lines of each; -1: all */
	int64_t since_ms; /* ago; -1: from the beginning */
	bool stop;	  /* ends the stream */
};
struct agent_streaming {
	int64_t instances; /* number of instances that the stream shows */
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
