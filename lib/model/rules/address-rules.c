/* Finds the rules for visitors' addresses in the configuration of a web server, and decides whether
 * they still apply behind the gateway (pure decision).
 *
 * All these servers write a keyword and then addresses, so one scanner reads their formats. A
 * setting in a `server` of nginx or a middleware of Traefik counts only there, and any other
 * everywhere. */
#include "lib/model/rules/address-rules.h"

#include <ctype.h>

#include "lib/base/address.h"
#include "lib/base/str.h"

#define SEPARATORS " \t\r\n,\"'`[]{}()=!~|*"
#define NO_PORTS "-" /* the schema refuses an empty value */
constexpr size_t DIRECTIVES_MAX = 1024;
constexpr size_t WORD_BYTES = 128;

enum role {
	ROLE_GRANT, /* admits its networks, so only a private one can admit the gateway */
	ROLE_MATCH, /* may refuse its networks */
	ROLE_BEGIN, /* of a block in its file; the value lists its ports, or has `*` for any */
	ROLE_END,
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
	{ "sourceRange", ROLE_GRANT, SERVER_TRAEFIK, .has_variables = true },
	{ "ipStrategy depth", ROLE_HEADER, .server = SERVER_TRAEFIK },
	{ "ClientIP", ROLE_MATCH, .server = SERVER_OTHER },
	{ "Require ip", ROLE_GRANT, SERVER_APACHE, .abbreviates = true, .has_variables = true },
	{ "not ip", ROLE_MATCH, SERVER_APACHE, .abbreviates = true, .has_variables = true },
	{ "Allow from", ROLE_GRANT, SERVER_APACHE, .abbreviates = true, .has_variables = true },
	{ "Deny from", ROLE_MATCH, SERVER_APACHE, .abbreviates = true, .has_variables = true },
	{ "RemoteIPInternalProxy", ROLE_TRUST, .server = SERVER_APACHE },
	{ "RemoteIPTrustedProxy", ROLE_TRUST, .server = SERVER_APACHE },
	{ "RemoteIPHeader", ROLE_HEADER, .server = SERVER_APACHE },
	{ "src", ROLE_MATCH, .server = SERVER_OTHER },		 /* HAProxy */
	{ "A:", ROLE_GRANT, SERVER_OTHER, .abbreviates = true }, /* BusyBox */
	{ "D:", ROLE_MATCH, SERVER_OTHER, .abbreviates = true },
	/* No word matches these names, because braces are separators. */
	{ "server {", ROLE_BEGIN, .server = SERVER_NGINX },
	{ "}", ROLE_END, .server = SERVER_NGINX },
	{ "middleware {", ROLE_BEGIN, .server = SERVER_TRAEFIK },
};

static const struct keyword *keyword_named(const char *name)
{
	static const struct keyword unknown = { "", ROLE_MATCH, .server = SERVER_OTHER };

	for (size_t i = 0; i < ARRAY_SIZE(keywords); i++)
		if (streq(keywords[i].name, name))
			return &keywords[i];
	return &unknown;
}

/* Returns the beginning of the block that a directive of this server at `index` is in, or NULL. */
static struct directive *block_at(const struct directives *list, size_t index, const char *file,
				  enum web_server server)
{
	while (index-- && streq(list->items[index].file, file)) {
		const struct keyword *keyword = keyword_named(list->items[index].name);

		if (keyword->server == server &&
		    (keyword->role == ROLE_BEGIN || keyword->role == ROLE_END))
			return keyword->role == ROLE_BEGIN ? &list->items[index] : nullptr;
	}
	return nullptr;
}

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
 * Returns NULL at the end. A semicolon is a word, and so is the `A:` before an address. `depth`
 * counts the open braces. */
