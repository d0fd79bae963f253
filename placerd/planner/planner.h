/* The planner (pure): plans from a manifest, the committed state and probes. It may use lib/. */
#ifndef PLOYZ_PLACERD_PLANNER_H
#define PLOYZ_PLACERD_PLANNER_H

#include "lib/model/cluster/usage.h"
#include "lib/model/rules/liveness.h"
#include "lib/ployz.h"
#include "placerd/planner/image.h"

#define HOSTS_MAX 200	   /* the largest cluster that is measured */
#define HOST_ADDRESSES 253 /* for containers, in the /24 of a machine */

/* The planner's input for one machine; all fields are borrowed. */
struct machine_view {
	const struct member *member;
	const char *record_error;	    /* why the member record cannot be decoded, or NULL */
	const struct probe *probe;	    /* NULL if the machine did not answer */
	const char *probe_error;	    /* why the machine did not answer */
	const struct volume_listed *copies; /* as in struct member_entry */
	const struct liveness *liveness;    /* likewise; never NULL without `probe` */
	const struct machine_usage *usage;  /* likewise; may be NULL */
	bool is_assumed_lost;		    /* by a recovery's plan, even if it has answered */
};
/* The planner's input for another namespace; all fields are borrowed. */
struct namespace_view {
	const struct head *head;
	const struct manifest *manifest; /* committed; NULL if not in the store */
};
/* The input of the planner; all fields are borrowed. */
struct plan_input {
	const struct manifest *manifest;
	const struct pairs *digests;	/* service → required image id; may be NULL */
	const struct pairs *references; /* service → its NAME@DIGEST; may be NULL */
	const struct head *head;	/* the namespace's head, or NULL */
	uint64_t entry;			/* sequence of the entry that holds `head`, or 0 */
	uint64_t sequence;		/* sequence of the last commit, or 0 */
	const struct manifest *before;	/* committed manifest; NULL if not in the store */
	bool has_split_hash;		/* the head's hash omits derived keys that `before` has */
	const struct policy *policy;	/* the namespace's policy; NULL for the defaults */
	const struct namespace_view *others;
	size_t n_others;
	const struct machine_view *machines; /* members that take part in deploys */
	size_t n_machines;
	const struct region *const *regions;
	size_t n_regions;
	const struct route_known *routes; /* claims and heads of all namespaces, or NULL */
	const char *deploy; /* requesting deploy, whose reservations are ignored; or NULL */
	const char *self;   /* the planning machine, or NULL */
	const struct relocation *relocation; /* NULL for a deploy or rollback */
	const struct lineage *lineage;	     /* of a new copy, or NULL */
	const struct fill *fills;
	size_t n_fills;
	const struct offsite_state *offsite; /* this field and the next: see struct copy_search */
	bool offsite_unknown, for_good;	     /* the second as in struct plan_request */
	bool is_protected;		     /* as in spare_is_needed() */
	const struct assumptions *assumed;   /* may be NULL; the caller applies its policy */
	char *const *pull; /* the last three fields are those of struct plan_request */
	const struct failover_terms *failover;
	const struct takeover *takeover;
};

