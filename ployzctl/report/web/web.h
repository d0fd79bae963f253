/* The HTTP server of `metrics --listen` and `ui`: libmicrohttpd in the session's loop.
 *
 * It may use core/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_WEB_H
#define PLOYZ_PLOYZCTL_WEB_H

#include <microhttpd.h>

#include "lib/base/address.h"
#include "ployzctl/core/core.h"

/* --- server.c */

#define WEB_TEXT "text/plain; charset=utf-8"

struct web;
struct web_request;
/* Gets each request once, and must not block. It calls web_respond(), web_defer() or web_stream().
 */
typedef void (*web_fn)(struct web_request *request, void *userdata);

/* Returns a listening socket or a negative errno, and sets the port in `address` if that is 0. */
int web_listen(struct address *address);
/* Opens the socket, and sets the port in `address` if that is 0. Call it before the session opens,
 * which may enter the network of a development machine. Returns 0, or a negative errno with
 * `failure`. */
int web_new(struct address *address, struct web **ret, struct failure *failure);
/* Serves requests during every blocking call. Returns like web_new(). */
int web_start(struct web *web, sd_event *loop, web_fn fn, void *userdata, struct failure *failure);
/* Does work that is due, and may block. Sets *ret_usec to the time until more is due. Returns 0, or
 * -EINTR if the session has ended. */
typedef int (*web_work_fn)(void *userdata, uint64_t *ret_usec);
/* Calls `work` before each event, until the session ends. Returns the exit code. */
int web_serve(struct ployzctl *ctl, web_work_fn work, void *userdata);
/* Ends all requests, which calls their `closed` functions. */
void web_free(struct web *web);
DEFINE_CLEANUP(struct web, web_free);

/* Both results are borrowed. */
const char *web_method(const struct web_request *request);
const char *web_path(const struct web_request *request);
/* Both return every value with this name, in order. The caller owns the list. */
char **web_headers(const struct web_request *request, const char *name);
char **web_arguments(const struct web_request *request, const char *name);

/* Sends a copy of `body`. No `closed` function is called afterwards. */
void web_respond(struct web_request *request, unsigned status, const char *type, const char *body);
/* Keeps the request for a later web_respond(). `closed` is called if the server ends first. */
void web_defer(struct web_request *request, loop_fn closed, void *userdata);
/* Begins a response without an end. `closed` is called once, and frees the request. A client that
 * has gone is noticed only after a write. */
void web_stream(struct web_request *request, const char *type, loop_fn closed, void *userdata);
void web_write(struct web_request *request, const char *text);
/* Returns the number of bytes that the client has not taken yet. */
size_t web_backlog(const struct web_request *request);
/* Drops the backlog and further writes, and ends the stream soon. */
void web_abort(struct web_request *request);
/* Likewise, but `closed` is not called. */
void web_abandon(struct web_request *request);

#endif
