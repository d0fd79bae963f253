/* `ployzctl ns ls`, `show` and `history`: inspect namespaces. */
#include "ployzctl/census.h"
#include "ployzctl/deploy/deploy.h"
#include "ployzctl/older.h"

#define CENSUS_USEC (3 * 1000000ull) /* how long `ls` and `show` wait for a machine */

struct ns_view {
	struct ployzctl *ctl;
	const char *ns;
	const struct snapshot *snapshot;
	struct census census; /* taken by ls and show */
	struct table table;
	json_t *heads;		   /* with --json: the heads to print */
	int64_t revision;	   /* history: revision of the previous entry */
	struct revision_list kept; /* history: the revisions that the entries name */
};

static void ns_view_clear(struct ns_view *view)
{
	table_clear(&view->table);
	json_decref(view->heads);
	census_clear(&view->census);
	revision_list_clear(&view->kept);
}

static void take_census(struct ns_view *view, const struct snapshot *snapshot, loop_fn done)
{
	view->snapshot = snapshot;
	view->census = (struct census){
		.ctl = view->ctl, .snapshot = snapshot, .ns = view->ns, .wait_usec = CENSUS_USEC
	};
	census_take(&view->census, done, view);
}

static void add_json(struct ns_view *view, const struct head *head, uint64_t sequence)
{
	json_t *json = codec_encode(&head_schema, head);

	if (view->census.snapshot && head->n_services + head->n_volumes)
		shortfall_annotate(&view->census, head, json);
	json_object_set_new(json, "sequence", json_integer((json_int_t)sequence));
	if (!view->heads)
		view->heads = json_array();
	json_array_append_new(view->heads, json);
}

/* Prints the heads or the table, and ends the session. */
static void print_view(struct ns_view *view)
{
	if (view->ctl->options.json) {
		older_print(view->ctl, view->heads, view->heads,
			    view->snapshot && view->snapshot->mirror, EXIT_DONE);
		return;
	}
	table_print(&view->table);
	if (view->census.snapshot)
		census_report(&view->census);
	session_end(view->ctl, EXIT_DONE);
}

static size_t slot_count(const struct head *head)
{
	size_t n = 0;

	for (size_t i = 0; i < head->n_services; i++)
		n += head->services[i].n_slots;
	return n;
}

void ns_note_volumes(const struct head *head)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	const struct head_volume *volume;

	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		strbuf_printf(&text, "%s%s on machine %s%s", i ? ", " : "", volume->name,
			      volume->machine, volume->uncommitted ? " (uncommitted)" : "");
	if (!text.size)
		return;
	fflush(stdout);
	terminal_line(stderr,
		      "namespace %s has no services, and keeps its volumes: %s; to delete them, "
		      "run `ployzctl ns rm %s --volumes`",
		      head->ns, text.text, head->ns);
}

/* --- ls */

static bool has_branch(const struct snapshot *snapshot)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (snapshot->heads[i].head->lineage && !head_is_empty(snapshot->heads[i].head))
			return true;
	return false;
}

