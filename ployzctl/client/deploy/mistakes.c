/* Refuses a deploy that would hide data, and asks before a rollback onto an empty volume. */
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/mounts.h"
#include "ployzctl/client/deploy/mistakes.h"

/* --- deploys */

/* A committed service without instances has only new slots too, but only a comparison shows that.
 */
static bool is_added(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (streq(plan->slots[i].service, service) && plan->slots[i].action != SLOT_START)
			return false;
	for (size_t i = 0; i < plan->differences.count; i++)
		if (difference_is_of_service(&plan->differences.items[i], service))
			return !plan->differences.items[i].field;
	return !plan->compared;
}

static bool removes_service(const struct plan *plan, const struct manifest *manifest)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action == SLOT_REMOVE &&
		    !manifest_service(manifest, plan->slots[i].service))
			return true;
	for (size_t i = 0; i < plan->n_warning_details; i++)
		if (warning_is(&plan->warning_details[i], WARNING_SERVICE_REMOVED))
			return true;
	return false;
}

static bool mounts_existing(const struct plan *plan, const struct manifest *manifest)
{
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (!plan->volumes[i].new_ && services_mount(manifest, plan->volumes[i].name))
			return true;
	return false;
}

/* Returns how the plan shows that it may be of another project, or nullptr. Two projects may have a
 * service such as `db` in common. For a common directory, it is therefore enough that one service
 * takes the place of another. */
static const char *replacement(const struct plan *plan, const struct manifest *manifest)
{
	size_t added = 0;

	if (plan->removes_all || !removes_service(plan, manifest))
		return nullptr;
	for (size_t i = 0; i < manifest->n_services; i++)
		added += is_added(plan, manifest->services[i].name);
	if (added == manifest->n_services)
		return "removes every service of";
	return added && identity_is_common(plan->ns) ? "replaces services of" : nullptr;
}

void mistakes_check_unnamed(struct plan *plan, const struct manifest *manifest, bool is_foreign)
{
	const char *sign = replacement(plan, manifest);
	_cleanup_free_ char *same =
		sign ? nullptr
		     : xasprintf("if it is the same project, write `name: %s`; ", plan->ns);

	if (!sign && !is_foreign)
		return;
	plan_add_warning(
		plan,
		warning_new(
			WARNING_PROJECT_REPLACED, OBJECT_OF(plan->ns),
			next_step_new("%sto run both, give this project its own `name`, or "
				      "use --namespace; if you deploy anyway, `ployzctl "
				      "rollback %s --to %lld --accept-variables` brings them back",
				      same ?: "", plan->ns, (long long)plan->revision),
			"this project has no `name`, and %s namespace %s, which may be another "
			"project's%s",
			sign ?: "is from another repository or directory than the services of",
			plan->ns,
			mounts_existing(plan, manifest)
				? "; it can also write to their volumes, which no rollback undoes"
				: ""));
}

void mistakes_drop_warnings(struct plan *plan, enum warning_kind kind)
{
	size_t kept = 0;

	strv_free(steal(plan->warnings));
	for (size_t i = 0; i < plan->n_warning_details; i++) {
		struct warning *warning = &plan->warning_details[i];

		if (warning_is(warning, kind)) {
			codec_clear(&warning_schema, warning);
			continue;
		}
		strv_push(&plan->warnings, warning_text(warning));
		plan->warning_details[kept++] = *warning;
	}
	plan->n_warning_details = kept;
}

/* `accept` is the step that accepts the harm, or NULL. */
static void refuse_kind(const struct ployzctl *ctl, struct plan *plan, enum warning_kind kind,
			const char *accept)
{
	for (size_t i = 0; i < plan->n_warning_details; i++) {
		const struct warning *warning = &plan->warning_details[i];

		if (warning_is(warning, kind))
			*array_add(plan->refusals, plan->n_refusals) = (struct plan_refusal){
				.message = xstrdup(warning->what),
				.hint = xasprintf("%s%s%s", warning->next ?: "",
						  warning->next && accept ? "; " : "",
						  accept ?: ""),
			};
	}
	/* Text would show each of them twice, but a program looks for their kinds. */
	if (!ctl->options.json)
		mistakes_drop_warnings(plan, kind);
}

