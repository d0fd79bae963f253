/* Prints the list of `protect`. The short form has one line for equal things. */
#include "ployzctl/automation/protect/protect.h"

#include "ployzctl/core/screen.h"

static void print_usual(const struct protect_list *list)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *age = NULL, *line = NULL;
	uint64_t oldest_usec = 0;
	size_t volumes = 0, paced = 0;

	for (size_t i = 0; i < list->n_items; i++) {
		const struct protect_item *item = &list->items[i];

		if (item->is_usual && !item->is_standby) {
			strv_push(&names, xstrdup(item->object));
		} else if (item->is_usual) {
			volumes++;
			paced += item->is_paced;
			oldest_usec = MAX2(oldest_usec, item->age_usec);
		}
	}
	age = duration_human(oldest_usec);
	line = strv_join(names, ", ");
	if (names)
		terminal_line(stdout, "  %s", line);
	if (volumes == 1)
		terminal_line(stdout, "  1 volume, whose standby is %s old", age);
	else if (volumes)
		terminal_line(stdout, "  %zu volumes, whose standbys are up to %s old", volumes,
			      age);
	if (paced)
		terminal_line(stdout,
			      "    long pauses make the refresh of %zu of them less frequent",
			      paced);
}

static bool is_alike(const struct protect_item *a, const struct protect_item *b)
{
	return a->protected_ == b->protected_ && streq(a->detail, b->detail) &&
	       streq(a->next, b->next);
}

/* Prints nothing if an earlier item has printed this line. */
static void print_alike(const struct protect_list *list, const struct protect_item *first)
{
	_cleanup_(strv_freep) char **objects = NULL;
	_cleanup_free_ char *names = NULL;

	for (size_t i = 0; i < list->n_items; i++) {
		if (!is_alike(first, &list->items[i]))
			continue;
		if (&list->items[i] < first)
			return;
		strv_push(&objects, xstrdup(list->items[i].object));
	}
	names = screen_names(objects);
	terminal_line(stdout, "  %s: %s", names, first->detail);
	screen_print_steps(stdout, "    next  ", first->next);
}

static void print_part(const struct protect_list *list, bool protected_, const char *title,
		       bool is_brief)
{
	for (size_t i = 0; i < list->n_items; i++) {
		const struct protect_item *item = &list->items[i];
		_cleanup_free_ char *text = next_append(item->detail, item->next);

		if (item->protected_ != protected_)
			continue;
		if (title) {
			terminal_line(stdout, "%s", steal(title));
			if (protected_ && is_brief)
				print_usual(list);
		}
		if (!is_brief)
			terminal_line(stdout, "  %s: %s", item->object, text);
		else if (!item->is_usual)
			print_alike(list, item);
	}
}

void summary_print(const struct protect_list *list, bool is_brief)
{
	print_part(list, true, "protected:", is_brief);
	print_part(list, false, "not protected:", is_brief);
}
