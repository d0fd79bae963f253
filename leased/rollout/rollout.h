/* The model of one rollout: the state of a deploy, and the steps that the phases are made of.
 * It may use lib/.
 *
 * Nothing declared here uses the bus, a clock or a file: side effects go through struct
 * rollout_ops, their results are stored in struct rollout, and the dispatcher then polls the
 * current phase. */
#ifndef PLOYZ_LEASED_ROLLOUT_H
#define PLOYZ_LEASED_ROLLOUT_H

#include "leased/rollout/ahead.h"
#include "leased/rollout/failover.h"
#include "leased/rollout/reruns.h"
#include "leased/rollout/move.h"
#include "leased/rollout/state.h"

/* --- rollout.c: the model */
/* The namespace of a request; borrowed. */
const char *request_namespace(const struct deploy_request *request);
/* Whether the rollout deploys the committed revision again. */
bool rollout_redeploys(const struct rollout *rollout);
/* Whether it deploys a manifest that has run before: for a failover, or from a backup. */
bool rollout_recovers(const struct rollout *rollout);
/* Records the first failure; later ones become progress notes. Returns PHASE_FAILED. */
enum phase_result rollout_fail(struct rollout *rollout, const struct failure *failure);
enum phase_result rollout_failf(struct rollout *rollout, enum failure_code code, const char *hint,
				const char *format, ...) _printf_(4, 5);
#define NEXT_SERVICE \
	"correct the service, or the machine if `ployzctl doctor` names it, then " NEXT_DEPLOY
#define NEXT_SWEEP "run `ployzctl deploy sweep` to finish the clean-up"
#define NEXT_CRASH "correct what makes the process exit, then " NEXT_DEPLOY
/* For a message that ends in a reason from agentd. `step` is agentd's own hint, or NULL. `hint`
 * applies if there is none, and no disk is full. */
enum phase_result rollout_fail_reason(struct rollout *rollout, const char *step, const char *hint,
				      const char *format, ...) _printf_(4, 5);
/* Like rollout_fail(), for a failure that ends the rollout at once. Returns PHASE_LOST. */
enum phase_result rollout_lose(struct rollout *rollout, const struct failure *failure);
/* Like rollout_lose(), for a rollout that another deploy has superseded. */
enum phase_result rollout_fenced(struct rollout *rollout, const char *why);
/* Records that this deploy takes over the pending clean-up of the previous deploy. Call it before
 * the commit, because the holder may crash immediately after committing. */
void rollout_supersede(struct rollout *rollout);
/* Records that the commit was acknowledged. */
void rollout_committed(struct rollout *rollout);
/* Maps an rpc whose verdict is VERDICT_ERROR to a phase result: PHASE_LOST if the error is FENCED,
 * otherwise PHASE_FAILED. */
enum phase_result rollout_rpc_error(struct rollout *rollout, const struct rpc *rpc);
/* Whether the current phase may retry its request after this failure. The first retry is
 * reported. */
bool rollout_may_retry(struct rollout *rollout, const struct failure *failure);
/* Returns PHASE_WAIT if the request may be retried, otherwise PHASE_FAILED with this failure. */
enum phase_result rollout_retry(struct rollout *rollout, const struct failure *failure);
/* Polls the pending rollout->read and returns PHASE_DONE when it has an answer. After a transient
 * failure the read becomes idle, and the next poll sends it again. */
enum phase_result rollout_poll_read(struct rollout *rollout);
/* Returns the lineage (borrowed) with which the namespace is deployed, or NULL. */
const struct lineage *rollout_lineage(const struct rollout *rollout);
bool rollout_is_internal(const struct rollout *rollout);
void rollout_send_note(struct rollout *rollout, struct progress note, const char *format, ...)
	_printf_(3, 4);
#define rollout_note(r, ...) rollout_send_note(r, (struct progress){}, __VA_ARGS__)
#define rollout_warn(r, ...) rollout_send_note(r, (struct progress){ .warns = true }, __VA_ARGS__)
#define rollout_note_absent(r, machine, ...) \
	rollout_send_note(r, (struct progress){ .absent = (char *)(machine) }, __VA_ARGS__)
/* Sets and reports the record's phase. */
void rollout_phase(struct rollout *rollout, enum deploy_phase phase, const char *note);
void rollout_slot(struct rollout *rollout, const struct candidate *candidate,
		  enum progress_state state, const char *message);
