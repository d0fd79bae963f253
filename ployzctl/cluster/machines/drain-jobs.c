/* Plans, submits and follows the deploys of a drain or rebalance, several namespaces at a time.
 * The failure of one namespace does not end the session. */
#include "lib/model/manifest/privileges.h"
#include "lib/bus/head-decode.h"
#include "ployzctl/cluster/machines/drain.h"

/* --- the heads */

static int compare_subjects(const void *a, const void *b)
{
	const struct backup_record *x = a, *y = b;

	return strcmp(x->subject, y->subject);
}

/* A head that cannot be decoded is a failure, because its slots may be on any machine. It does not
 * keep the other heads from being read. */
int drain_heads_read(struct ployzctl *ctl, struct map *ret, struct failure *failure)
{
	static const enum subject_id wanted[] = { SUBJECT_NAMESPACE, SUBJECT_COUNT };
	const struct record_query query = { STORE_DOMAIN, STREAM_INTENT, wanted, 0 };
	_cleanup_(record_list_clear) struct record_list list = { NULL, 0 };
	int r = await_records(ctl, &query, &list, failure);

	if (r < 0)
		return r;
	if (list.count)
		qsort(list.items, list.count, sizeof(*list.items), compare_subjects);
	for (size_t i = 0; i < list.count; i++) {
		struct head *head = NULL;

		if (head_decode_json(list.items[i].subject, list.items[i].value, &head, NULL) < 0)
			r = failure_set(failure, FAILURE_INVALID,
					"repeat the command with a newer version of ployzctl",
					"cannot decode the last entry on %s: not a valid head",
					list.items[i].subject);
		else
			head_free(map_put(ret, head->ns, head));
	}
	return r;
}

void drain_heads_clear(struct map *heads)
{
	for (struct map_item *i = NULL; (i = map_next(heads, i));)
		head_free(i->value);
	map_clear(heads, NULL);
}

/* --- jobs */

struct drain_job *drain_job_add(struct drain *drain, const struct head *head)
{
	struct drain_job *job = xcalloc(1, sizeof(*job));

	job->drain = drain;
	job->first = codec_copy(&head_schema, head);
	map_put(&drain->jobs, head->ns, job);
	return job;
}

static void attempt_clear(struct drain_job *job)
{
	bus_request_cancelp(&job->request);
	follow_chain_free(steal(job->follow));
	head_free(steal(job->head));
	release_free(steal(job->release));
	plan_free(steal(job->plan));
	failure_clear(&job->failure);
	job->exit_code = EXIT_DONE;
	job->refused = false;
}

static void job_free(void *value)
{
	struct drain_job *job = value;

	attempt_clear(job);
	head_free(job->first);
	pairs_free(&job->approved);
	strv_free(job->shown);
	failure_clear(&job->refusal);
	heal_attempts_clear(&job->attempts);
	free(job->deploy);
	free(job);
}

void drain_clear(struct drain *drain)
{
	map_clear(&drain->jobs, job_free);
	keyring_clear(&drain->keyring);
	strv_free(drain->relocation.from);
	strv_free(drain->relocation.finished);
	free(drain->command);
}

/* Ends the attempt. If `failure` is NULL, job->failure has the result. */
static void end(struct drain_job *job, const struct failure *failure)
{
	if (failure)
		failure_copy(&job->failure, failure);
	if (failure_is_set(&job->failure))
		job->exit_code = failure_exit((enum failure_code)job->failure.code);
	job->state = DRAIN_IDLE;
}

/* --- following */

static void on_interrupted(void *userdata)
{
	struct drain *drain = userdata;
	int code = EXIT_INTERRUPTED;

	terminal_newline(stderr);
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		const struct drain_job *job = i->value;

		if (!job->deploy || follow_is_waiting(follow_chain_first(job->follow)))
			continue;
		terminal_line(stderr,
			      "ployzctl: detached while deploy %s of namespace %s continues; run "
			      "`ployzctl deploy attach %s`",
			      job->deploy, i->key, job->deploy);
		code = EXIT_NO;
	}
	if (drain->ctl->options.dry_run)
		terminal_line(stderr, "ployzctl: interrupted, nothing changed");
	else
		terminal_line(stderr, "ployzctl: interrupted; run `%s` to continue",
			      drain->command);
	session_end(drain->ctl, code);
}

