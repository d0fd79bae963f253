/* Resolver (pure): derives the resolver settings of a container from those of its machine. */
#ifndef PLOYZ_AGENTD_RESOLVER_H
#define PLOYZ_AGENTD_RESOLVER_H

#define RESOLVER_FILE "/etc/resolv.conf"

struct resolver {
	char **search; /* begins with the domain of the namespace */
	char **options;
};
/* `machine` is the text of the machine's resolv.conf. */
struct resolver resolver_of(const char *machine, const char *ns);
void resolver_clear(struct resolver *resolver);
/* Returns the text of a container's resolv.conf, which the caller frees. */
char *resolver_text(const struct resolver *resolver, const char *server);

#endif