static void print_list(void *userdata)
{
	struct ns_view *view = userdata;
	const struct snapshot *snapshot = view->snapshot;
	const char *source = has_branch(snapshot) ? "SOURCE" : NULL;
	const char *const heading[] = { "NAMESPACE", "REVISION", "SERVICES", "SLOTS",
					"READY",     "WHO",	 "AGE",	     "OPEN-DEPLOY",
					"WHY",	     source,	 NULL };

	table_init(&view->table, heading);
	view->table.optional = "WHY,WHO,SERVICES,SLOTS,AGE,SOURCE";
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_free_ char *revision = xasprintf("%lld", (long long)head->revision);
		_cleanup_free_ char *services = xasprintf("%zu", head->n_services);
		_cleanup_free_ char *slots = xasprintf("%zu", slot_count(head)),
				    *age = age_of(head->at, time_now_usec());
		const struct tally tally = shortfall_namespace(&view->census, head, NULL);
		_cleanup_free_ char *ready = xasprintf("%zu/%zu", tally.ready, tally.wanted);

		/* A removed namespace remains in the log as an empty head, which is not listed. */
		if (!head->n_services && !head->open && !head_volume_at(head, 0))
			continue;
		if (view->ctl->options.json)
			add_json(view, head, snapshot->heads[i].sequence);
		else
			table_row(&view->table, head->ns, revision, services, slots, ready,
				  head->operator_, age, head->open ? head->open->deploy : NULL,
				  head->why, head->lineage ? head->lineage->source : NULL);
	}
	print_view(view);
	for (size_t i = 0; !view->ctl->options.json && i < snapshot->n_heads; i++)
		if (!snapshot->heads[i].head->n_services && !snapshot->heads[i].head->open)
			ns_note_volumes(snapshot->heads[i].head);
}

static void on_list(const struct snapshot *snapshot, void *userdata)
{
	take_census(userdata, snapshot, print_list);
}

int verb_ns_ls(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(ns_view_clear) struct ns_view view = { .ctl = ctl };
	int code = session_begin(ctl, "ns ls", argc, argv, 0, 0, NULL, NULL);

	if (code)
		return MAX2(code, 0);
	snapshot_read(ctl, on_list, &view);
	return session_run(ctl);
}

/* --- show */

/* The head contains only image digests; the image names come from the release. */
static void show_slots(const struct census *census, const struct head *head)
{
	const struct release *release = map_get(&census->releases, head->ns);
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
				shortfall_state(census, slot->machine, slot->instance);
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
}

static void show_head(const struct head *head, uint64_t sequence)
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
		puts("revision   none, nothing committed yet");
	}
	if (head->why)
		terminal_line(stdout, "why        %s", head->why);
	if (head->lineage)
		show_lineage(head->lineage);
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
	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		terminal_line(stdout, "volume     %s on machine %s (%s, generation %lld)%s%s",
			      volume->name, volume->machine, volume_driver_names[volume->driver],
			      (long long)volume->generation,
			      volume->uncommitted ? ", from uncommitted deploy " : "",
			      volume->uncommitted ? volume->uncommitted : "");
}

static void print_namespace(void *userdata)
{
	struct ns_view *view = userdata;
	const struct snapshot_head *at = snapshot_head(view->snapshot, view->ns);

	if (view->ctl->options.json) {
		add_json(view, at->head, at->sequence);
		print_view(view);
	} else {
		show_head(at->head, at->sequence);
		show_slots(&view->census, at->head);
		census_report(&view->census);
		session_end(view->ctl, EXIT_DONE);
	}
}

static void on_show(const struct snapshot *snapshot, void *userdata)
{
	struct ns_view *view = userdata;

	if (snapshot_head(snapshot, view->ns))
		take_census(view, snapshot, print_namespace);
	else
		no_namespace(view->ctl, view->ns);
}

int verb_ns_show(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(ns_view_clear) struct ns_view view = { .ctl = ctl };
	int code = session_begin(ctl, "ns show", argc, argv, 1, 1, namespace_argument, &words);

	if (code)
		return MAX2(code, 0);
	view.ns = words[0];
	snapshot_read(ctl, on_show, &view);
	return session_run(ctl);
}

/* --- history */

