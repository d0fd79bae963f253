/* The log and the leases in JetStream, and the views that daemons keep of them. It may use
 * base/, codec/, model/ and bus/.
 *
 *   streams     the configuration of every stream
 *   stream      JetStream: append, read, follow
 *   reading     the last entries of some subjects, read once
 *   keyring     which machines hold an operator's key, and which can decrypt a secret
 *   timetable   the schedules and jobs, with their runs
 *   bucket      key-value with compare-and-set
 *   cas         an append that is repeated until its outcome is known
 *   lease       leases: observed, held, broken
 *   yield       interrupts a scheduled refresh that holds a lease
 *   projection  the last entry of every subject, kept fresh from the store
 *   view        the last decodable entry of every subject, decoded
 *   claims      which routes of a view are served, and which hosts have TLS
 *   waiters     requests that wait for a watermark
 *   observation the machines that this one cannot reach */
#ifndef PLOYZ_STORE_STORE_H
#define PLOYZ_STORE_STORE_H

#include "lib/store/bucket.h"
#include "lib/store/cas.h"
#include "lib/store/keyring.h"
#include "lib/store/lease.h"
#include "lib/store/observation.h"
#include "lib/store/projection.h"
#include "lib/store/stream.h"
#include "lib/store/streams.h"

#endif
