/* Fetches a quote when it is printed, so that no text that a verb stores or sends has one.
 * Callbacks print too, so these requests have a session of their own. */
#include "ployzctl/core/quotes.h"

#include "lib/model/problem/quote.h"

#define ANSWER_USEC (3 * 1000000ULL)
#define RETRY_USEC (30 * 1000000ULL) /* after a machine has not given its quotes */

/* The quotes of one namespace on one machine. */
struct source {
	struct quote_list *list; /* NULL: none were given */
	char **sought;		 /* the ids for which the machine has given its list */
	struct failure failure;
	uint64_t retry_usec; /* boot-time clock */
};
struct quotes {
	const struct ployzctl *ctl;
	struct ployzctl side;
	struct map sources;  /* NS/MACHINE → struct source */
	struct map literals; /* the keys are the references that a user has written */
};

static void fetch(struct quotes *quotes, struct source *source, struct quote_reference *reference)
{
	struct ployzctl *side = &quotes->side;
	struct quote_list *list = NULL;
	int r = side->loop ? 0 : await_side_loop(side);

	failure_clear(&source->failure);
	if (r >= 0 && !side->bus)
		r = session_sign_in(quotes->ctl, side->loop, &side->bus, &source->failure);
	if (r >= 0)
		r = await_machine(side, SUBJECT_AGENT_QUOTES, reference->machine,
				  &(struct quote_request){ reference->ns }, ANSWER_USEC, &list,
				  &source->failure);
	if (r < 0) {
		source->retry_usec = boot_now_usec() + RETRY_USEC;
		return;
	}
	quote_list_free(source->list);
	source->list = list;
	strv_push(&source->sought, xstrdup(reference->id));
}

static const char *find(const struct source *source, const char *id)
{
	for (size_t i = 0; source->list && i < source->list->n_quotes; i++)
		if (streq(source->list->quotes[i].id, id))
			return source->list->quotes[i].text;
	return NULL;
}

static char *text_of(struct quotes *quotes, struct quote_reference *reference)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", reference->ns, reference->machine);
	struct source *source = map_get(&quotes->sources, key);

	/* The alerts' checks are such a verb, and what they find leaves the cluster. */
	if (quotes->ctl->verb && (quotes->ctl->verb->flags & VERB_HIDDEN))
		return xstrdup("(shown by `ployzctl doctor`)");
	if (!source) {
		source = xcalloc(1, sizeof(*source));
		map_put(&quotes->sources, key, source);
	}
	if (!find(source, reference->id) && !strv_contains(source->sought, reference->id) &&
	    boot_now_usec() >= source->retry_usec)
		fetch(quotes, source, reference);
	if (find(source, reference->id))
		return xstrdup(find(source, reference->id));
	if (strv_contains(source->sought, reference->id))
		return xstrdup("(no longer kept)");
	if (source->failure.cause == CAUSE_UNAUTHORISED)
		return xasprintf("(shown only to the operators of namespace %s)", reference->ns);
	return xasprintf("(kept on machine %s, which does not answer)", reference->machine);
}

/* Returns NULL if the text has no reference. */
static char *replace(const char *text, bool is_literal, void *userdata)
{
	struct quotes *quotes = userdata;
	struct strbuf out = STRBUF_INIT;
	struct quote_reference reference;

	for (; quote_reference_find(text, &reference); text = reference.end) {
		_cleanup_free_ char *written =
			xstrndup(reference.start, (size_t)(reference.end - reference.start));
		_cleanup_free_ char *quote = NULL;

		if (is_literal)
			map_put(&quotes->literals, written, quotes);
		if (!map_get(&quotes->literals, written))
			quote = text_of(quotes, &reference);
		strbuf_add(&out, text, (size_t)(reference.start - text));
		strbuf_puts(&out, quote ?: written);
	}
	if (out.text)
		strbuf_puts(&out, text);
	return out.text;
}

char *quotes_insert(const char *text)
{
	char *replaced = terminal_rewritten(text);

	return replaced ?: xstrdup(text);
}

/* Whether a member of the object is the reason of a failure, or a sentence around one. `why` is an
 * operator's text, except in the row of a slot. */
static bool is_reason(const json_t *object, const char *key)
{
	static char *const keys[] = { "reason",	  "what",    "summary", "outcome", "error",
				      "warnings", "details", "unready", NULL };

	if (streq(key, "why"))
		return json_object_get(object, "slot");
	if (streq(key, "message"))
		return !json_object_get(object, "paused") &&
		       !streq(json_string_value(json_object_get(object, "kind")),
			      progress_kind_names[PROGRESS_LINE]);
	return strv_contains(keys, key);
}

static void insert_in_reasons(json_t *json, bool in_reason)
{
	static char *const of_users[] = { "manifest", "env", "labels", "branch_env", NULL };
	_cleanup_free_ char *replaced =
		in_reason ? terminal_rewritten(json_string_value(json)) : NULL;
	_cleanup_free_ char *valid = replaced ? str_valid(replaced, strlen(replaced)) : NULL;
	const char *key = NULL;
	json_t *member = NULL;

	if (valid)
		json_string_set(json, valid);
	for (size_t i = 0; i < json_array_size(json); i++)
		insert_in_reasons(json_array_get(json, i), in_reason);
	json_object_foreach (json, key, member)
		if (!strv_contains(of_users, key))
			insert_in_reasons(member, is_reason(json, key));
}

char *quotes_json_text(const json_t *json)
{
	_cleanup_free_ char *text = json_text(json);
	_cleanup_json_ json_t *copy = NULL;
	struct quote_reference reference;

	if (!quote_reference_find(text, &reference))
		return steal(text);
	copy = json_deep_copy(json);
	insert_in_reasons(copy, false);
	return json_text(copy);
}

void quotes_begin(struct ployzctl *ctl)
{
	quotes_end(ctl);
	ctl->quotes = xcalloc(1, sizeof(*ctl->quotes));
	ctl->quotes->ctl = ctl;
	terminal_rewrite(replace, ctl->quotes);
}

static void source_free(void *value)
{
	struct source *source = value;

	quote_list_free(source->list);
	strv_free(source->sought);
	failure_clear(&source->failure);
	free(source);
}

void quotes_end(struct ployzctl *ctl)
{
	_cleanup_free_ struct quotes *quotes = steal(ctl->quotes);

	if (!quotes)
		return;
	terminal_rewrite(NULL, NULL);
	bus_free(quotes->side.bus);
	sd_event_unref(quotes->side.loop);
	map_clear(&quotes->sources, source_free);
	map_clear_borrowed(&quotes->literals);
}
