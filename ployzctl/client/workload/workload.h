/* The census: what the committed manifests ask for, and what the machines run now. `status`,
 * `doctor`, `ps`, `ns ls` and `ns show` share it. */
#ifndef PLOYZ_PLOYZCTL_CENSUS_H
#define PLOYZ_PLOYZCTL_CENSUS_H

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
struct census {
	const struct snapshot *snapshot;
	const char *ns;			   /* NULL: all namespaces */
	bool leftovers;			   /* instances that no head names are wanted too */
	bool verifies_standbys;		   /* for census_add_standbys() */
	const struct timetable *timetable; /* set only by `status` */
	struct response *responses;
	size_t n_responses;
	struct map releases;	    /* namespace → its committed struct release, if it is kept */
	struct problem_list unread; /* the releases that could not be read */
	struct standby {
		char *machine;
		struct volume_copy *copy; /* without a capture: a copy with some mark */
	} *standbys;			  /* known only from census_add_standbys() */
	size_t n_standbys;
	char **reporters; /* the machines whose part of `standbys` is known */
	char **narrow; /* machines behind a path that drops large packets; set only by `status` */
	const struct offsite_state
		*offsite; /* this field and the next are those of struct salvage */
	bool offsite_unknown;
	struct offsite_state *owned_offsite; /* `offsite`, if census_take() has read it */

	struct ployzctl *ctl;
	uint64_t wait_usec;
	struct answers lists, manifests; /* the requests of census_begin() */
};

/* --- census.c */

/* Asks every member for its instances, and reads the committed manifests. The caller sets
 * `snapshot`, `ns`, `leftovers`, `ctl` and `wait_usec`. Returns 0 or -EINTR. */
int census_take(struct census *census);
/* Together like census_take(), but they ask no machine, and trust the facts of the machines `up`.
 */
void census_assume(struct census *census, char *const *up);
int census_read_manifests(struct census *census);
/* The two steps of census_take(); the first only sends requests. */
void census_begin(struct census *census);
int census_finish(struct census *census);
/* Adds the standbys in the status of a machine's agentd, which may be NULL. */
void census_add_standbys(struct census *census, const char *machine, const json_t *status);
/* Prints each shortfall on stderr, and with `leftovers` each machine that has not listed its
 * instances. Returns whether it has printed anything. */
bool census_report(const struct census *census);
void census_clear(struct census *census);

/* --- shortfall-standbys.c (pure) */

/* Returns the record (borrowed) with the name of the copy's volume, or NULL. */
const struct head_volume *shortfall_record(const struct census *census,
					   const struct volume_copy *copy);
/* Returns the newest standby of a volume on another machine, or NULL. */
const struct standby *shortfall_standby(const struct census *census, const char *ns,
					const struct head_volume *volume);
/* Returns the ids of the images that the standbys on `machine` need. The caller owns the list. */
char **shortfall_standby_images(const struct census *census, const char *machine);
void shortfall_standbys(const struct census *census, struct problem_list *problems);

/* --- shortfall-state.c (pure) */

#define STATE_UNKNOWN "unknown"

/* What is known about an instance now. */
struct slot_state {
	const char *label;	     /* an instance_state_label(), or STATE_UNKNOWN */
	const char *reason;	     /* why it is not ready, or NULL */
	const struct instance *last; /* its last report, which may be out of date, or NULL */
	bool ready, ended;	     /* an instance that has ended never runs again */
	bool unknown;		     /* its machine cannot be observed */
};
/* Whether the census includes this namespace. */
bool shortfall_covers(const struct census *census, const char *ns);
struct slot_state shortfall_state(const struct census *census, const char *machine,
				  const char *instance);
/* Returns the service in the committed manifest, or NULL if that is not available. */
const struct service *shortfall_spec(const struct census *census, const struct head *head,
				     const struct head_service *service);
/* Whether the instance, which may be NULL, has been ready, and its probe now takes too long. */
bool shortfall_is_slow(const struct instance *instance);
/* Returns the next step for a service that answers too slowly. The caller owns it. */
char *shortfall_scale_step(const struct census *census, const struct head *head,
			   const struct head_service *service);
/* Returns NULL for a machine that is not a member. */
const struct response *shortfall_response(const struct census *census, const char *machine);

/* --- shortfall.c (pure): compares the manifests with the answers */

struct tally {
	size_t ready, wanted;
};
/* Whether the role of the region keeps new instances off its machines. */
bool shortfall_region_is_closed(const struct snapshot *snapshot, const char *name);
/* Counts the instances of a service, and adds each shortfall to `problems` (may be NULL). */
struct tally shortfall_service(const struct census *census, const struct head *head,
			       const struct head_service *service, struct problem_list *problems);
/* The same for all services of a namespace, and for its lost volumes. */
struct tally shortfall_namespace(const struct census *census, const struct head *head,
				 struct problem_list *problems);
/* Adds the shortfalls of all namespaces of the census. */
void shortfall_problems(const struct census *census, struct problem_list *problems);
/* Whether an eligible machine has no slot of one of the namespace's global services. */
bool shortfall_lacks_global(const struct census *census, const struct head *head);
/* Whether `heal` replaces the replicas of such a service. */
bool shortfall_is_healable(const struct service *service);
/* What would bring back the services of a dead machine. */
struct remedies {
	char *data; /* the steps that continue on other copies, or NULL; the caller owns them */
	bool heal, drain;
};
struct remedies shortfall_remedies(const struct census *census, const char *machine);
/* Adds a note for each service whose replicas share one machine although another is eligible. */
void shortfall_crowding(const struct census *census, struct problem_list *notes);
/* Appends one object to the array `list` for each service of the namespace. */
void shortfall_json(const struct census *census, const struct head *head, json_t *list);
/* Adds that array as `readiness` to the encoded head `json`, and its shortfalls as `problems`. */
void shortfall_annotate(const struct census *census, const struct head *head, json_t *json);

/* --- shortfall-copies.c (pure) */

/* Returns the steps that continue on the volume's standby or newest copy, or NULL; the caller owns
 * them. *ret_complete, unless NULL, is set if every other machine has listed its copies. */
char *shortfall_offer(const struct census *census, const struct head *head,
		      const struct head_volume *volume, bool *ret_complete);
/* The same for a volume that the service mounts, and whose record has been removed. */
char *shortfall_offer_removed(const struct census *census, const struct head *head,
			      const struct head_service *service);
/* Whether a volume may be lost, so that the next steps depend on its copies. */
bool shortfall_needs_copies(const struct census *census);
/* Returns the steps that continue on other copies of the volumes of a machine that does not answer,
 * or NULL. The caller owns the result. */
char *shortfall_offers(const struct census *census, const char *machine);

#endif
