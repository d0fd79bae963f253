/* Builds the messages of alerts in each format, and checks their URLs (pure). */
#include <arpa/inet.h>
#include <ctype.h>

#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/client/diagnosis/groups.h"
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

/* What an alert is owed: the problems that begin or remain, or those that have ended. */
struct changes {
	struct problem_list owed, others; /* the latter are only shown as causes */
	struct problem_groups groups;
};

struct news {
	struct changes open, ended;
	const struct alert_memory *memory;
};

static void changes_clear(struct changes *changes)
{
	groups_clear(&changes->groups);
	problem_list_clear(&changes->owed);
	problem_list_clear(&changes->others);
}

static void news_clear(struct news *news)
{
	changes_clear(&news->open);
	changes_clear(&news->ended);
}

static bool has_open_problem(const struct alert_memory *memory, const char *branch)
{
	for (size_t i = 0; i < memory->n_problems; i++)
		if (memory->problems[i].open && streq(memory->problems[i].problem.branch, branch))
			return true;
	return false;
}

/* An end stands for a whole branch only if that has no other problem. */
static struct changes changes_of(const struct alert_memory *memory, const struct alert *alert,
				 bool open)
{
	struct changes changes = {};

	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];
		const bool is_owed = entry->open == open && alert_is_owed(entry, alert);
		struct problem problem = entry->problem;

		if (!open && has_open_problem(memory, problem.branch))
			problem.branch = NULL;
		problem_list_extend(is_owed ? &changes.owed : &changes.others,
				    &(struct problem_list){ &problem, 1 });
	}
	groups_order(&changes.owed);
	changes.groups = groups_make(&changes.owed, &changes.others);
	return changes;
}

static void put_explanation(const struct news *news, const struct problem_group *group,
			    struct strbuf *text)
{
	const bool has_cause = alert_memory_problem(news->memory, group->root)->present;
	_cleanup_(strv_freep) char **steps =
		screen_steps(has_cause ? group->next : group->first->next);

	if (group->cause && group->harm != HARM_BRANCH && has_cause)
		strbuf_printf(text, "\n  %s: %s", group_cause_label(group), group->cause->what);
	for (size_t i = 0; steps && steps[i]; i++)
		strbuf_printf(text, "\n  %-6s%s", i ? "" : "next:", steps[i]);
}

static char *group_text(const struct news *news, const struct problem_group *group, bool open)
{
	const bool is_repeated = alert_memory_problem(news->memory, group->first)->repeated;
	const char *state = is_repeated ? "still open" : "problem";
	_cleanup_free_ char *heading = terminal_text(group->heading);
	bool has_one_cause = group->harm != HARM_BRANCH;
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s: %s", open ? state : "ended", heading);
	if (open)
		put_explanation(news, group, &text);
	else if (group->cause && has_one_cause && problem_find(&news->ended.owed, group->cause))
		strbuf_printf(&text, "\n  ended: %s", group->cause->what);
	for (size_t i = 0; i < group->count; i++)
		if (group->members[i].fold == MEMBER_LISTED) {
			strbuf_printf(&text, "\n  %s: %s", open ? "also" : "ended",
				      group->members[i].problem->what);
			has_one_cause = false;
		}
	if (group->n_counted)
		strbuf_printf(&text, "\n  and %zu more%s", group->n_counted,
			      has_one_cause ? " with the same cause" : "");
	return strbuf_steal(&text);
}

/* Returns at most `max` bytes. Open problems come first, and those that do not fit are counted. */
static char *lines_of(const struct news *news, const struct alert *alert, size_t max)
{
	const struct problem_groups *open = &news->open.groups, *ended = &news->ended.groups;
	struct strbuf out = STRBUF_INIT;
	size_t left = 0;

	for (size_t i = 0; i < open->count + ended->count; i++) {
		_cleanup_free_ char *text =
			i < open->count ? group_text(news, &open->items[i], true)
					: group_text(news, &ended->items[i - open->count], false);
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

static json_t *json_entries(const struct alert_memory *memory, const struct problem_list *owed)
{
	json_t *list = json_array();

	for (size_t i = 0; i < owed->n_problems; i++) {
		const struct alert_problem *entry =
			alert_memory_problem(memory, &owed->problems[i]);
		json_t *json = codec_encode(&problem_schema, &entry->problem);

		if (entry->repeated)
			json_object_set_new(json, "repeated", json_true());
		json_array_append_new(list, json);
	}
	return list;
}

static char *json_body(const struct alert_order *order, const struct news *news,
		       const struct alert *alert, const char *title, const char *now)
{
	_cleanup_json_ json_t *json =
		json_pack("{s:s, s:s, s:s, s:s, s:b, s:o, s:o}", "alert", alert->name, "machine",
			  order->machine, "time", now, "title", title, "test", order->test,
			  "problems", json_entries(news->memory, &news->open.owed), "ended",
			  json_entries(news->memory, &news->ended.owed));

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

	if (!alert_is_postponed(&order->memory, alert)) {
		news.open = changes_of(&order->memory, alert, true);
		news.ended = changes_of(&order->memory, alert, false);
		n = (struct counts){ news.open.groups.count, news.ended.groups.count };
	}
	/* A program gets every row, also the effect of a known cause by itself. */
	if (alert->format == ALERT_JSON && !n.open && !n.ended)
		n = (struct counts){ news.open.owed.n_problems, news.ended.owed.n_problems };
	if (!alert->webhook || (!n.open && !n.ended && !order->test))
		return false;
	title = title_of(order, alert, n);
	*ret = (struct alert_message){ .type = "application/json" };
	switch (alert->format) {
	case ALERT_JSON:
		ret->body = json_body(order, &news, alert, title, now);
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
