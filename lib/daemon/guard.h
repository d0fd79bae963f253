/* Authorises the requests that a daemon serves.
 *
 * All operators share one bus user, so each request is signed with the key of a named operator,
 * whose record in the store defines what that operator may do. A bus without authentication has no
 * guard, because any client could write such a record. */
#ifndef PLOYZ_GUARD_H
#define PLOYZ_GUARD_H

#include "lib/bus/bus.h"
#include "lib/model/cluster/operator.h"

struct guard;
/* Installs a guard for all further requests to the endpoints of this bus. An operator's record is
 * read from the store for each request, or from this machine's local mirror while the store does
 * not answer. Free the guard before the bus. */
struct guard *guard_new(struct bus *bus, const char *machine);
void guard_free(struct guard *guard);
/* `fn` returns the record of an operator who is in neither the store nor the local mirror, or NULL;
 * the caller owns the record. This lets the machine's first operator act even if the store is empty
 * or has been replaced. */
typedef struct operator_record *(*guard_local_fn)(const char *name, void *userdata);
void guard_set_local(struct guard *guard, guard_local_fn fn, void *userdata);
/* Has meshd check the store before each of these requests, which are refused if it has lost
 * entries. `writers` ends with SUBJECT_COUNT, and is borrowed. `guard` may be NULL. */
void guard_check_store(struct guard *guard, const enum subject_id *writers);

#endif