static void on_revision(const struct stream_entry *entry, void *userdata)
{
	struct ns_view *view = userdata;
	_cleanup_free_ char *revision = NULL, *services = NULL, *slots = NULL, *sequence = NULL;
	_cleanup_(head_freep) struct head *head = revision_head(entry);

	if (!head)
		return;
	revision_list_add(&view->kept, head);
	for (size_t i = 0; !view->ctl->options.json && i < head->n_earlier; i++) {
		const struct head_revision *earlier = &head->earlier[i];
		_cleanup_free_ char *number = xasprintf("%lld", (long long)earlier->revision);

		if (earlier->revision > view->revision)
			table_row(&view->table, number, NULL, NULL, earlier->verb, NULL, NULL, NULL,
				  NULL, earlier->deploy, NULL);
	}
	/* A deploy's opening and closing entries repeat the number of the last committed
	 * revision. */
	if (head->revision && head->revision != view->revision) {
		view->revision = head->revision;
		revision = xasprintf("%lld", (long long)head->revision);
		sequence = xasprintf("%llu",
				     (unsigned long long)head_committed(head, entry->sequence));
		services = xasprintf("%zu", head->n_services);
		slots = xasprintf("%zu", slot_count(head));
		if (view->ctl->options.json)
			add_json(view, head, entry->sequence);
		else
			table_row(&view->table, revision, sequence, head->at, head->verb,
				  head->operator_, head->from, services, slots, head->deploy,
				  head->why);
	}
}

/* Prints the history, and where it ends. `oldest` is the namespace's first manifest in the store.
 */
static void on_oldest(const struct failure *failure, const struct stream_entry *oldest,
		      void *userdata)
{
	struct ns_view *view = userdata;
	const struct revision_list *kept = &view->kept;
	int64_t dropped = 0;

	for (size_t i = 0; oldest && i < kept->count; i++)
		if (kept->rows[i].release && (uint64_t)kept->rows[i].release < oldest->sequence)
			dropped = kept->rows[i].number;
	print_view(view);
	fflush(stdout);
	if (kept->rows[0].number > 1)
		terminal_line(stderr,
			      "the history ends at revision %lld; earlier ones are no longer kept",
			      (long long)kept->rows[0].number);
	if (dropped)
		terminal_line(
			stderr,
			"rollbacks end at revision %lld; earlier manifests are no longer kept",
			(long long)dropped + 1);
	if (failure)
		terminal_line(stderr, "ployzctl: cannot find the oldest manifest: %s; " NEXT_STATUS,
			      failure->message);
}

static void on_history(_unused_ uint64_t sequence, void *userdata)
{
	struct ns_view *view = userdata;
	_cleanup_free_ char *manifests = subject_make(SUBJECT_MANIFEST, view->ns, NULL);

	if (!view->kept.exists)
		no_namespace(view->ctl, view->ns);
	else if (view->ctl->options.json || !view->kept.count)
		print_view(view);
	else
		stream_next(view->ctl->bus, STORE_DOMAIN, STREAM_MANIFESTS, manifests, 1,
			    REQUEST_USEC, on_oldest, view, NULL);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct ns_view *view = userdata;

	session_fail(view->ctl, why);
}

static int history(struct ployzctl *ctl, const char *ns)
{
	static const char *const heading[] = { "REVISION", "SEQUENCE", "AT",	   "VERB",
					       "WHO",	   "FROM",     "SERVICES", "SLOTS",
					       "DEPLOY",   "WHY",      NULL };
	static const struct stream_follow_ops ops = { .entry = on_revision,
						      .live = on_history,
						      .lost = on_lost };
	_cleanup_free_ char *filter = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	_cleanup_(stream_follow_freep) struct stream_follow *follow = NULL;
	const char *const filters[] = { filter, NULL };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = STREAM_FROM_ALL,
		.once = true,
	};
	_cleanup_(ns_view_clear) struct ns_view view = { .ctl = ctl, .ns = ns };

	table_init(&view.table, heading);
	view.table.optional = "SEQUENCE,FROM,SERVICES,SLOTS,DEPLOY,WHY,WHO";
	follow = stream_follow_new(ctl->bus, &options, &ops, &view);
	return session_run(ctl);
}

int verb_ns_history(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	int code = session_begin(ctl, "ns history", argc, argv, 1, 1, namespace_argument, &words);

	return code ? MAX2(code, 0) : history(ctl, words[0]);
}
