/* Writers: keeps a container from starting while another one can write to its exclusive volume, or
 * can use its address. */
#include "agentd/agentd.h"
#include "agentd/instance/succession.h"
#include "agentd/instance/writer-rules.h"

#define NEXT_WRITER "run `ployzctl deploy sweep %s`, or " NEXT_DEPLOY
/* Makes a one-off container the newer of two writers, whose exclusive volumes decide. */
static constexpr int64_t ONE_OFF_EPOCH = INT64_MAX;

/* Returns the name of an exclusive volume, or the path of an inherited VOLUME, or NULL. */
static const char *contested(const struct control *a, const struct control *b)
{
	const char *volume = a == b ? NULL : conflicts_volume(&a->writer, &b->writer);

	if (volume || !succession_shares_slot(a, b))
		return volume;
	return image_data_shared(a->agentd, a->fact->id, b->fact->id);
}

bool writers_conflict(const struct control *a, const struct control *b)
{
	return conflicts_port(a->service, b->service) || contested(a, b) ||
	       writer_rules_share_address(a, b);
}

/* Whether the engine has shown that the container neither runs nor can start by itself. If not,
 * sends the request that may show it. */
static bool is_quiet(struct control *control)
{
	const enum writer_step step = writer_rules_step(control, control->agentd->writers.booting);

	if (step == WRITER_INSPECT)
		control_inspect(control);
	else if (step == WRITER_CLEAR_POLICY)
		control_clear_policy(control);
	return step == WRITER_QUIET;
}

const char *writers_command(const struct agentd *agentd, const struct writer *writer,
			    const char *deploy, const char **ret_volume)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->writers.commands, i));) {
		const struct instance *fact = facts_get(agentd->facts, i->key);
		const char *volume = conflicts_volume(writer, i->value);

		if (volume && writer_rules_command_blocks(fact, deploy)) {
			*ret_volume = volume;
			return i->key;
		}
	}
	return NULL;
}

static void refuse(struct control *control, const struct control *other, const char *volume)
{
	_cleanup_free_ char *hint = xasprintf(NEXT_WRITER, control->fact->ns);
	_cleanup_free_ char *reason = xasprintf("%s has one writer, and %s can write to it; %s",
						volume, other->fact->id, hint);

	control->start_wanted = false;
	control_explain(control, EVENT_REFUSED, (struct instance_reason){ reason, NULL, hint });
}

static void note_wait(struct control *control, const char *other, const char *volume)
{
	_cleanup_free_ char *reason =
		xasprintf("it waits until %s cannot write to %s", other, volume);

	if (control->fact->finished || streq(control->fact->reason, reason))
		return;
	log_info("%s: %s", control->fact->id, reason);
	facts_state(control->agentd->facts, control->fact,
		    (enum instance_state)control->fact->state, reason, NULL);
}

/* The plan has warned if an instance that was ready runs beside a pre_deploy command. */
static bool waits_for_command(struct control *control)
{
	const char *volume = nullptr;
	const char *name = writers_command(control->agentd, &control->writer, nullptr, &volume);
	const struct writer *command = map_get(&control->agentd->writers.commands, name ?: "");
	_cleanup_free_ char *what = command ? xasprintf("volume %s", volume) : nullptr;

	if (!command || command->epoch != ONE_OFF_EPOCH)
		return command && control->fact->state != INSTANCE_UNREADY;
	note_wait(control, name, what);
	return true;
}

bool writers_admit(struct control *control)
{
	for (struct map_item *i = NULL; (i = map_next(&control->agentd->controls, i));) {
		struct control *other = i->value;
		const char *name = other->container ? contested(control, other) : NULL;
		_cleanup_free_ char *what = name ? xasprintf("volume %s", name) : NULL;

		if (!name && other->container && writer_rules_share_address(control, other) &&
		    !is_quiet(other))
			return false;
		if (!name)
			continue;
		if (writer_rules_refuse(control, other, control_is_barred(other))) {
			refuse(control, other, what);
			return false;
		}
		if (is_quiet(other))
			continue;
		if (other->process == PROCESS_RUNS && other->want == WANT_RUN)
			note_wait(control, other->fact->id, what);
		return false;
	}
	return !waits_for_command(control);
}

void writers_forget_process(struct control *control)
{
	control->process = PROCESS_UNKNOWN;
	deferred_schedule(control->agentd->changed);
}

static void writer_free(void *p)
{
	if (p)
		conflicts_clear(p);
	free(p);
}

void writers_add_command(struct agentd *agentd, const struct instance *fact,
			 const struct service *service, const struct volume_set *volumes)
{
	struct writer *writer = NULL;

	if (!fact || !service || map_get(&agentd->writers.commands, fact->id))
		return;
	writer = xcalloc(1, sizeof(*writer));
	conflicts_describe(fact->ns, fact->epoch, service, volumes, writer);
	map_put(&agentd->writers.commands, fact->id, writer);
}

void writers_add_one_off(struct agentd *agentd, const char *name, const char *ns,
			 const struct service *service, char *const *alone)
{
	struct writer *writer = xcalloc(1, sizeof(*writer));

	conflicts_describe(ns, ONE_OFF_EPOCH, service, nullptr, writer);
	strv_free(writer->exclusive);
	writer->exclusive = strv_copy(alone);
	map_put(&agentd->writers.commands, name, writer);
}

void writers_remove_command(struct agentd *agentd, const char *name)
{
	writer_free(map_remove(&agentd->writers.commands, name));
	deferred_schedule(agentd->changed);
}

void writers_clear(struct writers *writers)
{
	map_clear(&writers->commands, writer_free);
}

/* Only another program, or an earlier version of agentd, can have started the second writer. */
void writers_check(const struct agentd *agentd, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *a = i->value;

		if (a->process != PROCESS_RUNS || !a->writer.exclusive)
			continue;
		for (struct map_item *j = NULL; (j = map_next(&agentd->controls, j));) {
			const struct control *b = j->value;
			const char *volume = b->process == PROCESS_RUNS ? contested(a, b) : NULL;

			if (volume && a->fact->epoch > b->fact->epoch)
				problem_raise(list, PROBLEM_VOLUME_TWO_WRITERS,
					      OBJECT_OF(a->fact->ns, volume, j->key, i->key),
					      next_step_new(NEXT_WRITER, a->fact->ns),
					      "exclusive volume %s/%s has two writers, %s and %s",
					      a->fact->ns, volume, j->key, i->key);
		}
	}
}
