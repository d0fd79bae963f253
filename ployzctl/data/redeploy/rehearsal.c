/* Carries out the three deploys of a rehearsal, and removes its branch. */
#include "ployzctl/data/redeploy/rehearsal.h"

#include "lib/bus/head-decode.h"
#include "lib/model/rules/expiry.h"
#include "lib/model/rules/http-port.h"
#include "lib/model/cluster/rehearsal-name.h"
#include "lib/model/rules/safeguards.h"
#include "ployzctl/client/attach/attach.h"
#include "ployzctl/client/deploy/isolation.h"
#include "ployzctl/client/values/values.h"
#include "ployzctl/core/screen.h"
#include "ployzctl/data/redeploy/redeploy.h"
#include "ployzctl/data/volumes/volumes.h"

/* A revision as it runs in the branch. */
struct stage {
	const struct manifest *original; /* has the routes, which show the pages */
	struct manifest *manifest;
	const struct pairs *digests, *references;
	struct rehearsal_code *result;
	const struct manifest *tests;
};

struct rehearsing {
	struct ployzctl *ctl;
	struct rehearsal_order *order;
	struct rehearsal *report;
	struct inventory inventory; /* of the source */
	const struct head *head;    /* likewise */
	struct release *release;    /* likewise */
	struct lineage lineage;
	struct stage old, new;
	struct pairs new_digests;
	struct secret_copies *secrets;
	json_t *statuses;    /* service → the status of its page before the release */
	bool has_secrets;    /* they are stored, so the branch may exist */
	bool has_broken_run; /* the result of rehearsal_watch_finish() */
	struct ns_view view; /* of the branch, after the last deploy that has committed */
	char **finished;     /* its services that have run to an end */
};

static void rehearsing_clear(struct rehearsing *r)
{
	strv_free(r->finished);
	json_decref(r->statuses);
	ns_view_clear(&r->view);
	secret_copies_free(r->secrets);
	pairs_free(&r->new_digests);
	manifest_free(r->new.manifest);
	manifest_free(r->old.manifest);
	codec_clear(&lineage_schema, &r->lineage);
	release_free(r->release);
	inventory_clear(&r->inventory);
	rehearsal_free(r->report);
}

/* --- the preparation; its int functions return 0, or an exit code after printing an error */

static int check_name(const struct rehearsing *r)
{
	const char *ns = r->report->ns;
	const struct snapshot_head *at = snapshot_head(r->inventory.snapshot, ns);
	_cleanup_free_ char *hint = NULL;

	if (!name_valid(ns))
		return session_refuse(FAILURE_INVALID, "deploy without --rehearse",
				      "cannot rehearse namespace %s: its name is too long",
				      r->report->source);
	if (!at || (head_is_empty(at->head) && !at->head->open))
		return 0;
	if (!head_is_rehearsal(at->head))
		return session_refuse(FAILURE_INVALID, "give that namespace another name",
				      "cannot rehearse namespace %s: namespace %s exists",
				      r->report->source, ns);
	if (at->head->open)
		hint = lease_next_step(at->head->open->verb, at->head->open->deploy);
	else
		hint = xasprintf("wait for its end; if its command has ended, run `ployzctl ns rm "
				 "%s --volumes`",
				 ns);
	return session_refuse(FAILURE_LEASE_HELD, hint,
			      "cannot rehearse namespace %s: another rehearsal has not ended",
			      r->report->source);
}

static int make_manifest(const struct rehearsing *r, struct stage *stage)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	stage->manifest = codec_copy(&manifest_schema, stage->original);
	rehearsal_reduce(stage->manifest);
	strv_free(lineage_apply(&r->lineage, r->report->ns, stage->manifest));
	if (safeguards_check(&r->lineage, stage->manifest, &failure) < 0 ||
	    manifest_recheck(stage->manifest, &failure) < 0)
		return session_refuse(FAILURE_INVALID, "deploy without --rehearse",
				      "cannot rehearse namespace %s: %s", r->report->source,
				      failure.message);
	return 0;
}

/* The machines of the branch may know other images by the same names. */
static void pin_images(struct rehearsing *r)
{
	const struct plan *plan = r->order->plan;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		if (slot->digest && slot->action != SLOT_REMOVE &&
		    !strv_contains(r->order->pull, slot->service) &&
		    !pairs_get(&r->new_digests, slot->service))
			pairs_add(&r->new_digests, slot->service, slot->digest);
	}
}

