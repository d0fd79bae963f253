/* Prints the lines that a terminal omits, or moves to the end of a command. */
#include "ployzctl/core/screen.h"

#define NAMES_MAX 5

bool screen_is_brief(const struct ployzctl *ctl)
{
	return (ctl->options.brief || (fit_is_screen(stdout) && fit_is_screen(stderr))) &&
	       !ctl->options.verbose;
}

bool screen_omits(const struct ployzctl *ctl)
{
	return screen_is_brief(ctl) && arguments_has(ctl->verb, "verbose");
}

bool screen_is_step(const struct ployzctl *ctl)
{
	return ctl->in_steps && screen_omits(ctl);
}

static void _printf_(4, 0)
	print(const struct ployzctl *ctl, FILE *to, bool passes, const char *format, va_list args)
{
	_cleanup_free_ char *text = xvasprintf(format, args);

	if (passes)
		terminal_status_set("`%s`: %s", ctl->verb->name, text + strspn(text, " "));
	else
		terminal_line(to, "%s", text);
}

void screen_detail(const struct ployzctl *ctl, FILE *to, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	print(ctl, to, screen_omits(ctl), format, args);
	va_end(args);
}

void screen_result(const struct ployzctl *ctl, FILE *to, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	print(ctl, to, screen_is_step(ctl), format, args);
	va_end(args);
}

void screen_next(struct ployzctl *ctl, FILE *to, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	if (screen_omits(ctl))
		strv_push_unique(&ctl->next_steps, xstrdup(text + strspn(text, " ")));
	else
		terminal_line(to, "%s", text);
}

/* --- next steps */

static char **numbered(char *const *steps)
{
	char **lines = NULL;

	if (strv_count(steps) < 2)
		return strv_copy(steps);
	for (size_t i = 0; steps[i]; i++)
		strv_push(&lines, xasprintf("%zu.  %s", i + 1, steps[i]));
	return lines;
}

static void print_labelled(FILE *to, const char *label, char *const *lines)
{
	for (size_t i = 0; lines && lines[i]; i++)
		terminal_line(to, "%-*s%s", (int)strlen(label), i ? "" : label, lines[i]);
}

void screen_finish(struct ployzctl *ctl)
{
	_cleanup_(strv_freep) char **steps = steal(ctl->next_steps), **lines = numbered(steps);

	print_labelled(stderr, "next  ", lines);
}

char **screen_steps(const char *next)
{
	_cleanup_(strv_freep) char **clauses = fit_clauses(next ?: "", SIZE_MAX);

	return numbered(clauses);
}

void screen_print_steps(FILE *to, const char *label, const char *next)
{
	_cleanup_(strv_freep) char **lines = screen_steps(next);

	print_labelled(to, label, lines);
}

/* --- lists of names */

char *screen_names(char *const *names)
{
	const size_t count = strv_count(names);
	struct strbuf text = STRBUF_INIT;

	if (count <= NAMES_MAX + 1)
		return strv_join(names, ", ");
	for (size_t i = 0; i < NAMES_MAX; i++)
		strbuf_printf(&text, "%s%s", i ? ", " : "", names[i]);
	strbuf_printf(&text, " and %zu more", count - NAMES_MAX);
	return strbuf_steal(&text);
}

char *screen_phrase(const char *noun, const char *plural, char *const *names)
{
	_cleanup_free_ char *list = screen_names(names);

	return xasprintf("%s %s", strv_count(names) == 1 ? noun : plural, list);
}