static void take_record(struct drain_job *job, const struct deploy *record)
{
	_cleanup_free_ char *attach = xasprintf("run `ployzctl deploy attach %s`", job->deploy);
	const struct error *error = record->failure;
	enum failure_code code =
		error && error->code ? (enum failure_code)error->code : FAILURE_FAILED;

	if (record->phase == DEPLOY_DONE || record->phase == DEPLOY_CLEANUP_PENDING) {
		job->pending = record->phase == DEPLOY_CLEANUP_PENDING || record->n_left;
	} else if (record->phase == DEPLOY_UNKNOWN) {
		failure_set(&job->failure, FAILURE_UNKNOWN, attach,
			    "the outcome of deploy %s is unknown", job->deploy);
	} else {
		failure_set(&job->failure, code, error ? error->hint : NULL, "deploy %s %s: %s",
			    job->deploy, record->phase == DEPLOY_REFUSED ? "was refused" : "failed",
			    error && error->message ? error->message : "no reason given");
		job->refused = code == FAILURE_REFUSED && !deploy_has_effects(record);
	}
}

static void on_ended(int exit_code, const struct deploy *record, void *userdata)
{
	struct drain_job *job = userdata;
	const struct failure *failure = follow_failure(follow_chain_first(job->follow));
	bool repeats;

	if (!failure)
		take_record(job, record);
	job->restart_failed |= follow_chain_restart_failed(job->follow);
	end(job, failure);
	job->exit_code = exit_code;
	free(steal(job->deploy));
	repeats = waiting_repeats(job->drain->ctl, &job->waiting);
	/* heal.c queues a displaced job again when the other change is over. */
	if (job->drain->relocation.yields && (repeats || exit_code == EXIT_LEASE_HELD)) {
		job->displaced = true;
		job->exit_code = EXIT_LEASE_HELD;
		job->waiting.began_usec = job->waiting.began_usec ?: boot_now_usec();
		return;
	}
	/* Without a plan, the deploy was that of an earlier command. */
	if (!job->plan || repeats || (!failure && heal_attempts_repeat(&job->attempts, record)))
		job->state = DRAIN_QUEUED;
	else
		job->waiting = (struct waiting){ 0 };
}

/* Follows job->deploy, which is running already if `request` is NULL. */
static void watch(struct drain_job *job, const struct deploy_request *request)
{
	struct ployzctl *ctl = job->drain->ctl;
	const struct follow_options options = {
		.request = request,
		.subject = SUBJECT_MIGRATE,
		.deploy = job->deploy,
		.ns = job->first->ns,
		.machine = ctl->machine,
		.report = true,
		.shared = true,
		.replan = &job->waiting,
	};

	if (!ctl->options.json)
		terminal_line(stderr, "%s: %sdeploy %s", job->first->ns,
			      request ? "" : "waiting for the earlier ", job->deploy);
	job->state = DRAIN_BUSY;
	job->follow = follow_chain_submit_or_attach(ctl, &options, on_ended, job);
}

/* --- planning */

static void on_plan(const struct failure *failure, void *answer, void *userdata)
{
	struct drain_job *job = userdata;
	const struct plan *plan = answer;

	job->request = NULL;
	if (failure) {
		end(job, failure);
	} else if (plan->n_refusals) {
		failure_set(&job->failure, FAILURE_REFUSED, plan->refusals[0].hint, "%s",
			    plan->refusals[0].message);
		end(job, NULL);
	} else {
		job->plan = codec_copy(&plan_schema, plan);
		job->state = DRAIN_PLANNED;
	}
}

