/* Prints the costs and the list of `protect` with one line for equal things. */
#include "ployzctl/automation/protect/protect.h"

#include "ployzctl/core/screen.h"

#define VOLUME "volume "
#define PLACEHOLDER "MACHINE"

static void print_volumes(const struct standby_sites *sites)
{
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *size = NULL, *pause = NULL, *places = NULL;
	const struct standby_site *slowest = NULL;
	uint64_t bytes = 0;

	for (size_t i = 0; i < sites->count; i++) {
		const struct standby_site *site = &sites->items[i];

		if (!site->machine || !site->bytes)
			continue;
		bytes += (uint64_t)site->bytes;
		strv_push_unique(&machines, xstrdup(site->machine));
		if (!slowest || site->pause_usec > slowest->pause_usec)
			slowest = site;
	}
	if (!slowest) {
		terminal_line(stderr, "  each standby takes the disk space of its volume, and each "
				      "refresh pauses its services");
		return;
	}
	size = size_human(bytes);
	pause = duration_human(slowest->pause_usec);
	places = screen_phrase("machine", "machines", machines);
	terminal_line(stderr,
		      "  the standbys take up to %s on %s, and as much again while there is room",
		      size, places);
	terminal_line(stderr,
		      "  each refresh pauses a volume's services, those of %s/%s longest: about %s",
		      slowest->ns, slowest->volume, pause);
}

void summary_print_costs(const struct protect_state *state, const struct schedule_choice *choice)
{
	_cleanup_free_ char *every = duration_human(choice->standby_usec);

	if (choice->adds_heal) {
		terminal_line(stderr, "schedule " PROTECT_HEAL " will replace the replicas of a "
				      "machine that is silent for 8 s or reboots");
		terminal_line(stderr, "  it moves no data, and a replica on a machine that is only "
				      "cut off then runs twice");
	}
	if (!choice->standby_usec)
		return;
	terminal_line(stderr,
		      "schedule " PROTECT_STANDBY
		      " will copy each volume to a second machine every %s, also later ones",
		      every);
	print_volumes(&state->sites);
	traffic_print(state, choice->standby_usec);
	terminal_line(stderr,
		      "  after a boot, a service with a standby waits until the store answers");
}

/* --- the list */

static void print_usual(const struct protect_list *list)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *age = NULL, *line = NULL;
	uint64_t oldest_usec = 0;
	size_t volumes = 0, paced = 0;

	for (size_t i = 0; i < list->n_items; i++) {
		const struct protect_item *item = &list->items[i];

		if (item->is_usual && !str_starts(item->object, VOLUME)) {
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
	       streq(a->next, b->next) && streq(a->machine, b->machine);
}

/* Fills in the machine. The caller frees the result. */
static char *step_of(const struct protect_item *item)
{
	const char *at = item->machine && item->next ? strstr(item->next, PLACEHOLDER) : NULL;

	if (!at)
		return xstrdup(item->next);
	return xasprintf("%.*s%s%s", (int)(at - item->next), item->next, item->machine,
			 at + strlen(PLACEHOLDER));
}

/* Prints nothing if an earlier item has printed this line. */
static void print_alike(const struct protect_list *list, const struct protect_item *first)
{
	_cleanup_(strv_freep) char **objects = NULL;
	_cleanup_free_ char *names = NULL, *step = step_of(first);

	for (size_t i = 0; i < list->n_items; i++) {
		if (!is_alike(first, &list->items[i]))
			continue;
		if (&list->items[i] < first)
			return;
		strv_push(&objects, xstrdup(list->items[i].object));
	}
	names = screen_names(objects);
	terminal_line(stdout, "  %s: %s", names, first->detail);
	screen_print_steps(stdout, "    next  ", step);
}

static void print_part(const struct protect_list *list, bool protected_, const char *title)
{
	for (size_t i = 0; i < list->n_items; i++) {
		const struct protect_item *item = &list->items[i];

		if (item->protected_ != protected_)
			continue;
		if (title) {
			terminal_line(stdout, "%s", steal(title));
			if (protected_)
				print_usual(list);
		}
		if (!item->is_usual)
			print_alike(list, item);
	}
}

void summary_print_list(const struct protect_list *list)
{
	print_part(list, true, "protected:");
	print_part(list, false, "not protected:");
}
