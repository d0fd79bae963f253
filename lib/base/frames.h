/* Queues of bytes for non-blocking sockets, and the frames in them. A frame has the format of the
 * engines' output: its kind, three zero bytes, its size as a 32-bit big-endian number, and its
 * data. */
#ifndef PLOYZ_FRAMES_H
#define PLOYZ_FRAMES_H

#include <sys/types.h>

#include "lib/base/str.h"

#define QUEUE_READ_BYTES (64 * 1024)
#define FRAME_MAX_BYTES (1024 * 1024)

struct queue {
	struct strbuf bytes; /* append to it directly */
	size_t dropped;	     /* bytes at its front that are no longer in the queue */
};
size_t queue_size(const struct queue *queue);
const char *queue_data(const struct queue *queue);
void queue_drop(struct queue *queue, size_t size);
void queue_clear(struct queue *queue);
/* Appends what one read returns. Returns the size, 0 at the end, or a negative errno. */
ssize_t queue_receive(struct queue *queue, int socket);
/* Sends and drops what the socket takes without blocking. Returns 0 or a negative errno. */
int queue_send(struct queue *queue, int socket);

struct frame {
	uint8_t kind;
	const char *data; /* valid until the queue changes */
	size_t size;
};
void frame_add(struct queue *queue, uint8_t kind, const void *data, size_t size);
void frame_add_number(struct queue *queue, uint8_t kind, uint32_t number);
/* Returns 1 with the first frame, 0 if that is incomplete, or -EPROTO. */
int frame_peek(const struct queue *queue, struct frame *ret);
void frame_drop(struct queue *queue, const struct frame *frame);
/* Returns the number of frame_add_number(), or 0 for a frame of another size. */
uint32_t frame_number(const struct frame *frame);

#endif
