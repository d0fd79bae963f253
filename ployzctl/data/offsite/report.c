/* Prints the plan of a restore, and what the operator must do after it. */
#include "lib/model/cluster/alert.h"
#include "lib/model/rules/reduction.h"
#include "ployzctl/data/offsite/restore.h"

static int64_t bytes_of(const struct restored_volume *volume)
{
	return volume->part ? volume->part->bytes : 0;
}

static void print_volume(FILE *to, const struct restoration *restoration,
			 const struct restored_volume *volume)
{
	const struct head_volume *record =
		restoration->head ? head_volume(restoration->head, volume->name, NULL) : NULL;
	_cleanup_free_ char *size = size_human((uint64_t)bytes_of(volume));

	if (!volume->part)
		return;
	terminal_line(to, "  volume %s: %s, on machine %s%s", volume->name, size, volume->machine,
		      volume->present ? ", already read" : "");
	if (record && !streq(record->machine, volume->machine))
		terminal_line(to, "    its later writes on machine %s are given up",
			      record->machine);
	else if (record && volume->arrival == ARRIVAL_SNAPSHOT)
		terminal_line(to,
			      "    its present data is replaced, and stays on machine %s until "
			      "`volume prune`",
			      record->machine);
	if (record && strv_count(record->standbys))
		terminal_line(to, "    its standbys are refreshed afterwards");
}

static json_t *plan_json(const struct restoration *restoration, char *const *notes)
{
	json_t *volumes = json_array(), *lines = json_array();

	for (size_t i = 0; i < restoration->n_volumes && restoration->volumes[i].machine; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];

		json_array_append_new(volumes,
				      json_pack("{s:s, s:s?, s:I, s:b}", "volume", volume->name,
						"machine", volume->machine, "bytes",
						(json_int_t)bytes_of(volume), "replaces",
						volume->arrival == ARRIVAL_SNAPSHOT));
	}
	for (; notes && *notes; notes++)
		json_array_append_new(lines, json_utf8(*notes));
	return json_pack("{s:s, s:I, s:s?, s:b, s:o, s:o}", "namespace", restoration->ns, "backup",
			 (json_int_t)restoration->catalogue->number, "time",
			 restoration->saved->taken, "restored", restoration->done, "volumes",
			 volumes, "notes", lines);
}

static bool restores(const struct restoration *restoration, const char *volume)
{
	for (size_t i = 0; i < restoration->n_volumes; i++)
		if (streq(restoration->volumes[i].name, volume))
			return true;
	return false;
}

static void note_source(const struct restoration *restoration, const struct restored_volume *volume,
			char ***notes)
{
	_cleanup_free_ char *time = volume->part ? offsite_time(volume->catalogue->began_s) : NULL;

	if (volume->source == RESTORE_DATA_EMPTY)
		strv_push(notes, xasprintf("volume %s starts empty on machine %s: it is lost, and "
					   "has `backup: false`",
					   volume->name, volume->machine));
	else if (volume->source == RESTORE_DATA_STANDBY)
		strv_push(notes, xasprintf("volume %s gets the data of its standby on machine %s: "
					   "it is lost, and is not in the backup",
					   volume->name, volume->from));
	else if (volume->catalogue != restoration->catalogue)
		strv_push(notes,
			  xasprintf("volume %s comes from its own last backup, %lld of %s, so its "
				    "data may not match that of the others",
				    volume->name, (long long)volume->catalogue->number, time));
}

/* Suggests restoring the whole namespace if the backup lacks the image of a refused service,
 * because no deploy can replace a lost image while the service's volume is lost too. */
static void note_unsaved_image(const struct restoration *restoration,
			       const struct plan_refusal *refusal, char ***notes)
{
	const char *key = NULL;
	const struct service *service = reduction_subject(restoration->manifest, refusal, &key);

	if (service && (!*key || streq(key, ".image")) &&
	    !restoration_image(restoration, service->name))
		strv_push_unique(notes,
				 xasprintf("the backup lacks the image of service %s; if that is "
					   "lost, `ployzctl offsite restore %s` returns the "
					   "revision and all volumes to the backup",
					   service->name, restoration->ns));
}

