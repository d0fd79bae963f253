/* Hand-off: a bounded queue with an eventfd that wakes the loop. */
#include "lib/bus/handoff.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "lib/base/log.h"

struct handoff {
	atomic_int references;
	pthread_mutex_t lock;
	pthread_cond_t not_full;
	STAILQ_HEAD(, incoming) queue;
	size_t count, bytes;
	bool closed;
	int event;		   /* eventfd that wakes the loop */
	SLIST_ENTRY(handoff) link; /* in the list of retired hand-offs */
};

static SLIST_HEAD(, handoff) retired;

struct handoff *handoff_new(void)
{
	struct handoff *h = xcalloc(1, sizeof(*h));

	atomic_init(&h->references, 1);
	pthread_mutex_init(&h->lock, NULL);
	pthread_cond_init(&h->not_full, NULL);
	STAILQ_INIT(&h->queue);
	h->event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return h;
}

struct handoff *handoff_ref(struct handoff *h)
{
	atomic_fetch_add(&h->references, 1);
	return h;
}

static size_t size_of(const struct incoming *incoming)
{
	return incoming->message ? (size_t)natsMsg_GetDataLength(incoming->message) : 0;
}

void incoming_free(struct incoming *incoming)
{
	natsMsg_Destroy(incoming->message);
	free(incoming);
}

void handoff_unref(struct handoff *h)
{
	if (atomic_fetch_sub(&h->references, 1) > 1)
		return;
	for (struct incoming *i; (i = STAILQ_FIRST(&h->queue));) {
		STAILQ_REMOVE_HEAD(&h->queue, link);
		incoming_free(i);
	}
	close(h->event);
	pthread_cond_destroy(&h->not_full);
	pthread_mutex_destroy(&h->lock);
	free(h);
}

void handoff_put(struct handoff *h, enum incoming_kind kind, uint64_t subscription,
		 natsMsg *message)
{
	struct incoming *incoming = xcalloc(1, sizeof(*incoming));
	const uint64_t one = 1;
	bool wake;

	incoming->kind = kind;
	incoming->subscription = subscription;
	incoming->message = message;
	pthread_mutex_lock(&h->lock);
	while ((h->count >= HANDOFF_MAX || h->bytes >= HANDOFF_MAX_BYTES) && !h->closed)
		pthread_cond_wait(&h->not_full, &h->lock);
	if (h->closed) {
		pthread_mutex_unlock(&h->lock);
		incoming_free(incoming);
		return;
	}
	wake = STAILQ_EMPTY(&h->queue);
	STAILQ_INSERT_TAIL(&h->queue, incoming, link);
	h->count++;
	h->bytes += size_of(incoming);
	pthread_mutex_unlock(&h->lock);
	/* The eventfd's counter cannot overflow: it is incremented only when the queue becomes
	 * non-empty. */
	if (wake && write(h->event, &one, sizeof(one)) < 0)
		log_debug("cannot wake the event loop: %s", strerror(errno));
}

struct incoming *handoff_take(struct handoff *h, bool *ret_more)
{
	struct incoming *taken;

	pthread_mutex_lock(&h->lock);
	taken = STAILQ_FIRST(&h->queue);
	if (taken) {
		assert(h->count > 0 && h->bytes >= size_of(taken));
		STAILQ_REMOVE_HEAD(&h->queue, link);
		h->count--;
		h->bytes -= size_of(taken);
		pthread_cond_signal(&h->not_full);
	}
	*ret_more = !STAILQ_EMPTY(&h->queue);
	pthread_mutex_unlock(&h->lock);
	return taken;
}

int handoff_event(const struct handoff *h)
{
	return h->event;
}

void handoff_close(struct handoff *h)
{
	pthread_mutex_lock(&h->lock);
	h->closed = true;
	pthread_cond_broadcast(&h->not_full);
	pthread_mutex_unlock(&h->lock);
}

void handoff_retire(struct handoff *h)
{
	SLIST_INSERT_HEAD(&retired, h, link);
}
