/* Tests which two Compose projects count as different ones. */
#include "ployzctl/client/deploy/deploy.h"

#include "tests/tap.h"

#define SHOP "git@host:ann/shop.git\n"

/* A project is `URL PATH` or a directory. */
static const struct row {
	const char *name, *committed, *deployed;
	bool is_foreign;
} rows[] = {
	{ "the same repository", SHOP " docker/", SHOP " docker/", false },
	{ "a CI job's clone", SHOP " .", "https://x:token@host/Ann/Shop/\n .", false },
	{ "another alias and port", SHOP " .", "ssh://git@work:2222/ann/shop/.git .", false },
	{ "Azure's two forms", "git@ssh.host:v3/o/p/shop .", "https://host/o/p/_git/shop .",
	  false },
	{ "another repository", SHOP " docker/", "git@host:ann/wiki.git docker/", true },
	{ "another owner", SHOP " .", "git@host:bob/shop.git .", true },
	{ "another path in it", SHOP " a/docker/", SHOP " b/docker/", true },
	{ "an empty URL shows nothing", SHOP " .", "\n .", false },
	{ "nor does a copy without Git", SHOP " docker/", "/tmp/x/docker", false },
	{ "in either order", "/tmp/x/docker", SHOP " docker/", false },
	{ "another person's directory", "/ann/shop/docker", "/bob/src/shop/docker", false },
	{ "another project's", "/ann/shop/docker", "/ann/wiki/docker", true },
	{ "also below two common names", "/shop/deploy/prod", "/wiki/deploy/prod", true },
	{ "a directory with its own name may be anywhere", "/ann/shop", "/bob/shop", false },
	{ "only common names show nothing", "/shop/docker", "/src/docker", false },
	{ "nor does a head without a project", "/shop", "/wiki/docker", false },
};

static char *identity_of(const char *project)
{
	_cleanup_(strv_freep) char **words = strv_split(project, " ");

	return words[1] ? identity_of_repository(words[0], words[1])
			: identity_of_directory(words[0]);
}

int main(void)
{
	for (const struct row *row = rows; row < rows + ARRAY_SIZE(rows); row++) {
		_cleanup_free_ char *committed = identity_of(row->committed);
		_cleanup_free_ char *deployed = identity_of(row->deployed);

		is_int(identity_is_foreign(&(struct head){ .n_services = 1, .project = committed },
					   deployed),
		       row->is_foreign, row->name);
	}
	ok(!identity_is_foreign(nullptr, "git:1"), "a new namespace is nobody's");
	ok(!identity_is_foreign(&(struct head){ .project = "git:2" }, "git:1"),
	   "so is an empty one");
	ok(identity_is_foreign(&(struct head){ .project = "git:2", .n_volumes = 1 }, "git:1"),
	   "but not one with a volume");
	return tap_done();
}
