/* The workload: what the committed manifests ask for, and what the machines run now. `status`,
 * `doctor`, `ps`, `ns ls` and `ns show` share it.
 *
 * It may use core/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_WORKLOAD_H
#define PLOYZ_PLOYZCTL_WORKLOAD_H

#include "lib/model/namespace/published.h"
#include "lib/model/problem/problem.h"
#include "ployzctl/core/core.h"

enum contact {
	CONTACT_SILENT,	   /* agentd does not answer */
	CONTACT_CUT_OFF,   /* the machine cannot be asked, because the store is unreachable */
	CONTACT_NO_ENGINE, /* agentd answers, but its engine does not */
	CONTACT_FACTS,	   /* agentd refuses the request, but it and its engine run */
	CONTACT_LISTED,
};
/* What else is known about a machine whose agentd or engine does not answer. */
enum presence {
	PRESENCE_NONE,	  /* nothing: the machine may be dead */
	PRESENCE_SILENT,  /* no daemon answers, but a member reaches the machine, or may do so */
	PRESENCE_ANSWERS, /* some daemon answers */
};
/* The answer of one machine. */
struct response {
	char *machine;
	enum contact contact;
	struct agent_listed *listed;  /* set in CONTACT_LISTED */
	char *error;		      /* set otherwise */
	bool slow;		      /* the list has timed out */
	struct volume_listed *copies; /* asked for only if a copy may be lost; NULL: not known */
	enum presence presence;	      /* set only by `status` */
};
struct workload {
	const struct snapshot *snapshot;
	const char *ns;			   /* NULL: all namespaces */
	bool leftovers;			   /* instances that no head names are wanted too */
	bool verifies_standbys;		   /* for workload_add_standbys() */
	const struct timetable *timetable; /* set only by `status` */
	struct response *responses;
	size_t n_responses;
	struct map releases;	    /* namespace → its committed struct release, if it is kept */
	struct problem_list unread; /* the releases that could not be read */
	struct standby {
		char *machine;
		struct volume_copy *copy; /* without a capture: a copy with some mark */
	} *standbys;			  /* known only from workload_add_standbys() */
	size_t n_standbys;
	char **reporters; /* the machines whose part of `standbys` is known */
	char **narrow; /* machines behind a path that drops large packets; set only by `status` */
	const struct offsite_state
		*offsite; /* this field and the next are those of struct copy_search */
	bool offsite_unknown;
	struct offsite_state *owned_offsite; /* `offsite`, if workload_gather() has read it */

	struct ployzctl *ctl;
	uint64_t wait_usec;
	struct answers lists, manifests; /* the requests of workload_begin() */
};

/* --- workload.c */

/* Asks every member for its instances, and reads the committed manifests. The caller sets
 * `snapshot`, `ns`, `leftovers`, `ctl` and `wait_usec`. Returns 0 or -EINTR. */
int workload_gather(struct workload *workload);
/* Together like workload_gather(), but they ask no machine, and trust the facts of the machines
 * `up`.
 */
void workload_assume(struct workload *workload, char *const *up);
int workload_read_manifests(struct workload *workload);
/* The two steps of workload_gather(); the first only sends requests. */
void workload_begin(struct workload *workload);
int workload_finish(struct workload *workload);
/* Adds the standbys in the status of a machine's agentd, which may be NULL. */
void workload_add_standbys(struct workload *workload, const char *machine, const json_t *status);
/* Prints each readiness problem on stderr, and with `leftovers` each machine that has not listed
 * its instances. Returns whether it has printed anything. */
bool workload_report(const struct workload *workload);
void workload_clear(struct workload *workload);

/* --- readiness-standbys.c (pure) */

/* Returns the record (borrowed) with the name of the copy's volume, or NULL. */
const struct head_volume *readiness_record(const struct workload *workload,
					   const struct volume_copy *copy);
/* Returns the newest standby of a volume on another machine, or NULL. */
const struct standby *readiness_standby(const struct workload *workload, const char *ns,
					const struct head_volume *volume);
/* Returns the ids of the images that the standbys on `machine` need. The caller owns the list. */
char **readiness_standby_images(const struct workload *workload, const char *machine);
void readiness_standbys(const struct workload *workload, struct problem_list *problems);
/* Adds a note for each standby that stays because its volume has lost most of its data. */
void readiness_held_notes(const struct workload *workload, struct problem_list *notes);

/* --- workload-state.c (pure) */

#define STATE_UNKNOWN "unknown"

