/* Derives the schemas of the tools from their table, and the command line of a call (pure). */
#include "ployzctl/meta/mcp/mcp.h"

#define WORD_MAX 1024 /* bytes */
#define NUMBER_MAX INT32_MAX
/* No path is below it, so --confine refuses every file. */
#define NO_DIRECTORY "/dev/null"

static bool is_offered(const struct mcp_options *options, const struct tool_row *tool)
{
	return options->allow_changes || !(tool->flags & TOOL_CHANGES);
}

/* --- the definitions */

static json_t *parameter_schema(const struct tool_parameter *p)
{
	if (p->type == TOOL_NUMBER)
		return json_pack("{s:s, s:i, s:s}", "type", "integer", "minimum", 0, "description",
				 p->description);
	return json_pack("{s:s, s:s}", "type", p->type == TOOL_FLAG ? "boolean" : "string",
			 "description", p->description);
}

static json_t *definition(const struct tool_row *tool)
{
	const bool changes = tool->flags & TOOL_CHANGES;
	json_t *properties = json_object(), *required = json_array();

	for (const struct tool_parameter *p = tool->parameters; p->name; p++) {
		json_object_set_new(properties, p->name, parameter_schema(p));
		if (p->required)
			json_array_append_new(required, json_string(p->name));
	}
	return json_pack("{s:s, s:s, s:{s:s, s:o, s:o, s:b}, s:{s:b, s:b, s:b}}", "name",
			 tool->name, "description", tool->description, "inputSchema", "type",
			 "object", "properties", properties, "required", required,
			 "additionalProperties", false, "annotations", "readOnlyHint", !changes,
			 "destructiveHint", changes, "openWorldHint", false);
}

json_t *invocation_list(const struct mcp_options *options)
{
	json_t *list = json_array();

	for (const struct tool_row *tool = tools; tool->name; tool++)
		if (is_offered(options, tool))
			json_array_append_new(list, definition(tool));
	return list;
}

/* --- the arguments */

static const struct tool_parameter *find_parameter(const struct tool_row *tool, const char *name)
{
	for (const struct tool_parameter *p = tool->parameters; p->name; p++)
		if (streq(p->name, name))
			return p;
	return NULL;
}

/* Models fill in the arguments that they do not need with these values. */
static bool is_absent(const json_t *value)
{
	return !value || json_is_null(value) || json_is_false(value) ||
	       streq(json_string_value(value), "");
}

/* `help` passes its words to the verb, which could take one that is not its name for a command. */
static bool is_verb(const char *name)
{
	const struct verb *verb = verb_find(name);

	return verb ? !(verb->flags & VERB_HIDDEN) : name_valid(name);
}

/* Returns why the value is not valid, or NULL. */
static const char *fault(const struct mcp_options *options, const struct tool_parameter *p,
			 const json_t *value)
{
	const char *text = json_string_value(value);

	if (p->type == TOOL_FLAG)
		return json_is_true(value) ? NULL : "is not a boolean";
	if (p->type == TOOL_NUMBER)
		return json_is_integer(value) && json_integer_value(value) >= 0 &&
				       json_integer_value(value) <= NUMBER_MAX
			       ? NULL
			       : "is not an integer from 0 to 2147483647";
	if (!text)
		return "is not a string";
	if (p->type == TOOL_DOCUMENT)
		return NULL;
	if (*text == '-')
		return "begins with '-'";
	if (strlen(text) > WORD_MAX)
		return "is longer than 1024 bytes";
	if (!text[strspn(text, " \t\r\n")])
		return "is blank";
	if (p->type == TOOL_VERB && !is_verb(text))
		return "is not the name of a verb";
	if (p->type == TOOL_FILE && !options->directory)
		return "needs a server that was started with --directory DIR, unlike `manifest`";
	return NULL;
}

static int refuse_argument(const struct tool_row *tool, const char *name, const char *reason,
			   struct failure *failure)
{
	return failure_set(failure, FAILURE_INVALID, "see the tool's description and input schema",
			   "cannot call tool %s: argument `%.80s` %s", tool->name, name, reason);
}

