/* Reads env files. No message quotes a line, which may hold a password. */
#include "ployzctl/client/compose/dotenv.h"

#include "ployzctl/client/compose/keeping.h"
#include "ployzctl/client/compose/remark.h"

#include <ctype.h>

#include "lib/base/terminal.h"
#include "lib/codec/text.h"

#define BLANKS " \t"
#define NBSP "\u00a0"

struct dotenv {
	struct compose *compose;
	const struct variables *scope;
	bool raw;
	const struct credential_rules *rules; /* NULL unless the file has credentials */
	bool found;			      /* a line has a variable */
	const char *next;
	struct node at;
};

/* Compose counts a no-break space as a blank. */
static const char *skip_blanks(const char *p)
{
	while (*p && (strchr(BLANKS, *p) || str_starts(p, NBSP)))
		p += strchr(BLANKS, *p) ? 1 : strlen(NBSP);
	return p;
}

static char *take_unquoted(struct dotenv *d)
{
	const char *begin = d->next, *end = strchrnul(begin, '\n');
	const char *comment = memmem(begin, (size_t)(end - begin), " #", 2);

	d->next = end;
	if (comment && !d->raw)
		end = comment;
	while (!d->raw && end > begin)
		if (strchr(BLANKS, end[-1]))
			end--;
		else if (end - 1 > begin && str_starts(end - strlen(NBSP), NBSP))
			end -= strlen(NBSP);
		else
			break;
	return xstrndup(begin, (size_t)(end - begin));
}

/* Takes three digits, and returns the last. */
static const char *take_octal(const char *p, struct strbuf *text)
{
	const char digits[] = { p[0], p[1], p[2], '\0' };

	strbuf_puts(text, (char[]){ (char)strtol(digits, NULL, 8), '\0' });
	return p + 2;
}

/* Returns NULL if the quote is not closed. */
static char *take_quoted(struct dotenv *d)
{
	static const char letters[] = "abfnrtv\\", meanings[] = "\a\b\f\n\r\t\v\\";
	_cleanup_(strbuf_clear) struct strbuf text = { .secret = true };
	const char quote = *d->next, *p = d->next + 1;

	for (; *p && *p != quote; p++)
		if (*p != '\\' || !p[1] || *++p == quote)
			strbuf_add(&text, p, 1);
		else if (quote == '"' && *p == '$')
			strbuf_puts(&text, "$$");
		else if (quote == '"' && strchr(letters, *p))
			strbuf_add(&text, &meanings[strchr(letters, *p) - letters], 1);
		else if (quote == '"' && *p == '0' && strspn(p, "01234567") > 3 && p[1] < '2')
			p = take_octal(p + 1, &text);
		else
			strbuf_add(&text, p - 1, 2);
	d->next = *p ? p + 1 : p;
	return *p ? xstrdup(text.text ?: "") : NULL;
}

static struct node *define(const struct dotenv *d, const char *text)
{
	struct node *value = node_string(&d->at, text);

	value->written = "";
	return value;
}

static void take_value(struct dotenv *d, const char *key)
{
	struct compose *c = d->compose;
	const bool literal = d->raw || *d->next == '\'';
	char *text = !d->raw && (literal || *d->next == '"') ? take_quoted(d) : take_unquoted(d);
	struct node *value = text ? define(d, document_keep(c->document, text)) : NULL;

	if (!value) {
		compose_error(c, &d->at, "the value of %s has no closing quote; add one", key);
		return;
	}
	if (!literal)
		variables_apply(c, d->scope, value);
	given_line(c, d->scope, node_set(d->scope->values, key, value), text);
	if (!strchr("#\n", *skip_blanks(d->next)))
		compose_error(c, &d->at,
			      "the value of %s continues after its closing quote; put a backslash "
			      "before a quote that is text",
			      key);
}