static void take_entry(const struct stream_entry *entry, void *target)
{
	int64_t *epoch = target;
	_cleanup_(head_freep) struct head *head = NULL;

	head_decode(entry->subject, entry->data, entry->size, &head, NULL);
	*epoch = rehearsal_last_operation(*epoch, head);
}

static char *machines_of(const struct lineage *lineage)
{
	_cleanup_(strv_freep) char **machines = NULL;

	for (size_t i = 0; i < lineage->n_volumes; i++)
		strv_push_unique(&machines, xstrdup(lineage->volumes[i].from));
	return strv_join(machines, ", ");
}

/* Sets *ret to the epoch of the last operation that may have changed the data. */
static int read_last_operation(struct rehearsing *r, int64_t *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, r->head->ns, NULL);
	struct stream_scan scan = { .stream = STREAM_INTENT,
				    .filters = (const char *const[]){ subject, NULL },
				    .from = STREAM_FROM_ALL,
				    .take = take_entry,
				    .target = ret };

	*ret = -1;
	return await_scan(r->ctl, &scan, &failure) < 0 ? await_report(r->ctl, &failure) : 0;
}

static int choose_data(struct rehearsing *r)
{
	_cleanup_(lineage_freep) struct lineage *live = NULL;
	_cleanup_(strv_freep) char **lacking = NULL;
	const struct inventory_item *oldest = NULL;
	int64_t epoch = -1;
	int code = 0;

	branch_volumes_add(r->head, r->release->manifest, &r->lineage);
	if (!r->lineage.n_volumes)
		return 0;
	code = read_last_operation(r, &epoch);
	if (code)
		return code;
	live = codec_copy(&lineage_schema, &r->lineage);
	oldest = rehearsal_choose_standbys(&r->inventory, r->old.manifest, epoch, &r->lineage);
	if (oldest)
		code = branch_volumes_lack_memory(r->ctl, r->old.manifest, &r->lineage, &lacking);
	if (code)
		return code;
	if (lacking) {
		codec_clear(&lineage_schema, &r->lineage);
		codec_copy_into(&lineage_schema, &r->lineage, live);
	}
	if (!oldest || lacking)
		return branch_volumes_place(r->ctl, r->inventory.snapshot, r->old.manifest,
					    &r->lineage);
	r->report->standbys = machines_of(&r->lineage);
	r->report->data_at = xstrdup(oldest->copy->capture->taken);
	return 0;
}

static void add_unstored(struct secrets *list, const struct secret_set *set)
{
	struct secret *secret = (struct secret *)secrets_find(list, set->ns, set->name);
	const struct secret_version version = { .version = set->version,
						.sealed = set->sealed,
						.recipients = set->recipients,
						.n_recipients = set->n_recipients };

	if (!secret) {
		secret = *array_add(list->items, list->count) = codec_new(&secret_schema);
		secret->ns = xstrdup(set->ns);
		secret->name = xstrdup(set->name);
	}
	codec_copy_into(&secret_version_schema, array_add(secret->versions, secret->n_versions),
			&version);
}

/* A copy may get another version number, which secret_copies_new() writes into the manifest. It
 * gets the services of both revisions in one manifest, whose settings belong to the originals. */
static int copy_secrets(struct rehearsing *r)
{
	const struct values *values = r->order->values;
	const struct secret_copying how = { .source = r->report->source, .replace_own = true };
	const struct manifest *manifests[] = { r->old.manifest, r->new.manifest };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secrets_clear) struct secrets source = { 0 }, own = { 0 };
	struct manifest both = { .ns = r->report->ns };
	/* A killed command may have left secrets. */
	int code = secret_copies_remove(r->ctl, both.ns);

	if (code)
		return code;
	if (secrets_read(r->ctl, how.source, NULL, &source, &failure) < 0 ||
	    secrets_read(r->ctl, both.ns, NULL, &own, &failure) < 0)
		return await_report(r->ctl, &failure);
	for (size_t i = 0; i < values->n_sets; i++)
		add_unstored(&source, &values->sets[i]);
	for (size_t i = 0; i < ARRAY_SIZE(manifests); i++)
		for (size_t j = 0; j < manifests[i]->n_services; j++)
			*array_add(both.services, both.n_services) = manifests[i]->services[j];
	code = secret_copies_new(r->ctl, &source, &own, &how, &both, &r->secrets);
	free(both.services);
	return code;
}

