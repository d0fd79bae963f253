/* What machines and instances use, and the images that the engines hold. All of it is observed on
 * request, and never stored. */
#ifndef PLOYZ_MODEL_USAGE_H
#define PLOYZ_MODEL_USAGE_H

#include "lib/codec/codec.h"

#define USAGE_UNKNOWN (-1)

struct usage_request {	   /* agentd.usage */
	char **namespaces; /* as for operator_list_matches() */
	bool for_copy;	   /* the answer gets `spare_bytes`, and all `held_bytes` */
};
/* Whether the request includes the namespace. */
bool usage_covers(const struct usage_request *request, const char *ns);

/* A value that is not accounted for is USAGE_UNKNOWN. */
struct resource_use {
	int64_t at_ms; /* when it was measured, since the epoch */
	int64_t cpu_usec;
	int64_t memory_bytes, memory_limit_bytes;
	int64_t held_bytes; /* anonymous, shared and locked memory; no page cache */
	int64_t received_bytes, sent_bytes;
};
struct instance_usage {
	char *instance, *ns, *service;
	int64_t slot, restarts;
	int64_t daily_write_bytes; /* to disks, at the average rate since its start */
	struct resource_use usage;
};
struct machine_usage {
	struct resource_use usage;
	int64_t cpus;
	int64_t spare_bytes; /* the memory that further copies may use */
	int64_t disk_bytes, disk_free_bytes;
	int64_t image_disk_bytes, image_disk_free_bytes; /* if the images are on another disk */
	int64_t history_budget_bytes; /* for the earlier states of its standbys */
	struct instance_usage *instances;
	size_t n_instances;
	char *error; /* why an instance was not measured, or NULL */
};

struct stored_image {
	char *id;
	char **aliases; /* the other ids by which the cluster knows it */
	char **tags;
	int64_t bytes;
	int64_t built_s;
	int64_t idle_s; /* since agentd last fetched, copied or started it; USAGE_UNKNOWN: never */
	bool used;	/* by a container or an open deploy, or as the base of another image */
	bool brought;	/* agentd deletes it when it is old */
};
struct stored_images { /* agentd.image.list */
	struct stored_image *images;
	size_t n_images;
};
struct image_needs_request { /* placerd.image.needs */
	int64_t keep;	     /* revisions of each namespace; 0: the default, and no `revisions` */
};
struct revision_images {
	char *revision; /* NAMESPACE@NUMBER */
	char **images;	/* ids and names */
};
struct image_needs {
	char **current; /* the ids and names in the revisions that run, or have a snapshot or
			   standby */
	char **earlier; /* those that only rollbacks need */
	struct revision_images *revisions; /* the same images, by the revisions that need them */
	size_t n_revisions;
};
struct image_ref { /* agentd.image.remove */
	char *id;
	char *operator_;
};

DEFINE_MODEL(usage_request);
DEFINE_MODEL(resource_use);
DEFINE_MODEL(machine_usage);
DEFINE_MODEL(stored_image);
DEFINE_MODEL(stored_images);
DEFINE_MODEL(image_needs_request);
DEFINE_MODEL(image_needs);
DEFINE_MODEL(image_ref);

#endif