/* Returns the decoded entry, or NULL after ending the attempt. */
static void *take_entry(struct drain_job *job, const struct failure *failure,
			const struct stream_entry *entry, const struct codec_schema *schema)
{
	void *object = NULL;

	job->request = NULL;
	if (!failure && entry &&
	    head_decode_or_parse(schema, entry->subject, entry->data, entry->size, &object, NULL) >=
		    0)
		return object;
	failure_set(&job->failure, FAILURE_FAILED,
		    entry ? "use a newer version of ployzctl" : "deploy the namespace's manifest",
		    "cannot read the committed revision of namespace %s: %s", job->first->ns,
		    entry ? "this version cannot decode it" : "the store does not have it");
	end(job, failure);
	return NULL;
}

static void on_release(const struct failure *failure, const struct stream_entry *entry,
		       void *userdata)
{
	struct drain_job *job = userdata;
	struct ployzctl *ctl = job->drain->ctl;
	struct plan_request request = { .relocation = &job->drain->relocation };
	const struct deadline deadline = answers_deadline(ctl, SUBJECT_PLAN, PLAN_USEC);

	job->release = take_entry(job, failure, entry, &release_schema);
	if (!job->release)
		return;
	if (!release_is_of(job->release, job->first->ns, job->head->revision)) {
		take_entry(job, NULL, NULL, &release_schema);
		return;
	}
	request.manifest = job->release->manifest;
	request.digests = job->release->digests;
	bus_ask_until(ctl->bus, SUBJECT_PLAN, ctl->machine, &request, PLAN_USEC, &deadline, on_plan,
		      job, &job->request);
}

static void on_served(const struct failure *failure, void *answer, void *userdata)
{
	manifests_deliver(failure, answer, on_release, userdata);
}

static bool has_work(const struct relocation *relocation, const struct head *head)
{
	if (!head->release && !head->n_services)
		return false;
	return relocation->spread || drain_has_slots(head, relocation->from) ||
	       drain_has_volumes(head, relocation->from);
}

static void on_head(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct drain_job *job = userdata;
	const struct drain *drain = job->drain;
	_cleanup_(head_freep) struct head *head = take_entry(job, failure, entry, &head_schema);

	if (!head)
		return;
	if (!has_work(&drain->relocation, head)) {
		end(job, NULL);
	} else if (head->open && operation_is_same(head->open->verb, drain->verb) &&
		   job->may_attach && (!head->open->yields || drain->relocation.yields)) {
		job->may_attach = false;
		job->deploy = xstrdup(head->open->deploy);
		watch(job, NULL);
	} else if (drain->ctl->is_restricted) {
		job->head = steal(head);
		manifests_ask(drain->ctl,
			      &(struct entry_query){ .sequence = (uint64_t)job->head->release },
			      on_served, job, &job->request);
	} else {
		job->head = steal(head);
		stream_at(drain->ctl->bus, STORE_DOMAIN, STREAM_MANIFESTS,
			  (uint64_t)job->head->release, REQUEST_USEC, on_release, job,
			  &job->request);
	}
}

static void begin(struct drain_job *job)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, job->first->ns, NULL);

	attempt_clear(job);
	job->state = DRAIN_BUSY;
	stream_last(job->drain->ctl->bus, STORE_DOMAIN, STREAM_INTENT, subject, REQUEST_USEC,
		    on_head, job, &job->request);
}

/* --- submitting */

/* Seals a secret to the members that joined after it was stored. A failure is not fatal: leased
 * refuses a deploy that needs the secret on such a machine. */
static void share(struct drain *drain, const char *ns, const char *name)
{
	_cleanup_free_ char *subject = secret_subject(ns, name);
	_cleanup_(secret_freep) struct secret *secret =
		map_remove(&drain->keyring.secrets, subject);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!secret || drain->ctl->signalled || !keyring_can_share(&drain->keyring, secret))
		return;
	if (reseal_secret(drain->ctl, &drain->keyring, secret, &failure) == -EREMOTEIO)
		session_report(&failure);
}