/* Whether the value names a variable that is set, or has a default for one. */
static bool refers(const struct dotenv *d, const char *value)
{
	const char *brace = strstr(value, "${"),
		   *name = brace ? brace + 2 : value + (*value == '$');
	size_t length = 0;

	while (isalnum((unsigned char)name[length]) || name[length] == '_')
		length++;
	if (name == value || (!brace && name[length]))
		return false;
	return str_starts(name + length, ":-") ||
	       variables_get(d->scope, compose_print(d->compose, "%.*s", (int)length, name));
}

/* Takes the rest of the line as text, and returns true, unless the value continues on the next line
 * or names a variable. Earlier versions have read every value so, and a password must not change.
 */
static bool take_credential(struct dotenv *d, const char *key, const char *rest)
{
	const char *begin = skip_blanks(rest), *end = strchrnul(rest, '\n');
	const char *quote = *begin && strchr("\"'", *begin) ? strchr(begin + 1, *begin) : NULL;
	const char *value =
		d->rules->as_text(compose_print(d->compose, "%.*s", (int)(end - rest), rest));

	if (quote && quote > end && strchr("#\n", *skip_blanks(quote + 1)))
		return false;
	if (*begin != '\'' && refers(d, value)) {
		if (!streq(key, d->rules->password))
			return false;
		compose_warn(d->compose, &d->at,
			     "no variable is replaced in %s, because a repository may have this "
			     "text as its password; write the password itself, in single quotes",
			     key);
	}
	node_set(d->scope->values, key, define(d, value));
	d->next = end;
	return true;
}

static void take_statement(struct dotenv *d)
{
	const char *begin = skip_blanks(d->next), *end = NULL, *key = NULL, *odd = NULL;

	if (strchr("#\n", *begin))
		return;
	if (str_starts(begin, "export ") || str_starts(begin, "export\t"))
		begin = skip_blanks(begin + strlen("export"));
	for (end = begin; *end && !text_invisible(end, 1); end++)
		if (isascii(*end) && !isalnum((unsigned char)*end) && !strchr("_.-[]", *end))
			break;
	key = compose_print(d->compose, "%.*s", (int)(end - begin), begin);
	end = skip_blanks(end);
	odd = text_invisible(end, 1);
	d->found = true;
	if (!*key || !strchr("=:\n", *end)) {
		compose_error(
			d->compose, &d->at,
			"the line does not begin with a variable's name%s%s; write NAME=value, or "
			"begin a comment with #",
			odd ? ", because it has " : "", odd ?: "");
	} else if (*end && *end != '\n') {
		d->next = d->raw ? end + 1 : skip_blanks(end + 1);
		if (!d->rules || *end != '=' || !take_credential(d, key, end + 1))
			take_value(d, key);
	} else {
		const char *text = d->scope->is_passed ? NULL : variables_get(d->scope, key);
		struct node *value = text ? define(d, text) : NULL;

		if (d->scope->is_passed)
			value = variables_node(d->compose, d->scope, &d->at, key);
		if (value)
			given_line(d->compose, d->scope, node_set(d->scope->values, key, value),
				   compose_print(d->compose, "${%s}", key));
		else if (d->rules)
			compose_error(
				d->compose, &d->at,
				"the line has no =, and names no variable of the environment; "
				"write one NAME=VALUE on each line");
	}
}

static void take_all(struct dotenv *d, const char *name, const char *bytes, size_t size)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct compose *c = d->compose;
	char *text = NULL;

	d->at = *c->origin;
	d->at.file = name;
	d->at.line = d->at.column = 1;
	if (text_decode(name, bytes, size, &text, &failure) < 0)
		compose_error(c, c->origin, "%s", failure.message);
	for (d->next = text; d->next && *d->next && !compose_is_full(c, &d->at);) {
		const char *begin = d->next;

		take_statement(d);
		d->next = strchrnul(d->next, '\n');
		d->next += *d->next != '\0';
		for (; begin < d->next; begin++)
			d->at.line += *begin == '\n';
	}
	free_wiped(text);
}

