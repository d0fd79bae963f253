/* The state and the error reports that manifest-check.c and manifest-container.c share. */
#ifndef PLOYZ_MODEL_MANIFEST_CONTAINER_H
#define PLOYZ_MODEL_MANIFEST_CONTAINER_H

#include "lib/base/map.h"
#include "lib/model/manifest/manifest-check.h"

#define ERRORS_MAX 100 /* further errors are not reported */

struct check {
	const struct manifest *manifest;
	manifest_report *report;
	void *userdata;
	size_t n_errors;
	struct map owners;   /* route or host port key → path of the first field that uses it */
	struct map services; /* name → service */
	struct map hosts;    /* host → its first http route, or its first one with `tls` */
};

static inline void _printf_(3, 4) refuse(struct check *c, char *path, const char *format, ...)
{
	_cleanup_free_ char *owned = path, *message = NULL;
	va_list args;

	if (c->n_errors >= ERRORS_MAX)
		return;
	c->n_errors++;
	va_start(args, format);
	message = xvasprintf(format, args);
	va_end(args);
	c->report(owned, message, c->userdata);
}

/* These macros allocate the path of a service's field. refuse() takes ownership of the result. */
#define AT(s, format, ...) xasprintf("services.%s." format, (s)->name, __VA_ARGS__)
#define AT_KEY(s, key) xasprintf("services.%s." key, (s)->name)

void manifest_check_container(struct check *c, const struct service *s);
void manifest_check_volume(struct check *c, const struct volume *v);

#endif
