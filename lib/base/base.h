/* The lowest layer of the library: memory, text, files, the kernel and the event loop. It may
 * use no other folder.
 *
 *   mem         allocation that ends the process when memory is exhausted, cleanup attributes
 *   failure     a failed request: message, next step, exit code
 *   clock       CLOCK_REALTIME and CLOCK_BOOTTIME
 *   str         names, durations, sizes, lists, buffers
 *   map         strings to pointers
 *   version     this program's version, and its comparison with another
 *   file        small files read and written whole
 *   owners      the owners of files, for a privileged program to apply
 *   program     the start of another program, and its output
 *   address     IPv4 or IPv6 address and port
 *   netlink     requests to the kernel
 *   nftables    contexts and errors of libnftables
 *   terminal    output without characters that control a terminal
 *   log         journal fields, or a line on stderr
 *   config      one row per option: command line, file, defaults, --help
 *   loop        sd-event with signals and watchdog, timers, deferred work
 *   frames      queues of bytes for sockets, and frames in them
 *   splicer     two sockets joined in the kernel
 *   http        HTTP requests on the loop (libcurl) */
#ifndef PLOYZ_BASE_BASE_H
#define PLOYZ_BASE_BASE_H

#include "lib/base/config.h"
#include "lib/base/failure.h"
#include "lib/base/file.h"
#include "lib/base/http.h"
#include "lib/base/log.h"
#include "lib/base/loop.h"
#include "lib/base/map.h"
#include "lib/base/mem.h"
#include "lib/base/netlink.h"
#include "lib/base/str.h"
#include "lib/base/terminal.h"
#include "lib/base/version.h"

#endif
