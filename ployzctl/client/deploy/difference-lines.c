/* Formats the differences between two releases (pure). */
#include "ployzctl/client/deploy/deploy.h"

#define SHOWN_MAX 60 /* for longer values, `diff` shows only the size */

/* Formats a value, which may be NULL, for one line. A digest is shortened. */
static char *shown(const char *field, const char *value, enum diff_form form)
{
	const char *colon = value ? strchr(value, ':') : NULL;

	if (!value)
		return NULL;
	if (streq(field, "digest") && colon && strlen(colon + 1) > DIFFERENCE_DIGEST_SHOWN)
		return xasprintf("%.*s", (int)(colon - value) + 1 + DIFFERENCE_DIGEST_SHOWN, value);
	if (form == DIFF_VALUES && (strchr(value, '\n') || text_width(value) > SHOWN_MAX))
		return xasprintf("(%zu bytes)", strlen(value));
	return xstrdup(*value ? value : "(empty)");
}

static char *part_line(const struct difference *d, enum diff_form form)
{
	const char *sign = d->from ? "-" : "+", *value = d->from ? d->from : d->to;
	_cleanup_free_ char *summary = shown(NULL, value, form);

	if (!value || !*value)
		return xasprintf("%s %s", sign, d->part);
	return xasprintf("%s %s (%s)", sign, d->part, summary);
}

static char *field_line(const struct difference *d, const char *fields, enum diff_form form)
{
	_cleanup_free_ char *from = shown(d->field, d->from, form);
	_cleanup_free_ char *to = shown(d->field, d->to, form);

	/* The values are hidden. */
	if (streq(d->from, d->to))
		return xasprintf("    ~ %s", fields);
	if (from && to)
		return xasprintf("    ~ %s: %s to %s", fields, from, to);
	return xasprintf("    %s %s: %s", from ? "-" : "+", fields, from ? from : to);
}

/* The changed variables of a Compose service have the same versions of one secret. */
static bool share_line(const struct difference *a, const struct difference *b)
{
	return streq(a->part, b->part) && streq(a->from, b->from) && streq(a->to, b->to) &&
	       str_starts(a->field, "env") && b->field && str_starts(b->field, "env");
}

char **difference_lines(const struct differences *differences, enum diff_form form)
{
	char **lines = NULL;

	for (size_t i = 0; i < differences->count; i++) {
		const struct difference *d = &differences->items[i];
		_cleanup_(strbuf_clear) struct strbuf fields = STRBUF_INIT;

		if (!d->field) {
			strv_push(&lines, part_line(d, form));
			continue;
		}
		if (!i || !streq(differences->items[i - 1].part, d->part))
			strv_push(&lines, xasprintf("~ %s", d->part));
		strbuf_puts(&fields, d->field);
		while (form == DIFF_PLAN && i + 1 < differences->count &&
		       share_line(d, &differences->items[i + 1]))
			strbuf_printf(&fields, ", %s", differences->items[++i].field);
		strv_push(&lines, field_line(d, fields.text, form));
	}
	return lines;
}

void differences_print(FILE *to, const struct differences *differences, enum diff_form form)
{
	_cleanup_(strv_freep) char **lines = difference_lines(differences, form);

	for (char **line = lines; line && *line; line++)
		terminal_line(to, "%s", terminal_literal(*line));
	if (!lines)
		terminal_line(to, "  no difference");
}