static const char *next_word(const char *text, char word[WORD_BYTES], ptrdiff_t *depth)
{
	size_t length = 0, kept = 0;

	while (*text && strchr(SEPARATORS "#", *text)) {
		*depth += (*text == '{') - (*text == '}');
		text = *text == '#' ? strchrnul(text, '\n') : text + 1;
	}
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

/* Rules and blocks are added beyond the limit, because a missing one would open a site. */
static void add(struct directives *list, const char *file, const struct keyword *keyword,
		const char *value)
{
	for (size_t i = list->count; keyword->role <= ROLE_MATCH && i-- &&
				     streq(list->items[i].file, file) &&
				     !strpbrk(list->items[i].name, "{}");)
		if (streq(list->items[i].name, keyword->name))
			return;
	if (list->count < (keyword->role <= ROLE_END ? 2 * DIRECTIVES_MAX : DIRECTIVES_MAX))
		*array_add(list->items, list->count) =
			(struct directive){ .file = str_valid(file, strlen(file)),
					    .name = xstrdup(keyword->name),
					    .value = str_valid(value, strlen(value)) };
}

static bool ends_statement(const char *rest)
{
	return rest[strspn(rest, " \t\"'")] == ';';
}

/* Returns whether more arguments of the keyword may follow. */
static bool take_argument(struct directives *list, const char *file, const struct keyword *keyword,
			  const char *word, const char *rest)
{
	static char *const fillers[] = { "-", "static", "ranges", ":", "-m", "ip", nullptr };
	const bool is_variable =
		*word == '$' || (keyword->server == SERVER_TRAEFIK && streq(word, "env"));
	struct prefix network;

	if (keyword->role == ROLE_HEADER) {
		add(list, file, keyword, word);
		return false;
	}
	if (is_variable && keyword->has_variables)
		add(list, file, keyword, "VARIABLE");
	if (is_variable || strv_contains(fillers, word))
		return true;
	if (streq(word, "private_ranges") || (streq(keyword->name, "src") && streq(word, "-f"))) {
		add(list, file, keyword, word);
		return true;
	}
	if (!parse_network(keyword, word, &network))
		return false;
	if (matters(keyword, &network) && (!keyword->has_semicolon || ends_statement(rest)))
		add(list, file, keyword, word);
	return true;
}

/* Reads nginx's `geo` or `map` to its closing brace, and returns the last position in it. An
 * included file may have networks. */
static const char *read_table(struct directives *list, const char *file,
			      const struct keyword *keyword, const char *rest)
{
	char word[WORD_BYTES];
	ptrdiff_t depth = 0;
	bool includes = false;
	struct prefix network;

	rest += strcspn(rest, "{;");
	for (const char *next = nullptr; (next = next_word(rest, word, &depth)) && depth > 0;) {
		rest = next;
		includes |= streq(word, "include");
		*strchrnul(word, '-') = '\0'; /* a range counts by its first address */
		if (!ends_statement(rest) && parse_network(keyword, word, &network) &&
		    matters(keyword, &network))
			add(list, file, keyword, word);
	}
	if (includes)
		add(list, file, keyword, "include");
	return rest;
}

/* Adds the port that follows nginx's `listen` to the open `server`. */
static void take_port(struct directives *list, const char *file, const char *rest)
{
	struct directive *block = block_at(list, list->count, file, SERVER_NGINX);
	const char *start = rest + strspn(rest, " \t");
	_cleanup_free_ char *address = xstrndup(start, strcspn(start, " \t\r\n;"));
	_cleanup_free_ char *before = block ? block->value : nullptr;
	const char *colon = strrchr(address, ':'), *number = colon ? colon + 1 : address;
	int64_t port = 0;

	if (block)
		block->value =
			xasprintf("%s %s", before,
				  int_parse(number, 1, UINT16_MAX, &port) == 0 ? number : "*");
}

/* Dotted keys repeat the path of their middleware, which `path` keeps. The `sourceCriterion` of a
 * rate limit has its own `ipStrategy`. */
static bool begins_middleware(const char *word, char path[WORD_BYTES])
{
	const char *key = strcasestr(word, "ipAllowList") ?: strcasestr(word, "ipWhiteList") ?: strcasestr(word, "sourceCriterion");
	const bool has_same_path = key && key > word && strchr(key, '.') &&
				   strncmp(word, path, (size_t)(key - word)) == 0;

	if (key)
		memcpy(path, word, WORD_BYTES);
	return key && !has_same_path;
}

void address_rules_read(struct directives *list, const char *file, const char *text, size_t size)
{
	_cleanup_free_ char *copy = memchr(text, 0, size) ? nullptr : xstrndup(text, size);
	const struct keyword *keyword = nullptr;
	char word[WORD_BYTES], previous[WORD_BYTES] = "", middleware[WORD_BYTES] = "";
	ptrdiff_t depth = 0, server_depth = PTRDIFF_MIN;

	for (const char *rest = copy, *table_end = copy;
	     rest && (rest = next_word(rest, word, &depth));) {
		const struct keyword *next = keyword_at(previous, word);
		const char follows = rest[strspn(rest, " \t\r\n")];

		if (streq(word, "server") && follows == '{' && !streq(previous, "upstream")) {
			add(list, file, keyword_named("server {"), NO_PORTS);
			server_depth = depth;
		} else if (depth <= server_depth) {
			add(list, file, keyword_named("}"), NO_PORTS);
			server_depth = PTRDIFF_MIN;
		} else if (streq(word, "listen")) {
			take_port(list, file, rest);
		}
		if (begins_middleware(word, middleware))
			add(list, file, keyword_named("middleware {"), NO_PORTS);
		if (next && rest > table_end &&
		    (streq(word, "geo") ? follows == '$' : *word == '$' && streq(previous, "map")))
			table_end = read_table(list, file, next, rest);
		if (next || (keyword && !take_argument(list, file, keyword, word, rest)))
			keyword = next;
		memcpy(previous, word, sizeof(word));
	}
}

/* --- the decision */

enum web_server address_rules_server(const struct directive *directive)
{
	return keyword_named(directive->name)->server;
}

static bool covers(const char *network, const char *gateways)
{
	struct prefix outer, inner;

	return streq(network, "private_ranges") ||
	       (prefix_parse_masked(network, &outer) >= 0 && prefix_parse(gateways, &inner) == 0 &&
		prefix_contains(&outer, &inner));
}

/* Without a `block`, the settings of all blocks count. */
static bool gets_visitor(const struct directives *list, const struct directive *rule,
			 const struct directive *block, enum visitor_source source,
			 const char *gateways)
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
		const struct keyword *keyword = keyword_named(list->items[i].name);
		const char *value = list->items[i].value;

		if (keyword->server != server ||
		    (block && (block_at(list, i, list->items[i].file, server) ?: block) != block))
			continue;
		if (keyword->role == ROLE_TRUST)
			trusts |= covers(value, gateways);
		if (keyword->role == ROLE_HEADER)
			has_header |= server == SERVER_TRAEFIK ? !streq(value, "0")
							       : strcasecmp(value, header) == 0;
	}
	if (server == SERVER_CADDY)
		return trusts && streq(rule->name, "client_ip");
	return has_header && (trusts || server == SERVER_TRAEFIK);
}

