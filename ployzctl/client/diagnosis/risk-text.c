/* Prints planned recoveries: one loss in full, or a table of several. */
#include "lib/model/namespace/published.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/core/screen.h"

#define LINE "  %-8s "

void risk_add_sites(const struct risk_service *service, char ***sites)
{
	for (char **key = service->routes; key && *key; key++) {
		const size_t host = strcspn(*key, "/");

		strv_push_unique(sites,
				 streq(*key + host, "/") ? xstrndup(*key, host) : xstrdup(*key));
	}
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

/* --- the short form */

/* If the log cannot be read, a branch is shown like any other namespace. */
struct risk_view risk_view_of(struct ployzctl *ctl, FILE *to)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	struct risk_view view = { .to = to, .is_brief = screen_is_brief(ctl) };

	if (!view.is_brief || snapshot_read(ctl, &snapshot, &failure) < 0)
		return view;
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (snapshot->heads[i].head->lineage)
			strv_push(&view.branches, xstrdup(snapshot->heads[i].head->ns));
	return view;
}

void risk_view_clear(struct risk_view *view)
{
	strv_free(view->branches);
}

static bool lacks_copy(const struct risk_volume *volume)
{
	return volume->copy == RISK_NO_COPY && !volume->to && !volume->refused;
}

/* Whether the branch's line stands for the volume. One that loses writes keeps its own line. */
static bool is_of_branch(const struct risk_view *view, const struct risk_volume *volume)
{
	return strv_contains(view->branches, volume->ns) && lacks_copy(volume);
}

static void print_branch(FILE *to, const struct risk_loss *loss, const char *ns, bool fails_over)
{
	_cleanup_(strv_freep) char **volumes = NULL;
	_cleanup_free_ char *phrase = NULL;
	const char *reason = NULL, *label = NULL;
	bool returns = false;

	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];

		if (!streq(service->ns, ns))
			continue;
		reason = reason ?: service->reason;
		returns |= service->recovered > service->left;
		if (!label || !service->left)
			label = service->left ? "runs" : "stops";
	}
	for (size_t i = 0; i < loss->n_volumes; i++)
		if (streq(loss->volumes[i].ns, ns) && lacks_copy(&loss->volumes[i]))
			strv_push_unique(&volumes, xstrdup(loss->volumes[i].volume));
	phrase = screen_phrase("volume", "volumes", volumes);
	if (fails_over && label)
		label = returns ? "returns" : "runs";
	if (fails_over && (reason || volumes))
		label = "left out";
	if (volumes)
		terminal_line(to, LINE "branch %s, which has no copy of %s", label ?: "no copy", ns,
			      phrase);
	else if (label)
		terminal_line(to, LINE "branch %s%s%s", label, ns, reason ? ": " : "",
			      reason ?: "");
	for (size_t i = 0; i < loss->n_services; i++)
		if (streq(loss->services[i].ns, ns))
			print_ports(to, &loss->services[i]);
}

static bool is_alike(const struct risk_volume *a, const struct risk_volume *b)
{
	return a->copy == b->copy && streq(a->to, b->to) && !a->refused && !b->refused &&
	       !a->taken == !b->taken;
}

/* --- one loss */

