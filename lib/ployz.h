/* libployz: code shared by all programs. The folders are listed lowest first; each uses only those
 * before it, and none depends on a program. The header of a folder lists its files.
 *
 *   base/    memory, text, files, the kernel and the event loop
 *   crypto/  keys, signatures and encrypted values
 *   codec/   conversion between text and structs
 *   model/   the objects of the bus and the store
 *   bus/     subjects, requests and endpoints on NATS
 *   store/   the log and the leases in JetStream, and views of them
 *   daemon/  the start, the guard and the problems of every daemon */
#ifndef PLOYZ_PLOYZ_H
#define PLOYZ_PLOYZ_H

#include "lib/base/base.h"
#include "lib/bus/bus.h"
#include "lib/bus/scope.h"
#include "lib/bus/subjects.h"
#include "lib/codec/codec.h"
#include "lib/crypto/crypto.h"
#include "lib/daemon/daemon.h"
#include "lib/daemon/guard.h"
#include "lib/model/model.h"
#include "lib/store/store.h"

#endif