static int prepare(struct rehearsing *r)
{
	const struct snapshot_head *at = NULL;
	int code = lookup_copies(r->ctl, r->report->source, NULL, INVENTORY_STATES, &r->inventory)
			   ?: check_name(r);

	if (code)
		return code;
	at = snapshot_head(r->inventory.snapshot, r->report->source);
	if (!at)
		return namespace_report_missing(r->inventory.snapshot, r->report->source);
	r->head = at->head;
	code = filling_release(r->ctl, r->head, "rehearse the release", &r->release);
	if (code)
		return code;
	r->lineage = (struct lineage){ .source = xstrdup(r->head->ns),
				       .revision = r->head->revision,
				       .ancestors = head_sources(r->head),
				       .internal = true,
				       .rehearsal = true,
				       .expire = EXPIRY_QUIET_USEC };
	r->new = (struct stage){ .original = r->order->values->manifest,
				 .digests = &r->new_digests,
				 .result = &r->report->new_code,
				 .tests = r->order->values->manifest };
	r->old = (struct stage){ .original = r->release->manifest,
				 .digests = &r->release->digests,
				 .references = &r->release->references,
				 .result = &r->report->baseline,
				 .tests = rehearsal_old_tests(r->release->manifest, r->new.tests) };
	pin_images(r);
	return make_manifest(r, &r->old) ?: make_manifest(r, &r->new) ?: choose_data(r) ?: copy_secrets(r);
}

/* --- the deploys */

static void find_finished(struct rehearsing *r, const struct head *head)
{
	strv_free(steal(r->finished));
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		const struct slot *slot = service->n_slots ? service->slots : NULL;
		const struct instance *fact =
			slot ? workload_state(&r->view.workload, slot->machine, slot->instance).last
			     : NULL;

		if (fact && fact->finished && !service->schedule)
			strv_push(&r->finished, xstrdup(service->name));
	}
}

/* Returns why the service fails, or NULL. The caller owns the result. */
static char *test_service(struct rehearsing *r, const struct stage *stage, struct page_test test)
{
	const char *name = test.service->name;
	const struct slot_state state =
		workload_state(&r->view.workload, test.slot->machine, test.slot->instance);
	const struct head_service *committed = head_service(r->head, name);
	const json_t *baseline = json_object_get(r->statuses, name);
	int64_t status = 0;
	char *fault = NULL;

	if (state.last && state.last->recent_exits && !state.ready)
		return xasprintf("it is %s: %s", state.label, state.reason ?: "it has exited");
	if (!service_page_port(test.service))
		return NULL;
	test.before = committed && committed->page_status ? committed->page_status : PAGE_UNKNOWN;
	if (baseline)
		test.before = json_integer_value(baseline);
	test.is_same_code = baseline && stage == &r->old;
	fault = page_test(r->ctl, &test, &status);
	if (stage->result == &r->report->baseline)
		json_object_set_new(r->statuses, name, json_integer(status));
	if (!fault && page_works(status))
		strv_push(&stage->result->pages, xstrdup(name));
	return fault;
}

/* It is valid until the next deploy is judged. */
static struct rehearsed_code code_of(const struct rehearsing *r, const struct stage *stage)
{
	return (struct rehearsed_code){
		.ctl = r->ctl,
		.head = snapshot_head(r->view.snapshot, r->report->ns)->head,
		.workload = &r->view.workload,
		.original = stage->original,
		.tests = stage->tests,
		.finished = r->finished,
		.follows_broken_run = r->has_broken_run
	};
}

static void test_services(struct rehearsing *r, const struct stage *stage)
{
	const struct rehearsed_code code = code_of(r, stage);
	struct rehearsal_code *result = stage->result;
	const uint64_t until_usec = boot_now_usec() + PAGES_USEC;

	for (size_t i = 0; !result->reason && i < stage->original->n_services; i++) {
		const struct service *spec = &stage->original->services[i];
		const struct page_test test = { .ns = r->report->ns,
						.service = spec,
						.slot = rehearsal_running_slot(&code, spec->name),
						.until_usec = until_usec };
		_cleanup_free_ char *fault = test.slot ? test_service(r, stage, test) : NULL;

		if (fault)
			result->reason = xasprintf("service %s: %s", spec->name, fault);
	}
	if (result->reason)
		result->state = CODE_FAILS;
	else
		rehearsal_test(&code, result);
}