void mistakes_refuse(const struct ployzctl *ctl, struct plan *plan)
{
	static constexpr enum warning_kind KINDS[] = {
		WARNING_PROJECT_REPLACED, WARNING_PATH_EMPTIED,	    WARNING_MOUNT_LOST,
		WARNING_IMAGE_DATA_LOST,  WARNING_VOLUME_AMBIGUOUS,
	};

	for (size_t i = 0; i < ARRAY_SIZE(KINDS); i++)
		refuse_kind(ctl, plan, KINDS[i], "to deploy anyway, add --accept-hidden-data");
}

/* While a member runs an older version, the key `open` cannot be used. */
void mistakes_refuse_opening(struct ployzctl *ctl, struct plan *plan)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(strv_freep) char **older = nullptr;
	bool opens = false;

	for (size_t i = 0; i < plan->n_warning_details; i++)
		opens |= warning_is(&plan->warning_details[i], WARNING_ROUTE_OPENED);
	if (opens && await_keyring(ctl, KEYRING_MACHINES, &keyring, nullptr) == 0)
		older = keyring_older_members(&keyring);
	if (!older)
		refuse_kind(ctl, plan, WARNING_ROUTE_OPENED, nullptr);
}

/* --- rollbacks */

/* The store records only the last backup, which may have been made after the deletion. */
static char *backup_step(const struct offsite_state *state, const char *ns, const char *volume)
{
	const struct head head = { .ns = (char *)ns };
	_cleanup_free_ char *offer = copy_ranking_offer(
		&(struct copy_search){ .head = &head, .volume = volume, .offsite = state });

	if (offer)
		return xasprintf(
			"%s; `ployzctl volume show %s/%s` names a newer copy if there is one",
			offer, ns, volume);
	return xasprintf(
		"if `ployzctl offsite ls` lists a backup from before the deletion, run "
		"`ployzctl offsite restore %s/%s --at TIME`; `ployzctl ns history %s` shows "
		"when the volume was deleted",
		ns, volume, ns);
}

/* A restore or import is a revision, so a rollback without --to would then have another target. */
static int warn_deleted(struct ployzctl *ctl, const struct plan *plan, int64_t to)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL;
	const int r = schedules_read_offsite(ctl, &state, &failure);

	if (r == -EINTR)
		return await_report(ctl, &failure);
	if (r < 0)
		terminal_line(stderr, "warning: cannot find the last backup: %s", failure.message);
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const char *name = plan->volumes[i].name;
		_cleanup_free_ char *step = NULL;

		if (!plan_volume_is_fresh(plan, &plan->volumes[i]) ||
		    (i && streq(name, plan->volumes[i - 1].name)))
			continue;
		if (state || r < 0)
			step = backup_step(state, plan->ns, name);
		else
			step = xasprintf(
				"the cluster has no off-site backup; if you have an archive, first "
				"run `ployzctl volume import %s/%s -f FILE`",
				plan->ns, name);
		terminal_line(stderr,
			      "warning: volume %s/%s has been deleted, and a rollback does not "
			      "bring its data back; %s; then repeat the rollback with --to %lld",
			      plan->ns, name, step, (long long)to);
	}
	return 0;
}

int mistakes_confirm_rollback(struct deploy_task *task)
{
	_cleanup_free_ char *what =
		xasprintf("roll back namespace %s onto an empty volume", task->plan->ns);
	int code;

	if (!plan_fresh_volume(task->plan))
		return 0;
	code = warn_deleted(task->ctl, task->plan, task->to);
	if (code || task->ctl->options.dry_run)
		return code;
	task->confirmed = session_confirm(task->ctl->options.yes, "Roll back without that data?",
					  what, &code);
	return code;
}
