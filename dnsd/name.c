/* Name (pure): parses and classifies the name in a query. */
#include "dnsd/zone.h"

#include <stdio.h>

#define LABELS 6 /* maximum labels in a name of the zone or an IPv4 reverse name */

struct labels {
	char text[LABELS][64];
	size_t count;
	bool plain; /* contains only characters that are valid in the zone */
};

/* Stores the last LABELS labels and returns the total number of labels. `plain` is false if the
 * name has more labels. */
static size_t split(const uint8_t *wire, struct labels *ret)
{
	size_t total = knot_dname_labels(wire, NULL), skipped = total > LABELS ? total - LABELS : 0;

	ret->count = 0;
	ret->plain = total <= LABELS;
	for (; *wire; wire += *wire + 1) {
		char *to;

		if (skipped) {
			skipped--;
			continue;
		}
		to = ret->text[ret->count++];
		for (size_t i = 0; i < *wire; i++) {
			uint8_t c = wire[1 + i];

			if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') && c != '-' &&
			    c != '_') {
				ret->plain = false;
				c = '?';
			}
			to[i] = (char)c;
		}
		to[*wire] = '\0';
	}
	return total;
}

/* Accepts only the canonical form of a number, without a sign or leading zeros. */
static bool number_of(const char *label, int64_t max, int64_t *ret)
{
	return *label != '-' && (*label != '0' || !label[1]) && int_parse(label, 0, max, ret) == 0;
}

static bool protocol_of(const char *label, int *ret)
{
	if (label[0] != '_')
		return false;
	for (int i = 0; protocol_names[i]; i++) {
		if (streq(label + 1, protocol_names[i])) {
			*ret = i;
			return true;
		}
	}
	return false;
}

/* Parses the labels before `ployz.internal`, or a single label. */
static void parse_zone(const struct labels *labels, size_t count, struct name *ret)
{
	const char(*at)[64] = labels->text;

	ret->kind = NAME_INVALID;
	if (!labels->plain || !count)
		return;
	if (protocol_of(at[0], &ret->protocol)) {
		ret->kind = NAME_PROTOCOL;
		at++;
	} else if (at[0][0] == '_' && count > 1 && protocol_of(at[1], &ret->protocol)) {
		memcpy(ret->port, at[0] + 1, sizeof(ret->port) - 1);
		ret->kind = NAME_PORT;
		at += 2;
	} else if (number_of(at[0], INT32_MAX, &ret->slot)) {
		ret->kind = NAME_SLOT;
		at++;
	} else {
		ret->kind = NAME_SERVICE;
	}
	count -= (size_t)(at - (const char(*)[64])labels->text);
	if (count < 1 || count > 2 || !name_valid(at[0]) || (count == 2 && !name_valid(at[1]))) {
		ret->kind = NAME_INVALID;
		return;
	}
	memcpy(ret->service, at[0], sizeof(ret->service));
	if (count == 2)
		memcpy(ret->ns, at[1], sizeof(ret->ns));
}

/* Parses a name in the reverse zone of a /24, such as `2.1.0.10.in-addr.arpa`. */
static bool parse_reverse(const struct labels *labels, size_t total, struct name *ret)
{
	size_t count = labels->count;
	int64_t octets[4] = { 0 };

	if (total < 5)
		return false;
	if (!streq(labels->text[count - 1], "arpa") || !streq(labels->text[count - 2], "in-addr"))
		return false;
	for (size_t i = 0; i < 3; i++)
		if (!number_of(labels->text[count - 3 - i], 255, &octets[i]))
			return false;
	if (total == 5)
		ret->kind = NAME_REVERSE_ZONE;
	else if (total == 6 && number_of(labels->text[count - 6], 255, &octets[3]))
		ret->kind = NAME_REVERSE;
	else
		ret->kind = NAME_REVERSE_INVALID;
	for (int i = 0; i < 4; i++)
		ret->address = ret->address << 8 | (uint32_t)octets[i];
	return true;
}

void name_parse(const uint8_t *wire, struct name *ret)
{
	struct labels labels;
	size_t total;

	memset(ret, 0, sizeof(*ret));
	ret->wire = wire;
	total = split(wire, &labels);
	if (total && streq(labels.text[labels.count - 1], "localhost")) {
		ret->kind = NAME_LOCALHOST;
	} else if (labels.count >= 2 && streq(labels.text[labels.count - 1], "internal") &&
		   streq(labels.text[labels.count - 2], "ployz")) {
		if (labels.count == 2)
			ret->kind = NAME_APEX;
		else
			parse_zone(&labels, labels.count - 2, ret);
	} else if (labels.count == 1) {
		parse_zone(&labels, 1, ret);
		ret->single = true;
		if (ret->kind != NAME_SERVICE)
			ret->kind = NAME_INVALID;
	} else if (!parse_reverse(&labels, total, ret)) {
		ret->kind = NAME_FOREIGN;
	}
}

bool name_write(const char *text, uint8_t ret[KNOT_DNAME_MAXLEN])
{
	return *text && knot_dname_from_str(ret, text, KNOT_DNAME_MAXLEN) != NULL;
}
