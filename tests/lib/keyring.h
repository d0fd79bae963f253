/* Builds a keyring from log entries, each written as `SUBJECT JSON` with `'` for `"`. */
#ifndef PLOYZ_TESTS_KEYRING_H
#define PLOYZ_TESTS_KEYRING_H

#include "lib/ployz.h"

#define KEYRING_ROWS 12 /* entries of one case, with the final NULL */

/* The public keys of the test vectors of RFC 8032. */
#define KEY_1 "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
#define KEY_2 "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c"
#define KEY_3 "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025"

#define MEMBER(id) "intent.member." id " {'id':'" id "','life_cycle':'active'}"
#define REMOVED(id) "intent.member." id " {'id':'" id "','life_cycle':'removed'}"
#define FACTS(id, more) "facts." id " {'machine':'" id "','agentd_key':'key of " id "'" more "}"
#define OLD_FACTS(id) FACTS(id, "")
#define SIGNS(id, name, key) FACTS(id, ",'operator':'" name "','signing_key':'" KEY_##key "'")
#define SIGNS_OWN(id, name, key) \
	FACTS(id, ",'own_operator':true,'operator':'" name "','signing_key':'" KEY_##key "'")
#define ALL "'namespaces':['*'],'system':true,'cluster':true"
#define OPERATOR(name, key, scopes)                                                       \
	"intent.operator." name " {'name':'" name "','operator':'root','key':'" KEY_##key \
		"'," scopes "}"
#define NO_OPERATOR(name) "intent.operator." name " {'name':'" name "'}"
#define ROOT "intent.operator.root {'name':'root','key':'" KEY_1 "'," ALL "}"
/* Machine a has created the cluster; b has a key, but no operator yet. */
#define TWO_MACHINES \
	MEMBER("a"), SIGNS_OWN("a", "root", 1), ROOT, MEMBER("b"), SIGNS_OWN("b", "b", 2)
#define TO(id) "{'to':'" id "','public_key':'key of " id "','key':'k'}"
#define SECRET(recipients)                                                                    \
	"secret.sealed.shop.db "                                                              \
	"{'namespace':'shop','name':'db','versions':[{'version':1,'sealed':'s','recipients':" \
	"[" recipients "]}]}"

/* Passes each entry to `take`. */
static inline void entries_each(const char *const *entries,
				void (*take)(const struct stream_entry *entry, void *userdata),
				void *userdata)
{
	for (; *entries; entries++) {
		const char *space = strchr(*entries, ' ');
		_cleanup_free_ char *subject =
			xasprintf(SUBJECT_PREFIX "%.*s", (int)(space - *entries), *entries);
		_cleanup_free_ char *json = xstrdup(space + 1);
		const struct stream_entry entry = {
			.subject = subject, .sequence = 1, .data = json, .size = strlen(json)
		};

		for (char *quote = strchr(json, '\''); quote; quote = strchr(quote, '\''))
			*quote = '"';
		take(&entry, userdata);
	}
}

static inline void take_into_keyring(const struct stream_entry *entry, void *keyring)
{
	keyring_take(keyring, entry);
}

static inline void keyring_fill(struct keyring *keyring, const char *const *entries)
{
	entries_each(entries, take_into_keyring, keyring);
}

#endif
