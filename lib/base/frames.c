/* Queues of bytes, and the frames in them. */
#include "lib/base/frames.h"

#include <arpa/inet.h>
#include <errno.h>
#include <sys/socket.h>

struct frame_header {
	uint8_t kind, zero[3];
	uint32_t size; /* network byte order */
};

size_t queue_size(const struct queue *queue)
{
	return queue->bytes.size - queue->dropped;
}

const char *queue_data(const struct queue *queue)
{
	return queue->bytes.text ? queue->bytes.text + queue->dropped : "";
}

/* The rest moves to the front only when that costs a bounded multiple of what was dropped. */
void queue_drop(struct queue *queue, size_t size)
{
	queue->dropped += size;
	if (queue->dropped <= queue_size(queue) / 2)
		return;
	strbuf_consume(&queue->bytes, queue->dropped);
	queue->dropped = 0;
}

void queue_clear(struct queue *queue)
{
	strbuf_clear(&queue->bytes);
	queue->dropped = 0;
}

ssize_t queue_receive(struct queue *queue, int socket)
{
	char buffer[QUEUE_READ_BYTES];
	ssize_t size = recv(socket, buffer, sizeof(buffer), MSG_DONTWAIT);

	if (size < 0)
		return -errno;
	strbuf_add(&queue->bytes, buffer, (size_t)size);
	return size;
}

int queue_send(struct queue *queue, int socket)
{
	ssize_t size;

	if (!queue_size(queue))
		return 0;
	size = send(socket, queue_data(queue), queue_size(queue), MSG_DONTWAIT | MSG_NOSIGNAL);
	if (size < 0)
		return errno == EAGAIN ? 0 : -errno;
	queue_drop(queue, (size_t)size);
	return 0;
}

void frame_add(struct queue *queue, uint8_t kind, const void *data, size_t size)
{
	const struct frame_header header = { .kind = kind, .size = htonl((uint32_t)size) };

	strbuf_add(&queue->bytes, &header, sizeof(header));
	if (size)
		strbuf_add(&queue->bytes, data, size);
}

void frame_add_number(struct queue *queue, uint8_t kind, uint32_t number)
{
	const uint32_t data = htonl(number);

	frame_add(queue, kind, &data, sizeof(data));
}

int frame_peek(const struct queue *queue, struct frame *ret)
{
	struct frame_header header;
	size_t size;

	if (queue_size(queue) < sizeof(header))
		return 0;
	memcpy(&header, queue_data(queue), sizeof(header));
	size = ntohl(header.size);
	if (header.zero[0] || header.zero[1] || header.zero[2] || size > FRAME_MAX_BYTES)
		return -EPROTO;
	if (queue_size(queue) - sizeof(header) < size)
		return 0;
	*ret = (struct frame){ header.kind, queue_data(queue) + sizeof(header), size };
	return 1;
}

void frame_drop(struct queue *queue, const struct frame *frame)
{
	queue_drop(queue, sizeof(struct frame_header) + frame->size);
}

uint32_t frame_number(const struct frame *frame)
{
	uint32_t data = 0;

	if (frame->size == sizeof(data))
		memcpy(&data, frame->data, sizeof(data));
	return ntohl(data);
}
