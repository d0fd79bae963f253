/* Finds the rules for visitors' addresses in the configuration of a web server, and decides whether
 * they still apply behind the gateway (pure decision).
 *
 * All these servers write a keyword and then addresses, so one scanner reads their formats. It
 * ignores blocks: a directive counts for the whole configuration. */
#include "lib/model/rules/address-rules.h"

#include <ctype.h>

#include "lib/base/address.h"
#include "lib/base/str.h"

#define SEPARATORS " \t\r\n,\"'`[]{}()=!~"
constexpr size_t DIRECTIVES_MAX = 256;
constexpr size_t WORD_BYTES = 128;

enum role {
	ROLE_GRANT, /* admits its networks, so only a private one can admit the gateway */
	ROLE_MATCH, /* may refuse its networks */
	ROLE_TRUST,
	ROLE_HEADER,
};
/* A name precedes the shorter ones with which it ends. */
static const struct keyword {
	const char *name;
	enum role role;
	enum web_server server;
	bool abbreviates;   /* `10.1` is a network */
	bool has_variables; /* a template may have a variable in place of a network */
	bool has_semicolon; /* other programs use the word without one */
} keywords[] = {
	{ "allow", ROLE_GRANT, SERVER_NGINX, .has_variables = true, .has_semicolon = true },
	{ "deny", ROLE_MATCH, SERVER_NGINX, .has_variables = true, .has_semicolon = true },
	{ "geo", ROLE_MATCH, .server = SERVER_NGINX },
	{ "$remote_addr", ROLE_MATCH, SERVER_NGINX, .abbreviates = true },
	{ "set_real_ip_from", ROLE_TRUST, .server = SERVER_NGINX },
	{ "real_ip_header", ROLE_HEADER, .server = SERVER_NGINX },
	{ "remote_ip", ROLE_MATCH, SERVER_CADDY, .has_variables = true },
	{ "client_ip", ROLE_MATCH, SERVER_CADDY, .has_variables = true },
	{ "trusted_proxies", ROLE_TRUST, .server = SERVER_CADDY },
	{ "sourceRange", ROLE_GRANT, .server = SERVER_TRAEFIK },
	{ "ipStrategy depth", ROLE_HEADER, .server = SERVER_TRAEFIK },
	{ "ClientIP", ROLE_MATCH, .server = SERVER_OTHER },
	{ "Require ip", ROLE_GRANT, SERVER_APACHE, .abbreviates = true },
	{ "not ip", ROLE_MATCH, SERVER_APACHE, .abbreviates = true },
	{ "Allow from", ROLE_GRANT, SERVER_APACHE, .abbreviates = true },
	{ "Deny from", ROLE_MATCH, SERVER_APACHE, .abbreviates = true },
	{ "RemoteIPInternalProxy", ROLE_TRUST, .server = SERVER_APACHE },
	{ "RemoteIPTrustedProxy", ROLE_TRUST, .server = SERVER_APACHE },
	{ "RemoteIPHeader", ROLE_HEADER, .server = SERVER_APACHE },
	{ "src", ROLE_MATCH, .server = SERVER_OTHER },		 /* HAProxy */
	{ "A:", ROLE_GRANT, SERVER_OTHER, .abbreviates = true }, /* BusyBox */
	{ "D:", ROLE_MATCH, SERVER_OTHER, .abbreviates = true },
};

/* --- networks */

static bool overlaps(const struct prefix *network, const char *text)
{
	struct prefix other;

	return prefix_parse(text, &other) == 0 &&
	       (prefix_contains(&other, network) || prefix_contains(network, &other));
}

/* Also reads `10.1`, `10.1.` and `10.1.0.0/255.255.0.0`, if the keyword permits that. */
static bool parse_network(const struct keyword *keyword, const char *word, struct prefix *ret)
{
	_cleanup_(strv_freep) char **parts = nullptr;
	_cleanup_free_ char *full = nullptr;
	size_t n = 0;

	if (prefix_parse_masked(word, ret) >= 0)
		return true;
	if (!keyword->abbreviates || !isdigit((unsigned char)*word))
		return false;
	parts = strv_split(word, "./");
	n = MIN2(strv_count(parts), (size_t)4);
	full = xasprintf("%s.%s.%s.%s/%zu", parts[0], n > 1 ? parts[1] : "0",
			 n > 2 ? parts[2] : "0", n > 3 ? parts[3] : "0", 8 * n);
	return prefix_parse_masked(full, ret) >= 0;
}

static bool matters(const struct keyword *keyword, const struct prefix *network)
{
	if (keyword->role == ROLE_TRUST)
		return true;
	if (keyword->role == ROLE_MATCH)
		return network->bits && !overlaps(network, "127.0.0.0/8") &&
		       !overlaps(network, "::1");
	return network->bits &&
	       (overlaps(network, "10.0.0.0/8") || overlaps(network, "172.16.0.0/12") ||
		overlaps(network, "192.168.0.0/16") || overlaps(network, "100.64.0.0/10"));
}

/* --- the scanner */

/* Copies the next word without the signs of a regular expression, and returns what follows it.
 * Returns NULL at the end. A semicolon is a word, and so is the `A:` before an address. */
static const char *next_word(const char *text, char word[WORD_BYTES])
{
	size_t length = 0, kept = 0;

	for (text += strspn(text, SEPARATORS); *text == '#'; text += strspn(text, SEPARATORS))
		text = strchrnul(text, '\n');
	length = strcspn(text, SEPARATORS ";") ?: 1;
	if (str_starts(text, "A:") || str_starts(text, "D:"))
		length = 2;
	for (size_t i = 0; i < length && kept < WORD_BYTES - 1; i++)
		if (text[i] != '^' && text[i] != '\\')
			word[kept++] = text[i];
	word[kept] = '\0';
	return *text ? text + length : nullptr;
}