static const struct head *judge_deploy(struct rehearsing *r, const struct stage *stage,
				       const struct deploy_task *task)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct error *error = task->record ? task->record->failure : NULL;
	const struct snapshot_head *at = NULL;

	stage->result->deploy = task->record ? xstrdup(task->deploy) : NULL;
	stage->result->has_committed = task->committed;
	if (!task->committed) {
		stage->result->reason = error ? xstrdup(error->message) : NULL;
		if (rehearsal_blames_code(task->record))
			stage->result->state = CODE_FAILS;
		else if (error)
			stage->result->hint = xstrdup(error->hint);
		rehearsal_excuse_kill(r->ctl, r->report->ns, stage->result);
		return NULL;
	}
	ns_view_clear(&r->view);
	r->view = (struct ns_view){ 0 };
	if (ns_gather(r->ctl, r->report->ns, &r->view, &failure) == 0)
		at = snapshot_head(r->view.snapshot, r->report->ns);
	if (!at || !at->head->n_services) {
		stage->result->reason = xstrdup(failure.message ?: "its branch has been removed");
		return NULL;
	}
	find_finished(r, at->head);
	test_services(r, stage);
	rehearsal_excuse_kill(r->ctl, r->report->ns, stage->result);
	return at->head;
}

/* Returns the head of the branch (borrowed), or NULL if the deploy has not committed. */
static const struct head *judge(struct rehearsing *r, const struct stage *stage,
				const struct deploy_task *task)
{
	const uint64_t ended_usec = boot_now_usec();
	const struct head *head = judge_deploy(r, stage, task);

	if (stage->result->state == CODE_FAILS)
		stage->result->lookups =
			isolation_lookups(r->ctl, task->record, boot_now_usec() - ended_usec);
	return head;
}

static struct deploy_task task_of(const struct rehearsing *r, const struct stage *stage,
				  const char *title)
{
	terminal_line(stderr, "rehearsal: %s", title);
	return (struct deploy_task){ .ctl = r->ctl,
				     .verb = VERB_DEPLOY,
				     .subject = SUBJECT_DEPLOY,
				     .manifest = stage->manifest,
				     .digests = stage->digests,
				     .references = stage->references,
				     .no_port_check = r->order->no_port_check,
				     .hides_failure = true,
				     .is_step = true };
}

static void run_baseline(struct rehearsing *r)
{
	_cleanup_(deploy_task_clear) struct deploy_task task =
		task_of(r, &r->old, "starting the present revision on an isolated copy");
	const struct head *head = NULL;

	task.verb = VERB_BRANCH;
	task.subject = SUBJECT_BRANCH;
	task.lineage = &r->lineage;
	if (deploy_task_plan(&task) || deploy_task_measure(&task))
		return;
	if (secret_copies_store(r->secrets))
		return;
	r->has_secrets = true;
	deploy_task_submit(&task);
	head = judge(r, &r->old, &task);
	if (head && head->lineage && r->lineage.n_volumes && !r->report->data_at)
		r->report->data_at = xstrdup(head->lineage->at);
}

/* The deploy of a name without services would start an ordinary namespace, with the source's keys.
 * So each later deploy is bound to the commit that the branch was last seen with. */
static void deploy_in_branch(const struct rehearsing *r, struct deploy_task *task)
{
	const struct snapshot_head *at = snapshot_head(r->view.snapshot, r->report->ns);

	task->approved = true;
	task->plan_seq = (int64_t)head_committed(at->head, at->sequence);
	if (!deploy_task_plan(task))
		deploy_task_submit(task);
}

