/* Runs concurrent HTTP requests on the event loop, over TCP or a Unix socket, with keep-alive. */
#ifndef PLOYZ_HTTP_H
#define PLOYZ_HTTP_H

#include <systemd/sd-event.h>

#include "lib/base/mem.h"

/* Default size limit of a buffered response. */
#define HTTP_ANSWER_MAX (1024 * 1024)

struct http;
/* Creates a client on the loop. Returns 0 or a negative errno. */
int http_new(sd_event *loop, struct http **ret);
/* Ends every request without calling its callbacks. */
void http_free(struct http *http);
DEFINE_CLEANUP(struct http, http_free);

struct http_request;

/* The result; valid during the callback. */
struct http_answer {
	int error;  /* 0, or negative errno: -ETIMEDOUT, -ECONNREFUSED, -ENOENT (no such socket),
		       -EFBIG (the answer is over the limit), -EPROTO (it has no status),
		       -ECONNRESET, -EHOSTUNREACH … */
	int status; /* the HTTP status if one was received, even on error; otherwise 0 */
	/* NUL-terminated and never NULL; empty if the body was passed to `on_body`. */
	const char *body;
	size_t size;
	const char *text; /* curl's error text; "" if there was no error */
	/* The absolute URL of a redirect, which is never followed; or NULL. */
	const char *location;
	int64_t retry_after_s; /* from the header Retry-After; 0: none */
};
typedef void (*http_done_fn)(const struct http_answer *answer, void *userdata);

enum http_flow {
	HTTP_GO_ON,
	HTTP_PAUSE, /* the chunk was not consumed; it is passed again after http_resume() */
	HTTP_END,   /* ends the request with -ECANCELED */
};
/* Receives one chunk of a streamed response, at most 16 KiB; no more than that is buffered. */
typedef enum http_flow (*http_body_fn)(int status, const char *data, size_t size, void *userdata);

struct http_options {
	const char *socket; /* a Unix socket's path; NULL: TCP */
	const char *method; /* NULL: GET */
	const char *url;    /* http://…, or with `external` or `unverified` also https://… */
	const char *const *headers; /* `Name: value`, NULL-terminated; or NULL */
	const void *body;	    /* copied */
	size_t size;
	const char *type; /* Content-Type of the body; NULL: application/json */
	bool upload;	  /* send the first `file_size` bytes of `file` as the body */
	int file;	  /* owned by the caller; must stay open until the request ends */
	uint64_t file_size;
	uint64_t timeout_usec; /* time limit for the whole request; 0: none */
	uint64_t idle_usec;    /* longest time without incoming data; 0: no limit */
	size_t max;	       /* size limit of a buffered response; 0: HTTP_ANSWER_MAX */
	bool external;	       /* not a local service: the environment's proxy is used */
	bool fresh;	       /* use a new connection and close it afterwards */
	http_body_fn on_body;  /* streams 2xx responses; other responses are buffered */
	http_done_fn done;     /* called once unless cancelled, never from within http_start() */
	void *userdata;
	const char *address; /* an IP address to connect to in place of the URL's host; or NULL */
	bool unverified;     /* accept any certificate */
};
/* Starts a request. *ret (may be NULL) is valid until `done` is called. Returns 0, or -EINVAL for
 * an invalid URL. */
int http_start(struct http *http, const struct http_options *options, struct http_request **ret);
/* Cancels the request; its callbacks are not called again. May be called inside `on_body`. */
void http_cancel(struct http_request *request);
DEFINE_CLEANUP(struct http_request, http_cancel);
void http_resume(struct http_request *request);

/* Percent-encodes every byte of `s` except letters, digits, `-._~` and the bytes in `keep`. The
 * caller owns the result. */
char *http_escape(const char *s, const char *keep);

#endif
