/* Reads the records and moves of volumes from the store, and their copies from the machines. */
#include "ployzctl/volume/volume.h"

#define MEASURE_USEC (30 * 1000000ull) /* a size that takes longer is shown as unknown */
#define MEASURE_POLL_USEC 100000ull

int lookup_argument(const char *word, char **ret_ns, char **ret_volume)
{
	const char *slash = strchr(word, '/');
	_cleanup_free_ char *ns = slash ? xstrndup(word, (size_t)(slash - word)) : NULL;

	if (!slash)
		return session_refuse(FAILURE_INVALID, "run `ployzctl volume ls`",
				      "cannot use volume '%s': not of the form NS/VOLUME", word);
	if (!name_valid(ns) || !name_valid(slash + 1))
		return session_refuse(FAILURE_INVALID, "use the names in the manifest",
				      "cannot use volume '%s': in NS/VOLUME, each name consists of "
				      "a-z, 0-9 and -",
				      word);
	*ret_ns = steal(ns);
	*ret_volume = xstrdup(slash + 1);
	return 0;
}

int lookup_target(const char *word, char **ret_ns, char **ret_volume)
{
	if (strchr(word, '/'))
		return lookup_argument(word, ret_ns, ret_volume);
	*ret_ns = xstrdup(word);
	return namespace_argument(word);
}

/* --- the snapshot */

struct reading {
	bool done;
	const struct snapshot *snapshot;
};

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	*(struct reading *)userdata = (struct reading){ true, snapshot };
}

int lookup_snapshot(struct ployzctl *ctl, struct inventory *inventory)
{
	struct reading reading = { 0 };
	int code;

	snapshot_read(ctl, on_snapshot, &reading);
	code = await_flag(ctl, &reading.done);
	inventory->snapshot = reading.snapshot;
	return code;
}

/* --- the copies */

struct asking {
	struct ployzctl *ctl;
	const struct volume_list *list;
	struct inventory_machine *machine;
	uint64_t deadline_usec;
	struct bus_request *request;
	struct timer *timer;
	bool done;
};

static void on_listed(const struct failure *failure, void *answer, void *userdata)
{
	struct asking *asking = userdata;
	struct inventory_machine *machine = asking->machine;

	asking->request = NULL;
	volume_listed_free(steal(machine->listed));
	if (failure)
		machine->error = xstrdup(failure->message);
	else
		machine->listed = codec_copy(&volume_listed_schema, answer);
	if (!failure && machine->listed->measuring && boot_now_usec() < asking->deadline_usec)
		timer_arm(asking->timer, MEASURE_POLL_USEC);
	else
		asking->done = true;
}

static void ask(void *userdata)
{
	struct asking *asking = userdata;

	bus_ask(asking->ctl->bus, SUBJECT_COPY_LIST, asking->machine->id, asking->list,
		REQUEST_USEC, on_listed, asking, &asking->request);
}

static int ask_machines(struct ployzctl *ctl, const struct volume_list *list,
			struct inventory *inventory)
{
	_cleanup_free_ struct asking *askings =
		xcalloc(inventory->n_machines + 1, sizeof(*askings));
	int code = 0;

	for (size_t i = 0; i < inventory->n_machines; i++) {
		askings[i] = (struct asking){
			.ctl = ctl,
			.list = list,
			.machine = &inventory->machines[i],
			.deadline_usec = boot_now_usec() + MEASURE_USEC,
			.timer = timer_new(ctl->loop, ask, &askings[i]),
		};
		ask(&askings[i]);
	}
	for (size_t i = 0; i < inventory->n_machines; i++) {
		if (!code)
			code = await_flag(ctl, &askings[i].done);
		bus_request_cancel(askings[i].request);
		timer_free(askings[i].timer);
	}
	return code;
}

/* Reads the moves of each volume that has a record and another item, which follows it. */
static int trace(struct ployzctl *ctl, struct inventory *inventory)
{
	int code = 0;

	for (size_t i = 0; !code && i + 1 < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i], *next = item + 1;
		_cleanup_(history_clear) struct history history = { 0 };

		if (!item->record || item->generation == 1 || !streq(next->ns, item->ns) ||
		    !streq(next->volume, item->volume))
			continue;
		code = lookup_history(ctl, inventory->snapshot, item->ns, item->volume, &history);
		inventory_trace(inventory, item, history.moves, history.n_moves);
	}
	return code;
}

void lookup_release(struct ployzctl *ctl, const struct head *head, struct inventory *inventory)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;

	if (!head->release || !head->n_services || inventory->snapshot->mirror ||
	    inventory->store_failed || map_get(&inventory->releases, head->ns))
		return;
	if (await_entry(ctl, STREAM_MANIFESTS, NULL, (uint64_t)head->release, &release_schema,
			&release, &failure) < 0)
		inventory->store_failed = true;
	else if (release_is_of(release, head->ns, head->revision))
		map_put(&inventory->releases, head->ns, steal(release));
}

static int list_members(struct ployzctl *ctl, const struct volume_list *list,
			struct inventory *inventory)
{
	_cleanup_(strv_freep) char **members = snapshot_machines(inventory->snapshot);
	int code;

