/* Builds the messages of alerts in each format, and checks their URLs (pure). */
#include <arpa/inet.h>
#include <ctype.h>

#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define SLACK_BYTES 1900 /* Discord refuses more than 2,000 characters */
#define NTFY_BYTES 3900	 /* ntfy turns more than 4,096 bytes into an attachment */
#define FRAME_BYTES 400	 /* room for the title and the last lines */
#define SITES_NAMED 3	 /* further sites in the text of one cause */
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

/* Returns the entry of the problem's cause, or else `entry`. */
static const struct alert_problem *cause_of(const struct alert_memory *memory,
					    const struct alert_problem *entry)
{
	for (size_t i = 0; i < memory->n_problems; i++)
		if (problem_follows(&entry->problem, &memory->problems[i].problem))
			return &memory->problems[i];
	return entry;
}

/* Whether the message has the entry in one group with `other`. */
static bool is_sent_with(const struct alert_memory *memory, const char *alert,
			 const struct alert_problem *entry, const struct alert_problem *other)
{
	return entry->open == other->open && alert_is_owed(entry, alert) &&
	       cause_of(memory, entry) == cause_of(memory, other);
}

/* A message names sites and causes. Any other problem is folded under its cause. */
static bool is_named(const struct alert_memory *memory, const struct alert_problem *entry)
{
	return problem_is_site(&entry->problem) || cause_of(memory, entry) == entry;
}

/* Whether the entry begins a group of the message. The memory has the sites first. */
static bool begins_group(const struct alert_memory *memory, const char *alert,
			 const struct alert_problem *entry)
{
	if (!alert_is_owed(entry, alert) || !is_named(memory, entry))
		return false;
	for (const struct alert_problem *other = memory->problems; other < entry; other++)
		if (is_sent_with(memory, alert, other, entry) && is_named(memory, other))
			return false;
	return true;
}

static char *group_text(const struct alert_memory *memory, const char *alert,
			const struct alert_problem *first)
{
	const struct alert_problem *cause = cause_of(memory, first);
	const bool explains = first->open && cause != first && cause->present;
	const char *state = first->repeated ? "still open" : "problem";
	struct strbuf text = STRBUF_INIT;
	size_t named = 0, folded = 0;

	strbuf_printf(&text, "%s: %s", first->open ? state : "ended", first->problem.what);
	if (explains)
		strbuf_printf(&text, "\n  %s: %s", groups_cause_label(first->problem.kind),
			      cause->problem.what);
	if (first->open && first->problem.next)
		strbuf_printf(&text, "\n  next: %s", first->problem.next);
	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];

		if (entry == first || (explains && entry == cause) ||
		    !is_sent_with(memory, alert, entry, first))
			continue;
		if (entry == cause || (is_named(memory, entry) && named++ < SITES_NAMED))
			strbuf_printf(&text, "\n  %s: %s", first->open ? "also" : "ended",
				      entry->problem.what);
		else
			folded++;
	}
	if (folded)
		strbuf_printf(&text, "\n  and %zu more with the same cause", folded);
	return strbuf_steal(&text);
}

/* Returns at most `max` bytes. Open problems come first, and those that do not fit are counted. */
static char *lines_of(const struct alert_memory *memory, const struct alert *alert, size_t max)
{
	struct strbuf out = STRBUF_INIT;
	size_t left = 0;

	for (int open = 1; open >= 0; open--)
		for (size_t i = 0; i < memory->n_problems; i++) {
			const struct alert_problem *entry = &memory->problems[i];
			_cleanup_free_ char *text = NULL, *safe = NULL, *line = NULL;

			if (entry->open != open || !begins_group(memory, alert->name, entry))
				continue;
			text = group_text(memory, alert->name, entry);
			safe = alert->format == ALERT_SLACK ? chat_line(text) : steal(text);
			line = str_cut(safe, max - FRAME_BYTES);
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

static struct counts count_owed(const struct alert_memory *memory, const char *alert, bool groups)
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

static json_t *json_entries(const struct alert_memory *memory, const char *alert, bool open)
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

static char *json_body(const struct alert_order *order, const char *alert, const char *title,
		       const char *now)
{
	_cleanup_json_ json_t *json =
		json_pack("{s:s, s:s, s:s, s:s, s:b, s:o, s:o}", "alert", alert, "machine",
			  order->machine, "time", now, "title", title, "test", order->test,
			  "problems", json_entries(&order->memory, alert, true), "ended",
			  json_entries(&order->memory, alert, false));

	return json_text(json);
}

static char *slack_body(const struct alert_order *order, const struct alert *alert,
			const char *title)
{
	_cleanup_free_ char *lines = lines_of(&order->memory, alert, SLACK_BYTES);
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
	struct counts n = count_owed(&order->memory, alert->name, true);

	/* A program gets every row, also a folded one by itself. */
	if (alert->format == ALERT_JSON && !n.open && !n.ended)
		n = count_owed(&order->memory, alert->name, false);
	if (!alert->webhook || (!n.open && !n.ended && !order->test))
		return false;
	title = title_of(order, alert, n);
	*ret = (struct alert_message){ .type = "application/json" };
	switch ((enum alert_format)alert->format) {
	case ALERT_JSON:
		ret->body = json_body(order, alert->name, title, now);
		break;
	case ALERT_SLACK:
		ret->body = slack_body(order, alert, title);
		break;
	case ALERT_NTFY:
		ret->type = "text/plain; charset=utf-8";
		ret->body = order->test ? xstrdup("Problems will be sent here.\n")
					: lines_of(&order->memory, alert, NTFY_BYTES);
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
