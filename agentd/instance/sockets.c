/* Sockets: has ployz-volume read the sockets of instances, and tests whether a port speaks HTTP.
 *
 * Another protocol may log or store that request, so a process gets it once, and only for a plan.
 * It has no Host: a web server then answers without its application, and Redis sees no attack. */
#include "agentd/instance/sockets.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "agentd/agentd.h"
#include "agentd/instance/socket-tables.h"

#define INSTANCES_MAX 180 /* fit into one job; the sockets of the others stay unknown */
#define TABLES_MAX_BYTES ((size_t)INSTANCES_MAX << 20)
#define ANSWER_USEC 500000ULL
#define FOLLOW_USEC (2 * 1000000ULL)

struct examined {
	char *instance;
	pid_t pid;
	struct port_check checks[SOCKET_PORTS_MAX];
	size_t n_checks;
};
struct examination {
	struct agentd *agentd;
	struct examined *items;
	size_t count;
	int tables; /* the file to which ployz-volume writes */
	struct port_probe *probe;
	loop_fn fn; /* NULL: no port is tested */
	void *userdata;
};

enum instance_sockets sockets_of(const struct control *control)
{
	return control->sockets.pid == control->pid ? control->sockets.kind : SOCKETS_UNKNOWN;
}

/* Returns NULL if the process is gone. */
static struct control *control_of(const struct examination *e, const struct examined *item)
{
	struct control *control = control_get(e->agentd, item->instance);

	return control && control->pid == item->pid ? control : NULL;
}

static void finish(void *userdata)
{
	struct examination *e = userdata;

	port_probe_free(e->probe);
	for (size_t i = 0; i < e->count; i++) {
		const struct examined *item = &e->items[i];
		struct control *control = control_of(e, item);

		for (size_t j = 0; control && j < item->n_checks; j++) {
			control->sockets.tested_ports = item->n_checks;
			if (item->checks[j].status)
				control->sockets.kind = SOCKETS_REQUESTS;
		}
		free(item->instance);
	}
	if (e->fn)
		e->fn(e->userdata);
	closep(&e->tables);
	free(e->items);
	free(e);
}

static void take_tables(struct examination *e, struct examined *item, const char *text)
{
	static char no_host[] = "";
	struct control *control = control_of(e, item);
	const struct socket_summary summary = socket_tables_read(text, item->pid);

	if (!control || sockets_of(control) == SOCKETS_REQUESTS)
		return;
	if (control->sockets.pid != item->pid)
		control->sockets.tested_ports = 0;
	control->sockets.pid = item->pid;
	control->sockets.kind = socket_tables_judge(&summary, control->service);
	if (!e->fn || control->sockets.kind == SOCKETS_REQUESTS ||
	    control->sockets.tested_ports >= summary.n_ports)
		return;
	for (item->n_checks = 0; item->n_checks < summary.n_ports; item->n_checks++) {
		struct port_check *check = &item->checks[item->n_checks];

		*check = (struct port_check){ .port = summary.ports[item->n_checks],
					      .host = no_host };
		port_probe_add(e->probe, control->fact->address, check);
	}
}

static void on_tables(const struct volume_step *step, void *userdata)
{
	struct examination *e = userdata;
	_cleanup_free_ char *text = NULL;
	int r = 0;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	if (step->state == VOLUME_STEP_DONE)
		r = lseek(e->tables, 0, SEEK_SET) < 0
			    ? -errno
			    : fd_read(e->tables, TABLES_MAX_BYTES, &text, NULL);
	if (!text)
		log_warning("cannot read the sockets of %s: %s", e->items[0].instance,
			    step->reason ?: strerror(-r));
	e->probe = port_probe_new(e->agentd, ANSWER_USEC, finish, e);
	for (size_t i = 0; text && i < e->count; i++)
		take_tables(e, &e->items[i], text);
}

static bool needs_examination(const struct control *control)
{
	return control->pid && control->container && !control->ended && control->service &&
	       service_has_address(control->service) && sockets_of(control) != SOCKETS_REQUESTS;
}

/* `controls` is not empty. */
static void begin(struct control *const *controls, size_t count, loop_fn fn, void *userdata)
{
	struct examination *e = xmalloc(sizeof(*e));
	_cleanup_(strv_freep) char **pids = NULL;

	*e = (struct examination){ .agentd = controls[0]->agentd,
				   .items = xcalloc(count, sizeof(*e->items)),
				   .count = count,
				   .tables = memfd_create("sockets", MFD_CLOEXEC),
				   .fn = fn,
				   .userdata = userdata };
	for (size_t i = 0; i < count; i++) {
		e->items[i].instance = xstrdup(controls[i]->fact->id);
		e->items[i].pid = controls[i]->pid;
		strv_push(&pids, xasprintf("%d %s", controls[i]->pid, controls[i]->container));
	}
	/* Without a descriptor, the job fails. */
	job_start(e->agentd, &(const struct volume_job){ .kind = JOB_SOCKETS, .pids = pids },
		  fcntl(e->tables, F_DUPFD_CLOEXEC, 0), on_tables, e);
}

bool sockets_examine(struct agentd *agentd, const char *ns, char *const *services, loop_fn fn,
		     void *userdata)
{
	struct control *controls[INSTANCES_MAX];
	size_t count = 0;

	for (struct map_item *i = NULL;
	     services && count < INSTANCES_MAX && (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (streq(control->fact->ns, ns) &&
		    strv_contains(services, control->fact->service) && needs_examination(control))
			controls[count++] = control;
	}
	if (count)
		begin(controls, count, fn, userdata);
	return count > 0;
}

void sockets_follow(struct control *control)
{
	const uint64_t now_usec = boot_now_usec();

	if (control->fact->state != INSTANCE_STARTING || !needs_examination(control) ||
	    sockets_of(control) > SOCKETS_NONE ||
	    now_usec - MAX2(control->sockets.read_usec, control->started_usec) < FOLLOW_USEC)
		return;
	control->sockets.read_usec = now_usec;
	begin(&control, 1, NULL, NULL);
}
