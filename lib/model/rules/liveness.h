/* Whether a machine is alive, lost or unknown, according to the echoes of the other members.
 *
 * A missing answer on the bus shows nothing: while the link between two stores is down, the
 * machines on one cannot ask those on the other, and both sides still commit. */
#ifndef PLOYZ_MODEL_LIVENESS_H
#define PLOYZ_MODEL_LIVENESS_H

#include "lib/base/map.h"
#include "lib/model/cluster/mesh.h"

/* A meshd that has just started calls a machine unreachable before an echo could have returned. */
#define LIVENESS_SILENT_USEC (2 * 1000000LL)

/* The members, and what their meshds have answered to meshd.peers. */
struct witnesses {
	const char *self; /* the machine that asks; borrowed */
	char **members;
	char **asked;
	char **unreached;   /* the members whose echoes `self` does not get */
	struct map reports; /* machine → struct peer_list */
};
/* Returns the machines to ask next with *ret_request, or NULL once no answer can change a verdict.
 * The own meshd comes first, and then the members that some report reaches, so no request waits for
 * a dead machine. The caller owns the list; the request borrows from `witnesses`. */
char **witnesses_next(struct witnesses *witnesses, struct peers_request *ret_request);
/* Copies the answer of a machine that was asked. `list` is NULL if it has not answered. */
void witnesses_take(struct witnesses *witnesses, const char *machine, const struct peer_list *list);
void witnesses_clear(struct witnesses *witnesses);

enum liveness_state {
	LIVENESS_UNKNOWN,
	LIVENESS_ALIVE, /* its meshd answers, or some member gets its echoes */
	/* A majority of the other members report that its echoes have stopped, and every member
	 * that runs has reported. */
	LIVENESS_LOST,
};
struct liveness {
	enum liveness_state state;
	char *reason;	     /* why it is not lost, as a clause in which `it` is the machine */
	char **silent;	     /* the members that run, and have not reported */
	int64_t silent_usec; /* how long a majority has had no echo, if it is lost */
};
/* The caller clears the result. */
struct liveness liveness_judge(const struct witnesses *witnesses, const char *machine);
/* Whether a member reaches the machine, or one that cannot be asked may do so. */
bool liveness_may_be_reached(const struct liveness *liveness);
void liveness_clear(struct liveness *liveness);
/* Whether this many of a machine's `others` suffice to call it lost. */
bool liveness_is_majority(size_t witnesses, size_t others);
/* Whether `heal` may act while `unreached` of `all` members are unreachable. If these are several
 * and more than a third, the network is the likelier cause. */
bool liveness_may_heal(size_t unreached, size_t all);

#endif
