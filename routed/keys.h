/* Declares how certificates get from certd into HAProxy (part of routed.h). */
#ifndef PLOYZ_ROUTED_KEYS_H
#define PLOYZ_ROUTED_KEYS_H

#include <sys/stat.h>

#include "lib/model/gateway/tls.h"
#include "routed/haproxy.h"

/* --- keys.c: reads certd's supply, and writes the files that HAProxy loads at its start */

struct keys {
	char *directory;       /* of HAProxy's files; on a tmpfs */
	char *supply_path;     /* certd's file */
	char *list_path;       /* the crt-list */
	char *token;	       /* see struct render; NULL until keys_write() needs it */
	struct stat seen;      /* the supply when it was last read */
	struct supply *supply; /* NULL: there is none */
	struct offers offers;  /* its items are borrowed from `supply` */
	struct map files;      /* host → path of its file, which is named after its contents */
	char *list;	       /* last written contents of the crt-list */
	char *error;	       /* why the supply cannot be used, or NULL */
};
void keys_init(struct keys *keys, const char *directory, const char *certificates);
void keys_clear(struct keys *keys);
/* Whether certd has replaced the supply since it was read. */
bool keys_are_outdated(const struct keys *keys);
/* Reads the supply, and writes each certificate whose file is missing or damaged. If it cannot be
 * read, the last one stays in effect. */
void keys_read(struct keys *keys);
/* Records why HAProxy refuses the host's certificate, or with NULL that it has accepted it. The
 * record outlasts routed, because such a certificate would keep HAProxy from starting. */
void keys_refused(struct keys *keys, const char *host, const char *why);
/* Fills the empty map with host → file (borrowed) for the hosts of the table that have one. */
void keys_wanted(const struct keys *keys, const struct table *table, struct map *ret);
/* Returns what HAProxy loads for the item (borrowed): its certificate, or else its temporary one,
 * or NULL. Only `serial` shows that a host has a certificate. */
const char *keys_pem(const struct supply_item *item);
/* Returns the SNI filter of a host in the supply, which ends with the host. The caller owns it. */
char *keys_filter(const struct keys *keys, const char *host);
/* Writes the crt-list for the table, and removes unused files. Returns 0 or a negative errno. */
[[nodiscard]] int keys_write(struct keys *keys, const struct table *table);

/* --- loader.c: changes the certificates of the running HAProxy */

struct loader;
/* `keys` and `socket` are borrowed. The loader records refusals in keys->offers. */
struct loader *loader_new(sd_event *loop, const char *socket, struct keys *keys);
void loader_free(struct loader *loader);
/* Makes the HAProxy with this process id serve the table's certificates, in the background. */
void loader_sync(struct loader *loader, const struct table *table, int64_t pid);
/* Whether HAProxy has the current certificate of the host, and no other. */
bool loader_has(const struct loader *loader, const char *host);

#endif