static char **notes_of(const struct restoration *restoration)
{
	char **notes = restoration->volume ? NULL : catalogue_unsaved(restoration->saved);
	const struct head *head = restoration->volume ? NULL : restoration->head;
	const struct plan *plan = restoration->plan;

	for (size_t i = 0; i < restoration->n_volumes; i++)
		note_source(restoration, &restoration->volumes[i], &notes);
	for (size_t i = 0; plan && i < plan->n_volumes; i++)
		if (plan_volume_is_fresh(plan, &plan->volumes[i]))
			strv_push_unique(
				&notes, xasprintf("volume %s starts empty", plan->volumes[i].name));
	for (size_t i = 0; plan && !plan->n_refusals && i < plan->n_slots; i++)
		if (plan->slots[i].stays)
			strv_push_unique(&notes,
					 xasprintf("service %s stays as it is: %s",
						   plan->slots[i].service, plan->slots[i].stays));
	for (size_t i = 0; plan && restoration->volume && i < plan->n_refusals; i++)
		note_unsaved_image(restoration, &plan->refusals[i], &notes);
	for (char **note = restoration->notes; note && *note; note++)
		strv_push(&notes, xstrdup(*note));
	for (size_t i = 0; head && i < head->n_volumes; i++)
		if (!head_volume(restoration->saved->head, head->volumes[i].name, NULL) &&
		    !restores(restoration, head->volumes[i].name))
			strv_push_unique(&notes,
					 xasprintf("volume %s is newer than the backup, and "
						   "keeps its data",
						   head->volumes[i].name));
	for (size_t i = 0; head && i < head->n_services; i++)
		if (!manifest_service(restoration->manifest, head->services[i].name))
			strv_push(&notes,
				  xasprintf("service %s is not in the backup, and is removed",
					    head->services[i].name));
	return notes;
}

static void print_service(FILE *to, const struct restoration *restoration,
			  const struct service *service)
{
	const struct plan *plan = restoration->plan;
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *list = NULL;

	for (size_t i = 0; plan && i < plan->n_slots; i++)
		if ((plan->slots[i].action == SLOT_START ||
		     plan->slots[i].action == SLOT_REPLACE) &&
		    streq(plan->slots[i].service, service->name))
			strv_push_unique(&machines, xstrdup(plan->slots[i].machine));
	list = strv_join(machines, ", ");
	if (!restoration->volume)
		terminal_line(to, "  service %s: image %s%s", service->name, service->image,
			      restoration_image(restoration, service->name) ? ", from the backup"
									    : "");
	else if (machines)
		terminal_line(to, "  service %s: starts again on %s", service->name, list);
}

void report_plan(const struct ployzctl *ctl, const struct restoration *restoration)
{
	const struct saved_namespace *saved = restoration->saved;
	FILE *to = ctl->options.dry_run && !ctl->options.json ? stdout : stderr;
	_cleanup_(strv_freep) char **notes = restoration->done ? NULL : notes_of(restoration);
	_cleanup_free_ char *age = age_of(saved->taken, time_now_usec());
	_cleanup_free_ char *time = offsite_time(restoration->catalogue->began_s);

	if (ctl->options.dry_run && ctl->options.json)
		session_json_value(plan_json(restoration, notes));
	if (restoration->done) {
		terminal_line(to, "namespace %s: already restored", restoration->ns);
		return;
	}
	if (restoration->volume)
		terminal_line(to,
			      "namespace %s: keeps its revision, with data from backup %lld of %s "
			      "(%s old)",
			      restoration->ns, (long long)restoration->catalogue->number, time,
			      age ?: "-");
	else
		terminal_line(
			to, "namespace %s: revision %lld of %s/%s, from backup %lld of %s (%s old)",
			restoration->ns, (long long)saved->head->revision,
			restoration->catalogue->cluster, saved->head->ns,
			(long long)restoration->catalogue->number, time, age ?: "-");
	for (size_t i = 0; i < restoration->manifest->n_services; i++)
		print_service(to, restoration, &restoration->manifest->services[i]);
	for (size_t i = 0; i < restoration->n_volumes; i++)
		print_volume(to, restoration, &restoration->volumes[i]);
	for (char **note = notes; note && *note; note++)
		terminal_line(to, "  %s", *note);
}

int report_refusals(const struct restoration *restoration)
{
	_cleanup_(strv_freep) char **lines =
		restoration->plan ? tree_refusals(restoration->plan, NULL) : NULL;

	if (!lines)
		return 0;
	return session_refuse_details(plan_failure_code(restoration->plan), NULL, lines + 1,
				      "cannot restore %s %s%s%s: %s",
				      restoration->volume ? "volume" : "namespace", restoration->ns,
				      restoration->volume ? "/" : "", restoration->volume ?: "",
				      lines[0]);
}

static void print_outcome(const char *ns, const struct restored_volume *volume)
{
	_cleanup_free_ char *time = volume->part ? offsite_time(volume->catalogue->began_s) : NULL;

	if (volume->part)
		terminal_line(stdout, "volume %s/%s: restored from backup %lld of %s", ns,
			      volume->name, (long long)volume->catalogue->number, time);
	else
		terminal_line(stdout, "volume %s/%s: %s", ns, volume->name,
			      volume->source == RESTORE_DATA_EMPTY ? "started empty"
								   : "restored from its standby");
}