static void run_release(struct rehearsing *r, struct rehearsal_watch *watch)
{
	_cleanup_(deploy_task_clear) struct deploy_task task =
		task_of(r, &r->new, "deploying the release there");
	const struct head *head = NULL;

	task.pull = r->order->pull;
	task.meanwhile = rehearsal_watch_turn;
	task.userdata = watch;
	rehearsal_follow_plan(r->new.manifest, r->old.manifest, r->order->plan);
	deploy_in_branch(r, &task);
	if (task.committed)
		r->has_broken_run = rehearsal_watch_finish(watch, r->report);
	head = judge(r, &r->new, &task);
	if (task.record)
		rehearsal_add_migrations(r->report, task.record, r->finished);
	for (size_t i = 0; head && i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		if (service->digest)
			pairs_add(&r->order->digests, service->name, service->digest);
		if (service->digest && service->reference)
			pairs_add(&r->order->references, service->name, service->reference);
	}
}

static void run_old_code(struct rehearsing *r)
{
	_cleanup_(deploy_task_clear) struct deploy_task task =
		task_of(r, &r->old, "starting the old code on the new schema");

	r->old.result = &r->report->old_code;
	deploy_in_branch(r, &task);
	judge(r, &r->old, &task);
}

static bool may_follow(const struct rehearsing *r, const struct rehearsal_code *before)
{
	return before->state >= CODE_STARTS && !r->ctl->signalled && !r->ctl->ended;
}

static void watch_release(struct rehearsing *r)
{
	const struct rehearsed_code old = code_of(r, &r->old);
	_cleanup_(rehearsal_watch_freep) struct rehearsal_watch *watch =
		rehearsal_watch_new(&old, &r->report->baseline);

	if (may_follow(r, &r->report->baseline))
		run_release(r, watch);
}

static void run_stages(struct rehearsing *r)
{
	_cleanup_(strv_freep) char **old_migrations = NULL;

	run_baseline(r);
	old_migrations = strv_copy(r->finished);
	if (may_follow(r, &r->report->baseline))
		watch_release(r);
	rehearsal_drop_migrations(r->old.manifest, old_migrations);
	if (may_follow(r, &r->report->new_code))
		run_old_code(r);
}

/* A command that has lost the name to another rehearsal must leave that one alone. */
static int remove_branch(const struct rehearsing *r)
{
	_cleanup_(inventory_clear) struct inventory now = { 0 };
	const int code = lookup_snapshot(r->ctl, &now);
	const struct snapshot_head *at = code ? NULL : snapshot_head(now.snapshot, r->report->ns);

	if (code)
		return code;
	if (at && at->head->lineage && r->report->baseline.deploy &&
	    streq(at->head->lineage->deploy, r->report->baseline.deploy)) {
		screen_detail(r->ctl, stderr, "rehearsal: removing the copy");
		return ns_rm_all(r->ctl, r->report->ns, NS_RM_REHEARSAL);
	}
	if (!at || (head_is_empty(at->head) && !at->head->open))
		return secret_copies_remove(r->ctl, r->report->ns);
	return 0;
}

static int run_as_steps(struct rehearsing *r)
{
	struct ployzctl *ctl = r->ctl;
	int code = 0;

	ctl->in_steps = ctl->hides_results = true;
	code = prepare(r);
	if (!code)
		run_stages(r);
	if (r->has_secrets && (ctl->signalled || ctl->ended || remove_branch(r)))
		terminal_line(stderr,
			      "note: the rehearsal has not changed %s; the cluster removes its "
			      "copy in a few minutes",
			      r->report->source);
	ctl->in_steps = ctl->hides_results = false;
	return code;
}

int rehearsal_run(struct ployzctl *ctl, struct rehearsal_order *order)
{
	_cleanup_(rehearsing_clear) struct rehearsing r = {
		.ctl = ctl, .order = order, .report = codec_new(&rehearsal_schema)
	};
	int code = 0, incomplete = 0;

	r.statuses = json_object();
	r.report->source = xstrdup(order->plan->ns);
	r.report->ns = rehearsal_name(order->plan->ns);
	incomplete = run_as_steps(&r);
	if (ctl->signalled || ctl->ended)
		return incomplete ?: EXIT_INTERRUPTED;
	if (!incomplete) {
		r.report->result = rehearsal_judge(r.report);
		code = rehearsal_conclude(ctl, r.report, order);
		incomplete = code ? 0 : rehearsal_refuse_incomplete(r.report);
	}
	if (!incomplete || !order->accepts.unrehearsed)
		return code ?: incomplete;
	terminal_line(stderr, "deploying without a rehearsal, as --accept-unrehearsed permits");
	order->is_skipped = true;
	return 0;
}
