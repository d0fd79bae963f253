/* The state that facts.c and facts-write.c share. */
#ifndef PLOYZ_AGENTD_FACTS_PRIVATE_H
#define PLOYZ_AGENTD_FACTS_PRIVATE_H

#include "agentd/agentd.h"

/* A state change, reported as deploy progress once the store has acknowledged it. */
struct report {
	uint64_t version; /* the list version that contains the change */
	char *subscriber;
	struct progress progress;
};

/* The instances of one namespace. All changes made in one loop iteration are written as one
 * entry. */
struct fact_list {
	struct facts *facts;
	char *ns;
	struct instance **instances;
	size_t n_instances;
	uint64_t version; /* incremented by each change */
	/* Instance id → version of the instance's last change; absent if unchanged since
	 * loading. */
	struct map touched;
	uint64_t sent;	     /* version of the pending or last write */
	uint64_t acked;	     /* last version that the store acknowledged */
	uint64_t sequence;   /* last known sequence of the subject */
	uint64_t acked_usec; /* time of the last acknowledgement, boot-time clock */
	uint64_t urgent;     /* version of the last change that must not wait for a pause */
	char *stored;	     /* encoded content of the last entry; NULL: unknown */
	char *sending;	     /* encoded content of the pending write */
	char *nonce;	     /* nonce of the pending write */
	struct cas *cas;
	struct bus_request *read; /* reads the last entry after a conflict */
	bool failing;		  /* the last write failed */
	struct failure refused;	  /* set if the entry exceeds the size limit */
	bool cloned;		  /* another machine writes this subject, so writing has stopped */
	unsigned raises;	  /* `raises` of struct facts when `sequence` was last confirmed */
	struct report *reports;
	size_t n_reports;
};

struct facts {
	struct agentd *agentd;
	const struct facts_ops *ops;
	struct map lists; /* ns → struct fact_list */
	struct deferred *flush;
	struct timer *gather; /* batches changes that are not urgent */
	struct timer *retry;
	struct stream_follow *follow; /* reads the previous process's facts */
	bool loaded;
	int64_t generation;	/* highest known generation of the store; 0: unknown */
	unsigned raises;	/* how often it has increased */
	bool failing;		/* the current store error has been logged */
	struct failure refused; /* set if the store refuses all facts, e.g. its disk is full */
	struct failure cloned;	/* set if another machine has the same id */
};

void fact_report_clear(struct report *report);
/* Sends the reports whose changes the store has acknowledged. */
void fact_list_report(struct fact_list *list);
/* Writes each changed list whose pause has ended. `userdata` is the struct facts. */
void facts_flush(void *userdata);

#endif