void report_restored(const struct ployzctl *ctl, const struct restoration *restoration)
{
	_cleanup_(strv_freep) char **notes = notes_of(restoration);
	_cleanup_free_ char *time = offsite_time(restoration->catalogue->began_s);

	if (ctl->options.json)
		session_json_value(plan_json(restoration, notes));
	else if (restoration->volume)
		for (size_t i = 0; i < restoration->n_volumes; i++)
			print_outcome(restoration->ns, &restoration->volumes[i]);
	else
		terminal_line(stdout, "namespace %s: restored from backup %lld of %s",
			      restoration->ns, (long long)restoration->catalogue->number, time);
	for (size_t i = 0; !restoration->volume && i < restoration->saved->outside.count; i++)
		terminal_line(stderr, "warning: the restore is incomplete: the backup lacks %s",
			      restoration->saved->outside.items[i].key);
	for (size_t i = 0; i < restoration->n_volumes; i++)
		if (restoration->volumes[i].written)
			terminal_line(stderr,
				      "warning: volume %s/%s is not exactly the backup: it also "
				      "has what a container has changed in an earlier attempt",
				      restoration->ns, restoration->volumes[i].name);
}

/* Adds the schedules and jobs that were not paused at the time of the backup. A NULL `ns` selects
 * the schedules, and otherwise the jobs of that namespace and the schedules that act on it. */
static void add_active(const struct catalogue *catalogue, const char *ns, char ***names)
{
	_cleanup_(timetable_clear) struct timetable timetable = { 0 };
	_cleanup_(strv_freep) char **all = NULL;

	for (size_t i = 0; i < catalogue->records.count; i++) {
		const struct backup_record *record = &catalogue->records.items[i];
		_cleanup_free_ char *text = json_text(record->value);

		/* Passes the highest sequence, so that every resumption of a job counts; a
		 * catalogue does not record sequences. */
		timetable_take(&timetable, &(struct stream_entry){ record->subject, INT64_MAX, 0,
								   text, strlen(text) });
	}
	if (ns)
		timetable_take_head(&timetable, ns, catalogue_namespace(catalogue, ns)->head);
	all = schedules_names(&timetable);
	for (char **name = all; name && *name; name++) {
		const struct timetable_row *row = map_get(&timetable.rows, *name);
		const struct schedule_record *schedule = timetable_schedule(row);
		bool selected = ns;

		if (!schedule_is_job(*name))
			selected = !ns || (schedule && strv_contains(schedule->namespaces, ns));
		if (selected && !timetable_is_paused(row))
			strv_push_unique(names, xstrdup(*name));
	}
}

void report_paused(struct ployzctl *ctl, const struct catalogue *whole,
		   const struct restoration *restorations, size_t count)
{
	_cleanup_(timetable_clear) struct timetable current = { 0 };
	_cleanup_(strv_freep) char **active = NULL, **paused = NULL;
	_cleanup_free_ char *list = NULL;
	bool unfinished = false;

	for (size_t i = 0; i < count; i++)
		unfinished |= !restorations[i].done;
	if (whole)
		add_active(whole, NULL, &active);
	for (size_t i = 0; i < count; i++)
		if (restorations[i].done && !restorations[i].volume &&
		    streq(restorations[i].ns, restorations[i].saved->head->ns))
			add_active(restorations[i].catalogue, restorations[i].ns, &active);
	if (!active)
		return;
	if (schedules_read(ctl, NULL, &current, NULL) < 0)
		terminal_line(stderr, "restored schedules are paused; run `ployzctl schedule ls`");
	for (char **name = active; *name; name++) {
		const struct timetable_row *row = map_get(&current.rows, *name);

		if (timetable_schedule(row) && timetable_is_paused(row))
			strv_push(&paused, xstrdup(*name));
	}
	list = strv_join(paused, " ");
	if (paused)
		terminal_line(ctl->options.json ? stderr : stdout,
			      "the schedules are paused; unless this is a drill, %srun `ployzctl "
			      "schedule resume %s`",
			      unfinished ? "finish the restore first, because later backups lack "
					   "what it has left; then "
					 : "",
			      list);
}

static void print_omitted(const char *kind, char *const *names)
{
	_cleanup_free_ char *list = strv_join(names, ", ");

	if (names)
		terminal_line(stderr, "%ss are not restored; add %s again with `ployzctl %s add`",
			      kind, list, kind);
}

void report_omitted(const struct catalogue *catalogue, const struct layout *layout)
{
	_cleanup_(strv_freep) char **operators = NULL, **alerts = NULL;

	for (size_t i = 0; i < catalogue->records.count; i++) {
		const struct backup_record *record = &catalogue->records.items[i];
		_cleanup_(operator_record_freep) struct operator_record *operator_ =
			record_decode(record, SUBJECT_OPERATOR);
		_cleanup_(alert_freep) struct alert *alert = record_decode(record, SUBJECT_ALERT);

		/* Skips the operators of machines, which are lost with their machines, and the
		 * first operator, which `init` creates. */
		if (operator_key(operator_) && operator_->operator_ &&
		    !pairs_get(&layout->names, operator_->name))
			strv_push(&operators, xstrdup(operator_->name));
		if (alert && !alert->removed)
			strv_push(&alerts, xstrdup(alert->name));
	}
	print_omitted("operator", operators);
	print_omitted("alert", alerts);
}
