/* Builds the messages of alerts in each format, and checks their URLs (pure). */
#include <arpa/inet.h>
#include <ctype.h>

#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/client/diagnosis/digest.h"
#include "ployzctl/core/screen.h"

#define SLACK_BYTES 1900 /* Discord refuses more than 2,000 characters */
#define NTFY_BYTES 3900	 /* ntfy turns more than 4,096 bytes into an attachment */
#define FRAME_BYTES 400	 /* room for the title and the last lines */
#define ZERO_WIDTH_SPACE "\xe2\x80\x8b"

/* --- URLs */

static bool is_ipv6_authority(const char *authority)
{
	const char *end = strchr(authority, ']');
	_cleanup_free_ char *address = NULL, *named = NULL;
	struct in6_addr parsed;

	if (*authority != '[' || !end || (end[1] && end[1] != ':'))
		return false;
	address = xstrndup(authority + 1, (size_t)(end - authority - 1));
	named = xasprintf("host%s", end + 1);
	return inet_pton(AF_INET6, address, &parsed) == 1 && authority_valid(named);
}

char *alert_url_host(const char *url)
{
	_cleanup_free_ char *authority = NULL;
	char *host = NULL;

	if ((!str_starts(url, "http://") && !str_starts(url, "https://")) ||
	    strlen(url) > ALERT_URL_MAX)
		return NULL;
	for (const char *c = url; *c; c++)
		if (*c <= ' ' || *c > '~' || *c == '\\')
			return NULL;
	url = strchr(url, '/') + 2;
	authority = xstrndup(url, strcspn(url, "/?#"));
	host = strchr(authority, '@') ? strchr(authority, '@') + 1 : authority;
	for (char *c = host; *c; c++)
		*c = (char)tolower(*c);
	return authority_valid(host) || is_ipv6_authority(host) ? xstrdup(host) : NULL;
}

/* --- text */

/* Whether a chat may take the `@` at `at` for a mention. One inside a word stays as it is, so that
 * a command such as `volume restore shop/data@nightly` can be copied. */
static bool is_mention(const char *line, const char *at)
{
	static const char *const groups[] = { "all", "channel", "everyone", "here" };

	for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
		if (strncasecmp(at + 1, groups[i], strlen(groups[i])) == 0)
			return true;
	return at == line || !isalnum((unsigned char)at[-1]);
}

/* The line is shown in a code block, which it must not be able to close. */
static char *chat_line(const char *line)
{
	struct strbuf out = STRBUF_INIT;

	for (const char *c = line; *c; c++)
		if (*c == '&')
			strbuf_puts(&out, "&amp;");
		else if (*c == '<')
			strbuf_puts(&out, "&lt;");
		else if (*c == '>')
			strbuf_puts(&out, "&gt;");
		else if (*c == '`' && c[1] == '`')
			strbuf_puts(&out, "'");
		else if (*c == '@' && is_mention(line, c))
			strbuf_puts(&out, "@" ZERO_WIDTH_SPACE);
		else
			strbuf_add(&out, c, 1);
	return strbuf_steal(&out);
}

/* The problems that begin or remain, and those that have ended. */
struct news {
	struct digest open, ended;
	const struct alert_memory *memory;
};

static void news_clear(struct news *news)
{
	digest_clear(&news->open);
	digest_clear(&news->ended);
}

static bool has_open_problem(const struct alert_memory *memory, const char *branch)
{
	for (size_t i = 0; branch && i < memory->n_problems; i++)
		if (memory->problems[i].open && memory->problems[i].brief &&
		    streq(memory->problems[i].brief->branch, branch))
			return true;
	return false;
}

/* The other problems of the memory are only shown as causes. An end stands for a whole branch only
 * if that has no other problem. */
static void digest_owed(const struct alert_memory *memory, const struct alert *alert, bool open,
			struct digest *ret)
{
	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];
		struct problem_brief *brief =
			entry->brief ? codec_copy(&problem_brief_schema, entry->brief) : NULL;

		if (brief && !open && has_open_problem(memory, brief->branch)) {
			free(steal(brief->branch));
			free(steal(brief->what));
		}
		digest_add(ret, &entry->problem, brief,
			   entry->open != open || !alert_is_owed(entry, alert));
	}
	digest_finish(ret);
}

