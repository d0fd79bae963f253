/* Finds the rules for visitors' addresses in the configuration of a web server, and decides whether
 * they still apply behind the gateway (pure decision). */
#ifndef PLOYZ_MODEL_ADDRESS_RULES_H
#define PLOYZ_MODEL_ADDRESS_RULES_H

#include "lib/model/namespace/takeover.h"

/* In place of a directive's name: the file could not be read, and the value is the reason. */
#define DIRECTIVE_UNREAD "unread"

/* How a route passes the visitor's address to its service. */
enum visitor_source { VISITOR_HIDDEN, VISITOR_IN_HEADER, VISITOR_IN_PROTOCOL };
enum web_server { SERVER_OTHER, SERVER_NGINX, SERVER_CADDY, SERVER_TRAEFIK, SERVER_APACHE };

/* Adds the first rule of each kind in each block of the text, the directives that name a trusted
 * proxy, and the bounds of the blocks. */
void address_rules_read(struct directives *list, const char *file, const char *text, size_t size);
/* Returns a rule (borrowed) that would get an address in `gateways` instead of the visitor's, or
 * NULL. `port` is the one to which the route leads. */
const struct directive *address_rules_lost(const struct directives *list, int64_t port,
					   enum visitor_source source, const char *gateways);
enum web_server address_rules_server(const struct directive *directive);
/* Returns the words before the comment of a rule that nft lists, or NULL if the rule only accepts
 * or returns. The caller frees the result. */
char **address_rules_filter_words(const char *rule);

#endif