/* What is known about an instance now. */
struct slot_state {
	const char *label;	     /* an instance_state_label(), or STATE_UNKNOWN */
	const char *reason;	     /* why it is not ready, or NULL */
	const struct instance *last; /* its last report, which may be out of date, or NULL */
	bool ready, ended;	     /* an instance that has ended never runs again */
	bool unknown;		     /* its machine cannot be observed */
};
/* Whether the workload includes this namespace. */
bool workload_covers(const struct workload *workload, const char *ns);
struct slot_state workload_state(const struct workload *workload, const char *machine,
				 const char *instance);
/* Returns the service in the committed manifest, or NULL if that is not available. */
const struct service *workload_spec(const struct workload *workload, const struct head *head,
				    const struct head_service *service);
/* Returns the published ports of a namespace, or of all if `ns` is NULL, as far as their manifests
 * are available. The caller clears the list. */
struct published_ports workload_ports(const struct workload *workload, const char *ns);
/* Adds those ports to a JSON object as `ports`, unless there are none. */
void workload_ports_json(const struct workload *workload, const char *ns, json_t *json);
/* Whether the instance, which may be NULL, has been ready, and its probe now takes too long. */
bool workload_is_slow(const struct instance *instance);
/* Returns the next step for a service that answers too slowly. The caller owns it. */
char *workload_scale_step(const struct workload *workload, const struct head *head,
			  const struct head_service *service);
/* Returns NULL for a machine that is not a member. */
const struct response *workload_response(const struct workload *workload, const char *machine);

/* --- readiness.c (pure): compares the manifests with the answers */

struct tally {
	size_t ready, wanted;
};
/* Whether the role of the region keeps new instances off its machines. */
bool readiness_region_is_closed(const struct snapshot *snapshot, const char *name);
/* Counts the instances of a service, and adds each readiness problem to `problems` (may be NULL).
 */
struct tally readiness_service(const struct workload *workload, const struct head *head,
			       const struct head_service *service, struct problem_list *problems);
/* The same for all services of a namespace, and for its lost volumes. */
struct tally readiness_namespace(const struct workload *workload, const struct head *head,
				 struct problem_list *problems);
/* Adds the readiness problems of all namespaces of the workload. */
void readiness_problems(const struct workload *workload, struct problem_list *problems);
/* Whether an eligible machine has no slot of one of the namespace's global services. */
bool readiness_lacks_global(const struct workload *workload, const struct head *head);
/* Whether `heal` replaces the replicas of such a service. */
bool readiness_is_healable(const struct service *service);
/* What would bring back the services of a dead machine. */
struct remedies {
	char *data; /* the steps that continue on other copies, or NULL; the caller owns them */
	bool has_failover;  /* `data` names `ployzctl failover` */
	bool has_instances; /* another machine can take one of its instances without a volume */
};
struct remedies readiness_remedies(const struct workload *workload, const char *machine);
/* Adds a note for each service whose replicas share one machine although another is eligible. */
void readiness_crowding(const struct workload *workload, struct problem_list *notes);
/* Appends one object to the array `list` for each service of the namespace. */
void readiness_json(const struct workload *workload, const struct head *head, json_t *list);
/* Adds that array as `readiness` to the encoded head `json`, and its readiness problems as
 * `problems`. */
void readiness_annotate(const struct workload *workload, const struct head *head, json_t *json);

/* --- lost-volumes.c (pure) */

/* Returns the steps that continue on the volume's standby or newest copy, or NULL; the caller owns
 * them. *ret_complete, unless NULL, is set if every other machine has listed its copies. */
char *lost_volumes_offer(const struct workload *workload, const struct head *head,
			 const struct head_volume *volume, bool *ret_complete);
/* The same for a volume that the service mounts, and whose record has been removed. */
char *lost_volumes_offer_removed(const struct workload *workload, const struct head *head,
				 const struct head_service *service);
/* Whether a volume may be lost, so that the next steps depend on its copies. */
bool lost_volumes_need_copies(const struct workload *workload);
/* Returns the steps that continue on other copies of the volumes of a machine that does not answer,
 * or NULL. The caller owns the result. Their commands are appended to *offered. */
char *lost_volumes_offers(const struct workload *workload, const char *machine, char ***offered);

/* --- volume-loss.c (pure): what the cluster loses with a machine */
struct volume_loss {
	char **volumes; /* NS/VOLUME, with a remark if it is shared or uncommitted */
	size_t binding; /* number of these that are not shared, and bind services to the machine */
	size_t instances;
};
/* Adds what a namespace has on the machine with this id. */
void volume_loss_add(struct volume_loss *loss, const struct head *head, const char *machine);
/* Returns "volumes shop/data, shop/cache (shared)", or NULL if there is no volume. The caller owns
 * the result. */
char *volume_loss_text(const struct volume_loss *loss);
void volume_loss_clear(struct volume_loss *loss);

#endif