void rollout_command(const struct rollout *rollout, struct agent_command *ret);
/* Adds the machine unless it is already a participant; the list stays sorted. */
void rollout_add_participant(struct rollout *rollout, const char *machine);
struct participant *rollout_participant(const struct rollout *rollout, const char *machine);
/* Returns the drain time in µs for an instance of this service, which is the service's stop_grace
 * in `base`. */
uint64_t rollout_grace(const struct rollout *rollout, const char *service);
/* Sets the record's final phase and failure. */
void rollout_conclude(struct rollout *rollout);
/* The watermark that every gateway and resolver must have applied before replaced instances are
 * removed. */
struct watermark rollout_watermark(const struct rollout *rollout);
/* Whether a failpoint stops the rollout at this point; a stop is reported once. */
bool rollout_is_stopped(struct rollout *rollout, const char *point);

/* --- admission.c (pure decision) */
/* Takes a request that has arrived on a subject of operations.def: drops the members that this
 * subject does not permit, and sets the verb. Fails if the rest cannot be executed. */
int admission_check(enum subject_id subject, struct deploy_request *request,
		    struct failure *failure);

/* --- ordering.c */
/* Sets `quiet`, `slow` and `late` of the candidates, and the `waiters` of the runs. Call it once
 * the actions are final. */
void ordering_prepare(struct rollout *rollout);
/* Whether the dependencies of the candidate's service let it start. */
bool ordering_may_start(const struct rollout *rollout, const struct candidate *candidate);
/* Whether another candidate may start once this one listens. */
bool ordering_awaits_listening(const struct rollout *rollout, const struct candidate *candidate);
bool ordering_holds_requests(const struct rollout *rollout); /* a service with a route has paused */
/* Whether a pre_deploy command has yet to succeed before the candidate starts. */
bool ordering_awaits_run(const struct rollout *rollout, const struct candidate *candidate);
/* Returns a dependency that is not ready, or NULL. */
const struct candidate *ordering_find_unready(const struct rollout *rollout,
					      const struct candidate *candidate);
/* Whether the whole service waits, and not only this candidate for an instance on its machine. */
bool ordering_blocks(struct rollout *rollout, const struct candidate *candidate);

/* --- crashes.c (pure) */
/* Counts the exits in an answer that has an instance, and reports the output of the first. Returns
 * PHASE_FAILED if the candidate is given up, and otherwise PHASE_DONE. */
enum phase_result crashes_take(struct rollout *rollout, struct candidate *candidate,
			       const struct agent_instance *answer);
/* Whether the candidate is watched for some seconds from its start, because it has no probe. */
bool crashes_watch_start(const struct rollout *rollout, const struct candidate *candidate);
/* Returns when that watch ends. */
uint64_t crashes_watch_end(const struct candidate *candidate);
/* Whether the candidate has to run for longer, although it may be ready. */
bool crashes_observe(const struct rollout *rollout, const struct candidate *candidate);
/* Whether a failure of the candidate may be due to another service, or to a start that it has
 * declared to be slow. */
bool crashes_are_excused(const struct rollout *r, const struct candidate *c);

/* --- answers.c (pure) */
#define NEXT_PORT_CHECK \
	"if that is intended, as for a maintenance page, repeat the command with --no-port-check"
#define NEXT_LISTEN                                                                                \
	"have it listen on 0.0.0.0, or, if the port is no longer needed, repeat the command with " \
	"--no-port-check"
/* Whether the command has the option --no-port-check. */
bool answers_may_be_waived(const struct rollout *r);
/* Whether a route of the service is known to carry HTTP. */
bool answers_is_site(const struct service *service);
/* Whether the commit should record the status of the new instance's page. */
bool answers_wants_page(const struct rollout *r, const struct candidate *c);
/* Returns the tests of the candidate's ports, or NULL. The caller owns them. */
struct port_checks *answers_list(const struct rollout *r, const struct candidate *c);
/* Returns the port of the old instance that corresponds to this one of the candidate. */
int64_t answers_old_port(const struct rollout *r, const struct candidate *c, int64_t port);
/* Reports why a starting candidate is not ready. Returns PHASE_FAILED if it is given up, and
 * otherwise PHASE_WAIT. `miss` may be NULL. */
enum phase_result answers_take_miss(struct rollout *r, struct candidate *c,
				    const struct probe_miss *miss);
