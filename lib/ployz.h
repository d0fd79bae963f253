/* libployz: code shared by all daemons. The files are listed in dependency order; each uses only
 * those above it, and none depends on a daemon.
 *
 *   mem         allocation that ends the process when memory is exhausted, cleanup attributes
 *   failure     a failed request: message, next step, exit code
 *   clock       CLOCK_REALTIME and CLOCK_BOOTTIME
 *   str         names, durations, sizes, lists, buffers
 *   map         strings to pointers
 *   file        small files read and written whole
 *   address     IPv4 or IPv6 address and port
 *   netlink     requests to the kernel
 *   nftables    contexts and errors of libnftables
 *   terminal    output without characters that control a terminal
 *   log         journal fields, or a line on stderr
 *   secret      values encrypted for chosen recipients
 *   signature   requests signed with an operator's key
 *   nkey        keys with which machines authenticate to a nats-server
 *   token       the text with which a new machine joins
 *   challenge   protection against replayed requests
 *   config      one row per option: command line, file, defaults, --help
 *   codec       one row per field: JSON to struct and back
 *   document    JSON and YAML text with the line and column of each value
 *   loop        sd-event with signals and watchdog, timers, deferred work
 *   http        HTTP requests on the loop (libcurl)
 *   model/...   the aggregates: watermark, setting, manifest, privileges, policy, release, machine,
 *               mesh, invite, instance, plan, namespace, route, deploy, lease, secret,
 *               agent, store, operator, backup, quorum
 *   subjects    every subject, stream and bucket
 *   scope       what an operator may request
 *   streams     the configuration of every stream
 *   handoff     messages from the threads of nats.c to the loop
 *   bus         the NATS connection: requests, subscriptions, endpoints, services protocol
 *   stream      JetStream: append, read, follow
 *   keyring     which machines hold an operator's key, and which can decrypt a secret
 *   bucket      key-value with compare-and-set
 *   guard       who may send requests to a daemon
 *   cas         an append that is repeated until its outcome is known
 *   lease       leases: observed, held, broken
 *   projection  the last entry of every subject, kept fresh from the store
 *   view        the last decodable entry of every subject, decoded
 *   waiters     requests that wait for a watermark
 *   observation the machines that this one cannot reach
 *   problem     a current problem, its start time and the next step
 *   check       problems of files, disks, limits, ports, projections and the clock
 *   health      a daemon's list of problems; a part of daemon
 *   daemon      start-up and shutdown of every daemon */
#ifndef PLOYZ_PLOYZ_H
#define PLOYZ_PLOYZ_H

#include "lib/bus/bus.h"
#include "lib/codec/codec.h"
#include "lib/daemon.h"
#include "lib/guard.h"
#include "lib/bus/scope.h"
#include "lib/bus/subjects.h"
#include "lib/base/base.h"
#include "lib/crypto/crypto.h"
#include "lib/model/model.h"
#include "lib/store/store.h"

#endif
