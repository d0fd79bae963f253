/* Decides what a rehearsal runs, and what its deploys and checks show (pure decision). */
#include "ployzctl/data/redeploy/rehearsal.h"

#include "lib/model/rules/http-port.h"

/* For a service that may be a database as well as a worker with a volume. */
static constexpr uint64_t UNSURE_GRACE_USEC = 10 * 1000000ULL;
/* A run that fails after a shorter wait has got an answer, and has not given up. */
static constexpr uint64_t GIVING_UP_USEC = 900 * 1000ULL;

/* --- the manifests */

const struct manifest *rehearsal_old_tests(const struct manifest *old, const struct manifest *new)
{
	for (size_t i = 0; i < old->n_services; i++)
		if (old->services[i].rehearsal_test)
			return old;
	return new;
}

/* A changed value makes the deploy start a new container. */
static void renew(struct service *service, const char *step)
{
	struct setting *variable =
		(struct setting *)settings_get(&service->env, REHEARSAL_VARIABLE);

	if (variable) {
		free(variable->key);
		codec_clear(&file_value_schema, variable);
	} else {
		variable = array_add(service->env.items, service->env.count);
	}
	*variable = (struct setting){ .key = xstrdup(REHEARSAL_VARIABLE), .text = xstrdup(step) };
}

/* A database keeps its time, because its next version may refuse the files of a killed one. */
static uint64_t grace_of(const struct manifest *manifest, const struct service *service)
{
	bool has_clients = service->n_ports;

	if (!service_is_sole_writer(manifest, service))
		return 0;
	for (size_t i = 0; i < manifest->n_services; i++)
		has_clients |= strv_contains(manifest->services[i].depends_on, service->name);
	return has_clients ? service->stop_grace : MIN2(service->stop_grace, UNSURE_GRACE_USEC);
}

void rehearsal_reduce(struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		manifest->volumes[i].snapshot = SNAPSHOT_NEVER;
		manifest->volumes[i].keep_snapshots = 0;
	}
	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		if (service->replicas > 1 && service_page_port(service))
			service->replicas = 1;
		service->stop_grace = grace_of(manifest, service);
		renew(service, "baseline");
	}
}

static bool plan_starts(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (streq(plan->slots[i].service, service) &&
		    (plan->slots[i].action == SLOT_START || plan->slots[i].action == SLOT_REPLACE))
			return true;
	return false;
}

static bool has_other_command(const struct service *service, const struct service *before)
{
	_cleanup_json_ json_t *is = NULL, *was = NULL;

	if (!service->pre_deploy || !before || !before->pre_deploy)
		return service->pre_deploy;
	is = json_strv(service->pre_deploy->command);
	was = json_strv(before->pre_deploy->command);
	return !json_equal(is, was);
}

/* Production may need a new container, and so a migration, where one replica does not. A changed
 * command alone runs there only with a later release. */
void rehearsal_follow_plan(struct manifest *manifest, const struct manifest *old,
			   const struct plan *plan)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		if (has_other_command(service, manifest_service(old, service->name)) ||
		    plan_starts(plan, service->name))
			renew(service, "release");
	}
}

/* During an overlap, the old code runs without its own migrations, which might restore a column.
 * An unchanged service must work on the new schema too, so only a database keeps running. */
void rehearsal_drop_migrations(struct manifest *manifest, char *const *finished)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		codec_destroy(&pre_deploy_schema, steal(service->pre_deploy));
		if (strv_contains(finished, service->name))
			service->replicas = 0;
		else if (!service_is_sole_writer(manifest, service))
			renew(service, "old-code");
	}
}

/* --- the results */

