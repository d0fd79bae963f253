/* Prints planned recoveries: one loss in full, or a table of several. */
#include "lib/model/namespace/published.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define LINE "  %-8s "

/* Adds the service's routes as visitors name them. */
static void add_sites(const struct risk_service *service, char ***sites)
{
	for (char **key = service->routes; key && *key; key++) {
		const size_t host = strcspn(*key, "/");

		strv_push_unique(sites,
				 streq(*key + host, "/") ? xstrndup(*key, host) : xstrdup(*key));
	}
}

/* --- one loss */

static char *name_of(const struct risk_service *service)
{
	_cleanup_(strv_freep) char **sites = NULL;
	_cleanup_free_ char *list = NULL;

	add_sites(service, &sites);
	list = strv_join(sites, ", ");
	if (sites)
		return xasprintf("%s (service %s/%s)", list, service->ns, service->service);
	return xasprintf("service %s/%s", service->ns, service->service);
}

static void print_ports(FILE *to, const struct risk_service *service)
{
	for (size_t i = 0; i < service->n_ports; i++) {
		const struct published_port *port = &service->ports[i];
		_cleanup_free_ char *old = machines_phrase(port->from ?: port->machines);
		_cleanup_free_ char *new = machines_phrase(port->to);

		if (port->to)
			terminal_line(to, LINE "port %s moves from %s to %s", "", port->label, old,
				      new);
		else
			terminal_line(to, LINE "port %s %s on %s", "", port->label,
				      port->from ? "closes" : "stays", old);
	}
}

static void print_service(FILE *to, const struct risk_service *service)
{
	_cleanup_free_ char *name = name_of(service);

	if (!service->left)
		terminal_line(to, LINE "%s", "stops", name);
	else if (service->needs)
		terminal_line(to, LINE "%s, which depends on %s/%s", "fails", name, service->ns,
			      service->needs);
	else
		terminal_line(to, LINE "%s, with %lld of its %lld replicas", "runs", name,
			      (long long)service->left, (long long)service->replicas);
	if (service->reason)
		terminal_line(to, LINE "%s: %s", "",
			      service->recovered ? "it does not get all replicas back"
						 : "it stays down",
			      service->reason);
	print_ports(to, service);
}

static void print_volume(FILE *to, const struct risk_volume *volume)
{
	static const char *const nouns[] = { [RISK_STANDBY] = "its standby",
					     [RISK_BACKUP] = "its off-site backup",
					     [RISK_SNAPSHOT] = "a snapshot",
					     [RISK_OLD_COPY] = "an old copy" };
	_cleanup_free_ char *age = age_of(volume->taken, time_now_usec());
	_cleanup_free_ char *place =
		volume->to ? xasprintf(" on machine %s", volume->to) : xstrdup("");

	if (volume->copy != RISK_NO_COPY)
		terminal_line(to, LINE "volume %s/%s returns%s from %s, which is %s%s", "data",
			      volume->ns, volume->volume, place, nouns[volume->copy],
			      age ?: "of unknown age", age ? " old" : "");
	else
		terminal_line(to, LINE "volume %s/%s%s%s",
			      volume->refused && !volume->to ? "blocked" : "no copy", volume->ns,
			      volume->volume, volume->to ? ", which starts empty" : "", place);
	for (char **reason = volume->refused; reason && *reason; reason++)
		terminal_line(to, LINE "%s", "", *reason);
}

void risk_print_data(FILE *to, const struct risk_loss *loss)
{
	for (size_t i = 0; i < loss->n_volumes; i++)
		print_volume(to, &loss->volumes[i]);
	for (char **what = loss->uncopied; what && *what; what++)
		terminal_line(to, LINE "%s", "no copy", *what);
	for (char **note = loss->notes; note && *note; note++)
		terminal_line(to, LINE "%s", "note", *note);
	for (size_t i = 0; i < loss->n_unused; i++) {
		const struct risk_volume *volume = &loss->unused[i];

		if (volume->copy == RISK_NO_COPY)
			terminal_line(to, LINE "volume %s/%s, which no service mounts, has no copy",
				      "unused", volume->ns, volume->volume);
		else
			terminal_line(to,
				      LINE "volume %s/%s, which no service mounts, stays; "
					   "`ployzctl volume show "
					   "%s/%s` lists its copies",
				      "unused", volume->ns, volume->volume, volume->ns,
				      volume->volume);
	}
}

static bool needs_missing(const struct risk_loss *loss, const struct risk_service *service)
{
	for (size_t i = 0; service->needs && i < loss->n_services; i++)
		if (streq(loss->services[i].ns, service->ns) &&
		    streq(loss->services[i].service, service->needs))
			return !loss->services[i].recovered;
	return false;
}

static bool loses_port(const struct risk_service *service)
{
	return service->n_ports && service->ports[0].from;
}

