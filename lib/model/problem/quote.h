/* A quote is the part of a container's output that explains a failure. Every operator can read the
 * reason of that failure, so the reason has only a reference, `[output:NS/MACHINE/ID]`. The text
 * stays on that machine, whose agentd gives it to the operators of the namespace. */
#ifndef PLOYZ_MODEL_QUOTE_H
#define PLOYZ_MODEL_QUOTE_H

#include "lib/base/str.h"
#include "lib/codec/codec.h"

#define QUOTE_ID_BYTES 6

struct quote {
	char *id;
	char *text;
	int64_t epoch; /* of the deploy that started the container */
};
struct quote_request { /* agentd.quotes */
	char *ns;
};
struct quote_list {
	struct quote *quotes; /* oldest first */
	size_t n_quotes;
};
DEFINE_MODEL(quote);
DEFINE_MODEL(quote_request);
DEFINE_MODEL(quote_list);

struct quote_reference {
	const char *start, *end; /* in the text that was searched */
	char ns[NAME_LENGTH_MAX + 1], machine[NAME_LENGTH_MAX + 1], id[NAME_LENGTH_MAX + 1];
};
/* The caller owns the result. */
char *quote_reference_text(const char *ns, const char *machine, const char *id);
/* Finds the first reference in the text. Returns false if there is none. */
bool quote_reference_find(const char *text, struct quote_reference *ret);

#endif