/* A machine and its remaining capacity while the plan is being made. */
struct host {
	const struct machine_view *view;
	const struct region *region; /* NULL (unrestricted) if the region has no record */
	int64_t memory_left;	     /* bytes; negative if the machine is overcommitted */
	int64_t copy_bytes;	     /* of memory, which the new copy needs on it */
	double cpus_left;
	int64_t addresses_left;	    /* on the containers' network */
	size_t instances;	    /* instances that run or will run on it */
	size_t zone;		    /* index of the first host of the same zone */
	size_t on_machine, in_zone; /* slots of the current service; the zone's are on `zone` */
	/* Host ports claimed by planned slots and, until the commit, by removed slots. Each entry
	 * owns its `owner` but borrows its `address`. */
	struct host_port *claims;
	size_t n_claims;
	size_t **marks; /* for the name and the id of each image: its value in `image_marks` */
};
/* A port on which every gateway listens for a tcp route; `ns` is borrowed. */
struct listen {
	int64_t port;
	const char *ns;
};
/* The plan while it is being made. */
struct planning {
	const struct plan_input *input;
	struct host *hosts; /* sorted by machine id */
	size_t n_hosts;
	struct head *wanted;	/* the manifest's services, routes and grants */
	struct listen *listens; /* tcp ports of `wanted` and of all other heads */
	size_t n_listens;
	bool https;		  /* one of these heads needs the HTTPS port */
	bool same_manifest;	  /* the manifest is the committed one */
	bool has_regions;	  /* the machines are in more than one */
	bool has_paths;		  /* some placing has a `path` */
	struct placing *placings; /* one for each service of the manifest */
	size_t n_placings;
	struct map image_marks; /* name or id → the last of the `searches` that it concerned */
	size_t searches;
	struct map hashes; /* results of service_hash() */
	struct plan *plan;
};
/* One image on all machines that have it, whatever its ids there. */
struct build {
	struct map keys;		/* as from image_keys() */
	const struct image_seen **seen; /* for each host; NULL: it lacks the image */
};
/* One service while its slots are being placed. */
struct placing {
	struct planning *planning;
	const struct service *service;
	const struct head_service *head; /* NULL if the service is new */
	const struct service *before;	 /* committed definition; NULL if new or unknown */
	const char *pinned;		 /* image id that the service must run, or NULL */
	const char *digest;		 /* image id for all instances; NULL if not known yet */
	/* Registry reference of the image (NAME@DIGEST), or NULL. */
	const char *reference;
	const struct host *source; /* a machine that has the image, or NULL */
	struct build build;	   /* the image */
	bool held;		   /* `pinned` is set because the name means only older builds */
	const char *path;	   /* one of its host paths that some service writes to, or NULL */
	enum update_order update;
	const char *why_update;
	const struct slot **kept; /* committed slots that are kept, sorted by number */
	size_t n_kept;
	const struct slot **lost; /* slots on unavailable machines, sorted by number */
	size_t n_lost;
	/* The machine of a slot that cannot move, or NULL. Its life cycle and its region do not
	 * rule it out, and neither does an unchanged `placement`. */
	const struct host *tolerated;
	bool *near_data;    /* for each host; NULL until choose_is_near_data() needs it */
	int64_t copy_bytes; /* of memory, which an instance of a new copy needs */
	bool is_charged;    /* the machine of its volumes has been charged with that */
	bool with_volumes;  /* the volumes move too, so they rule out no machine */
	bool bystander; /* the deploy has fills, and changes neither the service nor its volumes */
};

/* --- plan.c */

/* Makes a plan deterministically. The caller owns the result, which is never NULL. */
struct plan *plan_make(const struct plan_input *input);

/* --- planning.c */

struct plan_slot *plan_add(struct planning *planning, const char *service, int64_t slot,
			   enum slot_action action, const char *machine);
/* Returns the placing of the service with this name, or NULL. */
struct placing *plan_placing(const struct planning *planning, const char *service);
/* Adds the services on which this one depends, also through others. */
void dependencies_add(const struct manifest *manifest, const struct service *service,
		      char ***names);
bool plan_has(const struct placing *placing, int64_t slot);
bool plan_starts(const struct plan *plan, const char *service);
bool plan_keeps(const struct plan *plan, const char *instance);
void plan_warn(struct planning *planning, enum warning_kind kind, const char *const *object,
	       struct next_step next, const char *format, ...) _printf_(5, 6);
/* Adds a refusal, which takes ownership of `path`. */
void plan_refuse(struct planning *planning, char *path, const char *hint, const char *format, ...)
	_printf_(4, 5);

/* --- host.c */

void hosts_make(struct planning *planning);
void hosts_free(struct planning *planning);
/* Returns the host (borrowed), or NULL if the machine is not among the hosts. */
struct host *host_find(const struct planning *planning, const char *machine);
/* Subtracts the service's requests from the machine's free capacity. */
void host_take(struct host *host, const char *ns, const struct service *service);
/* Releases the resources of an instance that stops before its replacement starts. */
void host_release(struct host *host, const struct service *service);
/* Undoes the calls of host_take() since `saved` was copied from the host. */
void host_restore(struct host *host, const struct host *saved);
void host_claim(struct host *host, const char *ns, const struct service *service);
/* Undoes host_claim(). */
void host_unclaim(struct host *host, const char *ns, const struct service *service);
/* Returns the instance from the machine's probe (borrowed), or NULL. */
const struct instance *host_instance(const struct host *host, const char *id);
/* Whether the instance is running and is not being stopped. */
bool instance_runs(const struct instance *instance);
/* Returns the predicate of a sentence about a machine without a probe, such as "is lost". */
const char *host_absence(const struct host *host);
/* Returns why instances cannot be removed from the machine (owned by the caller), or NULL. */
char *lost_machine(const struct planning *planning, const char *machine);
/* Like gateway_has_port(), for HTTPS. */
bool gateway_has_https(const struct probe *probe, int64_t port, const char *address);
/* Whether the machine's gateway listens for HTTP on this port and address (NULL: any address). */
bool gateway_has_port(const struct probe *probe, int64_t port, const char *address);