	for (char **id = members; id && *id; id++)
		array_add(inventory->machines, inventory->n_machines)->id = xstrdup(*id);
	code = ask_machines(ctl, list, inventory);
	if (code)
		return code;
	inventory_join(inventory, list->ns, list->volumes ? list->volumes[0] : NULL);
	for (size_t i = 0; i < inventory->n_items; i++)
		if (advice_is_lost(&inventory->items[i]))
			lookup_release(ctl, inventory->items[i].head, inventory);
	return ctl->signalled ? EXIT_INTERRUPTED : 0;
}

static int list_copies(struct ployzctl *ctl, const char *ns, const char *volume, bool measure,
		       struct inventory *ret)
{
	char *volumes[] = { (char *)volume, NULL };
	const struct volume_list list = { (char *)ns, volume ? volumes : NULL, measure };

	return lookup_snapshot(ctl, ret) ?: list_members(ctl, &list, ret);
}

int lookup_members(struct ployzctl *ctl, struct inventory *inventory)
{
	return list_members(ctl, &(const struct volume_list){ .measure = false }, inventory);
}

int lookup_copies(struct ployzctl *ctl, const char *ns, const char *volume, struct inventory *ret)
{
	return list_copies(ctl, ns, volume, true, ret) ?: trace(ctl, ret);
}

int lookup_traced(struct ployzctl *ctl, const char *ns, const char *volume, struct inventory *ret)
{
	return list_copies(ctl, ns, volume, false, ret) ?: trace(ctl, ret);
}

int lookup_states(struct ployzctl *ctl, const char *ns, const char *volume, struct inventory *ret)
{
	return list_copies(ctl, ns, volume, false, ret);
}

bool lookup_report_silent(const struct inventory *inventory, const char *machine, const char *hint)
{
	bool found = false;

	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct inventory_machine *silent = &inventory->machines[i];

		if (silent->listed || (machine && !streq(machine, silent->id)))
			continue;
		session_refuse(FAILURE_UNREACHABLE, hint,
			       "cannot list the copies on machine %s: %s", silent->id,
			       silent->error);
		found = true;
	}
	return found;
}

int lookup_check_namespace(const struct inventory *inventory, const char *ns)
{
	if (!ns || inventory->n_items || snapshot_head(inventory->snapshot, ns))
		return 0;
	lookup_report_silent(inventory, NULL, NEXT_STATUS);
	return namespace_report(ns);
}

int lookup_not_found(const struct inventory *inventory, const char *ns, const char *volume,
		     const char *machine)
{
	if (lookup_report_silent(inventory, machine, "repeat the command when the machine answers"))
		return EXIT_UNREACHABLE;
	return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl volume ls -o wide`",
			      "cannot find volume %s/%s%s%s: there is no such record or copy", ns,
			      volume, machine ? " on machine " : "", machine ? machine : "");
}

int lookup_no_snapshot(const struct inventory *inventory, const char *ns, const char *volume,
		       const char *name)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl volume ls %s`", ns);

	lookup_report_silent(inventory, NULL, NEXT_STATUS);
	return session_refuse(FAILURE_NOT_FOUND, hint,
			      "cannot find snapshot %s of volume %s/%s: it does not exist", name,
			      ns, volume);
}

const char *lookup_machine(const struct inventory *inventory, const char *machine)
{
	const struct member *member = snapshot_member(inventory->snapshot, machine);

	if (member)
		return member->id;
	return names_id(machine) ? names_id(machine) : machine;
}

int64_t lookup_sequence(const struct inventory *inventory, const char *ns)
{
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, ns);

	return at ? (int64_t)head_committed(at->head, at->sequence) : 0;
}

/* --- the history */

struct tracing {
	struct history *history;
	bool done;
	int code;
};

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct history *history = ((struct tracing *)userdata)->history;
	bool is_head = subject_match(SUBJECT_NAMESPACE, entry->subject, NULL, NULL);
	_cleanup_(strv_freep) char **errors = NULL;
	void *object =
		snapshot_decode(is_head ? &head_schema : &volume_move_schema, entry, &errors);

	if (!object)
		session_refuse(FAILURE_INVALID, "skipping it", "%s", errors[0]);
	else if (is_head)
		*array_add(history->heads, history->n_heads) =
			(struct history_head){ object, entry->sequence };
	else
		*array_add(history->moves, history->n_moves) = object;
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	((struct tracing *)userdata)->done = true;
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct tracing *tracing = userdata;

	tracing->code = session_report(why);
	tracing->done = true;
}

int lookup_history(struct ployzctl *ctl, const struct snapshot *snapshot, const char *ns,
		   const char *volume, struct history *ret)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	_cleanup_free_ char *heads = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	_cleanup_free_ char *moves = subject_make(SUBJECT_VOLUME_MOVE, ns, volume);
	const char *const filters[] = { heads, moves, NULL };
	const struct stream_follow_options options = {
		.domain = snapshot->mirror ? ctl->local : STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = STREAM_FROM_ALL,
		.once = true,
	};
	struct tracing tracing = { .history = ret };
	struct stream_follow *follow = stream_follow_new(ctl->bus, &options, &ops, &tracing);
	int code = await_flag(ctl, &tracing.done);

	stream_follow_free(follow);
	return code ? code : tracing.code;
}
