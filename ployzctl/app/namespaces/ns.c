/* `ployzctl ns ls`, `show` and `history`: inspect namespaces. */
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/core/older.h"
#include "lib/model/rules/expiry.h"

/* Consumes the reference to the array `heads`. */
static int print_json(struct ployzctl *ctl, json_t *heads, bool mirror)
{
	_cleanup_json_ json_t *owned = heads;

	if (older_add_manifests(ctl, heads, mirror) < 0)
		return await_report(ctl, NULL);
	for (size_t i = 0; i < json_array_size(heads); i++)
		session_json_value(json_incref(json_array_get(heads, i)));
	return EXIT_DONE;
}

static size_t slot_count(const struct head *head)
{
	size_t n = 0;

	for (size_t i = 0; i < head->n_services; i++)
		n += head->services[i].n_slots;
	return n;
}

/* --- ls */

static bool has_branch(const struct snapshot *snapshot)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (snapshot->heads[i].head->lineage && !head_is_empty(snapshot->heads[i].head))
			return true;
	return false;
}

static bool has_expiry(const struct snapshot *snapshot)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (expiry_usec(snapshot->heads[i].head))
			return true;
	return false;
}

/* Returns the date and the minute, or NULL. The caller owns the result. */
static char *expiry_text(const struct head *head)
{
	if (!expiry_usec(head))
		return NULL;
	return xasprintf("%.*sZ", (int)strlen("2000-01-01T00:00"), head->lineage->expires);
}

static void print_list(const struct ns_view *view)
{
	const struct snapshot *snapshot = view->snapshot;
	const char *source = has_branch(snapshot) ? "SOURCE" : NULL;
	const char *expires = has_expiry(snapshot) ? "EXPIRES" : NULL;
	const char *const heading[] = { "NAMESPACE", "REVISION", "SERVICES", "SLOTS",
					"READY",     "WHO",	 "AGE",	     "OPEN-DEPLOY",
					"WHY",	     source,	 expires,    NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "WHY,WHO,SERVICES,SLOTS,AGE,SOURCE";
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_free_ char *revision = xasprintf("%lld", (long long)head->revision);
		_cleanup_free_ char *services = xasprintf("%zu", head->n_services);
		_cleanup_free_ char *slots = xasprintf("%zu", slot_count(head)),
				    *age = age_of(head->at, time_now_usec());
		const struct tally tally = readiness_namespace(&view->workload, head, NULL);
		_cleanup_free_ char *ready = xasprintf("%zu/%zu", tally.ready, tally.wanted);
		_cleanup_free_ char *date = expiry_text(head);

		if (ns_view_has(view, head))
			table_row(&table, head->ns, revision, services, slots, ready,
				  head->operator_, age, head->open ? head->open->deploy : NULL,
				  terminal_literal(head->why),
				  head->lineage ? head->lineage->source : NULL, date);
	}
	table_print(&table);
	workload_report(&view->workload);
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (!snapshot->heads[i].head->n_services && !snapshot->heads[i].head->open)
			ns_note_volumes(snapshot->heads[i].head);
}

