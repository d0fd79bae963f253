/* Schemas of quotes, and the references to them (pure). */
#include "lib/model/problem/quote.h"

#include <stdio.h>

#define OPENING "[output:"
#define WORD "%63[a-z0-9-]"

static const struct codec_field quote_fields[] = {
	FIELD(struct quote, id, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct quote, text, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct quote, epoch, CODEC_INT, .note = "of the deploy that started the container"),
	FIELD_END,
};
const struct codec_schema quote_schema = SCHEMA(quote);

static const struct codec_field quote_request_fields[] = {
	FIELD_KEY(struct quote_request, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema quote_request_schema = SCHEMA(quote_request);

static const struct codec_field quote_list_fields[] = {
	FIELD_LIST(struct quote_list, quotes, n_quotes, CODEC_LIST, &quote_schema),
	FIELD_END,
};
const struct codec_schema quote_list_schema = SCHEMA(quote_list);

char *quote_reference_text(const char *ns, const char *machine, const char *id)
{
	return xasprintf(OPENING "%s/%s/%s]", ns, machine, id);
}

bool quote_reference_find(const char *text, struct quote_reference *ret)
{
	for (const char *at = text; (at = strstr(at, OPENING)); at++) {
		int length = 0;

		if (sscanf(at, OPENING WORD "/" WORD "/" WORD "]%n", ret->ns, ret->machine, ret->id,
			   &length) == 3 &&
		    length && strlen(ret->id) == (size_t)2 * QUOTE_ID_BYTES) {
			ret->start = at;
			ret->end = at + length;
			return true;
		}
	}
	return false;
}