/* Copies the arguments that are present to `given`. */
static int take_arguments(const struct mcp_options *options, const struct tool_row *tool,
			  json_t *arguments, json_t *given, struct failure *failure)
{
	const char *name = NULL;
	json_t *value = NULL;

	json_object_foreach (arguments, name, value) {
		const struct tool_parameter *p = find_parameter(tool, name);
		const char *reason = NULL;

		if (p && is_absent(value))
			continue;
		reason = p ? fault(options, p, value) : "does not exist";
		if (reason)
			return refuse_argument(tool, name, reason, failure);
		json_object_set(given, name, value);
	}
	for (const struct tool_parameter *p = tool->parameters; p->name; p++)
		if (p->required && !json_object_get(given, p->name))
			return refuse_argument(tool, p->name, "is missing", failure);
	return 0;
}

/* --- the command line */

static bool has_all(const struct tool_form *form, json_t *given)
{
	const char *name = NULL;
	json_t *value = NULL;

	json_object_foreach (given, name, value) {
		_cleanup_free_ char *placeholder = xasprintf("{%s}", name);

		if (!strstr(form->words, placeholder))
			return false;
	}
	return true;
}

/* Adds a word of a form, unless an argument in it is absent. */
static void expand(struct invocation *to, const char *pattern, const json_t *given)
{
	_cleanup_(strbuf_clear) struct strbuf word = STRBUF_INIT;

	for (const char *open = NULL; (open = strchr(pattern, '{'));
	     pattern = strchr(open, '}') + 1) {
		_cleanup_free_ char *name = xstrndup(open + 1, strcspn(open + 1, "}"));
		const struct tool_parameter *p = find_parameter(to->tool, name);
		const json_t *value = json_object_get(given, name);
		const char *text = value ? json_string_value(value) : p->fallback;
		_cleanup_free_ char *literal = value && !text ? json_text(value) : NULL;

		if (!text && !literal)
			return;
		strbuf_add(&word, pattern, (size_t)(open - pattern));
		if (text && p->type == TOOL_DOCUMENT) {
			to->input = xstrdup(text);
			text = "-";
		} else if (text && p->type == TOOL_VERB && strchr(text, ' ')) {
			strv_push(&to->words, xstrndup(text, strcspn(text, " ")));
			text = strchr(text, ' ') + 1;
		}
		strbuf_puts(&word, text ?: literal);
	}
	strbuf_puts(&word, pattern);
	strv_push(&to->words, strbuf_steal(&word));
}

static int find_tool(const struct mcp_options *options, const char *name,
		     const struct tool_row **ret, struct failure *failure)
{
	const struct tool_row *tool = tools;

	while (tool->name && !streq(tool->name, name))
		tool++;
	*ret = tool;
	if (!tool->name)
		return failure_set(failure, FAILURE_INVALID, "request tools/list",
				   "cannot call tool '%.80s': there is no such tool", name ?: "");
	if (!is_offered(options, tool))
		return failure_set(failure, FAILURE_INVALID, "ask a person to make the change",
				   "cannot call tool %s: the server runs without --allow-changes",
				   name);
	return 0;
}

int invocation_make(const struct mcp_options *options, json_t *params, struct invocation *ret,
		    struct failure *failure)
{
	const char *name = json_string_value(json_object_get(params, "name"));
	json_t *arguments = json_object_get(params, "arguments");
	_cleanup_json_ json_t *given = json_object();
	_cleanup_(strv_freep) char **patterns = NULL;
	const struct tool_form *form = NULL;
	int r = find_tool(options, name, &ret->tool, failure);

	if (r < 0)
		return r;
	if (arguments && !json_is_null(arguments) && !json_is_object(arguments))
		return failure_set(failure, FAILURE_INVALID, "see the tool's input schema",
				   "cannot call tool %s: `arguments` is not an object", name);
	r = take_arguments(options, ret->tool, arguments, given, failure);
	if (r < 0)
		return r;
	for (form = ret->tool->forms; form->verb && !has_all(form, given);)
		form++;
	if (!form->verb)
		return failure_set(failure, FAILURE_INVALID, "see the tool's description",
				   "cannot call tool %s: these arguments exclude each other", name);
	ret->form = form;
	if (ret->tool->flags & TOOL_READS_FILES)
		strv_push(&ret->words,
			  xasprintf("--confine=%s", options->directory ?: NO_DIRECTORY));
	patterns = strv_split(form->words, " ");
	for (char **pattern = patterns; pattern && *pattern; pattern++)
		expand(ret, *pattern, given);
	return 0;
}

void invocation_clear(struct invocation *invocation)
{
	strv_free(invocation->words);
	free(invocation->input);
}