static void share_secrets(const struct drain_job *job, const struct plan_slot *slot)
{
	const struct service *service = manifest_service(job->release->manifest, slot->service);
	_cleanup_free_ char *login = plan_slot_registry(slot, service);

	if (!service || slot->action == SLOT_KEEP || slot->action == SLOT_REMOVE)
		return;
	for (struct setting *at = NULL; (at = service_secret(service, at));)
		share(job->drain, job->first->ns, at->secret);
	if (login) {
		share(job->drain, job->first->ns, login);
		share(job->drain, SYSTEM_NAMESPACE, login);
	}
}

/* Returns the key of the record that the plan moves, or NULL. The caller owns it. */
static char *source_key(const struct drain_job *job, const struct plan_volume *volume)
{
	const struct head_volume *record =
		volume->from ? head_volume(job->head, volume->name, volume->from) : NULL;

	if (!record || record->generation != volume->generation)
		return NULL;
	return volume_record_key(job->head->ns, record);
}

void drain_job_approve(struct drain_job *job)
{
	for (size_t i = 0; i < job->plan->n_volumes; i++) {
		const struct plan_volume *volume = &job->plan->volumes[i];
		char *key = source_key(job, volume);

		if (volume->from)
			pairs_add(&job->approved, volume->name, volume->machine);
		if (key)
			strv_push(&job->shown, key);
	}
}

/* Collects the volumes that the plan moves in `names`. */
static bool is_approved(struct drain_job *job, char ***names)
{
	for (size_t i = 0; i < job->plan->n_volumes; i++) {
		const struct plan_volume *volume = &job->plan->volumes[i];
		const char *shown = pairs_get(&job->approved, volume->name);
		_cleanup_free_ char *key = source_key(job, volume);

		if (!volume->from)
			continue;
		if (!shown || !key || !strv_contains(job->shown, key)) {
			failure_set(&job->failure, FAILURE_REFUSED, NULL,
				    "cannot move volume %s/%s: %s", job->first->ns, volume->name,
				    shown ? "it has got other data since it was shown"
					  : "it was not in the approved plan");
			return false;
		}
		if (!streq(shown, volume->machine))
			terminal_line(
				stderr,
				"%s: volume %s moves to machine %s instead of %s, because the "
				"cluster has changed",
				job->first->ns, volume->name, volume->machine, shown);
		strv_push(names, xstrdup(volume->name));
	}
	return true;
}

void drain_job_warn(const struct drain_job *job)
{
	for (size_t i = 0; i < job->plan->n_warning_details; i++) {
		const struct warning *warning = &job->plan->warning_details[i];
		_cleanup_free_ char *text = warning_text(warning);

		if (streq(warning->topic, TOPIC_SERVICE))
			terminal_line(stderr, "%s: warning: %s", job->first->ns, text);
	}
}

void drain_job_print(const struct drain_job *job, FILE *to)
{
	for (size_t i = 0; i < job->plan->n_slots; i++) {
		const struct plan_slot *slot = &job->plan->slots[i];

		if (slot->action == SLOT_KEEP ||
		    (job->attempts.selected &&
		     !strv_contains(job->attempts.selected, slot->service)))
			continue;
		terminal_line(to, "%s: %s %s/%lld on %s%s%s%s", job->first->ns,
			      slot_action_names[slot->action], slot->service, (long long)slot->slot,
			      slot->machine, slot->from ? " (was on " : "",
			      slot->from ? slot->from : "", slot->from ? ")" : "");
	}
	if (!job->approved.count)
		drain_job_warn(job);
}

static void submit(struct drain_job *job)
{
	struct drain *drain = job->drain;
	_cleanup_(strv_freep) char **volumes = NULL;
	struct relocation relocation = drain->relocation;
	struct deploy_request request = {
		.ns = job->first->ns,
		.verb = (char *)drain->verb,
		.from = (char *)drain->ctl->machine,
		.why = (char *)drain->why,
		.plan_seq = job->plan->sequence,
		.relocation = &relocation,
		.restart_followers = true,
	};

	if (!job->plan->changes || !is_approved(job, &volumes)) {
		end(job, NULL);
		return;
	}
	/* leased plans again, and a volume that could not move just now may be able to then. */
	relocation.volumes = volumes != NULL;
	relocation.only = relocation.heal && !relocation.spread
				  ? heal_attempts_select(&job->attempts, job->plan)
				  : volumes;
	for (size_t i = 0; i < job->plan->n_slots; i++)
		share_secrets(job, &job->plan->slots[i]);
	if (drain->ctl->signalled)
		return;
	if (!drain->ctl->options.json)
		drain_job_print(job, stderr);
	request.deploy = job->deploy = id_new();
	watch(job, &request);
}

