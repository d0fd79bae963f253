/* Sends one typed request to the same daemon on many machines. */
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"

struct scatter_part {
	struct bus_scatter *scatter;
	char *machine;
	struct bus_request *request;
};

struct bus_scatter {
	struct scatter_part *parts;
	size_t n_parts, pending;
	bool calling; /* a callback is running; cancellation waits until it returns */
	bool cancelled;
	struct timer *empty; /* reports completion if there are no machines to ask */
	bus_gather_fn fn;
	void *userdata;
};

static void scatter_destroy(struct bus_scatter *scatter)
{
	for (size_t i = 0; i < scatter->n_parts; i++) {
		bus_request_cancel(scatter->parts[i].request);
		free(scatter->parts[i].machine);
	}
	timer_free(scatter->empty);
	free(scatter->parts);
	free(scatter);
}

void bus_scatter_cancel(struct bus_scatter *scatter)
{
	if (!scatter)
		return;
	if (scatter->calling)
		scatter->cancelled = true;
	else
		scatter_destroy(scatter);
}

static void scatter_call(struct bus_scatter *scatter, const char *machine,
			 const struct failure *failure, void *answer)
{
	scatter->calling = true;
	scatter->fn(machine, failure, answer, scatter->userdata);
	scatter->calling = false;
}

static void scatter_end(void *userdata)
{
	struct bus_scatter *scatter = userdata;

	if (!scatter->cancelled)
		scatter_call(scatter, NULL, NULL, NULL);
	scatter_destroy(scatter);
}

static void on_part(const struct failure *failure, void *answer, void *userdata)
{
	struct scatter_part *part = userdata;
	struct bus_scatter *scatter = part->scatter;

	part->request = NULL;
	scatter->pending--;
	scatter_call(scatter, part->machine, failure, answer);
	if (scatter->cancelled)
		scatter_destroy(scatter);
	else if (scatter->pending == 0)
		scatter_end(scatter);
}

void bus_scatter(struct bus *bus, enum subject_id subject, char *const *machines,
		 const void *request, uint64_t timeout_usec, bus_gather_fn fn, void *userdata,
		 struct bus_scatter **ret)
{
	bus_scatter_until(bus, subject, machines, request, timeout_usec, NULL, fn, userdata, ret);
}

void bus_scatter_until(struct bus *bus, enum subject_id subject, char *const *machines,
		       const void *request, uint64_t timeout_usec, const struct deadline *deadline,
		       bus_gather_fn fn, void *userdata, struct bus_scatter **ret)
{
	struct bus_scatter *scatter = xcalloc(1, sizeof(*scatter));

	scatter->fn = fn;
	scatter->userdata = userdata;
	scatter->n_parts = scatter->pending = strv_count(machines);
	scatter->parts = xcalloc(scatter->n_parts, sizeof(*scatter->parts));
	for (size_t i = 0; i < scatter->n_parts; i++) {
		struct scatter_part *part = &scatter->parts[i];

		part->scatter = scatter;
		part->machine = xstrdup(machines[i]);
		bus_ask_until(bus, subject, part->machine, request, timeout_usec, deadline, on_part,
			      part, &part->request);
	}
	if (!scatter->n_parts) {
		scatter->empty = timer_new(bus->loop, scatter_end, scatter);
		timer_arm(scatter->empty, 0);
	}
	if (ret)
		*ret = scatter;
}
