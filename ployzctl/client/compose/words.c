/* Splits a command into words at its blanks, with the quotes of a shell but without its other
 * syntax. */
#include "ployzctl/client/compose/compose.h"

#define BLANKS " \t\r\n"
#define OPERATORS ";&|<>"
/* Comparing each word with the command takes quadratic time. */
#define COMPARED_MAX 16384

/* Advances *text past one word. Returns false if a quote is not closed. */
static bool take_word(const char **text, struct strbuf *word)
{
	const char *p = *text;
	char quote = '\0', closer = '\0'; /* the second ends `…` or $(…), which stay as they are */

	strbuf_puts(word, "");
	for (; *p && (quote || closer || !strchr(BLANKS OPERATORS, *p)); p++) {
		if (*p == '\\' && quote != '\'') {
			if (!*++p)
				return false;
			if (strchr("nt", *p)) {
				strbuf_puts(word, *p == 'n' ? "\n" : "\t");
				continue;
			}
		} else if (quote ? *p == quote : closer != ')' && strchr("'\"", *p)) {
			quote = (char)(quote ? '\0' : *p);
			continue;
		} else if (!quote && *p == closer) {
			closer = '\0';
		} else if (!quote && !closer && (*p == '`' || str_starts(p, "$("))) {
			closer = *p == '`' ? '`' : ')';
		}
		strbuf_add(word, p, 1);
	}
	*text = p;
	return !quote && !closer;
}

/* Returns the length that the beginning of a word has without its quotes. */
static size_t unquoted_length(const char *begin, const char *end)
{
	_cleanup_(strbuf_clear) struct strbuf word = { .secret = true };
	char *part = xstrndup(begin, (size_t)(end - begin));
	const char *rest = part;

	take_word(&rest, &word);
	free_wiped(part);
	return word.size;
}

/* Gives the word that was written from `begin` to `end` the uses that begin before its end, from
 * index *next on. A variable that is not within one word may change the number of words. */
static void take_uses(struct compose *c, struct node *word, const char *begin, const char *end,
		      size_t *next)
{
	const struct uses *all = word->uses;
	const bool is_last = strchr(OPERATORS, end[strspn(end, BLANKS)]);
	struct uses *uses = uses_new(c, word->text);

	for (; *next < all->count && (is_last || all->text + all->items[*next].begin <= end);
	     ++*next) {
		struct use use = all->items[*next];

		use.is_fixed |= all->text + use.begin < begin || all->text + use.end > end ||
				end - begin > COMPARED_MAX;
		if (!use.is_fixed) {
			use.begin = unquoted_length(begin, all->text + use.begin);
			use.end = unquoted_length(begin, all->text + use.end);
		}
		uses_add(c, uses, use, NULL);
	}
	word->uses = uses;
}

struct node *words_split(struct compose *c, const struct node *command)
{
	struct node *words = node_new(command, NODE_LIST);
	const char *p = command->text, *written = command->written;
	const bool compared = written && strlen(written) <= COMPARED_MAX;
	size_t next_use = 0;

	while (!strchr(OPERATORS, *(p += strspn(p, BLANKS))) && !compose_is_full(c, command)) {
		_cleanup_(strbuf_clear) struct strbuf text = { .secret = true };
		struct node *word = NULL;
		const char *begin = p;

		if (!take_word(&p, &text)) {
			compose_error(c, command,
				      "`%s` has a quote that is not closed; close it, or write the "
				      "words as a list",
				      command->key);
			return words;
		}
		if (*p == '>' && !text.text[strspn(text.text, "0123456789")])
			break;
		word = node_add(words, node_string(command, compose_print(c, "%s", text.text)));
		word->written = compared && strstr(written, word->text) ? NULL : written;
		if (command->uses && command->uses->text == command->text)
			take_uses(c, word, begin, p, &next_use);
	}
	if (*p)
		compose_warn(c, command,
			     "`%s` ends at its first unquoted character of " OPERATORS
			     ", as under Compose; for a shell, write [sh, -c, \"...\"]",
			     command->key);
	return words;
}