/* Returns a new instance that the kept candidate reaches at the address of an old one, or NULL. */
const struct candidate *answers_upstream(const struct rollout *r, const struct candidate *c);
/* Judges the page of such a candidate. `failed` is a test that it has passed before, or NULL. */
enum phase_result answers_take_page(struct rollout *r, struct candidate *c,
				    const struct port_check *failed);

/* --- rpc.c */
void rpc_ask(struct rollout *rollout, struct rpc *rpc, enum subject_id subject, const char *machine,
	     const void *request, uint64_t timeout_usec);
/* Exactly one of `failure` and `answer` is set. `failure` is borrowed; the rpc takes ownership of
 * `answer`. */
void rpc_answer(struct rpc *rpc, const struct failure *failure, void *answer);
/* Cancels the request, frees its answer and resets its state to RPC_IDLE. */
void rpc_clear(struct rpc *rpc);
/* Whether the request should be sent now: true if it is idle, or if it has completed and
 * REPEAT_USEC has passed since it was sent. `immediately` skips that delay. */
bool rpc_is_due(const struct rpc *rpc, uint64_t now_usec, bool immediately);
/* Whether the caller must keep waiting for the answer to an optional request. The request fails
 * after UNREACHED_USEC if its machine is unreachable from this one. */
bool rpc_await(struct rpc *rpc);
/* Classifies the request's result. An unanswered request is VERDICT_PENDING until `limit_usec` has
 * passed without an answer. */
enum rpc_verdict rpc_verdict(const struct rpc *rpc, uint64_t now_usec, uint64_t limit_usec);
/* While many instances are polled, requests are repeated less often and may take longer. Otherwise
 * a busy agentd would spend its time on requests that expire before it answers them. */
void rpc_set_slack(struct rollout *rollout, size_t polled);
/* While there is slack, progress from the request's machine counts as an answer. */
void rpc_on_progress(struct rpc *rpc, const char *machine);

/* --- store.c: the rollout's reads from and writes to the store */
void read_done(struct store_read *read, const struct failure *failure);
struct store_entry *read_add(struct store_read *read, const char *subject, uint64_t sequence,
			     const char *text, size_t size);
void read_clear(struct store_read *read);
/* Reads the last entry of a subject or, if that is NULL, those of all namespaces and claims. */
void read_begin(struct store_read *read, const char *stream, const char *subject);
void write_done(struct store_write *write, enum write_state state, uint64_t sequence,
		const struct failure *failure);
void write_clear(struct store_write *write);
/* Appends the head by compare-and-set on rollout->sequence. */
void rollout_append_head(struct rollout *rollout, const struct head *head, bool eager);
/* Decodes the head in an entry. Returns NULL and sets `failure` on error. */
struct head *entry_head(const struct store_entry *entry, struct failure *failure);

/* --- heads.c: builds the next entries of a namespace's log */

/* The caller owns the returned heads. */
struct head *head_opened(const struct rollout *rollout, const struct head *before,
			 uint64_t sequence, const char *now, const char *nonce);
struct head *head_closed(const struct head *opened, const char *outcome, const char *now,
			 const char *nonce);
/* Returns the open head with the plan's new volumes, which are marked as uncommitted. */
struct head *head_with_volumes(const struct rollout *rollout, const char *now, const char *nonce);
/* Keeps the first volumes of a later namespace from making it the removed branch again. */
void head_forget_branch(const struct rollout *rollout, struct head *head);
/* Returns the image id (borrowed) to record for a service without instances: the pinned one, or
 * else the one that it last ran under the same image name. NULL: its next start resolves the name.
 */
const char *head_idle_digest(const struct rollout *rollout, const char *service);
struct head *head_next(const struct rollout *rollout, const char *now, const char *nonce);
/* Returns the largest encoded size that the result of head_next() can reach once all candidates are
 * ready, without the descriptions of images. Stores the size limit in *ret_limit. */
size_t head_size(struct rollout *rollout, size_t *ret_limit);

/* --- effects.c: what a deploy leaves changed if it does not commit */
/* Replaces the record's effects when it enters `phase`. In DEPLOY_STARTING they are the possible
 * effects of the plan, because the holder may exit before it stores another record. */
void effects_update(struct rollout *rollout, enum deploy_phase phase);

/* --- starts.c (pure) */

/* Lists the candidates in the record. */
void starts_update(struct rollout *rollout);

