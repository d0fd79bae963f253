/* The warnings of a plan, each with its kind, its object and the next step (pure). */
#ifndef PLOYZ_MODEL_WARNING_H
#define PLOYZ_MODEL_WARNING_H

#include "lib/model/problem/problem.h"

enum warning_kind {
#define WARNING_KIND(id, name, topic, object, text) WARNING_##id,
#include "lib/model/problem/warnings.def"
#undef WARNING_KIND
};

/* The topics on which ployzctl acts. */
#define TOPIC_SERVICE "service"
#define TOPIC_VOLUME "volume"

struct warning {
	char *kind;   /* a name in warnings.def, or of a newer version */
	char *topic;  /* what the first part of `object` names; known also if the kind is not */
	char *object; /* parts, separated by slashes */
	char *what;
	char *next; /* the next step, or NULL */
};
DEFINE_MODEL(warning);

/* The caller owns the result. `object` is OBJECT_OF(…). */
struct warning *warning_new(enum warning_kind kind, const char *const *object,
			    struct next_step next, const char *format, ...) _printf_(4, 5);
struct warning *warning_vnew(enum warning_kind kind, const char *const *object,
			     struct next_step next, const char *format, va_list args)
	_printf_(4, 0);
/* `WHAT; NEXT STEP`; owned by the caller. */
char *warning_text(const struct warning *warning);
bool warning_is(const struct warning *warning, enum warning_kind kind);
/* Whether the warning has this topic, and its object begins with `name` or a list that has it. */
bool warning_is_about(const struct warning *warning, const char *topic, const char *name);

#endif
