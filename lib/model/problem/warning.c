/* Creates the warnings of a plan, and reports what they are about (pure). */
#include "lib/model/problem/warning.h"

#include "lib/base/str.h"

static const struct {
	const char *name, *topic;
} kinds[] = {
#define WARNING_KIND(id, name, topic, object, text) { name, topic },
#include "lib/model/problem/warnings.def"
#undef WARNING_KIND
};

static const struct codec_field warning_fields[] = {
	FIELD(struct warning, kind, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct warning, topic, CODEC_STRING, .note = "what the object begins with"),
	FIELD(struct warning, object, CODEC_STRING),
	FIELD(struct warning, what, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct warning, next, CODEC_STRING, .note = "the next step"),
	FIELD_END,
};
const struct codec_schema warning_schema = SCHEMA(warning);

struct warning *warning_vnew(enum warning_kind kind, const char *const *object,
			     struct next_step next, const char *format, va_list args)
{
	struct warning *warning = codec_new(&warning_schema);

	warning->kind = xstrdup(kinds[kind].name);
	warning->topic = xstrdup(kinds[kind].topic);
	warning->object = problem_object(object);
	warning->what = xvasprintf(format, args);
	warning->next = next.text;
	return warning;
}

struct warning *warning_new(enum warning_kind kind, const char *const *object,
			    struct next_step next, const char *format, ...)
{
	struct warning *warning;
	va_list args;

	va_start(args, format);
	warning = warning_vnew(kind, object, next, format, args);
	va_end(args);
	return warning;
}

char *warning_text(const struct warning *warning)
{
	return next_append(warning->what, warning->next);
}

bool warning_is(const struct warning *warning, enum warning_kind kind)
{
	return streq(warning->kind, kinds[kind].name);
}

bool warning_is_about(const struct warning *warning, const char *topic, const char *name)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *first = NULL;

	if (!warning->object || !streq(warning->topic, topic))
		return false;
	first = xstrndup(warning->object, strcspn(warning->object, "/"));
	names = strv_split(first, ",");
	return strv_contains(names, name);
}
