/* Replaces `$NAME` and `${NAME…}` with the values of variables. */
#include "ployzctl/client/compose/keeping.h"

#include <ctype.h>

struct expansion {
	struct compose *compose;
	const struct variables *scope;
	const struct node *at;
	struct strbuf text;
	bool has_value, too_deep;
	struct uses *uses;
};

static const struct node *find(const struct variables *scope, const char *name)
{
	const struct node *value = scope ? find(scope->outer, name) : NULL;

	if (scope && !value)
		value = node_get(scope->values, name);
	if (scope && !value && scope->keep)
		value = scope->keep(scope, name);
	return node_text(value) ? value : NULL;
}

struct node *variables_of_process(struct compose *c, char *const *environment)
{
	struct node *values = node_new(c->origin, NODE_MAP);

	compose_put(values, "PWD", c->origin, c->cwd);
	for (char *const *pair = environment; *pair; pair++)
		if (strchr(*pair, '=') && !str_starts(*pair, "PWD="))
			node_set(values, compose_print(c, "%.*s", (int)strcspn(*pair, "="), *pair),
				 node_string(c->origin, strchr(*pair, '=') + 1));
	return values;
}

const char *variables_get(const struct variables *scope, const char *name)
{
	return node_text(find(scope, name));
}

static const char *own_value(const struct compose *c, const char *name)
{
	return name && c->ns && c->get_own ? c->get_own(c->userdata, name) : NULL;
}

const char *variables_peek(const struct compose *c, const struct variables *scope, const char *name)
{
	return own_value(c, name) ?: variables_get(scope, name);
}

/* Returns the uses within the value of a variable, or NULL. */
static const struct uses *uses_within(const struct variables *scope, const char *name,
				      const char *value)
{
	const struct node *found = find(scope, name);

	return found && found->uses && found->uses->text == value ? found->uses : NULL;
}

static void add_name(struct node *map, const struct node *at, const char *key, const char *name)
{
	if (!node_get(map, key))
		node_set(map, document_keep(map->document, xstrdup(key)),
			 node_string(at, document_keep(map->document, xstrdup(name))));
}

static char *position_of(const struct node *at)
{
	return xasprintf("%s:%d:%d", at->file ?: "", at->line, at->column);
}

const char *variables_use(struct compose *c, const struct variables *scope, const struct node *at,
			  const char *name)
{
	const char *value = variables_peek(c, scope, name);
	_cleanup_free_ char *position = value ? NULL : position_of(at);

	if (!name || streq(name, "COMPOSE_PROJECT_NAME") || streq(name, "PWD") ||
	    compose_is_full(c, at))
		return value;
	if (value && !own_value(c, name))
		given_use(c, scope, name, find(scope, name));
	if (value && *value)
		add_name(c->usage.valued, at, name, name);
	if (!value)
		add_name(c->usage.unset, at, name, name);
	/* In an env file, what follows a `$` may be the rest of a password. */
	if (!value && !at->written)
		add_name(c->usage.places, at, position, name);
	return value;
}

struct node *variables_node(struct compose *c, const struct variables *scope, const struct node *at,
			    const char *name)
{
	const char *text = variables_use(c, scope, at, name);
	struct node *value = text ? node_string(at, text) : NULL;
	struct uses *uses = text ? uses_new(c, text) : NULL;

	if (!value)
		return NULL;
	uses_add(c, uses, (struct use){ .name = name, .end = strlen(text) },
		 uses_within(scope, name, text));
	value->written = "";
	value->uses = uses;
	return value;
}

const char *variables_unset_at(const struct compose *c, const struct node *at)
{
	_cleanup_free_ char *position = position_of(at);

	return node_text(node_get(c->usage.places, position));
}

void variables_report(struct compose *c)
{
	const struct node *empty = c->usage.empty;

	if (empty->count)
		compose_warn(c, empty->items[0],
			     empty->count == 1 ? "variable %s is not set, and counts as empty"
					       : "variables %s are not set, and count as empty",
			     compose_enumerate(c, empty));
}

static const char *name_end(const char *p, const char *end)
{
	if (!isdigit((unsigned char)*p))
		while (p < end && (isalnum((unsigned char)*p) || *p == '_'))
			p++;
	return p;
}

/* Returns the brace that closes the one at `p`. If they do not pair up, that is the last one. */
static const char *closing_brace(const char *p, const char *end)
{
	const char *last = NULL;
	size_t open = 0;

	for (; p < end && (open || !last); p++) {
		open += *p == '{';
		open -= *p == '}';
		last = *p == '}' ? p : last;
	}
	return last;
}

