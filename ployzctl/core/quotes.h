/* Shows the output of containers in place of the references to it; see lib/model/problem/quote.h.
 */
#ifndef PLOYZ_PLOYZCTL_QUOTES_H
#define PLOYZ_PLOYZCTL_QUOTES_H

#include "ployzctl/core/core.h"

/* Between these calls, the texts that are printed get their quotes with the session's key. */
void quotes_begin(struct ployzctl *ctl);
void quotes_end(struct ployzctl *ctl);
/* Returns a copy of the text, which may be NULL, with its quotes. The caller owns it. */
char *quotes_insert(const char *text);
/* Like json_text(), with the quotes in the reasons. */
char *quotes_json_text(const json_t *json);

#endif