/* --- volumes.c */
enum volume_use {
	VOLUME_UNUSED,	  /* no slot of the plan mounts the volume on this machine */
	VOLUME_PLANNED,	  /* no container that mounts it has been requested */
	VOLUME_REQUESTED, /* a container that mounts it may exist */
	VOLUME_MOUNTED,	  /* a container that mounts it has run */
};
enum volume_use volumes_use(const struct rollout *rollout, const char *volume, const char *machine);
/* Returns the quota that the manifest gives a volume; 0: none. */
uint64_t volumes_quota(const struct rollout *rollout, const char *volume);
/* Removes from `head` the volumes that this deploy recorded and cannot have created. */
void volumes_drop_unused(const struct rollout *rollout, struct head *head);

/* --- records.c: interprets the records of other deploys */
/* Returns 0 if the deploy belongs to `ns` or `ns` is NULL; otherwise sets `failure` and returns a
 * negative errno. */
int record_check_namespace(const struct deploy *record, const char *ns, struct failure *failure);
/* Sets the record's outcome from `next`, the first entry of its namespace after record->opened.
 * Returns false if `next` is NULL, because the outcome is then undecided. */
bool record_resolve(struct deploy *record, const struct head *next, uint64_t sequence);
/* Marks the record as failed because the deploy wrote no entry to its namespace's log. */
void record_unopened(struct deploy *record);
/* Whether the record shows that the deploy may have committed and has not finished its clean-up. */
bool record_is_pending(const struct deploy *record);
/* Whether the deploy is known not to have committed. */
bool record_is_void(const struct deploy *record);

/* --- planning.c: requests plans from placerd and derives the work from them */
void planning_ask(struct rollout *rollout, bool preview);
/* Requests the plan that `phase` will need if the namespace's last entry is then `head`. */
void planning_ask_ahead(struct rollout *r, enum phase phase, uint64_t head);
enum phase_result planning_poll(struct rollout *rollout);
/* Discards the plan and requests a new one based on the deploy's opening entry. */
void planning_restart(struct rollout *rollout);
/* Fails if the request has approved another plan than rollout->plan. */
enum phase_result planning_check_approval(struct rollout *rollout);
/* Checks whether rollout->plan may be executed and, if so, calls planning_take(). */
enum phase_result planning_check(struct rollout *rollout);
/* Whether the plan needs `yes`, and the request lacks it. */
bool planning_is_unconfirmed(const struct rollout *rollout);
/* Creates the candidates, runs and participants for rollout->plan. */
void planning_take(struct rollout *rollout);
/* Sets the outcome of a rollout whose plan changes nothing. */
void planning_unchanged(struct rollout *rollout);
/* Frees the candidates and runs. */
void planning_clear(struct rollout *rollout);

/* --- opening.c: raises the epoch above every known one, then appends the opening entry */
enum phase_result opening_poll(struct rollout *rollout);
/* Makes the last entry of the namespace the rollout's starting point. Returns PHASE_FAILED if the
 * entry cannot be decoded or the approved plan is based on a different entry. */
enum phase_result opening_take(struct rollout *rollout, const struct store_read *read);

/* --- participants.c: locks */
void participants_ask(struct rollout *rollout, struct participant *participant, struct rpc *rpc);
/* Returns the resources to reserve for the candidates on a machine; the caller owns the result. */
struct reservation *participants_reserve(const struct rollout *rollout, const char *machine);
/* Called whenever the lease is renewed. Returns PHASE_LOST if a participant has fenced this
 * rollout. */
enum phase_result participants_renew(struct rollout *rollout);
/* Whether every needed lock has been acknowledged recently enough to still be valid. If not,
 * *ret_machine names a machine whose lock may have expired. */
bool participants_are_locked(const struct rollout *rollout, const char **ret_machine);
/* Returns an instance (borrowed) as its machine has listed it in PHASE_LIST, or NULL. */
const struct instance *participants_instance(const struct rollout *r, const struct slot *slot);
/* Whether the machine has sent its list, and the committed state names all instances in it. */
bool participants_has_only_committed(const struct rollout *r, const struct participant *p);

/* --- candidate.c */
void candidate_free(struct candidate *candidate);
enum phase_result candidate_poll(struct rollout *rollout, struct candidate *candidate);
/* Drains and stops the old instance, if there is one, without starting the candidate. */
enum phase_result candidate_stop_old(struct rollout *rollout, struct candidate *candidate);
/* Stops the old instances of the quiet and the slow candidates; with `moved`, only those that
 * stop before the seal, and otherwise only the late ones. */
