/* Finds what a Dockerfile reads (pure). The builder has the last word, so every doubt counts as a
 * use. */
#include "ployzctl/app/project/project.h"

#define BLANKS " \t\r"

void dockerfile_clear(struct dockerfile *dockerfile)
{
	strv_free(dockerfile->paths);
	strv_free(dockerfile->images);
}

/* A pattern or a variable stands for the directory before it. */
static void add_path(struct dockerfile *dockerfile, const char *word)
{
	size_t length = 0;

	while (*word == '/' || str_starts(word, "./"))
		word++;
	length = strcspn(word, "*?[$");
	if (word[length])
		while (length && word[length] != '/')
			length--;
	if (strstr(word, "..") || strstr(word, "/./") || strstr(word, "//") || streq(word, "."))
		length = 0;
	strv_push_unique(&dockerfile->paths, xstrndup(word, length));
}

static void take_copy(struct dockerfile *dockerfile, char *const *words)
{
	for (; *words && str_starts(*words, "--"); words++)
		if (str_starts(*words, "--from="))
			return;
	if (*words && **words == '[')
		add_path(dockerfile, "");
	for (; *words && words[1]; words++) {
		dockerfile->downloads |= strstr(*words, "://") || strstr(*words, "git@");
		add_path(dockerfile, strpbrk(*words, "\"'\\") ? "" : *words);
	}
}

static bool mounts_context(const char *word)
{
	return str_starts(word, "--mount") && !strstr(word, "from=") &&
	       (strstr(word, "bind") || !strstr(word, "type="));
}

static void take_instruction(struct dockerfile *dockerfile, const char *line)
{
	_cleanup_(strv_freep) char **words = strv_split(line, BLANKS);
	const char *name = words ? words[0] : "";
	const bool names_image = strcasecmp(name, "FROM") == 0 || strcasecmp(name, "ARG") == 0;

	if (strcasecmp(name, "COPY") == 0 || strcasecmp(name, "ADD") == 0)
		take_copy(dockerfile, words + 1);
	for (char **word = words; word && *word; word++) {
		if (mounts_context(*word) || strcasestr(*word, "onbuild"))
			add_path(dockerfile, "");
		if ((names_image && word != words) || strstr(*word, "from="))
			strv_push(&dockerfile->images, xstrdup(*word));
	}
}

void dockerfile_read(const char *text, struct dockerfile *ret)
{
	_cleanup_(strv_freep) char **lines = strv_split(text, "\n");
	_cleanup_(strbuf_clear) struct strbuf joined = STRBUF_INIT;

	for (char **line = lines; line && *line; line++) {
		const bool is_comment = (*line)[strspn(*line, BLANKS)] == '#';
		size_t length = strlen(*line);

		while (length && strchr(BLANKS, (*line)[length - 1]))
			length--;
		if (is_comment && strcasestr(*line, "escape") && strchr(*line, '`'))
			add_path(ret, "");
		if (is_comment || !length)
			continue;
		strbuf_add(&joined, *line, length - ((*line)[length - 1] == '\\'));
		if ((*line)[length - 1] == '\\')
			continue;
		take_instruction(ret, joined.text);
		strbuf_clear(&joined);
	}
	take_instruction(ret, joined.text ?: "");
}

/* Compares only the last part of the repository, because the rest may be a variable. */
bool dockerfile_may_use(const struct dockerfile *dockerfile, const char *image)
{
	_cleanup_free_ char *name = xstrndup(basename(image), strcspn(basename(image), ":@"));

	for (char **word = dockerfile->images; word && *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, "=,/:@\"'{}");

		for (char **part = parts; part && *part; part++)
			if (streq(*part + (**part == '-'), name))
				return true;
	}
	return false;
}