/* --- address.c */

#define RESOLVER_PORT 53
#define RESOLVER_OWNER "the cluster's resolver, dnsd"
#define NEXT_RESOLVER                                                                             \
	"publish the port only on the machine's own address, with `address` under `publish` (in " \
	"a Compose file, as in 192.0.2.1:53:53/udp), and name that machine in `placement`"
/* Whether this port of the machine is the one on which containers reach dnsd. */
bool resolver_has_port(const struct machine_view *view, const struct host_port *port);

/* --- firewall.c */

/* Warns about the new ports that a machine's firewall may drop. Call it after placing the slots. */
void firewall_warn(struct planning *planning);

/* --- ports.c */

/* Lists the published ports, and warns of those that move. Call it after all that can refuse. */
void ports_plan(struct planning *planning);

/* --- obstacle.c */

/* Returns why the machine would refuse to start the service, or NULL. Unless `ret_hint` is NULL, it
 * receives the next step. The caller owns both. */
char *obstacle_find(const struct placing *placing, const struct host *host, char **ret_hint);
/* Warns about limits that a machine cannot enforce. Call it after placing the slots. */
void obstacle_warn(const struct placing *placing);

/* --- filter.c */

enum filter {
	FILTER_LIFE_CYCLE,
	FILTER_REGION,
	FILTER_ENGINE,
	FILTER_PLACEMENT,
	FILTER_ARCH,
	FILTER_VOLUME,
	FILTER_OBSTACLE,
	FILTER_ADDRESS,
	FILTER_IMAGE_ARCH,
	FILTER_IMAGE,
	FILTER_PORT,
	FILTER_MEMORY,
	FILTER_CPUS,
	FILTER_COPY_MEMORY,
	FILTER_COUNT,
};
/* Returns the first filter that the machine fails, or FILTER_COUNT if it passes all. If `ret_why`
 * is not NULL, it receives the reason, owned by the caller. `fresh` means that a new container must
 * be created on the machine. */
enum filter filter_host(const struct placing *placing, const struct host *host, bool fresh,
			char **ret_why);
/* Returns the key of `placement` that rules out the machine, or NULL. */
const char *filter_placement_key(const struct placement *placement, const struct member *member);
/* Whether the service's `placement` rules out any machine. */
bool filter_has_placement(const struct service *service);
/* Whether the manifest has the service's committed `placement`. */
bool filter_same_placement(const struct placing *placing);
/* Whether `placement` is unchanged or allows the slot's machine. */
bool filter_placement_holds(const struct placing *placing, const struct slot *slot);
/* Returns the manifest field that a filter concerns, relative to the service. */
const char *filter_path(enum filter filter);

/* --- hint.c; the caller owns the results */

#define NEXT_ADD_MACHINE "add a machine with `ployzctl machine invite`"
/* Returns the step that deploys the committed revision again, followed by `purpose`. */
char *hint_redeploy(const struct planning *planning, const char *purpose);
/* Returns the next step for a machine that fails `filter`. */
char *hint_filter(const struct placing *placing, const struct host *host, enum filter filter);
/* Returns the next step for a volume whose machine is unavailable. */
char *hint_lost_volume(const struct planning *planning, const struct head_volume *record);
/* Returns the next step for a service if its volumes keep it from every machine, or else NULL. */
char *hint_bound(const struct placing *placing);

/* --- volume.c */

/* Whether the mount is that of an exclusive or colocated volume. */
bool volume_binds(const struct planning *planning, const struct mount *mount);
/* Returns the record of an exclusive or colocated volume's data (borrowed), or NULL. */
const struct head_volume *volume_home(const struct planning *planning, const char *name);
/* Whether a previously shared volume has several records, and no slot shows which is current. */
bool volume_is_ambiguous(const struct planning *planning, const char *name);
/* Like volume_home(), for any mount. */
const struct head_volume *volume_mounted(const struct planning *planning,
					 const struct mount *mount);