enum phase_result candidates_stop_quiet(struct rollout *rollout, bool moved);
/* Notes whether the new instance has finished, and warns of an accepted failure. */
void candidate_take_finish(struct rollout *r, struct candidate *c, const struct instance *instance);
/* Sends a drain, stop or resume request for the instance that the candidate replaces. */
void candidate_ask_old(struct rollout *rollout, struct candidate *candidate,
		       enum subject_id subject);

/* --- state.c */

/* Whether the old instance is stopped before the candidate starts. */
bool candidate_stops_first(const struct candidate *candidate);
bool candidate_signals_first(const struct candidate *candidate);
const char *candidate_old_machine(const struct candidate *candidate);
/* Returns how long the candidate may take to become ready after it is started, in µs. */
uint64_t candidate_ready_usec(const struct candidate *candidate);
enum capture_kind captures_kind(const struct rollout *rollout);
/* Returns the machine (borrowed) that gets the volume's snapshot, or NULL for its own. */
const char *captures_site(const struct rollout *rollout, const char *volume);
/* Returns how many snapshots of that kind stay; 0: all. */
int64_t captures_keep(const struct rollout *rollout, const struct move *move);
/* The caller owns both results. The second is NULL if the rollout takes no snapshot. */
char *captures_name(const struct rollout *rollout);
/* Whether that entry must also have `open.services`. */
bool head_needs_names(const struct rollout *rollout);
/* Returns the copy that becomes the volume's live one, or NULL. */
const struct move *move_of(const struct rollout *rollout, const char *volume);
struct run *run_of(const struct rollout *rollout, const char *service);
/* Whether the replacement takes a service away from its clients until the commit. */
bool ordering_pauses(const struct candidate *candidate);
/* Whether such a pause has begun. */
bool ordering_is_paused(const struct rollout *rollout);
/* Adds the names of all services that start before this one, also through others, to a set. */
void ordering_find_needed(const struct rollout *rollout, const struct service *service,
			  struct map *needed);
/* Whether the rollout starts an instance for this slot. */
bool candidate_is_new(const struct candidate *c);
bool candidate_depends_on(const struct candidate *c, const struct candidate *other);
/* Adds the services in `depends_on`, and all that they need. */
void ordering_add_dependencies(const struct rollout *r, const struct service *service,
			       struct map *needed);
/* Returns a dependency that may be a job and has not finished, or NULL. */
const struct candidate *ordering_find_job(const struct rollout *rollout,
					  const struct candidate *candidate);

/* --- run.c: pre_deploy */
void run_free(struct run *run);
enum phase_result run_poll(struct rollout *rollout, struct run *run);
/* Whether the rollout accepts the failure of a service that runs once. */
bool run_may_fail(const struct rollout *r, const struct candidate *c);
/* Returns the volumes that a service mounts, for a request to agentd. The caller frees the array;
 * its items are borrowed. *ret_new receives the names of the volumes that may be created on
 * `machine`; the caller frees that list too. */
struct volume *volumes_of(const struct rollout *rollout, const struct service *service,
			  const char *machine, size_t *ret_count, char ***ret_new);

/* --- secrets.c: the sealed secrets that the manifest refers to */
void secrets_clear(struct rollout *rollout);
/* Returns the secrets that a service refers to, with their decryption keys sealed to `machine`, for
 * a request to agentd. The caller frees the array; its items are borrowed. */
struct sealed *secrets_of(const struct rollout *rollout, const struct service *service,
			  const char *machine, size_t *ret_count);
/* Checks that every machine on which the plan starts an instance can decrypt that instance's
 * secrets. Returns PHASE_DONE or PHASE_FAILED. */
enum phase_result secrets_check(struct rollout *rollout);

/* --- logins.c */
/* Reads the credentials for each registry that the plan pulls from. Call it again while it returns
 * PHASE_WAIT. */
enum phase_result logins_read(struct rollout *rollout);
/* Returns the borrowed secret for the registry of the service's image, or NULL if there is none. */
const struct secret *logins_get(const struct rollout *rollout, const struct service *service);

/* --- reaching.c: finds machines unreachable from the holder and from those being cleaned up */
struct reaching;
struct reaching *reaching_new(struct rollout *rollout);
/* Every REPEAT_USEC, requests the peer lists of the holder's machine and of the machines that have
 * instances to remove. */
