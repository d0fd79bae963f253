/* Sizes: has machines measure their copies of volumes, and remembers the results. Measuring reads
 * every directory, so it may outlast a request, and is repeated only if the sizes may have changed.
 */
#include "placerd/placerd.h"

#define POLL_USEC 250000ULL
#define VALID_USEC (3600 * 1000000ULL)
#define CHANGE_DIVISOR 50 /* sizes are outdated if the free space changes by this part */

struct sizes {
	struct bus *bus;
	char *machine;
	struct volume_listed *listed; /* NULL before the first result */
	uint64_t measured_usec;
	bool measuring;
	struct bus_request *request;
	struct timer *poll;
};

static void sizes_free(void *value)
{
	struct sizes *sizes = value;

	if (sizes->request)
		bus_request_cancel(sizes->request);
	timer_free(sizes->poll);
	volume_listed_free(sizes->listed);
	free(sizes->machine);
	free(sizes);
}

void sizes_clear(struct placerd *placerd)
{
	map_clear(&placerd->sizes, sizes_free);
}

static void on_listed(const struct failure *failure, void *answer, void *userdata)
{
	struct sizes *sizes = userdata;
	const struct volume_listed *listed = answer;

	sizes->request = NULL;
	sizes->measuring = !failure && listed->measuring;
	if (failure) {
		log_write(LOG_INFO, NULL, "cannot measure the volumes of machine %s: %s",
			  sizes->machine, failure->message);
	} else if (sizes->measuring) {
		timer_arm(sizes->poll, POLL_USEC);
	} else {
		volume_listed_free(sizes->listed);
		sizes->listed = codec_copy(&volume_listed_schema, listed);
		sizes->measured_usec = boot_now_usec();
	}
}

static void ask(void *userdata)
{
	struct sizes *sizes = userdata;

	sizes->measuring = true;
	bus_ask(sizes->bus, SUBJECT_COPY_LIST, sizes->machine,
		&(struct volume_list){ .measure = true }, LISTING_USEC, on_listed, sizes,
		&sizes->request);
}

/* Returns whether the sizes are current. */
static bool copy_sizes(const struct sizes *sizes, struct volume_listed *listed)
{
	const struct volume_listed *known = sizes->listed;
	size_t found = 0;

	for (size_t i = 0; i < listed->n_copies; i++) {
		struct volume_copy *copy = &listed->copies[i];
		const struct volume_copy *measured =
			volume_listed_find(known, copy->ns, copy->volume, copy->generation);

		if (!measured)
			continue;
		copy->bytes = measured->bytes;
		copy->files = measured->files;
		copy->links = measured->links;
		found++;
	}
	return found == listed->n_copies && boot_now_usec() - sizes->measured_usec < VALID_USEC &&
	       llabs(known->free_bytes - listed->free_bytes) <=
		       listed->free_bytes / CHANGE_DIVISOR + (1 << 20);
}

bool sizes_fill(struct placerd *placerd, const char *machine, struct volume_listed *listed)
{
	struct sizes *sizes = map_get(&placerd->sizes, machine);

	if (!sizes) {
		sizes = xmalloc(sizeof(*sizes));
		*sizes = (struct sizes){ .bus = placerd->daemon->bus,
					 .machine = xstrdup(machine),
					 .poll = timer_new(placerd->daemon->loop, ask, sizes) };
		map_put(&placerd->sizes, machine, sizes);
	}
	if (sizes->listed && copy_sizes(sizes, listed))
		return true;
	if (!sizes->measuring)
		ask(sizes);
	return false;
}
