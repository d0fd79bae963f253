/* Brings the parts of a backup to the machines. */
#ifndef PLOYZ_PLOYZCTL_OFFSITE_DOWNLOAD_H
#define PLOYZ_PLOYZCTL_OFFSITE_DOWNLOAD_H

#include "ployzctl/data/offsite/offsite.h"

/* Why a part has not been read. The caller prints it; every other error has been printed. */
struct download_fault {
	struct failure failure; /* only the reason; not set if the cause is elsewhere */
	bool damaged;		/* the repository answers, and a second reading fails too */
};
void download_fault_clear(struct download_fault *fault);

/* Submits the import, and follows it to its end. */
struct submitted download_volume(const struct repository *repository, const struct part *part,
				 struct deploy_request *request, struct download_fault *ret);
/* Loads the image under that name. Returns the exit code. */
int download_image(const struct repository *repository, const struct part *part, const char *name,
		   const char *machine, struct download_fault *ret);

/* These two carry out an order with restic on this host, and return like await_answer(). The caller
 * clears `ret`, which has the fault. */
int download_feed_import(const struct repository *repository, const struct task_order *order,
			 struct retrieval *ret, struct failure *failure);
int download_feed_engine(const struct repository *repository, const struct task_order *order,
			 struct retrieval *ret, struct failure *failure);

#endif
