/* Tests that a slot with data keeps its host name. */
#include "lib/model/rules/hostname.h"
#include "tests/lib/words.h"

/* `stored` is the entry of web.0. The other words describe an instance of service web. The result
 * has the name of web.0, which is `default` unless the head must store it. */
static void choose(const struct words *options, _unused_ const char *const *input,
		   struct strbuf *result)
{
	_cleanup_(pairs_free) struct pairs names = { NULL, 0 };
	const struct instance instance = { .service = "web",
					   .slot = word_number(options, "slot", 0),
					   .hostname = word(options, "hostname"),
					   .container = word(options, "container") };
	_cleanup_free_ char *name = NULL;

	if (word(options, "stored"))
		pairs_add(&names, "web.0", word(options, "stored"));
	hostnames_add(&names, word(options, "none") ? NULL : &instance);
	name = hostnames_choose(&names, "web", 0);
	put(result, name);
	put(result, hostnames_is_default(&(struct pair){ "web.0", name }) ? "default" : NULL);
	put(result, hostnames_get(&names, "web", 0) ? NULL : "unlisted");
	put_number(result, "entries=", (int64_t)names.count);
}

/* The beginning of the SHA-256 of `web.0`. */
#define DEFAULT "2acf1e4b3d23 default unlisted"

static const struct row names[] = {
	{ "a new slot", { "none" }, DEFAULT " entries=0" },
	{ "the name that the instance has got",
	  { "hostname=aaaaaaaaaaaa container=0123456789abcdef" },
	  "aaaaaaaaaaaa entries=1" },
	{ "the name that the engine has chosen",
	  { "container=0123456789abcdef" },
	  "0123456789ab entries=1" },
	{ "of a short id", { "container=0123456789ab" }, "0123456789ab entries=1" },
	{ "an earlier entry stays",
	  { "stored=bbbbbbbbbbbb hostname=aaaaaaaaaaaa" },
	  "bbbbbbbbbbbb entries=1" },
	{ "the name of another slot", { "slot=1 hostname=aaaaaaaaaaaa" }, DEFAULT " entries=1" },
	{ "an instance without a container", { "" }, DEFAULT " entries=0" },
	{ "a name that is too short", { "container=0123456789a" }, DEFAULT " entries=0" },
	{ "too long", { "hostname=aaaaaaaaaaaa-db" }, DEFAULT " entries=0" },
	{ "or could be that of a service", { "hostname=database-one" }, DEFAULT " entries=0" },
};

/* The words describe the second mount; the first is a tmpfs. */
static void needed(const struct words *options, _unused_ const char *const *input,
		   struct strbuf *result)
{
	struct mount mounts[] = { { .target = "/tmp" },
				  { .volume = word(options, "volume"),
				    .bind = word(options, "bind"),
				    .readonly = word(options, "readonly") } };
	const struct service service = { .mounts = mounts,
					 .n_mounts = (size_t)word_number(options, "mounts", 2) };

	put(result,
	    hostname_is_needed(word(options, "removed") ? NULL : &service) ? "needed" : NULL);
}

static const struct row services[] = {
	{ "a volume", { "volume=data" }, "needed" },
	{ "also one that it only reads", { "volume=data readonly" }, "needed" },
	{ "a writable host path", { "bind=/srv" }, "needed" },
	{ "a read-only one", { "bind=/srv readonly" }, "" },
	{ "a socket", { "bind=/run/docker.sock" }, "" },
	{ "no mount with data", { "mounts=1 volume=data" }, "" },
	{ "a removed service", { "removed" }, "" },
};

int main(void)
{
	ROWS_CHECK(names, choose);
	ROWS_CHECK(services, needed);
	ok(hostname_is_needed(&(struct service){ .mounts = &(struct mount){ .volume = "data" },
						 .n_mounts = 1 }),
	   "a single mount");
	return tap_done();
}
