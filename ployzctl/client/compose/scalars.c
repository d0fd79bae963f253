/* Gives a variable without quotes the text that it has under Compose, which parses a number or a
 * boolean and prints it again. A database may have been created with that text as its password. */
#include "ployzctl/client/compose/compose.h"

#include <float.h>
#include <math.h>

#define NUMBER_MAX 40 /* characters */
/* Go prints the numbers between these powers of ten without an exponent. */
#define EXPONENT_MIN (-4)
#define EXPONENT_MAX 5

static const char *as_integer(const struct compose *c, const char *text)
{
	const char *digits = text + (*text == '-' || *text == '+');
	const int base = str_starts(digits, "0o") ? 8 : str_starts(digits, "0b") ? 2 : 0;
	unsigned long long number = 0;
	char *end = NULL;

	digits += base ? 2 : 0;
	errno = 0;
	number = strtoull(digits, &end, base);
	return *end || errno || !strspn(digits, "0123456789")
		       ? NULL
		       : compose_print(c, "%s%llu", *text == '-' && number ? "-" : "", number);
}

static const char *as_real(const struct compose *c, const char *text)
{
	char *end = NULL, shortest[NUMBER_MAX];
	const double number = strtod(text, &end);
	int decimals = -1, exponent = 0;

	if (*end || end == text || text[strspn(text, "+-.0123456789eE")] || !isfinite(number))
		return NULL;
	do
		snprintf(shortest, sizeof(shortest), "%.*e", ++decimals, number);
	while (decimals < DBL_DECIMAL_DIG && islessgreater(strtod(shortest, NULL), number));
	exponent = (int)strtol(strchr(shortest, 'e') + 1, NULL, 10);
	return exponent < EXPONENT_MIN || exponent > EXPONENT_MAX
		       ? compose_print(c, "%s", shortest)
		       : compose_print(c, "%.*f", MAX2(decimals - exponent, 0), number);
}

static const char *as_number(const struct compose *c, const char *text)
{
	char digits[NUMBER_MAX + 1] = "", *end = digits;

	if (*text == '_' || strlen(text) > NUMBER_MAX)
		return NULL;
	for (; *text; text++)
		if (*text != '_')
			*end++ = *text;
	return as_integer(c, digits) ?: as_real(c, digits);
}

void scalars_resolve(struct compose *c, const struct node *variables)
{
	static char *const booleans[] = { "True", "TRUE", "False", "FALSE", NULL };

	NODE_EACH (value, variables) {
		const char *text = NULL;

		if (!value->key || !value->plain)
			continue;
		text = !strv_contains(booleans, value->text) ? as_number(c, value->text)
		       : *value->text == 'T'		     ? "true"
							     : "false";
		if (!text || streq(text, value->text))
			continue;
		compose_note(c, value,
			     "%s is passed as %s, as under Compose; quotes would keep it as it is",
			     value->key, text);
		value->text = text;
	}
}