/* Returns the record of one of the service's exclusive and colocated volumes (borrowed), or NULL.
 * A volume on an unavailable machine is preferred. */
const struct head_volume *volume_binding(const struct placing *placing);
/* Returns the name of a shared volume that the service mounts (borrowed), or NULL. */
const char *volume_shared(const struct placing *placing);
/* Plans the move of a volume. Call it before placing the slots that mount the volume. */
void volume_move(struct planning *planning, const struct head_volume *record, const char *to);
/* Returns why the service's volumes rule out this machine, or NULL. The caller owns the string. */
char *volume_elsewhere(const struct placing *placing, const char *machine);
/* Whether one of the service's volumes has the driver btrfs, or gets it. */
bool volume_needs_pool(const struct placing *placing);
/* Returns the number of the service's volumes that are on this machine, according to the head. */
size_t volumes_recorded(const struct placing *placing, const char *machine);
/* Binds the service's volumes to this machine. Returns the names of the volumes that will be
 * created there, or NULL; owned by the caller. */
char **volumes_settle(struct placing *placing, const char *machine);
void volumes_check(struct planning *planning);
/* Completes and sorts the plan's volumes. Call it after placing all slots. */
void volumes_plan(struct planning *planning);
/* Whether the commit would record a new volume, or a volume's new machine. */
bool volumes_change(const struct planning *planning);
/* Calls services_binding_path() for the service and another one. */
const char *volume_shared_path(const struct placing *placing, const struct service *other);
/* Returns why the service stays with `path`, and the next step. The caller owns both. */
char *volume_explain_path(const struct placing *placing, const char *path, char **ret_hint);

/* --- paths.c */

/* Sets the `path` of each service. */
void paths_find(struct planning *planning);
/* Whether a deploy must leave the slot on its machine. */
bool paths_bind(const struct placing *placing, const struct slot *slot);
/* Refuses, and returns true, if the service would follow its lost volume without its host path. */
bool paths_refuse_failover(const struct placing *placing);
/* Returns a service (borrowed) whose data a slot on this machine would not share, or NULL. */
const char *paths_apart(struct placing *placing, const struct host *host);
/* Warns if the chosen machine may lack the data. `arbitrary`: the paths allow another one too. */
void paths_warn(struct placing *placing, const struct host *host, bool arbitrary);
/* Sets `new_paths` in the service's rows. Call it after placing all slots. */
void paths_plan_new(const struct placing *placing);

/* --- local.c */

/* Returns the machine (borrowed) of another service that the service should run beside, or NULL. */
const char *local_partner(const struct placing *placing);
/* Warns if the service uses a machine that was chosen among several. */
void local_warn_choice(const struct placing *placing, const struct host *host);
/* Warns if the plan separates such services. Call it after placing all slots. */
void local_warn_apart(struct planning *planning);

/* --- hazards.c */

/* Adds warnings, and marks the removals that must stop first. Call it after placing all slots. */
void hazards_plan(const struct placing *placing);

/* --- renewal.c */

/* Plans the new copies of a deploy. Call it before selecting the slots. */
void renewal_plan(struct planning *planning);
/* Returns why the service's instances must be replaced, or NULL. The caller owns the string. */
char *renewal_reason(const struct placing *placing);
/* Whether the plan replaces a volume of the service whose machine is lost with another copy. */
bool renewal_fails_over(const struct placing *placing);
/* Refuses the plan if it keeps a slot of the service on a copy that is replaced. */
void renewal_check(const struct placing *placing);
/* Marks the volumes that get a snapshot. Call it when the rest of the plan is complete. */
void renewal_snapshots(struct planning *planning);

/* --- keep.c */

/* Fills `kept` and `lost`, and removes all other slots. Call it for all before slots_stay. */
void slots_select(struct placing *placing);
/* Lists the kept instances that are not ready, and warns. Call it after placing all slots. */
void slots_warn_unready(struct planning *planning);
/* Returns why the slot's instance does not run, or NULL. The caller owns the string. */
char *slot_down(const struct planning *planning, const struct slot *slot);
/* If the slot's machine is unavailable, warns that its instance is left there and returns true. */
bool give_up(struct planning *planning, const char *service, const struct slot *slot);
void remove_slot(struct planning *planning, const char *service, const struct slot *slot,
		 const char *why);
