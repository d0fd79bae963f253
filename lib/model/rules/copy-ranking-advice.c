/* Words the next steps and the warnings that follow from the ranking of a volume's copies (pure).
 */
#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/mounts.h"
#include "lib/model/rules/move-check.h"

char *copy_ranking_describe(const struct ranked_copy *choice)
{
	const struct capture *capture = choice->copy ? choice->copy->capture : NULL;

	if (!choice->copy)
		return xasprintf("the off-site backup of %s", choice->taken);
	if (capture && capture->kind == CAPTURE_STANDBY)
		return xasprintf("the standby of %s", capture->taken ?: "unknown age");
	if (capture)
		return xasprintf("snapshot %s of %s", capture->name,
				 capture->taken ?: "unknown age");
	if (!copy_ranking_is_old(choice->copy))
		return xstrdup("the unrecorded copy");
	if (copy_ranking_is_leftover(choice->copy))
		return xstrdup("the copy of a failed attempt");
	return xstrdup(choice->ancestry == ANCESTRY_ANCESTOR
			       ? "the data from before a move or restore"
			       : "the replaced copy");
}

char *copy_ranking_adoption(const char *machine, const struct volume_copy *copy)
{
	_cleanup_free_ char *what = copy_ranking_describe(&(struct ranked_copy){ .copy = copy });
	_cleanup_free_ char *command = copy_ranking_adopt_command(machine, NULL, copy);

	return xasprintf("to use %s, run `%s`", what, command);
}

/* Mentions disk space if a replaced copy is unmeasured or too large, because an adoption copies its
 * data. */
static void put_room(struct strbuf *text, const struct ranked_copy *choice)
{
	const struct volume_copy *copy = choice->copy;
	const int64_t room = copy ? choice->machine->listed->free_bytes : -1;
	_cleanup_free_ char *size = NULL;

	if (room < 0 || copy->state != COPY_REPLACED || (copy->bytes >= 0 && copy->bytes < room))
		return;
	if (copy->bytes < 0) {
		strbuf_printf(text, " (machine %s needs room to copy it)",
			      choice->machine->member->id);
		return;
	}
	size = size_human((uint64_t)room_for_copy(copy->bytes));
	strbuf_printf(text, ", make room for %s on machine %s", size, choice->machine->member->id);
}

static void put_step(struct strbuf *text, const struct ranked_copy *choice)
{
	_cleanup_free_ char *what = copy_ranking_describe(choice);

	if (choice->method == CONTINUE_BY_FAILOVER)
		strbuf_printf(text, "to continue on machine %s with %s",
			      choice->machine->member->id, what);
	else
		strbuf_printf(text, "to use %s", what);
	if (choice->obstacle)
		strbuf_printf(text, " (no failover is possible: %s)", choice->obstacle);
	if (choice->ancestry == ANCESTRY_LOST)
		strbuf_puts(text,
			    ", which may have writes that a failover or restore has discarded");
	if (choice->ancestry == ANCESTRY_EARLIER)
		strbuf_puts(text,
			    ", which is from before the volume was created, imported or adopted");
	put_room(text, choice);
	strbuf_printf(text, ", run `%s`", choice->commands[0]);
	for (char **command = choice->commands + 1; *command; command++)
		strbuf_printf(text, "%s `%s`", command[1] ? "," : " and then", *command);
	if (choice->needs_placement)
		strbuf_printf(
			text,
			", and deploy the namespace with a `placement` that admits machine %s",
			choice->machine->member->id);
}

char *copy_ranking_step(const struct ranked_copy *choice)
{
	struct strbuf text = STRBUF_INIT;

	put_step(&text, choice);
	return strbuf_steal(&text);
}

/* Whether an operator may prefer the later choice: it lacks the discarded writes, or it needs no
 * adoption or no repository. */
static bool is_alternative(const struct ranked_copy *first, const struct ranked_copy *later)
{
	if (later->ancestry != ANCESTRY_ANCESTOR)
		return false;
	return first->ancestry != ANCESTRY_ANCESTOR ||
	       (first->method != CONTINUE_BY_FAILOVER && later->method != CONTINUE_BY_ADOPTION);
}

static void put_silent_standby(struct strbuf *text, const struct copy_search *s)
{
	for (size_t i = 0; s->record && i < s->n_machines; i++) {
		const char *id = s->machines[i].member->id;

		if (!s->machines[i].listed && !streq(id, s->record->machine) &&
		    strv_contains(s->record->standbys, id))
			strbuf_printf(text,
				      "; machine %s has not listed its standby, which may be newer",
				      id);
	}
}

static void note_offered(const struct copy_search *s, char *const *commands)
{
	for (; s->offered && *commands; commands++)
		strv_push(s->offered, xstrdup(*commands));
}

/* Returns the next step for a ranking that is not empty. Refers to `volume show` if a backup may be
 * newer, or if an adoption needs an engine name that the listing lacks. */
static char *offer_of(const struct copy_search *s, const struct ranked_copy *choices, size_t count)
{
	struct strbuf text = STRBUF_INIT;

	if (s->names_failover && copy_ranking_needs_failover(s) &&
	    copy_ranking_is_readable(choices)) {
		_cleanup_free_ char *command =
			xasprintf("ployzctl failover %s", s->record->machine);
		const char *path = services_left_path(s->manifest, s->volume);

		note_offered(s, (char *[]){ command, NULL });
		if (path)
			strbuf_printf(
				&text,
				"run `%s --leave-paths`, which leaves the contents of %s behind",
				command, path);
		else
			strbuf_printf(&text, "run `%s`", command);
		put_silent_standby(&text, s);
		return strbuf_steal(&text);
	}
	if ((s->offsite_unknown && !choices[0].current) ||
	    (choices[0].method == CONTINUE_BY_ADOPTION && copy_ranking_is_old(choices[0].copy) &&
	     !choices[0].copy->engine_name))
		return xasprintf(NEXT_SHOW_COPIES, s->head->ns, s->volume);
	put_step(&text, &choices[0]);
	note_offered(s, choices[0].commands);
	for (size_t i = 1; i < count && !s->offsite_unknown; i++)
		if (is_alternative(&choices[0], &choices[i])) {
			strbuf_puts(&text, "; or, for older data, ");
			put_step(&text, &choices[i]);
			note_offered(s, choices[i].commands);
			break;
		}
	if (!choices[0].current)
		put_silent_standby(&text, s);
	return strbuf_steal(&text);
}

char *copy_ranking_offer(const struct copy_search *s)
{
	size_t count = 0;
	struct ranked_copy *choices = copy_ranking_list(s, &count);
	char *offer = count ? offer_of(s, choices, count) : NULL;

	ranked_copies_free(choices, count);
	return offer;
}

char *copy_ranking_warning(const struct copy_search *s, const struct volume_copy *used)
{
	size_t count = 0;
	struct ranked_copy *choices = copy_ranking_list(s, &count);
	struct strbuf text = STRBUF_INIT;

	if (count && choices[0].copy != used && choices[0].ancestry != ANCESTRY_EARLIER) {
		strbuf_printf(&text,
			      "warning: volume %s/%s has a newer copy; instead of this command, ",
			      s->head->ns, s->volume);
		put_step(&text, &choices[0]);
	}
	ranked_copies_free(choices, count);
	return text.text;
}
