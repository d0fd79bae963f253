/* Reservations (pure): checks whether a lock's reservation fits alongside the reservations and
 * instances of other namespaces. */
#include "agentd/locks/locks.h"

#include "lib/base/address.h"

static bool shares(char *const *a, char *const *b, const char **ret)
{
	for (; a && *a; a++)
		if (strv_contains(b, *a)) {
			*ret = *a;
			return true;
		}
	return false;
}

static bool port_in(const struct reservation *reserve, const struct host_port *port)
{
	for (size_t i = 0; i < reserve->n_host_ports; i++)
		if (host_ports_overlap(&reserve->host_ports[i], port))
			return true;
	return false;
}

static int port_taken(int64_t port, const char *by, struct failure *failure)
{
	return failure_set(failure, FAILURE_REFUSED,
			   "choose another host_port, or wait until the port is free",
			   "cannot reserve host port %lld: %s uses it", (long long)port, by);
}

/* Checks for a conflict with the reservation of one other namespace. */
static int conflict(const struct reservation *want, const struct lock *other,
		    struct failure *failure)
{
	_cleanup_free_ char *by = xasprintf("a deploy of namespace %s", other->ns);
	const char *what;

	for (size_t i = 0; i < want->n_host_ports; i++)
		if (port_in(&other->reserve, &want->host_ports[i]))
			return port_taken(want->host_ports[i].port, by, failure);
	if (shares(want->volumes, other->reserve.volumes, &what))
		return failure_set(failure, FAILURE_REFUSED,
				   NEXT_DEPLOY " when that deploy has ended",
				   "cannot reserve volume %s: %s has reserved it", what, by);
	if (shares(want->routes, other->reserve.routes, &what))
		return failure_set(failure, FAILURE_REFUSED,
				   "choose another route, or " NEXT_DEPLOY
				   " when that deploy has ended",
				   "cannot reserve route %s: %s has reserved it", what, by);
	return 0;
}

static int published(const struct reservation *want, const struct instance_use *use,
		     struct failure *failure)
{
	for (size_t i = 0; use->published && i < use->published->n_publish; i++) {
		const struct host_port port =
			host_port_of(use->published, &use->published->publish[i]);

		if (port_in(want, &port)) {
			_cleanup_free_ char *by =
				xasprintf("service %s of namespace %s", use->service, use->ns);

			return port_taken(port.port, by, failure);
		}
	}
	return 0;
}

/* A candidate is already included in its deploy's reservation. */
static bool is_reserved(const struct locks *locks, const struct instance_use *use, uint64_t now)
{
	return locks_held(locks_get(locks, use->ns), use->deploy, now);
}

struct tally {
	uint64_t memory;
	double cpus;
	const char *biggest; /* the namespace with the largest memory use */
	uint64_t most;
};

static void count(struct tally *tally, const char *ns, uint64_t memory, double cpus)
{
	tally->memory += memory;
	tally->cpus += cpus;
	if (!tally->biggest || memory > tally->most) {
		tally->biggest = ns;
		tally->most = memory;
	}
}

static int within_capacity(const struct reservation *want, const struct capacity *capacity,
			   const struct tally *used, struct failure *failure)
{
	_cleanup_free_ char *other =
		used->biggest ? xasprintf(" (namespace %s uses the most memory)", used->biggest)
			      : xstrdup("");

	if (capacity->memory && want->memory && used->memory + want->memory > capacity->memory) {
		_cleanup_free_ char *wanted = size_human(want->memory),
				    *all = size_human(capacity->memory),
				    *taken = size_human(used->memory);

		return failure_set(failure, FAILURE_REFUSED,
				   "request less memory, or add a machine",
				   "cannot reserve %s of memory: the machine has %s, of which %s "
				   "are used or reserved%s",
				   wanted, all, taken, other);
	}
	if (capacity->cpus > 0 && want->cpus > 0 && used->cpus + want->cpus > capacity->cpus + 1e-9)
		return failure_set(failure, FAILURE_REFUSED, "request fewer CPUs, or add a machine",
				   "cannot reserve %g CPUs: the machine has %g, of which %g are "
				   "used or reserved%s",
				   want->cpus, capacity->cpus, used->cpus, other);
	return 0;
}

/* Unlike port_in(), a port on one address does not match the same port on all addresses. */
static bool has_port(const struct reservation *reserve, const struct host_port *port)
{
	for (size_t i = 0; i < reserve->n_host_ports; i++)
		if (host_ports_overlap(&reserve->host_ports[i], port) &&
		    (address_is_any(reserve->host_ports[i].address) ||
		     !address_is_any(port->address)))
			return true;
	return false;
}

static bool contains(char *const *all, char *const *some)
{
	for (; some && *some; some++)
		if (!strv_contains(all, *some))
			return false;
	return true;
}

/* Whether the request only renews a reservation. A renewal must not be checked again. Another
 * namespace may have reserved more in the meantime, and its old instances would be counted here
 * although they were excluded when its reservation was checked. */
static bool is_renewal(const struct locks *locks, const struct agent_lock *want, uint64_t now)
{
	const struct lock *lock = locks_get(locks, want->command.ns);
	const struct reservation *more = &want->reserve;

	if (!locks_held(lock, want->command.deploy, now) || more->memory > lock->reserve.memory ||
	    more->cpus > lock->reserve.cpus)
		return false;
	for (size_t i = 0; i < more->n_host_ports; i++)
		if (!has_port(&lock->reserve, &more->host_ports[i]))
			return false;
	return contains(lock->reserve.volumes, more->volumes) &&
	       contains(lock->reserve.routes, more->routes);
}

int reservations_fit(const struct locks *locks, const struct agent_lock *want,
		     const struct capacity *capacity, uint64_t now, struct failure *failure)
{
	struct tally used = { 0, 0, NULL, 0 };
	int r = 0;

	if (is_renewal(locks, want, now))
		return 0;
	for (struct map_item *i = NULL; (i = map_next(&locks->map, i)) && r == 0;) {
		const struct lock *other = i->value;

		if (!other->held || other->until <= now || streq(other->ns, want->command.ns))
			continue;
		count(&used, other->ns, other->reserve.memory, other->reserve.cpus);
		r = conflict(&want->reserve, other, failure);
	}
	for (size_t i = 0; i < capacity->n_uses && r == 0; i++) {
		const struct instance_use *use = &capacity->uses[i];

		/* Instances in the requesting namespace do not count: the plan may replace them. */
		if (streq(use->ns, want->command.ns) || is_reserved(locks, use, now))
			continue;
		count(&used, use->ns, use->memory, use->cpus);
		r = published(&want->reserve, use, failure);
	}
	return r < 0 ? r : within_capacity(&want->reserve, capacity, &used, failure);
}