void risk_print_returning(FILE *to, const struct risk_loss *loss)
{
	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];
		_cleanup_free_ char *name = name_of(service);

		if (service->reason)
			terminal_line(to, LINE "%s: %s", "left out", name, service->reason);
		else if (service->recovered > service->left && needs_missing(loss, service))
			terminal_line(to, LINE "%s, if it starts without service %s", "returns",
				      name, service->needs);
		else if (service->recovered > service->left)
			terminal_line(to, LINE "%s", "returns", name);
		else if (loses_port(service))
			terminal_line(to, LINE "%s", "runs", name);
		else
			continue;
		print_ports(to, service);
	}
}

void risk_print_loss(FILE *to, const struct risk_loss *loss)
{
	if (!loss->n_services)
		terminal_line(to, LINE "no service", "stops");
	for (size_t i = 0; i < loss->n_services; i++)
		if (!loss->services[i].left)
			print_service(to, &loss->services[i]);
	for (size_t i = 0; i < loss->n_services; i++)
		if (loss->services[i].left)
			print_service(to, &loss->services[i]);
	terminal_line(to, LINE "%s", "changes",
		      loss->changes ? "continue" : "stop, because the store loses its quorum");
	if (strv_contains(loss->commands, "ployzctl recover"))
		terminal_line(to, LINE "before `recover`, make sure that the lost machines are off",
			      "");
	risk_print_data(to, loss);
	if (!loss->commands) {
		terminal_line(to, "%s",
			      loss->complete ? "no command is needed"
					     : "no command brings that back");
		return;
	}
	terminal_line(to,
		      "%s %s:", loss->commands[1] ? "these commands bring" : "this command brings",
		      loss->complete ? "everything back" : "a part back");
	for (char **command = loss->commands; *command; command++)
		terminal_line(to, "  %s", *command);
}

/* --- the table */

static char *first_of(char *const *names)
{
	const size_t count = strv_count(names);

	if (!names || count <= 2)
		return strv_join(names, ", ");
	return xasprintf("%s and %zu more", names[0], count - 1);
}

/* Sites come first, and then the published ports and the services that have neither. */
static char *stopped_text(const struct risk_loss *loss)
{
	_cleanup_(strv_freep) char **names = NULL;

	for (size_t i = 0; i < loss->n_services; i++)
		if (!loss->services[i].left || loss->services[i].needs)
			add_sites(&loss->services[i], &names);
	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];

		if (service->left)
			continue;
		if (!service->routes && !service->n_ports)
			strv_push(&names, xasprintf("%s/%s", service->ns, service->service));
		for (size_t j = 0; j < service->n_ports; j++)
			strv_push(&names, xasprintf("%s/%s on %s", service->ns, service->service,
						    service->ports[j].label));
	}
	return first_of(names);
}

static char *uncopied_text(const struct risk_loss *loss)
{
	_cleanup_(strv_freep) char **names = NULL;

	for (size_t i = 0; i < loss->n_volumes; i++)
		if (loss->volumes[i].copy == RISK_NO_COPY)
			strv_push_unique(&names, xasprintf("%s/%s", loss->volumes[i].ns,
							   loss->volumes[i].volume));
	for (size_t i = 0; i < loss->n_unused; i++)
		if (loss->unused[i].copy == RISK_NO_COPY)
			strv_push_unique(&names, xstrdup("unused volumes"));
	if (loss->uncopied)
		strv_push(&names, xstrdup("other state"));
	return first_of(names);
}

/* Returns the age of the oldest copy that the recovery uses, or NULL. */
static char *oldest_text(const struct risk_loss *loss)
{
	const char *oldest = NULL;
	uint64_t oldest_usec = UINT64_MAX, usec = 0;

	for (size_t i = 0; i < loss->n_volumes; i++) {
		const struct risk_volume *volume = &loss->volumes[i];

		if (volume->copy == RISK_NO_COPY)
			continue;
		if (!volume->taken || time_parse(volume->taken, &usec) < 0)
			return xstrdup("unknown");
		if (usec < oldest_usec) {
			oldest = volume->taken;
			oldest_usec = usec;
		}
	}
	return age_of(oldest, time_now_usec());
}

static const char *recovery_text(const struct risk_loss *loss)
{
	if (loss->complete)
		return loss->commands ? "complete" : "not needed";
	return loss->commands ? "partial" : "none";
}

void risk_print_table(const struct risk *risk)
{
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, (const char *const[]){ "IF LOST", "STOPS", "CHANGES", "WRITES LOST",
						  "NO COPY", "RECOVERY", NULL });
	for (size_t i = 0; i < risk->n_losses; i++) {
		const struct risk_loss *loss = &risk->losses[i];
		_cleanup_free_ char *machines = first_of(loss->machines),
				    *stopped = stopped_text(loss);
		_cleanup_free_ char *oldest = oldest_text(loss), *uncopied = uncopied_text(loss);

		table_row(&table, machines, stopped, loss->changes ? "continue" : "stop", oldest,
			  uncopied, recovery_text(loss));
	}
	table_print(&table);
	terminal_line(stdout, "run `ployzctl risk MACHINE` for the details and the commands");
}