void reaching_poll(struct reaching *reaching);
/* Whether `machine` has been unreachable for OMIT_USEC from the holder and from every machine that
 * has an instance to remove. The machines in `unresponsive` are ignored, because their instances
 * are not removed. */
bool reaching_may_omit(const struct reaching *reaching, const char *machine,
		       char *const *unresponsive);
void reaching_free(struct reaching *reaching);

/* --- confirmation.c: waits until gateways and resolvers have applied a watermark */

/* Machines that cannot send traffic are skipped and listed in rollout->omitted. */
struct confirmation;
/* Starts collecting confirmations from all current machines. Returns NULL if the machine view is
 * not live. */
struct confirmation *confirmation_new(struct rollout *rollout, const struct watermark *wanted);
/* Returns PHASE_FAILED after CONFIRM_USEC; the failure names a daemon that has not confirmed. */
enum phase_result confirmation_poll(struct confirmation *confirmation);
/* Asks the known machines while the list of machines is being checked. */
void confirmation_ask_ahead(struct rollout *r);
void confirmation_free(struct confirmation *confirmation);

/* --- draining.c: waits until an instance has no connections or its grace period is over */
struct draining;
struct draining *draining_new(struct rollout *rollout, char *const *instances,
			      const struct watermark *wanted, uint64_t grace_usec);
/* Shortens the wait, because the gateways hold the requests for this committed service. */
void draining_limit(struct draining *draining, const char *service);
/* Returns PHASE_WAIT or PHASE_DONE; draining never fails. */
enum phase_result draining_poll(struct draining *draining);
void draining_free(struct draining *draining);

/* --- cleaning.c: lists instances replaced by the commit or left behind by earlier deploys */
struct cleaning_target {
	const char *machine, *instance;
	const char *service; /* NULL: not known */
	int64_t slot;
	uint64_t grace_usec, drain_usec;
};
/* The caller frees the list; its items are borrowed. */
struct cleaning_target *cleaning_targets(const struct rollout *rollout, size_t *ret_count);
/* Appends all instances that are due for removal to the record's `left` list. */
void cleaning_left(struct rollout *rollout, const char *reason);
/* Like cleaning_left(), but only for the machines in rollout->omitted. Also appends any instances
 * on those machines that the commit dropped from the head. Returns the number of instances
 * appended. */
size_t cleaning_left_omitted(struct rollout *rollout, const char *reason);

/* --- removal.c: drains instances, then has agentd remove them */
struct removal;
struct removal *removal_new(struct rollout *rollout);
/* `drain_usec` is how long the instance's connections may continue; 0 skips the drain. A
 * `grace_usec` of UINT64_MAX selects the service's stop_grace. */
void removal_add(struct removal *removal, const char *machine, const char *instance,
		 uint64_t grace_usec, uint64_t drain_usec);
/* Returns PHASE_FAILED at the deadline; `ret` then names the remaining instances and the reason. */
enum phase_result removal_poll(struct removal *removal, struct failure *ret);
void removal_on_progress(struct removal *removal, const char *instance);
/* Adds the instances that have not been removed to the record's `left` list. */
void removal_left(const struct removal *removal, struct deploy *record);
/* Names the service of the replaced instance that was added last. It is then stopped after the
 * instances that follow that service, and a long stop may be left to agentd. */
void removal_order(struct removal *removal, const char *service);
/* Waits for an instance that was left to agentd and uses this volume, and reports that. */
void removal_await(struct removal *removal, const struct leftover *left, const char *volume);
/* Whether the rollout may end while a replaced instance is still stopping. */
bool removal_may_leave(const struct rollout *r);
void removal_free(struct removal *removal);

/* --- claiming.c: reads all claims, writes the missing ones, and verifies them */
struct claiming;
struct claiming *claiming_new(struct rollout *rollout);
enum phase_result claiming_poll(struct claiming *claiming);
void claiming_free(struct claiming *claiming);

/* --- healing.c */

/* Whether other work waits for the end of an abort: an operator's, or the rest of a heal. */
bool healing_is_urgent(const struct rollout *rollout);
/* Takes the result of a candidate's step. In a heal with `only`, it fails a candidate that keeps
 * others waiting, and records the service of a failure. */
enum phase_result healing_judge(struct rollout *rollout, const struct candidate *candidate,
				enum phase_result result);

#endif
