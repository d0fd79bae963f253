/* Internals that the stream*.c files share. */
#ifndef PLOYZ_STREAM_PRIVATE_H
#define PLOYZ_STREAM_PRIVATE_H

#include "lib/bus/bus-private.h"
#include "lib/store/stream.h"

/* `$JS.<domain>.API.<what>[.<stream>[.<more>]]`; owned by the caller. */
char *stream_api(const char *domain, const char *what, const char *stream, const char *more);
/* Decodes JetStream's answer to a request about `what`; `error` and `reply` are the arguments
 * passed to bus_reply_fn. Returns the err_code of a refusal, otherwise 0. `failure` is set if the
 * answer is missing, is a refusal or cannot be decoded. *ret is a new reference, or NULL. */
int stream_answer(int error, const struct bus_message *reply, const char *what, json_t **ret,
		  struct failure *failure);

#define STREAM_ALL_SUBJECTS ">"

/* --- stream-consumer.c */

struct stream_consumer {
	const char *name, *inbox;
	char **filters; /* NULL: all */
	bool last_per_subject;
	uint64_t start; /* first sequence to deliver; 0: from the beginning */
	uint64_t heartbeat_usec;
	bool headers_only;
	bool no_flow_control;
};
/* Returns a new reference to JetStream's ConsumerConfig. */
json_t *stream_consumer_config(const struct stream_consumer *consumer);
/* Extracts the sequences and the time from a delivery's reply subject. Returns 0 or -EBADMSG. */
int stream_delivery_parse(const char *reply, uint64_t *sequence, uint64_t *consumer_sequence,
			  uint64_t *time_nsec);

#endif
