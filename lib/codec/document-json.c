/* Converts between nodes and JSON. */
#include "lib/codec/document.h"

#include <math.h>

#include "lib/base/str.h"

static int refuse(const struct node *node, const char *what, struct failure *failure)
{
	return failure_set(failure, FAILURE_INVALID, NULL, "%s:%d:%d: %s", node->file, node->line,
			   node->column, what);
}

/* --- from JSON text */

/* Scans JSON that jansson has accepted, to record the positions of its values. */
struct scan {
	const char *at, *end;
	int line, column;
};

static void scan_byte(struct scan *s)
{
	if (*s->at == '\n') {
		s->line++;
		s->column = 1;
	} else if (((unsigned char)*s->at & 0xc0) != 0x80) {
		s->column++; /* columns count UTF-8 characters, not bytes */
	}
	s->at++;
}

static void scan_to_token(struct scan *s)
{
	while (s->at < s->end && strchr(" \t\r\n,:", *s->at))
		scan_byte(s);
}

static void scan_scalar(struct scan *s)
{
	if (s->at < s->end && *s->at == '"') {
		scan_byte(s);
		while (s->at < s->end && *s->at != '"') {
			if (*s->at == '\\')
				scan_byte(s);
			if (s->at < s->end)
				scan_byte(s);
		}
		if (s->at < s->end)
			scan_byte(s);
		return;
	}
	while (s->at < s->end && !strchr(" \t\r\n,:]}", *s->at))
		scan_byte(s);
}

static void scan_position(struct scan *s, struct node *node)
{
	scan_to_token(s);
	node->line = s->line;
	node->column = s->column;
}

static int scan_value(struct scan *s, json_t *json, struct node *node, struct failure *failure)
{
	const size_t count = json_is_object(json) ? json_object_size(json) : json_array_size(json);
	void *member = json_object_iter(json);

	scan_to_token(s);
	if (!json_is_object(json) && !json_is_array(json)) {
		const char *begin = s->at, *text = json_string_value(json);

		scan_scalar(s);
		node->plain = !text;
		node->text = document_keep(
			node->document, xstrdup(text) ?: xstrndup(begin, (size_t)(s->at - begin)));
		return text && strlen(text) != json_string_length(json)
			       ? refuse(node, "the text contains a zero byte", failure)
			       : 0;
	}
	node->type = json_is_object(json) ? NODE_MAP : NODE_LIST;
	scan_byte(s);
	for (size_t i = 0; i < count; i++, member = json_object_iter_next(json, member)) {
		struct node *item = node_add(node, node_new(node, NODE_SCALAR));

		scan_position(s, item);
		if (member) {
			item->key = document_keep(node->document,
						  xstrdup(json_object_iter_key(member)));
			scan_scalar(s);
		}
		if (document_is_full(node->document))
			return refuse(item, "the file has too many values", failure);
		if (scan_value(s, member ? json_object_iter_value(member) : json_array_get(json, i),
			       item, failure) < 0)
			return -EINVAL;
	}
	scan_to_token(s);
	if (s->at < s->end)
		scan_byte(s);
	return 0;
}

int node_from_json(struct node *root, const char *text, struct failure *failure)
{
	struct scan scan = { text, text + strlen(text), 1, 1 };
	json_error_t error;
	_cleanup_json_ json_t *json =
		json_bounded(text, strlen(text), JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);

	if (!json) {
		/* The text that jansson quotes may be a secret. */
		const char *quote = strstr(error.text, " near '") ?: strchr(error.text, '\0');

		return failure_set(failure, FAILURE_INVALID, NULL, "%s:%d:%d: not valid JSON: %.*s",
				   root->file, MAX2(error.line, 1), MAX2(error.column, 1),
				   (int)(quote - error.text), error.text);
	}
	scan_position(&scan, root);
	return scan_value(&scan, json, root, failure);
}

/* --- to a JSON value */

static bool is_one_of(const char *s, const char *const *words)
{
	for (; *words; words++)
		if (streq(s, *words))
			return true;
	return false;
}

/* Parses a plain scalar such as -12, 0o7 or 0xf. Returns false if the scalar is not an integer. */
static bool plain_integer(const char *s, json_t **ret, bool *ret_too_large)
{
	const char *digits = s[0] == '-' || s[0] == '+' ? s + 1 : s;
	const char *allowed = "0123456789";
	int base = 10;
	long long value;

	if (str_starts(s, "0o") || str_starts(s, "0x")) {
		base = s[1] == 'o' ? 8 : 16;
		allowed = base == 8 ? "01234567" : "0123456789abcdefABCDEF";
		digits = s + 2;
	}
	if (!*digits || digits[strspn(digits, allowed)])
		return false;
	errno = 0;
	value = strtoll(base == 10 ? s : digits, NULL, base);
	*ret_too_large = errno == ERANGE;
	*ret = *ret_too_large ? NULL : json_integer(value);
	return true;
}

/* [-+]? ( \. [0-9]+ | [0-9]+ ( \. [0-9]* )? ) ( [eE] [-+]? [0-9]+ )? */
static bool is_real(const char *s)
{
	size_t before, after = 0;

	s += *s == '-' || *s == '+';
	before = strspn(s, "0123456789");
	s += before;
	if (*s == '.') {
		after = strspn(++s, "0123456789");
		s += after;
	}
	if (before + after == 0)
		return false;
	if (*s == 'e' || *s == 'E') {
		s++;
		s += *s == '-' || *s == '+';
		if (!*s)
			return false;
		s += strspn(s, "0123456789");
	}
	return *s == '\0';
}

/* Resolves a plain scalar by the core schema of YAML 1.2. Returns NULL for a number that cannot be
 * represented. */
static json_t *plain_value(const char *s)
{
	static const char *const trues[] = { "true", "True", "TRUE", NULL };
	static const char *const falses[] = { "false", "False", "FALSE", NULL };
	static const char *const endless[] = { ".inf",	".Inf",	 ".INF",  "+.inf", "+.Inf",
					       "+.INF", "-.inf", "-.Inf", "-.INF", ".nan",
					       ".NaN",	".NAN",	 NULL };
	json_t *number;
	bool too_large;

	if (is_one_of(s, trues))
		return json_true();
	if (is_one_of(s, falses))
		return json_false();
	if (is_one_of(s, endless))
		return NULL;
	if (plain_integer(s, &number, &too_large))
		return number;
	if (is_real(s))
		return isfinite(strtod(s, NULL)) ? json_real(strtod(s, NULL)) : NULL;
	return json_string(s);
}

int node_to_json(const struct node *node, json_t **ret, struct failure *failure)
{
	_cleanup_json_ json_t *json = node->type == NODE_MAP	? json_object()
				      : node->type == NODE_LIST ? json_array()
				      : node_is_null(node)	? json_null()
				      : node->plain		? plain_value(node->text)
								: json_utf8(node->text);

	if (node->tag)
		return refuse(node, "the tags !reset and !override are only for Compose files",
			      failure);
	if (!json)
		return refuse(node, "the number is out of range; put it in quotes if it is text",
			      failure);
	NODE_EACH (item, node) {
		json_t *value = NULL;

		if (node_to_json(item, &value, failure) < 0)
			return -EINVAL;
		if (node->type == NODE_LIST)
			json_array_append_new(json, value);
		else if (json_object_set_new(json, item->key, value) < 0)
			return refuse(item, "the name is not text in UTF-8", failure);
	}
	*ret = steal(json);
	return 0;
}