/* --- the dispatcher */

static struct drain_job *first_in(const struct drain *drain, enum drain_state state,
				  size_t *ret_count)
{
	struct drain_job *first = NULL;

	*ret_count = 0;
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		struct drain_job *job = i->value;

		if (job->state == state && (*ret_count)++ == 0)
			first = job;
	}
	return first;
}

/* Replicas that do not start must not keep those of other namespaces waiting, so a heal begins one
 * more deploy after each interval. */
#define HEAL_WIDEN_USEC (3 * 1000000ULL)

static int dispatch(struct drain *drain, size_t at_once, bool moves)
{
	struct ployzctl *ctl = drain->ctl;
	const bool widens = drain->relocation.heal && at_once > 1;
	const uint64_t began_usec = boot_now_usec();
	int r = 0;

	await_restriction(ctl); /* for on_head(), which must not block */
	ctl->interrupted = on_interrupted;
	ctl->interrupted_data = drain;
	while (r >= 0 && !ctl->signalled) {
		size_t n_planned, n_queued, n_busy;
		struct drain_job *planned = first_in(drain, DRAIN_PLANNED, &n_planned);
		struct drain_job *queued = first_in(drain, DRAIN_QUEUED, &n_queued);
		const size_t more = widens ? (boot_now_usec() - began_usec) / HEAL_WIDEN_USEC : 0;

		first_in(drain, DRAIN_BUSY, &n_busy);
		if (planned && moves)
			submit(planned);
		else if (planned)
			end(planned, NULL);
		else if (queued && n_busy < at_once + more)
			begin(queued);
		else if (n_busy)
			r = await_turn(ctl, widens && queued ? HEAL_WIDEN_USEC : UINT64_MAX);
		else
			break;
	}
	ctl->interrupted = NULL;
	return r < 0 || ctl->signalled ? -EINTR : 0;
}

int drain_jobs_plan(struct drain *drain)
{
	return dispatch(drain, DRAIN_AT_ONCE, false);
}

/* Whether the last plan has kept a slot that should move and has no volume. */
static bool may_lack_room(const struct drain_job *job)
{
	for (size_t i = 0; job->plan && !failure_is_set(&job->failure) && i < job->plan->n_slots;
	     i++) {
		const struct plan_slot *slot = &job->plan->slots[i];

		if (slot->stays && !drain_job_mounts(job, slot->service, NULL))
			return true;
	}
	return false;
}

/* Deploys that run together compete for the same capacity: a lock may be refused, and a plan may
 * find no room because of another deploy's reservation. Such a job gets one more attempt, alone.
 * So does a job whose namespace was committed after its plan was made. */
int drain_jobs_move(struct drain *drain, size_t at_once)
{
	_cleanup_(map_clear_borrowed) struct map queued = MAP_INIT;
	int r;

	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		struct drain_job *job = i->value;

		job->may_attach = job->state == DRAIN_QUEUED;
		if (job->state == DRAIN_QUEUED)
			map_put(&queued, i->key, job);
	}
	r = dispatch(drain, at_once, true);
	for (struct map_item *i = NULL; r >= 0 && (i = map_next(&queued, i));) {
		struct drain_job *job = i->value;

		if (job->exit_code == EXIT_LEASE_HELD && job->displaced)
			continue;
		if (job->failure.code == FAILURE_STALE ||
		    (at_once > 1 && queued.count > 1 && (job->refused || may_lack_room(job))))
			job->state = DRAIN_QUEUED;
	}
	return r < 0 ? r : dispatch(drain, 1, true);
}
