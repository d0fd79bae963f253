/* Finds a Compose project in the engine, stops it for a deploy, and starts it again if that deploy
 * fails. */
#ifndef PLOYZ_AGENTD_TAKEOVER_H
#define PLOYZ_AGENTD_TAKEOVER_H

#include "agentd/deploy/deploy.h"
#include "lib/model/namespace/takeover.h"

struct strays {
	struct map projects; /* ns → struct taken_project */
	struct engine_request *request;
	uint64_t next_usec; /* of the next list of containers; boot-time clock */
};
struct takeovers {
	struct strays strays;
	struct map stopped; /* ns → struct stopped_project */
	LIST_HEAD(, project_search) searches;
};

/* --- labels.c (pure decision) */

enum project_role {
	PROJECT_UNRELATED,
	PROJECT_MEMBER,	  /* the takeover stops it */
	PROJECT_OBSTACLE, /* it prevents the takeover */
};
/* Judges an item of the engine's list of containers. */
enum project_role labels_role(const json_t *listed, const char *ns);
/* Adds a volume of the engine to `found` if it belongs to the project. `devices` gets it if it
 * binds a directory. */
void labels_add_volume(struct takeover *found, struct pairs *devices, const json_t *volume,
		       const char *ns);
/* Adds a container, from its inspection and from its item in the list. */
void labels_add_container(struct takeover *found, const struct pairs *devices, const json_t *json,
			  const json_t *item);
/* Returns the JOB_VIEW for a container's inspection, which the caller frees, or NULL if it has no
 * process or no mounts. */
struct volume_job *labels_view(const struct pairs *devices, const json_t *json);

/* --- findings.c (pure decision) */

/* Takes the inspections of the original and of its image, which is NULL if the engine lacks it. */
void findings_compare(struct takeover_findings *findings, const struct successor *successor,
		      const json_t *container, const json_t *image);
/* Adds those in the engine's list of containers that share a network with the project, or publish
 * a port. */
void findings_add_neighbours(struct takeover_findings *findings, const json_t *all, const char *ns);
/* Returns the paths at which an inspected container may have the configuration of a web server. The
 * caller owns the list. */
char **findings_configurations(const json_t *container);
/* Takes the engine's answer to a request for the archive of such a path. */
void findings_read_configuration(struct original_findings *found, const char *path,
				 const struct engine_answer *answer);

/* --- originals.c (pure decision) */

enum original_step { ORIGINAL_INSPECTION, ORIGINAL_POLICY, ORIGINAL_PROCESS, ORIGINAL_END };
struct original_progress {
	enum original_step step; /* the next one */
	bool is_waiting;	 /* for the engine's answer */
};
/* A pass over the containers of a project. The first one stops them. */
struct originals {
	const struct takeover *project;
	struct original_progress *progress; /* one for each container */
	json_t *policies; /* container id → its RestartPolicy before the takeover */
	bool is_saved;	  /* the policies are on the disk; nothing is changed before that */
	bool checks;	  /* they are stopped once more, which must change nothing */
	bool returns;	  /* the containers are being started again */
	bool has_failed;  /* in the current pass */
	char *error;	  /* of the last request that has failed, or NULL */
};
struct original_request {
	size_t index;		     /* of the container */
	const char *method, *action; /* the action is the last part of the engine's path */
	json_t *body;		     /* owned by the caller; may be NULL */
};
/* Borrows the project. `policies` are those that were saved, or NULL if they must be read. */
void originals_init(struct originals *originals, const struct takeover *project,
		    const json_t *policies);
/* Returns the policies that an older agentd has changed, and has not saved. The caller owns them.
 */
json_t *originals_older_policies(const struct takeover *project);
/* Whether the caller must save the policies now, and then set `is_saved` or call originals_fail().
 */
bool originals_need_saving(const struct originals *originals);
/* Takes ownership of `error`. */
void originals_fail(struct originals *originals, char *error);
void originals_clear(struct originals *originals);
/* Takes a request that the caller must send now. Returns false if none is due. */
bool originals_next(struct originals *originals, struct original_request *ret);
void originals_take_answer(struct originals *originals, size_t index,
			   const struct engine_answer *answer);
bool originals_are_busy(const struct originals *originals);
/* Begins the check before the commit, unless it has begun. */
void originals_check(struct originals *originals);
/* Prevents further stops. Returns whether every request is answered, so that the return may begin.
 */
bool originals_end_stop(struct originals *originals);
void originals_return(struct originals *originals);
bool originals_have_returned(const struct originals *originals);
/* Returns the answer to an order to stop the containers, or with `returns` to start them. */
enum step_state originals_state(const struct originals *originals, bool returns);
/* Whether an order may be executed while the takeover by deploy `stopper` is not settled. */
bool originals_accept(const struct originals *originals, const char *stopper,
		      const struct takeover_order *order);
/* Whether the head shows that its services have come from a takeover. */
bool originals_were_replaced(const struct head *head);

/* --- project.c */

/* Serves agentd.project; `userdata` is the struct agentd. */
void project_serve(struct bus_call *call, void *request, void *userdata);
void project_cancel_all(struct takeovers *takeovers);

/* --- strays.c */

/* Takes each new head of a namespace; `head` is NULL if it has been deleted. */
void strays_take_head(struct agentd *agentd, const char *ns, const struct head *head);
void strays_poll(struct agentd *agentd);
void strays_check(const struct agentd *agentd, struct problem_list *list);
void strays_clear(struct strays *strays);

/* --- takeover.c */

/* Sets agentd->takeovers from the state directory. */
void takeover_load(struct agentd *agentd);
void takeover_free_all(struct takeovers *takeovers);
/* Serves agentd.takeover; `userdata` is the struct agentd. */
void takeover_serve(struct bus_call *call, void *request, void *userdata);
/* Returns the command (borrowed) that has stopped the namespace's project, or NULL once the outcome
 * of its deploy has been carried out. */
const struct agent_command *takeover_pending(const struct agentd *agentd, const char *ns);
void takeover_settle(struct agentd *agentd, const char *ns, enum settlement settlement);
void takeover_check(const struct agentd *agentd, struct problem_list *list);

#endif
