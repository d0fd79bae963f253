/* Describes what a deploy that did not commit has changed (pure). */
#include "ployzctl/client/deploy/deploy.h"

/* The end of the sentence for each kind of effect, indexed by its result. */
static const char *const endings[][EFFECT_RESULTS] = {
	[EFFECT_DRAIN] = {
		[EFFECT_POSSIBLE] = "may have been taken out of service",
		[EFFECT_UNFINISHED] = "was taken out of service, and is not ready again yet",
		[EFFECT_DONE] = "was taken out of service and put back, without a restart",
		[EFFECT_FAILED] = "was taken out of service, and has failed",
	},
	[EFFECT_STOP] = {
		[EFFECT_POSSIBLE] = "may have been stopped, and no restart is confirmed",
		[EFFECT_UNFINISHED] = "was stopped and started again, but is not ready yet",
		[EFFECT_DONE] = "was stopped and started again",
		[EFFECT_FAILED] = "was stopped, and could not be started again",
	},
	[EFFECT_START] = {
		[EFFECT_POSSIBLE] = "may have run",
		[EFFECT_DONE] = "ran",
	},
	[EFFECT_PRE_DEPLOY] = {
		[EFFECT_POSSIBLE] = "may have run",
		[EFFECT_UNFINISHED] = "was started, and was not seen to finish",
		[EFFECT_DONE] = "ran and succeeded",
		[EFFECT_FAILED] = "ran and failed",
	},
	[EFFECT_VOLUME] = {
		[EFFECT_POSSIBLE] = "may have been created, and is kept",
		[EFFECT_DONE] = "was created, and is kept",
	},
	[EFFECT_REMOVE] = {
		[EFFECT_POSSIBLE] = "may have been removed",
		[EFFECT_DONE] = "was left by an earlier deploy, and was removed",
	},
};

static char *snapshot_line(const struct effect *effect, const char *ns)
{
	const char *volume = effect->volumes ? effect->volumes[0] : "(unknown)";
	const char *name = effect->snapshot ? effect->snapshot : "(unknown)";

	return xasprintf("snapshot %s on machine %s %s first, and is kept; to return to it, run "
			 "`ployzctl volume restore %s/%s %s`",
			 name, effect->machine,
			 effect->result == EFFECT_DONE ? "was taken" : "may have been taken", ns,
			 volume, name);
}

static char *effect_line(const struct effect *effect)
{
	const char *const *row = endings[effect->kind];
	const char *service = effect->service ? effect->service : "(unknown)";
	_cleanup_free_ char *volumes = strv_join(effect->volumes, ", ");
	struct strbuf text = STRBUF_INIT;

	if (effect->kind == EFFECT_START)
		strbuf_printf(&text, "the new version of service %s", service);
	else if (effect->kind == EFFECT_PRE_DEPLOY)
		strbuf_printf(&text, "pre_deploy of service %s", service);
	else if (effect->kind == EFFECT_VOLUME)
		strbuf_printf(&text, "volume %s", effect->volumes ? volumes : "(unknown)");
	else
		strbuf_printf(&text, "instance %s",
			      effect->instance ? effect->instance : "(unknown)");
	strbuf_printf(&text, " on machine %s %s", effect->machine,
		      row[effect->result] ? row[effect->result] : row[EFFECT_POSSIBLE]);
	if (effect->volumes && effect->kind != EFFECT_VOLUME)
		strbuf_printf(&text, ", with write access to volume%s %s",
			      effect->volumes[1] ? "s" : "", volumes);
	return strbuf_steal(&text);
}

char **effect_lines(const struct deploy *record)
{
	char **lines = NULL;

	if (!deploy_has_effects(record))
		return NULL;
	for (size_t i = 0; i < record->n_effects; i++)
		strv_push_unique(&lines, record->effects[i].kind == EFFECT_SNAPSHOT
						 ? snapshot_line(&record->effects[i], record->ns)
						 : effect_line(&record->effects[i]));
	if (!record->effects_known)
		strv_push(&lines, xstrdup("not recorded: instances may have been restarted, "
					  "pre_deploy may have run, and volumes may have been "
					  "written"));
	return lines;
}