/* The reason for replacing an instance. */
struct change {
	char *why;	    /* NULL: nothing changed */
	const char *digest; /* image id to run; NULL if known only after a pull */
};
void find_change(const struct placing *placing, const struct host *host, const struct slot *slot,
		 const struct instance *seen, struct change *ret);

/* --- slots.c */

/* Adds to the plan the slots that are kept or replaced on their current machine. Must be called for
 * every service before slots_place. */
void slots_stay(struct placing *placing);
/* Starts a global service on the eligible machines that lack it. Returns whether it has a slot. */
bool slots_place_global(struct placing *placing);
/* Places the slots that have no machine yet. */
void slots_place(struct placing *placing);
/* Replaces the kept slots that `replace_with` concerns. Call it after placing all slots. */
void slots_replace_with(struct planning *planning);
/* Plans the removal of services that are no longer in the manifest. */
void slots_remove_services(struct planning *planning);

/* --- followers.c */

/* Makes the service a follower if its instance must not be replaced before the commit. */
bool followers_defer(const struct placing *placing, const struct instance *seen);
/* Whether the restart of a slot on an available machine is pending. */
bool followers_are_pending(const struct placing *placing);
/* Adds the dependents of abandoned instances. Call it after placing all slots. */
void followers_reconnect(struct planning *planning);
/* Postpones the start of each service with `after_commit` while a route is closed. */
void followers_await_routes(struct planning *planning);

/* --- jobs.c */

/* Fills the plan's `finishing`, and warns of the other runs. Call it after hazards_plan(). */
void jobs_plan(struct planning *planning);

/* --- held.c */

/* Returns why the slot stays on its unavailable machine, or NULL if it may start elsewhere. Unless
 * `ret_hint` is NULL, it receives the next step. The caller owns both. */
char *held_why(const struct placing *placing, const struct slot *slot, char **ret_hint);
/* The same for the data in an image's VOLUME alone, also on a machine that answers. */
char *held_image_data(const struct placing *placing, const struct slot *slot, char **ret_hint);
/* Returns why the slot cannot leave a machine that answers: its instance has written to a VOLUME of
 * its image. The results are like those of held_why(). */
char *held_written(const struct placing *placing, const struct slot *slot, char **ret_hint);
/* Whether the committed service gets a VOLUME of its image at this path. */
bool held_is_image_volume(const struct placing *placing, const char *path);
/* Whether the machine is only slow, so that a plan that gives up its instances will be refused. */
bool held_is_slow(const struct planning *planning, const char *machine);
/* Refuses a plan that replaces or gives up a slot that must stay. Call it after all placing. */
void held_check(struct planning *planning);

/* --- diff.c */

/* Fills the plan's `differences`. Call it before placing any slot. */
void diff_plan(struct planning *planning);
/* Returns the changed keys that concern the service's containers, or NULL. The caller frees it. */
char *diff_container(const struct placing *placing, bool other_image);
/* Whether the service has the committed image, and the committed keys of its containers. */
bool diff_is_committed(const struct placing *placing);
const char *diff_why_kept(const struct placing *placing);
/* Fills the plan's `near`. Call it last: the change that it adds must cause no other. */
void diff_traffic(struct planning *planning);

/* --- emptied.c, left-data.c, protection.c */

/* Whether the request names the id of the image, as one for a stored revision does. */
bool placing_has_given_image(const struct placing *placing);
void left_data_warn(struct planning *planning);
/* Warns about new volumes at paths that have data. Call it after volumes_plan(). */
void emptied_warn(struct planning *planning);
/* `was` is the committed route of the same key, or NULL. */
void protection_warn(struct planning *planning, const struct head_route *route,
		     const struct head_route *was);
/* Warns about the routes that are open below a protected one, with another kind if that is new. */
void protection_warn_open(struct planning *planning);

/* --- routes.c */

/* Fills the planning's `listens`. */
void listens_make(struct planning *planning);
void routes_check(struct planning *planning);
void routes_plan(struct planning *planning);

/* --- quota.c */

/* Adds a refusal and returns false if the slots must not be placed. */
bool quota_check_limits(struct planning *planning);
void quota_check(struct planning *planning);
/* Whether the quota has room for one more slot of the service during a relocation. Warns if not. */
bool quota_admits(const struct placing *placing, const char *machine);

#endif
