/* What the loss of machines would cost, and the commands that would recover from it. */
#ifndef PLOYZ_MODEL_RISK_H
#define PLOYZ_MODEL_RISK_H

#include "lib/model/problem/problem.h"
#include "lib/model/recovery/offsite.h"

#define RISK_USEC (120 * 1000000ULL) /* placerd gives up a request after this time */

struct risk_request {
	char **machines; /* ids of those that are lost together; NULL: each member by itself */
	bool removed;	 /* `machines` are no longer members when the commands begin */
	bool protection; /* only the problems are wanted */
	char **absent;	 /* the members that have just failed to answer; they are not asked */
	char **stores;	 /* the machines of the quorum */
	struct offsite_state *offsite; /* NULL: the cluster makes no backups */
	bool deploys;		       /* the answer has the deploys of the failover */
	struct pairs skipped;	       /* NAMESPACE/SERVICE → why the failover leaves it out */
	bool leave_paths;	       /* this field and the next: see struct failover_terms */
	char **finished;
	char **namespaces; /* with `protection`: those that are not removed; NULL: all */
};
DEFINE_MODEL(risk_request);

/* A service that has an instance on a lost machine, or that `needs` one. An answer for each member
 * leaves out those that keep a replica and recover in full. */
struct risk_service {
	char *ns, *service;
	char **routes;		      /* their keys */
	struct published_port *ports; /* see published.h; they have `from` and `to` */
	size_t n_ports;
	int64_t replicas;
	int64_t left;	   /* of the replicas, after the loss */
	int64_t recovered; /* after the commands */
	char *needs;	   /* a service that it depends on, and that stops; or NULL */
	char *reason;	   /* why replicas are missing after the commands, or NULL */
};
enum risk_copy { RISK_NO_COPY, RISK_STANDBY, RISK_BACKUP, RISK_SNAPSHOT, RISK_OLD_COPY };
extern const char *const risk_copy_names[];
/* A volume on a lost machine. */
struct risk_volume {
	char *ns, *volume, *machine;
	enum risk_copy copy; /* the one that the commands use */
	char *to;	     /* the machine that has the volume afterwards, or NULL */
	char *taken;	     /* the time of the copy's data, RFC 3339; NULL: not known */
	char **refused;	     /* why each newer copy cannot be used */
	bool discarded;	     /* the copy has writes that a restore or failover has discarded */
};
/* The deploy with which `failover` brings a namespace back. */
struct risk_deploy {
	char *ns;
	int64_t revision;	   /* on which it is based */
	struct manifest *manifest; /* NULL: the committed one needs no change */
	struct fill *fills;	   /* the snapshot of a temporary one may not exist yet */
	size_t n_fills;
	struct failover_terms terms;
	char **images; /* the services that need their image from the backup */
};
struct risk_loss {
	char **machines;
	bool changes; /* the store keeps its quorum */
	struct risk_service *services;
	size_t n_services;
	struct risk_volume *volumes;
	size_t n_volumes;
	struct risk_volume *unused; /* no service mounts them, so the commands leave them */
	size_t n_unused;
	struct risk_deploy *deploys;
	size_t n_deploys;
	char **notes;	 /* what else the failover changes or risks */
	char **uncopied; /* what else exists only on these machines */
	char **pulled;	 /* NAMESPACE/SERVICE of those whose image only a registry would have */
	char **commands; /* in their order; each begins with `ployzctl` */
	bool complete;	 /* the commands bring every service and its volumes back */
};
struct risk {
	struct risk_loss *losses;
	size_t n_losses;
	char **silent;		   /* members that do not answer now; no plan uses them */
	struct problem_list found; /* protection that would not work */
	bool measuring;		   /* a size is not known yet, so `found` may lack a problem */
};
DEFINE_MODEL(risk_service);
DEFINE_MODEL(risk_volume);
DEFINE_MODEL(risk_deploy);
DEFINE_MODEL(risk_loss);
DEFINE_MODEL(risk);

#endif
