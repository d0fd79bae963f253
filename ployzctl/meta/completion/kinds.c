/* Derives from a usage line what may be typed for each argument (pure). */
#include "ployzctl/meta/completion/completion.h"

#define SERVICE_OR_SLOT (COMPLETE_SERVICE | COMPLETE_SLOT)

/* The first row whose texts begin the verb's name and the placeholder applies. */
static const struct {
	const char *verb, *placeholder;
	struct complete_kind kind;
} kinds[] = {
	{ "cp", "", { SERVICE_OR_SLOT | COMPLETE_FILE, ":" } },
	{ "context use", "NAME", { COMPLETE_CONTEXT, "" } },
	{ "context rm", "NAME", { COMPLETE_CONTEXT, "" } },
	{ "region", "NAME", { COMPLETE_REGION, "" } },
	{ "", "NS/SERVICE[/SLOT]", { SERVICE_OR_SLOT, "" } },
	{ "", "NS/SERVICE=", { COMPLETE_SERVICE, "=" } },
	{ "", "NS/SERVICE", { COMPLETE_SERVICE, "" } },
	{ "", "NS[/SERVICE", { COMPLETE_NAMESPACE | COMPLETE_SERVICE, "" } },
	{ "", "NS/VOLUME", { COMPLETE_VOLUME, "" } },
	{ "", "NS[/VOLUME", { COMPLETE_NAMESPACE | COMPLETE_VOLUME, "" } },
	{ "", "NS/", { COMPLETE_NAMESPACE, "/" } },
	{ "", "NS", { COMPLETE_NAMESPACE, "" } },
	{ "", "SOURCE", { COMPLETE_NAMESPACE, "" } },
	{ "", "BRANCH", { COMPLETE_NAMESPACE, "" } },
	{ "", "TARGET", { COMPLETE_NAMESPACE | COMPLETE_SERVICE | COMPLETE_BARE_SERVICE, "" } },
	{ "", "ALERT", { COMPLETE_ALERT, "" } },
	{ "", "SCHEDULE", { COMPLETE_SCHEDULE, "" } },
	{ "", "MACHINE", { COMPLETE_MACHINE, "" } },
	{ "", "REGION", { COMPLETE_REGION, "" } },
	{ "", "NAME|FILE", { COMPLETE_CONTEXT | COMPLETE_FILE, "" } },
	{ "", "FILE", { COMPLETE_FILE, "" } },
	{ "", "DIR", { COMPLETE_DIRECTORY, "" } },
};

char *complete_placeholder(const char *arguments, size_t index)
{
	_cleanup_(strv_freep) char **words = strv_split(arguments, " ");

	for (char **word = words; word && *word; word++) {
		const char *text = *word + strspn(*word, "[");

		if (streq(text, "--"))
			break;
		/* An option has a value unless its bracket closes at once. */
		if (*text == '-')
			word += !strchr(text, ']') && word[1];
		else if (!str_starts(text, "OPTION") && (index-- == 0 || strstr(text, "...")))
			return xstrdup(text);
	}
	return NULL;
}

struct complete_kind complete_kind(const char *verb, const char *placeholder)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (str_starts(verb, kinds[i].verb) &&
		    str_starts(placeholder, kinds[i].placeholder))
			return kinds[i].kind;
	return (struct complete_kind){ 0, "" };
}