void rehearsal_add_migrations(struct rehearsal *report, const struct deploy *record,
			      char *const *finished)
{
	int64_t migrating_ms = 0, starting_ms = 0;

	for (size_t i = 0; i < record->n_starts; i++) {
		const struct slot_start *start = &record->starts[i];
		const bool is_ready = start->started_ms >= 0 && start->ready_ms >= 0;
		const bool has_ended = is_ready && strv_contains(finished, start->service);
		int64_t took_ms = start->pre_deploy_ms;

		if (has_ended)
			took_ms = MAX2(took_ms, (int64_t)0) + start->ready_ms - start->started_ms;
		else if (is_ready)
			starting_ms = MAX2(starting_ms, start->ready_ms - start->started_ms);
		if (took_ms < 0)
			continue;
		migrating_ms += took_ms;
		*array_add(report->migrations, report->n_migrations) =
			(struct rehearsal_migration){ xstrdup(start->service), took_ms,
						      has_ended ? start->ready_ms : 0 };
	}
	report->wait.took_ms = MIN2(report->wait.took_ms, migrating_ms + starting_ms);
}

/* A check with a time limit of its own gives up, so one long wait appears as several runs. */
void rehearsal_count_run(struct check_times *times, uint64_t took_usec, bool has_passed)
{
	const uint64_t wait = took_usec - MIN2(took_usec, times->usual);

	times->longest = MAX2(times->longest, times->failing + wait);
	times->failing = !has_passed && wait >= GIVING_UP_USEC ? times->failing + wait : 0;
	if (has_passed)
		times->usual = MIN2(times->usual, took_usec);
}

/* A deploy that has started nothing, or has lost a machine, the store or its memory, has not
 * tested its code. */
bool rehearsal_blames_code(const struct deploy *record)
{
	bool has_run = false;

	if (!record || record->phase != DEPLOY_FAILED || !record->failure ||
	    record->failure->code != FAILURE_FAILED || record->oom_killed)
		return false;
	for (size_t i = 0; i < record->n_starts; i++)
		has_run |=
			record->starts[i].started_ms >= 0 || record->starts[i].pre_deploy_ms >= 0;
	for (size_t i = 0; i < record->n_effects; i++)
		has_run |= record->effects[i].kind == EFFECT_PRE_DEPLOY;
	return has_run;
}

const struct rehearsal_migration *rehearsal_longest_migration(const struct rehearsal *report)
{
	const struct rehearsal_migration *longest = NULL;

	for (size_t i = 0; i < report->n_migrations; i++)
		if (!longest || report->migrations[i].took_ms > longest->took_ms)
			longest = &report->migrations[i];
	return longest;
}

/* The test ends early if the old code must stop before the migration. */
enum rehearsal_result rehearsal_judge_times(const struct rehearsal *report)
{
	const struct rehearsal_migration *longest = rehearsal_longest_migration(report);

	if (report->wait.took_ms > REHEARSAL_WAIT_MAX_MS)
		return REHEARSAL_BLOCKS_SITE;
	/* The migration may have been broken off, and then its time means nothing. */
	if (report->new_code.state == CODE_UNTESTED)
		return REHEARSAL_PASSED;
	if (!longest)
		return REHEARSAL_PASSED;
	if (longest->took_ms > MAX2(REHEARSAL_WAIT_MAX_MS, report->tested_ms))
		return REHEARSAL_SLOW_MIGRATION;
	for (size_t i = 0; i < report->n_migrations; i++) {
		const struct rehearsal_migration *migration = &report->migrations[i];

		if (MIN2(migration->took_ms, migration->ended_ms - report->tested_ms) >
		    REHEARSAL_WAIT_MAX_MS)
			return REHEARSAL_SLOW_MIGRATION;
	}
	return REHEARSAL_PASSED;
}

enum rehearsal_result rehearsal_judge(const struct rehearsal *report)
{
	const enum rehearsal_result times = rehearsal_judge_times(report);

	if (report->baseline.state < CODE_STARTS)
		return REHEARSAL_IMPOSSIBLE;
	if (report->new_code.state == CODE_FAILS)
		return REHEARSAL_FAILED;
	if (report->old_code.state == CODE_FAILS)
		return REHEARSAL_BREAKS_OLD_CODE;
	if (times != REHEARSAL_PASSED)
		return times;
	return report->old_code.state == CODE_UNTESTED ? REHEARSAL_IMPOSSIBLE : REHEARSAL_PASSED;
}