static const struct alert_problem *entry_of(const struct news *news,
					    const struct digest_source *source)
{
	return alert_memory_problem(news->memory, source->problem);
}

static void put_explanation(const struct news *news, const struct digest_item *item,
			    struct strbuf *text)
{
	const struct digest_source *first = item->first;
	const bool has_cause = entry_of(news, first->root)->present;
	_cleanup_(strv_freep) char **steps =
		screen_steps(has_cause ? item->next : first->problem->next);

	if (item->cause && has_cause)
		strbuf_printf(text, "\n  %s: %s", groups_cause_label(first->problem->kind),
			      item->cause);
	for (size_t i = 0; steps && steps[i]; i++)
		strbuf_printf(text, "\n  %-6s%s", i ? "" : "next:", steps[i]);
}

static char *item_text(const struct news *news, const struct digest_item *item, bool open)
{
	const char *state = entry_of(news, item->first)->repeated ? "still open" : "problem";
	_cleanup_free_ char *what = terminal_text(item->what);
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s: %s", open ? state : "ended", what);
	if (open)
		put_explanation(news, item, &text);
	if (!open && item->cause && !item->first->root->is_known)
		strbuf_printf(&text, "\n  ended: %s", item->cause);
	for (char **also = item->also; also && *also; also++)
		strbuf_printf(&text, "\n  %s: %s", open ? "also" : "ended", *also);
	if (item->folded)
		strbuf_printf(&text, "\n  and %zu more%s", strv_count(item->folded),
			      item->harm == HARM_BRANCH || item->also ? ""
								      : " with the same cause");
	return strbuf_steal(&text);
}

/* Returns at most `max` bytes. Open problems come first, and those that do not fit are counted. */
static char *lines_of(const struct news *news, const struct alert *alert, size_t max)
{
	struct strbuf out = STRBUF_INIT;
	size_t left = 0;

	for (size_t i = 0; i < news->open.n_items + news->ended.n_items; i++) {
		const bool open = i < news->open.n_items;
		_cleanup_free_ char *text = item_text(
			news,
			open ? &news->open.items[i] : &news->ended.items[i - news->open.n_items],
			open);
		_cleanup_free_ char *safe =
			alert->format == ALERT_SLACK ? chat_line(text) : steal(text);
		_cleanup_free_ char *line = str_cut(safe, max - FRAME_BYTES);

		if (out.size + strlen(line) > max - FRAME_BYTES)
			left++;
		else
			strbuf_printf(&out, "%s\n", line);
	}
	if (left)
		strbuf_printf(&out, "and %zu more; `ployzctl doctor` lists the open problems\n",
			      left);
	return strbuf_steal(&out);
}

/* --- messages */

struct counts {
	size_t open, ended;
};

/* Returns the entry of the problem's cause, or else `entry`. */
static const struct alert_problem *cause_of(const struct alert_memory *memory,
					    const struct alert_problem *entry)
{
	for (size_t i = 0; i < memory->n_problems; i++)
		if (problem_follows(&entry->problem, &memory->problems[i].problem))
			return &memory->problems[i];
	return entry;
}

/* Whether the entry is owed, and is a site or a cause. */
static bool is_named(const struct alert_memory *memory, const struct alert *alert,
		     const struct alert_problem *entry)
{
	return alert_is_owed(entry, alert) &&
	       (problem_is_site(&entry->problem) || cause_of(memory, entry) == entry);
}

/* Whether it is the first such entry of its cause. */
static bool begins_group(const struct alert_memory *memory, const struct alert *alert,
			 const struct alert_problem *entry)
{
	for (const struct alert_problem *other = memory->problems; other < entry; other++)
		if (other->open == entry->open && is_named(memory, alert, other) &&
		    cause_of(memory, other) == cause_of(memory, entry))
			return false;
	return is_named(memory, alert, entry);
}

static struct counts count_owed(const struct alert_memory *memory, const struct alert *alert,
				bool groups)
{
	struct counts n = { 0, 0 };

	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];
		const bool counts =
			groups ? begins_group(memory, alert, entry) : alert_is_owed(entry, alert);

		n.open += counts && entry->open;
		n.ended += counts && !entry->open;
	}
	return n;
}