int verb_ns_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(ns_view_clear) struct ns_view view = { 0 };
	int code = session_open(ctl);

	if (code)
		return code;
	if (ns_gather(ctl, NULL, &view, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		return print_json(ctl, ns_view_json(&view), view.snapshot->mirror);
	print_list(&view);
	return EXIT_DONE;
}

/* --- show */

/* The head contains only image digests; the image names come from the release. */
static void show_slots(const struct workload *workload, const struct head *head)
{
	const struct release *release = map_get(&workload->releases, head->ns);
	static const char *const heading[] = { "SERVICE", "SLOT",  "MACHINE",  "STATE",
					       "ADDRESS", "IMAGE", "INSTANCE", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "INSTANCE,IMAGE,ADDRESS";
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		const struct service *spec =
			release ? manifest_service(release->manifest, service->name) : NULL;

		for (size_t j = 0; j < service->n_slots; j++) {
			const struct slot *slot = &service->slots[j];
			const struct slot_state state =
				workload_state(workload, slot->machine, slot->instance);
			const struct instance *fact = state.last;
			_cleanup_free_ char *number = xasprintf("%lld", (long long)slot->slot);

			table_row(&table, service->name, number, slot->machine, state.label,
				  fact && fact->address ? fact->address : slot->address,
				  spec ? spec->image : service->digest, slot->instance);
		}
	}
	table_print(&table);
}

static void show_lineage(const struct lineage *lineage)
{
	terminal_line(stdout, "branch     of %s at revision %lld, by %s at %s", lineage->source,
		      (long long)lineage->revision, lineage->operator_ ? lineage->operator_ : "-",
		      lineage->at ? lineage->at : "-");
	for (size_t i = 0; i < lineage->n_volumes; i++)
		terminal_line(stdout, "copied     volume %s from machine %s (generation %lld)",
			      lineage->volumes[i].volume, lineage->volumes[i].from,
			      (long long)lineage->volumes[i].generation);
	for (size_t i = 0; i < lineage->hosts.count; i++)
		terminal_line(stdout, "host       %s in place of %s", lineage->hosts.items[i].value,
			      lineage->hosts.items[i].key);
	if (lineage->internal)
		terminal_line(stdout, "internal   its containers reach only each other");
	if (lineage->auth)
		terminal_line(stdout, "password   from secret " SECRET_BRANCH_AUTH);
	if (lineage->expires)
		terminal_line(stdout, "expires    at %s, unless it is deployed again",
			      lineage->expires);
}

static void show_ports(const struct workload *workload, const char *ns)
{
	_cleanup_(published_clear) struct published_ports list = workload_ports(workload, ns);

	for (size_t i = 0; i < list.n_ports; i++) {
		_cleanup_free_ char *text = published_text(&list.ports[i]);

		terminal_line(stdout, "port       %s", text);
	}
}

static void show_head(const struct workload *workload, const struct head *head, uint64_t sequence)
{
	const struct head_volume *volume;

	terminal_line(stdout, "namespace  %s", head->ns);
	if (head->revision) {
		terminal_line(stdout, "revision   %lld, committed at sequence %llu, %s",
			      (long long)head->revision,
			      (unsigned long long)head_committed(head, sequence),
			      head->at ? head->at : "-");
		terminal_line(stdout, "by         %s from %s, %s %s",
			      head->operator_ ? head->operator_ : "-",
			      head->from ? head->from : "-", head->verb ? head->verb : "deploy",
			      head->deploy ? head->deploy : "-");
	} else {
		terminal_line(stdout, "revision   none, nothing committed yet");
	}
	if (head->why)
		terminal_line(stdout, "why        %s", terminal_literal(head->why));
	if (head->lineage)
		show_lineage(head->lineage);
	if (head->internal)
		terminal_line(stdout,
			      "internal   since its restore; its containers reach only each other");
	if (head->open)
		terminal_line(stdout,
			      "open       %s %s by %s on machine %s since %s; run `ployzctl deploy "
			      "attach %s` to follow it",
			      head->open->verb ? head->open->verb : "deploy", head->open->deploy,
			      head->open->operator_ ? head->open->operator_ : "-",
			      head->open->machine ? head->open->machine : "-",
			      head->open->since ? head->open->since : "-", head->open->deploy);
	for (size_t i = 0; i < head->n_routes; i++)
		terminal_line(stdout, "route      %s to %s", head->routes[i].key,
			      head->routes[i].service);
	show_ports(workload, head->ns);
	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		terminal_line(stdout, "volume     %s on machine %s (%s, generation %lld)%s%s",
			      volume->name, volume->machine, volume_driver_names[volume->driver],
			      (long long)volume->generation,
			      volume->uncommitted ? ", from uncommitted deploy " : "",
			      volume->uncommitted ? volume->uncommitted : "");
}

int verb_ns_show(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(ns_view_clear) struct ns_view view = { 0 };
	const struct snapshot_head *at;
	int code = session_open(ctl);

	if (code)
		return code;
	if (ns_gather(ctl, command->words[0], &view, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		return print_json(ctl, ns_view_json(&view), view.snapshot->mirror);
	at = snapshot_head(view.snapshot, command->words[0]);
	show_head(&view.workload, at->head, at->sequence);
	show_slots(&view.workload, at->head);
	workload_report(&view.workload);
	return EXIT_DONE;
}

/* --- history */

static void add_revision(struct table *table, const struct ns_revision *item)
{
	const struct head *head = item->head;
	_cleanup_free_ char *number = xasprintf("%lld", (long long)item->number);
	_cleanup_free_ char *sequence = NULL, *services = NULL, *slots = NULL;

	if (!head) {
		table_row(table, number, NULL, NULL, item->verb, NULL, NULL, NULL, NULL,
			  item->deploy, NULL);
		return;
	}
	sequence = xasprintf("%llu", (unsigned long long)head_committed(head, item->sequence));
	services = item->is_abridged ? NULL : xasprintf("%zu", head->n_services);
	slots = item->is_abridged ? NULL : xasprintf("%zu", slot_count(head));
	table_row(table, number, sequence, head->at, item->verb, head->operator_, head->from,
		  services, slots, item->deploy, terminal_literal(head->why));
}

/* Prints the revisions as ranges, such as "3 to 7, 9". */
static void print_lacking(const struct ns_history *history, enum revision_image_state images,
			  const char *consequence)
{
	_cleanup_(strbuf_clear) struct strbuf ranges = STRBUF_INIT;
	size_t count = 0;

	for (size_t i = 0; i < history->count; i++) {
		const bool continues = i > 0 && history->items[i - 1].images == images;

		if (history->items[i].images != images)
			continue;
		if (!continues)
			strbuf_printf(&ranges, "%s%lld", count ? ", " : "",
				      (long long)history->items[i].number);
		else if (i + 1 == history->count || history->items[i + 1].images != images)
			strbuf_printf(&ranges, " to %lld", (long long)history->items[i].number);
		count++;
	}
	if (count)
		terminal_line(stderr, "no machine%s has the images of revision%s %s, so %s",
			      history->silent ? " that answers" : "", count == 1 ? "" : "s",
			      ranges.text, consequence);
}

static void print_history(const struct ns_history *history)
{
	static const char *const heading[] = { "REVISION", "SEQUENCE", "AT",	   "VERB",
					       "WHO",	   "FROM",     "SERVICES", "SLOTS",
					       "DEPLOY",   "WHY",      NULL };
	const struct revision_list *kept = &history->kept;
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "SEQUENCE,FROM,SERVICES,SLOTS,DEPLOY,WHY,WHO";
	for (size_t i = 0; i < history->count; i++)
		add_revision(&table, &history->items[i]);
	table_print(&table);
	fflush(stdout);
	if (kept->count && kept->rows[0].number > 1)
		terminal_line(stderr,
			      "the history ends at revision %lld; earlier ones are no longer kept",
			      (long long)kept->rows[0].number);
	if (history->dropped)
		terminal_line(
			stderr,
			"rollbacks end at revision %lld; earlier manifests are no longer kept",
			(long long)history->dropped + 1);
	print_lacking(history, IMAGES_GONE, "a rollback to those is not possible");
	print_lacking(history, IMAGES_PULLED, "a rollback needs their registry");
	if (failure_is_set(&history->oldest))
		terminal_line(stderr, "ployzctl: cannot find the oldest manifest: %s; " NEXT_STATUS,
			      history->oldest.message);
}

int verb_ns_history(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(ns_history_clear) struct ns_history history = { 0 };
	int code = session_open(ctl);

	if (code)
		return code;
	if (ns_history_gather(ctl, command->words[0], &history, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		return print_json(ctl, ns_history_json(&history), false);
	print_history(&history);
	return EXIT_DONE;
}