/* A line such as `PATH=${PATH}:/opt` has another result if it is substituted again. */
static bool is_repeatable(struct compose *c, const struct variables *scope,
			  const struct node *value)
{
	for (size_t i = 0; i < value->uses->count; i++) {
		const struct use *use = &value->uses->items[i];
		const char *now = use->depth ? nullptr : variables_peek(c, scope, use->name);

		if (now && *now &&
		    (strlen(now) != use->end - use->begin ||
		     !str_starts(value->text + use->begin, now)))
			return false;
	}
	return true;
}

bool dotenv_read(struct compose *c, const struct node *at, const char *path, bool raw,
		 const struct variables *scope)
{
	struct dotenv d = { .compose = c, .scope = scope, .raw = raw };
	struct strbuf *file = map_get(&c->env_bytes, path);
	size_t size = 0;
	char *bytes = file ? NULL : compose_read(c, at, path, &size);

	map_put(&c->confidential, path, c);
	if (bytes) {
		file = xmemdup(&(struct strbuf){ bytes, size, size + 1, true }, sizeof(*file));
		map_put(&c->env_bytes, path, file);
	}
	if (file)
		take_all(&d, compose_relative(c, c->cwd, path), file->text, file->size);
	NODE_EACH (value, scope->values) {
		const struct variable *line = given_find_line(c, scope, value);

		if (line && line->written && !is_repeatable(c, scope, value))
			free(steal(given_find_line(c, scope, value)->written));
	}
	return d.found;
}

static int parse(const char *name, const char *bytes, size_t size,
		 const struct credential_rules *rules, struct pairs *variables,
		 struct failure *failure)
{
	const struct compose_options options = { 0 };
	_cleanup_(compose_clear) struct compose c = { 0 };
	_cleanup_(strv_freep) char **errors = NULL, **warnings = NULL;
	struct variables process = { .values = NULL }, scope = { &process, .is_passed = true };

	compose_init(&c, &options);
	scope.values = node_new(c.origin, NODE_MAP);
	process.values = rules ? variables_of_process(&c, environ) : NULL;
	take_all(&(struct dotenv){ .compose = &c, .scope = &scope, .rules = rules }, name, bytes,
		 size);
	NODE_EACH (unset, rules ? c.usage.empty : c.usage.unset)
		compose_error(&c, unset,
			      "the line needs a variable that no line before it sets; write the "
			      "whole value, in single quotes if a `$` is text");
	NODE_EACH (value, scope.values)
		pairs_add(variables, value->key, value->text);
	warnings = remark_warnings(&c);
	for (char **line = warnings; rules && line && *line; line++)
		terminal_line(stderr, "%s", *line);
	errors = compose_lines(&c.errors);
	return *errors ? failure_set(failure, FAILURE_INVALID, NULL, "cannot read %s", *errors) : 0;
}

int dotenv_parse(const char *name, const char *bytes, size_t size, struct pairs *variables,
		 struct failure *failure)
{
	return parse(name, bytes, size, NULL, variables, failure);
}

int dotenv_parse_credentials(const char *name, const char *text,
			     const struct credential_rules *rules, struct pairs *variables,
			     struct failure *failure)
{
	return parse(name, text, strlen(text), rules, variables, failure);
}

char *dotenv_text(const struct pairs *variables)
{
	struct strbuf text = { .secret = true };

	for (size_t i = 0; i < variables->count; i++) {
		strbuf_printf(&text, "%s=\"", variables->items[i].key);
		for (const char *p = variables->items[i].value; *p; p++)
			if (isascii(*p) && iscntrl((unsigned char)*p))
				strbuf_printf(&text, "\\0%03o", (unsigned)*p);
			else
				strbuf_printf(&text, "%s%c", strchr("\\\"$", *p) ? "\\" : "", *p);
		strbuf_puts(&text, "\"\n");
	}
	return strbuf_steal(&text);
}