static bool serves(const struct directive *block, int64_t port)
{
	_cleanup_(strv_freep) char **ports = strv_split(block->value, " ");
	_cleanup_free_ char *number = xasprintf("%lld", (long long)port);

	return streq(block->value, NO_PORTS) || strv_contains(ports, "*") ||
	       strv_contains(ports, number);
}

/* A rule outside the blocks applies in each of them. A rule for another port needs the settings in
 * any block, because the server may pass requests on to that port. */
const struct directive *address_rules_lost(const struct directives *list, int64_t port,
					   enum visitor_source source, const char *gateways)
{
	for (size_t i = 0; i < list->count; i++) {
		const struct directive *rule = &list->items[i], *own = nullptr;
		const struct keyword *keyword = keyword_named(rule->name);

		if (keyword->role > ROLE_MATCH)
			continue;
		if (!gets_visitor(list, rule, nullptr, source, gateways))
			return rule;
		own = block_at(list, i, rule->file, keyword->server);
		for (const struct directive *block = list->items; block < list->items + list->count;
		     block++)
			if ((!own || block == own) &&
			    keyword_named(block->name)->role == ROLE_BEGIN &&
			    address_rules_server(block) == keyword->server && serves(block, port) &&
			    !gets_visitor(list, rule, block, source, gateways))
				return rule;
	}
	return nullptr;
}

/* --- the packet filter */

char **address_rules_filter_words(const char *rule)
{
	const char *end = strstr(rule, " comment \"") ?: strchr(rule, '\0');
	_cleanup_free_ char *cut = xstrndup(rule, (size_t)(end - rule));
	const char *space = strrchr(cut, ' '), *verdict = space ? space + 1 : cut;

	return streq(verdict, "accept") || streq(verdict, "return") ? nullptr
								    : strv_split(cut, " ");
}