static bool expand(struct expansion *e, const char *p, const char *end, int depth);

/* Expands the argument of `-` or `+`. A value of the variable would replace only the first kind. */
static bool expand_argument(struct expansion *e, struct use use, const char *sign, const char *end)
{
	const size_t index = e->uses->count;
	bool valid = false;

	if (*sign == '+')
		use.name = compose_print(e->compose, USES_TESTED "%s", use.name);
	uses_add(e->compose, e->uses, use, NULL);
	valid = expand(e, sign + 1, end, use.depth + 1);
	if (index < e->uses->count)
		e->uses->items[index].end = e->text.size;
	return valid;
}

/* `p` to `end` is a name, and may continue with an operator and its argument. Returns false if it
 * is malformed. */
static bool substitute(struct expansion *e, const char *p, const char *end, int depth)
{
	const char *rest = name_end(p, end), *sign = rest + (rest < end && *rest == ':');
	const char *name = compose_print(e->compose, "%.*s", (int)(rest - p), p);
	const char *value = variables_use(e->compose, e->scope, e->at, name);
	/* An empty value of a branch does not select the default, which may be production's. */
	const bool set =
		value && (*value || sign == rest || (*sign == '-' && own_value(e->compose, name)));
	const struct use use = { name, e->text.size, e->text.size + strlen(value ?: ""), depth,
				 rest < end && *sign == '+' };

	if (rest == p || (rest < end && (sign == end || !strchr("-+?", *sign))))
		return false;
	if (rest < end && *sign == (set ? '+' : '-'))
		return expand_argument(e, use, sign, end);
	/* In an env file, what follows a `$` may be the rest of a password. */
	if (rest == end && !value && e->at->written && p[-1] != '{')
		compose_warn(
			e->compose, e->at,
			"a `$` in this value names a variable that is not set, and is left out; "
			"if it is text, put the value in single quotes");
	else if (rest == end && !value)
		add_name(e->compose->usage.empty, e->at, name, name);
	else if (!set && *sign == '?')
		compose_error(e->compose, e->at,
			      "the required variable %s is %s%s%.*s; set it in .env or in the "
			      "environment",
			      name, value ? "empty" : "not set", sign + 1 < end ? ": " : "",
			      (int)(end - sign - 1), sign + 1);
	uses_add(e->compose, e->uses, use, uses_within(e->scope, name, value));
	strbuf_puts(&e->text, value ?: "");
	e->has_value |= value && *value && !streq(name, "COMPOSE_PROJECT_NAME");
	return true;
}

static bool expand(struct expansion *e, const char *p, const char *end, int depth)
{
	e->too_deep |= p < end && depth > COMPOSE_NESTING_MAX;
	while (p < end && !e->too_deep && e->text.size <= COMPOSE_FILE_MAX) {
		const bool dollar = *p == '$' && p + 1 < end, braced = dollar && p[1] == '{';
		const char *last = braced   ? closing_brace(p + 1, end)
				   : dollar ? name_end(p + 1, end)
					    : p + 1;

		if (last == p + 1) {
			strbuf_add(&e->text, p, 1);
			p += 1 + (dollar && p[1] == '$');
		} else if (last && substitute(e, p + 1 + braced, last, depth)) {
			p = last + braced;
		} else {
			return false;
		}
	}
	return p == end;
}

void variables_apply(struct compose *c, const struct variables *scope, struct node *node)
{
	struct expansion e = { .compose = c, .scope = scope, .at = node, .text.secret = true };
	bool valid = false;

	NODE_EACH (item, node)
		variables_apply(c, scope, item);
	if (compose_is_full(c, node) || !strchr(node->text, '$'))
		return;
	e.uses = uses_new(c, NULL);
	valid = expand(&e, node->text, strchr(node->text, '\0'), 0);
	if (e.text.size > COMPOSE_FILE_MAX) {
		compose_error(c, node,
			      "the value has more than 1 MiB with its variables; shorten it");
		strbuf_clear(&e.text);
	} else if (e.too_deep) {
		compose_error(c, node, "variables are nested too deeply; use at most %d levels",
			      COMPOSE_NESTING_MAX);
	} else if (!valid) {
		compose_error(
			c, node,
			"a `${` begins no valid variable; write ${NAME} or ${NAME:-default}, or "
			"$$ for a dollar sign");
	}
	if (e.has_value && !node->written)
		node->written = node->text;
	node->text = compose_print(c, "%s", e.text.text ?: "");
	e.uses->text = node->text;
	node->uses = e.uses;
	node->plain = false;
	strbuf_clear(&e.text);
}