static char *name_of(const struct risk_service *service)
{
	_cleanup_(strv_freep) char **sites = NULL;
	_cleanup_free_ char *list = NULL;

	risk_add_sites(service, &sites);
	list = strv_join(sites, ", ");
	if (sites)
		return xasprintf("%s (service %s/%s)", list, service->ns, service->service);
	return xasprintf("service %s/%s", service->ns, service->service);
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

/* In the short form, the first of the volumes that are alike prints the line of all. */
static void print_volume(const struct risk_view *view, const struct risk_loss *loss,
			 const struct risk_volume *volume)
{
	static const char *const sources[][2] = {
		[RISK_STANDBY] = { "its standby", "their standbys" },
		[RISK_BACKUP] = { "its off-site backup", "their off-site backups" },
		[RISK_SNAPSHOT] = { "a snapshot", "snapshots" },
		[RISK_OLD_COPY] = { "an old copy", "old copies" },
	};
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *list = NULL, *age = NULL, *place = NULL;
	const char *oldest = volume->taken, *starts = NULL;
	bool many = false;

	for (const struct risk_volume *other = loss->volumes;
	     other < loss->volumes + loss->n_volumes; other++) {
		if (other != volume &&
		    (!view->is_brief || !is_alike(volume, other) || is_of_branch(view, other)))
			continue;
		if (other < volume)
			return;
		strv_push(&names, xasprintf("%s/%s", other->ns, other->volume));
		if (oldest && strcmp(other->taken, oldest) < 0)
			oldest = other->taken;
	}
	many = strv_count(names) > 1;
	list = strv_join(names, ", ");
	age = age_of(oldest, time_now_usec());
	place = volume->to ? xasprintf(" on machine %s", volume->to) : xstrdup("");
	starts = many ? ", which start empty" : ", which starts empty";
	if (volume->copy != RISK_NO_COPY)
		terminal_line(view->to, LINE "volume%s %s return%s%s from %s, which %s %s%s%s",
			      "data", many ? "s" : "", list, many ? "" : "s", place,
			      sources[volume->copy][many], many ? "are" : "is",
			      many && age ? "up to " : "", age ?: "of unknown age",
			      age ? " old" : "");
	else
		terminal_line(view->to, LINE "volume%s %s%s%s",
			      volume->refused && !volume->to ? "blocked" : "no copy",
			      many ? "s" : "", list, volume->to ? starts : "", place);
	for (char **reason = volume->refused; reason && *reason; reason++)
		terminal_line(view->to, LINE "%s", "", *reason);
}

static void print_data(const struct risk_view *view, const struct risk_loss *loss, bool fails_over)
{
	FILE *to = view->to;

	for (size_t i = 0; i < loss->n_volumes; i++)
		if (!is_of_branch(view, &loss->volumes[i]))
			print_volume(view, loss, &loss->volumes[i]);
	for (char **what = loss->uncopied; what && *what; what++)
		terminal_line(to, LINE "%s", "no copy", *what);
	for (char **service = loss->pulled; service && *service; service++)
		terminal_line(to, LINE "the image of service %s", "no copy", *service);
	if (loss->pulled)
		terminal_line(to, LINE "a recovery must pull it, which an expired login prevents%s",
			      "",
			      fails_over ? ""
					 : "; after `ployzctl protect`, `ployzctl heal` copies it "
					   "to a machine with room");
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
	for (char **branch = view->branches; branch && *branch; branch++)
		print_branch(to, loss, *branch, fails_over);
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

void risk_print_failover(const struct risk_view *view, const struct risk_loss *loss)
{
	_cleanup_(strv_freep) char **plain = NULL;
	_cleanup_free_ char *phrase = NULL;
	FILE *to = view->to;

	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];
		_cleanup_free_ char *name = name_of(service);

		if (strv_contains(view->branches, service->ns))
			continue;
		if (service->reason)
			terminal_line(to, LINE "%s: %s", "left out", name, service->reason);
		else if (service->recovered > service->left && needs_missing(loss, service))
			terminal_line(to, LINE "%s, if it starts without service %s", "returns",
				      name, service->needs);
		else if (service->recovered > service->left && view->is_brief && !service->routes &&
			 !service->n_ports)
			strv_push(&plain, xasprintf("%s/%s", service->ns, service->service));
		else if (service->recovered > service->left)
			terminal_line(to, LINE "%s", "returns", name);
		else if (loses_port(service))
			terminal_line(to, LINE "%s", "runs", name);
		else
			continue;
		print_ports(to, service);
	}
	phrase = screen_phrase("service", "services", plain);
	if (plain)
		terminal_line(to, LINE "%s", "returns", phrase);
	print_data(view, loss, true);
}

void risk_print_loss(const struct risk_view *view, const struct risk_loss *loss)
{
	FILE *to = view->to;

	if (!loss->n_services)
		terminal_line(to, LINE "no service", "stops");
	for (size_t i = 0; i < loss->n_services; i++)
		if (!loss->services[i].left && !strv_contains(view->branches, loss->services[i].ns))
			print_service(to, &loss->services[i]);
	for (size_t i = 0; i < loss->n_services; i++)
		if (loss->services[i].left && !strv_contains(view->branches, loss->services[i].ns))
			print_service(to, &loss->services[i]);
	if (!view->is_brief || !loss->changes)
		terminal_line(to, LINE "%s", "changes",
			      loss->changes ? "continue"
					    : "stop, because the store loses its quorum");
	if (strv_contains(loss->commands, "ployzctl recover"))
		terminal_line(to, LINE "before `recover`, make sure that the lost machines are off",
			      "");
	print_data(view, loss, false);
	if (!loss->commands) {
		terminal_line(to, "%s",
			      loss->complete ? "no command is needed"
					     : "no command brings that back");
		return;
	}
	terminal_line(to,
		      "%s %s:", loss->commands[1] ? "these commands bring" : "this command brings",
		      loss->complete ? "everything back"
		      : loss->pulled ? "back what has a copy or can be pulled"
				     : "a part back");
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
			risk_add_sites(&loss->services[i], &names);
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
	for (char **service = loss->pulled; service && *service; service++)
		strv_push(&names, xasprintf("image of %s", *service));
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
	if (loss->commands && loss->pulled)
		return "uncertain";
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
