/* Resolver (pure): derives the resolver settings of a container from those of its machine. */
#include "agentd/engine/resolver.h"

#include "lib/base/str.h"

#define ZONE "ployz.internal"
#define WORD_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:"

/* Omits the root, malformed words, and the cluster's zone, because a bare name must not lead to
 * another namespace. */
static void add_words(char ***list, char *const *words)
{
	for (; *words && !strchr("#;", **words); words++)
		if (**words != '.' && !(*words)[strspn(*words, WORD_BYTES)] &&
		    !strcasestr(*words, ZONE))
			strv_push_unique(list, xstrdup(*words));
}

struct resolver resolver_of(const char *machine, const char *ns)
{
	_cleanup_(strv_freep) char **lines = strv_split(machine, "\n"), **domains = NULL;
	struct resolver resolver = { NULL, NULL };

	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **words = strv_split(*line, " \t\r");

		if (strv_count(words) < 2)
			continue;
		if (streq(words[0], "options"))
			add_words(&resolver.options, words + 1);
		/* Only the last of these lines applies. */
		if (streq(words[0], "search") || streq(words[0], "domain")) {
			strv_free(steal(domains));
			add_words(&domains, words + 1);
		}
	}
	strv_push(&resolver.search, xasprintf("%s." ZONE, ns));
	for (char **domain = domains; domain && *domain; domain++)
		strv_push(&resolver.search, xstrdup(*domain));
	return resolver;
}

void resolver_clear(struct resolver *resolver)
{
	strv_free(steal(resolver->search));
	strv_free(steal(resolver->options));
}

char *resolver_text(const struct resolver *resolver, const char *server)
{
	_cleanup_free_ char *search = strv_join(resolver->search, " ");
	struct strbuf text = STRBUF_INIT;
	bool has_ndots = false;

	strbuf_printf(&text, "search %s\nnameserver %s\noptions", search, server);
	for (char **option = resolver->options; option && *option; option++) {
		strbuf_printf(&text, " %s", *option);
		has_ndots |= str_starts(*option, "ndots:");
	}
	strbuf_puts(&text, has_ndots ? "\n" : " ndots:0\n");
	return strbuf_steal(&text);
}