/* The words may be keys of YAML, or the last parts of a dotted key. */
static const struct keyword *keyword_at(const char *previous, const char *word)
{
	char phrase[2 * WORD_BYTES + 2], *end = phrase;

	for (const char *const *part = (const char *[]){ previous, word, nullptr }; *part; part++) {
		end = stpcpy(stpcpy(end, " "), *part);
		if (strlen(*part) > 2 && end[-1] == ':')
			*--end = '\0';
	}
	for (char *dot = phrase; (dot = strchr(dot, '.'));)
		*dot = ' ';
	for (size_t i = 0; i < ARRAY_SIZE(keywords); i++) {
		const ptrdiff_t length = (ptrdiff_t)strlen(keywords[i].name);

		if (end - phrase > length && end[-length - 1] == ' ' &&
		    strcasecmp(end - length, keywords[i].name) == 0)
			return &keywords[i];
	}
	return nullptr;
}

/* Rules are added beyond the limit, because a missing one would open a site. */
static void add(struct directives *list, const char *file, const struct keyword *keyword,
		const char *value)
{
	const bool is_rule = keyword->role <= ROLE_MATCH;

	for (size_t i = list->count; is_rule && i-- && streq(list->items[i].file, file);)
		if (streq(list->items[i].name, keyword->name))
			return;
	if (list->count < (is_rule ? 2 * DIRECTIVES_MAX : DIRECTIVES_MAX))
		*array_add(list->items, list->count) =
			(struct directive){ .file = str_valid(file, strlen(file)),
					    .name = xstrdup(keyword->name),
					    .value = str_valid(value, strlen(value)) };
}

/* Returns whether more arguments of the keyword may follow. */
static bool take_argument(struct directives *list, const char *file, const struct keyword *keyword,
			  const char *word, const char *rest)
{
	static char *const fillers[] = {
		"-", "static", "ranges", ":", "default", "0", "1", nullptr
	};
	const bool is_variable = *word == '$';
	struct prefix network;

	if (keyword->role == ROLE_HEADER) {
		add(list, file, keyword, word);
		return false;
	}
	if (is_variable && keyword->has_variables)
		add(list, file, keyword, "VARIABLE");
	if (is_variable || strv_contains(fillers, word))
		return true;
	if (streq(word, "private_ranges")) {
		add(list, file, keyword, word);
		return true;
	}
	if (!parse_network(keyword, word, &network))
		return streq(word, ";") && keyword->server == SERVER_NGINX &&
		       keyword->role == ROLE_MATCH && !keyword->has_semicolon;
	if (matters(keyword, &network) &&
	    (!keyword->has_semicolon || rest[strspn(rest, " \t\"'")] == ';'))
		add(list, file, keyword, word);
	return true;
}

void address_rules_read(struct directives *list, const char *file, const char *text, size_t size)
{
	_cleanup_free_ char *copy = memchr(text, 0, size) ? nullptr : xstrndup(text, size);
	const struct keyword *keyword = nullptr;
	char word[WORD_BYTES], previous[WORD_BYTES] = "";

	for (const char *rest = copy; rest && (rest = next_word(rest, word));) {
		const struct keyword *next = keyword_at(previous, word);

		if (next || (keyword && !take_argument(list, file, keyword, word, rest)))
			keyword = next;
		memcpy(previous, word, sizeof(word));
	}
}

/* --- the decision */

static const struct keyword *keyword_of(const struct directive *directive)
{
	static const struct keyword unknown = { "", ROLE_MATCH, .server = SERVER_OTHER };

	for (size_t i = 0; i < ARRAY_SIZE(keywords); i++)
		if (streq(keywords[i].name, directive->name))
			return &keywords[i];
	return &unknown;
}

enum web_server address_rules_server(const struct directive *directive)
{
	return keyword_of(directive)->server;
}

static bool covers(const char *network, const char *gateways)
{
	struct prefix outer, inner;

	return streq(network, "private_ranges") ||
	       (prefix_parse_masked(network, &outer) >= 0 && prefix_parse(gateways, &inner) == 0 &&
		prefix_contains(&outer, &inner));
}

static bool gets_visitor(const struct directives *list, const struct directive *rule,
			 enum visitor_source source, const char *gateways)
{
	const enum web_server server = address_rules_server(rule);
	const char *header = source == VISITOR_IN_HEADER ? "X-Forwarded-For" : "proxy_protocol";
	bool trusts = false, has_header = false;

	if (source == VISITOR_HIDDEN)
		return false;
	/* The other servers use the address of the PROXY protocol as soon as they accept it. */
	if (source == VISITOR_IN_PROTOCOL && server != SERVER_NGINX)
		return true;
	for (size_t i = 0; i < list->count; i++) {
		const struct keyword *keyword = keyword_of(&list->items[i]);
		const char *value = list->items[i].value;

		if (keyword->server == server && keyword->role == ROLE_TRUST)
			trusts |= covers(value, gateways);
		if (keyword->server == server && keyword->role == ROLE_HEADER)
			has_header |= server == SERVER_TRAEFIK ? !streq(value, "0")
							       : strcasecmp(value, header) == 0;
	}
	if (server == SERVER_CADDY)
		return trusts && streq(rule->name, "client_ip");
	return has_header && (trusts || server == SERVER_TRAEFIK);
}

const struct directive *address_rules_lost(const struct directives *list,
					   enum visitor_source source, const char *gateways)
{
	for (size_t i = 0; i < list->count; i++)
		if (keyword_of(&list->items[i])->role <= ROLE_MATCH &&
		    !gets_visitor(list, &list->items[i], source, gateways))
			return &list->items[i];
	return nullptr;
}