/* A program gets every row, also a folded one by itself. */
static struct counts count_rows(const struct alert_memory *memory, const struct alert *alert)
{
	const struct counts n = count_owed(memory, alert, true);

	return n.open || n.ended ? n : count_owed(memory, alert, false);
}

/* It has only names and numbers, so it may be the value of a header. */
static char *title_of(const struct alert_order *order, const struct alert *alert, struct counts n)
{
	struct strbuf out = STRBUF_INIT;

	strbuf_printf(&out, "Ployz alert %s: ", alert->name);
	if (order->test)
		strbuf_puts(&out, "test message");
	if (n.open)
		strbuf_printf(&out, "%zu problem%s%s", n.open, n.open == 1 ? "" : "s",
			      n.ended ? ", " : "");
	if (n.ended)
		strbuf_printf(&out, "%zu problem%s ended", n.ended, n.ended == 1 ? "" : "s");
	strbuf_printf(&out, " (from machine %s)", order->machine);
	return strbuf_steal(&out);
}

static json_t *json_entries(const struct alert_memory *memory, const struct alert *alert, bool open)
{
	json_t *list = json_array();

	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];
		json_t *json = NULL;

		if (entry->open != open || !alert_is_owed(entry, alert))
			continue;
		json = codec_encode(&problem_schema, &entry->problem);
		if (entry->repeated)
			json_object_set_new(json, "repeated", json_true());
		json_array_append_new(list, json);
	}
	return list;
}

static char *json_body(const struct alert_order *order, const struct alert *alert,
		       const char *title, const char *now)
{
	_cleanup_json_ json_t *json =
		json_pack("{s:s, s:s, s:s, s:s, s:b, s:o, s:o}", "alert", alert->name, "machine",
			  order->machine, "time", now, "title", title, "test", order->test,
			  "problems", json_entries(&order->memory, alert, true), "ended",
			  json_entries(&order->memory, alert, false));

	return json_text(json);
}

static char *slack_body(const struct news *news, const struct alert *alert, const char *title)
{
	_cleanup_free_ char *lines = lines_of(news, alert, SLACK_BYTES);
	_cleanup_free_ char *text =
		*lines ? xasprintf("%s\n```\n%s```", title, lines) : xstrdup(title);
	_cleanup_json_ json_t *json = json_pack("{s:o, s:b, s:b}", "text", json_utf8(text),
						"unfurl_links", 0, "unfurl_media", 0);

	return json_text(json);
}

bool alert_message(const struct alert_order *order, const struct alert *alert, const char *now,
		   struct alert_message *ret)
{
	_cleanup_free_ char *title = NULL;
	_cleanup_(news_clear) struct news news = { .memory = &order->memory };
	struct counts n = { 0, 0 };

	if (alert->format == ALERT_JSON) {
		n = count_rows(&order->memory, alert);
	} else if (!alert_is_postponed(&order->memory, alert)) {
		digest_owed(&order->memory, alert, true, &news.open);
		digest_owed(&order->memory, alert, false, &news.ended);
		n = (struct counts){ news.open.n_items, news.ended.n_items };
	}
	if (!alert->webhook || (!n.open && !n.ended && !order->test))
		return false;
	title = title_of(order, alert, n);
	*ret = (struct alert_message){ .type = "application/json" };
	switch (alert->format) {
	case ALERT_JSON:
		ret->body = json_body(order, alert, title, now);
		break;
	case ALERT_SLACK:
		ret->body = slack_body(&news, alert, title);
		break;
	case ALERT_NTFY:
		ret->type = "text/plain; charset=utf-8";
		ret->body = order->test ? xstrdup("Problems will be sent here.\n")
					: lines_of(&news, alert, NTFY_BYTES);
		strv_push(&ret->headers, xasprintf("Title: %s", title));
		strv_push(&ret->headers, xasprintf("Priority: %s", n.open ? "high" : "default"));
		break;
	}
	return true;
}

void alert_message_clear(struct alert_message *message)
{
	free(steal(message->body));
	strv_free(steal(message->headers));
}
