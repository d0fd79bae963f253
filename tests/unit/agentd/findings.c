/* Tests which variables of a takeover count as changed, and which containers as neighbours. */
#include "agentd/deploy/takeover.h"

#include "tests/tap.h"

/* Rows use ' in place of ". Returns NULL for NULL. */
static json_t *json_of(const char *text)
{
	_cleanup_free_ char *copy = xstrdup(text);

	for (char *p = copy; p && *p; p++)
		if (*p == '\'')
			*p = '"';
	return copy ? json_loads(copy, 0, NULL) : NULL;
}

#define NO_WORDS "-"

static char *hash_of(const char *first, const char *second)
{
	if (streq(first, NO_WORDS))
		return takeover_hash("c", NULL);
	return first ? takeover_hash("c", (char *[]){ (char *)first, (char *)second, NULL }) : NULL;
}

#define ENV(items) "{'Config':{'Env':[" items "]}}"
#define WORDS "{'Config':{'Entrypoint':['sh'],'Cmd':['a','b']}}"

static const struct change_row {
	const char *name, *container, *image;
	const char *variable, *value; /* of the successor; a NULL value is not known */
	const char *expected;
	const char *entrypoint, *command[2];
} change_rows[] = {
	{ "an equal value is no change", ENV("'A=x=1'"), "{}", "A", "x=1", .expected = "" },
	{ "another value is one", ENV("'A=1'"), "{}", "A", "2", .expected = "A" },
	{ "so is an emptied one", ENV("'A=1'"), "{}", "A", "", .expected = "A" },
	{ "a new one, even if it is empty", ENV(""), "{}", "A", "", .expected = "A" },
	{ "and a lost one", ENV("'C=1','A=1'"), "{}", "B", "1", .expected = "A B C" },
	{ "a value that is not known is none", ENV("'A=1'"), "{}", "A", NULL, .expected = "" },
	{ "the image's value stays", ENV("'A=1'"), ENV("'A=1'"), .expected = "" },
	{ "it may replace the container's", ENV("'A=1'"), ENV("'A=0'"), .expected = "A" },
	{ "unless the service sets that", ENV("'A=1'"), ENV("'A=0'"), "A", "1", .expected = "" },
	{ "a name without a value is not set", ENV("'A=1','A'"), "{}", .expected = "" },
	{ "Podman's variables stay", ENV("'container=podman','HOME=/'"), "{}", .expected = "" },
	{ "a path that differs from the image's does not", ENV("'PATH=/a'"), ENV("'PATH=/b'"),
	  .expected = "PATH" },
	{ "without the image, only the service's count", ENV("'A=1','B=1'"), NULL, "B", "2",
	  .expected = "B gone" },
	{ "a command need not be compared", WORDS, "{}", .expected = "" },
	{ "it may be equal", WORDS, "{}", .entrypoint = "sh", .command = { "a", "b" },
	  .expected = "" },
	{ "or lack a word", WORDS, "{}", .command = { "a" }, .expected = "command" },
	{ "or have other limits of words", WORDS, "{}", .command = { "ab" },
	  .expected = "command" },
	{ "an empty one is the image's", WORDS, WORDS, .command = { NO_WORDS }, .expected = "" },
	{ "which may be another one", WORDS, "{}", .command = { NO_WORDS }, .expected = "command" },
	{ "a written one replaces the image's", WORDS, WORDS, .command = { "a" },
	  .expected = "command" },
	{ "the entry point counts too", WORDS, "{}", .entrypoint = "ash", .expected = "command" },
};

static void try_change(const struct change_row *row)
{
	_cleanup_json_ json_t *container = json_of(row->container), *image = json_of(row->image);
	_cleanup_(takeover_findings_freep) struct takeover_findings *findings =
		codec_new(&takeover_findings_schema);
	_cleanup_(successor_freep) struct successor *successor = codec_new(&successor_schema);
	_cleanup_free_ char *hash = hash_of(row->value, NULL), *result = NULL;
	struct original_findings *found = NULL;

	successor->id = xstrdup("c");
	successor->entrypoint = hash_of(row->entrypoint, NULL);
	successor->command = hash_of(row->command[0], row->command[1]);
	if (row->variable)
		pairs_add(&successor->variables, row->variable, hash ?: "");
	findings_compare(findings, successor, container, image);
	found = findings->originals;
	if (found->command)
		strv_push(&found->variables, xstrdup("command"));
	if (found->image_gone)
		strv_push(&found->variables, xstrdup("gone"));
	result = strv_join(found->variables, " ");
	is(result, row->expected, row->name);
}

#define IN(network) ",'NetworkSettings':{'Networks':{'" network "':{'Gateway':'g'}}}"
#define OF(project)                                                                           \
	",'Labels':{'com.docker.compose.project':'" project "','com.docker.compose.oneoff':'" \
	"False'}"
#define MEMBER(state, network) "{'Id':'m','State':'" state "'" OF("shop") IN(network) "}"
#define OTHER(state, more) "{'Id':'o','Names':['/o'],'State':'" state "'" more "}"
#define BESIDE(more) "[" MEMBER("running", "edge") "," OTHER("running", more) "]"

static const struct neighbour_row {
	const char *name, *all;
	const char *expected; /* NAME NETWORK COUNT-OF-PORTS GATEWAY, or NULL */
} neighbour_rows[] = {
	{ "a container in the project's network is one", BESIDE(IN("edge")), "o edge 0 g" },
	{ "also that of another project", BESIDE(IN("edge") OF("blog")), "o edge 0 g" },
	{ "or one that has joined a container",
	  BESIDE(",'HostConfig':{'NetworkMode':'container:m'}"), "o container:m 0 -" },
	{ "one with a port is listed without a network",
	  BESIDE(",'Ports':[{'IP':'0.0.0.0','PublicPort':80,'PrivatePort':80,'Type':'tcp'}]"),
	  "o - 1 -" },
	{ "any container of the project counts",
	  "[" MEMBER("running", "edge") "," MEMBER("running", "b") "," OTHER("running",
									     IN("edge")) "]",
	  "o edge 0 g" },
	{ "not one in another network", BESIDE(IN("other")), NULL },
	{ "nor one of the project", BESIDE(IN("edge") OF("shop")), NULL },
	{ "nor one of Ployz", BESIDE(IN("edge") ",'Labels':{'ployz.namespace':'a'}"), NULL },
	{ "nor a stopped one", "[" MEMBER("running", "edge") "," OTHER("exited", IN("edge")) "]",
	  NULL },
	{ "a stopped project has none",
	  "[" MEMBER("exited", "edge") "," OTHER("running", IN("edge")) "]", NULL },
	{ "the engine's own network does not count",
	  "[" MEMBER("running", "bridge") "," OTHER("running", IN("bridge")) "]", NULL },
};

static void try_neighbour(const struct neighbour_row *row)
{
	_cleanup_json_ json_t *all = json_of(row->all);
	_cleanup_(takeover_findings_freep) struct takeover_findings *findings =
		codec_new(&takeover_findings_schema);
	_cleanup_(strv_freep) char **found = NULL;
	_cleanup_free_ char *result = NULL;

	findings_add_neighbours(findings, all, "shop");
	for (size_t i = 0; i < findings->n_neighbours; i++) {
		const struct neighbour *other = &findings->neighbours[i];

		strv_push(&found,
			  xasprintf("%s %s %zu %s", other->name, other->network ?: "-",
				    other->n_ports, other->gateways ? *other->gateways : "-"));
	}
	result = all ? strv_join(found, ", ") : NULL;
	is(result, row->expected ?: "", row->name);
}

static void configurations(void)
{
	static const char rule[] = "allow 10.0.0.0/8;";
	_cleanup_json_ json_t *container =
		json_of("{'Args':['-c','httpd --config=/a.conf -h /www -c /etc/b.conf'],"
			"'Mounts':[{'Destination':'/data'},{'Destination':'/srv/Caddyfile'}]}");
	_cleanup_(strv_freep) char **paths = findings_configurations(container);
	_cleanup_free_ char *last = strv_join(paths + strv_count(paths) - 3, " ");
	_cleanup_(original_findings_freep) struct original_findings *found =
		codec_new(&original_findings_schema);
	const struct directives *list = &found->directives;
	unsigned char archive[4 * TAR_BLOCK] = { 0 };
	struct engine_answer answer = { .status = 200,
					.body = (char *)archive,
					.size = sizeof(archive) };

	is(last, "/var/www/html/.htaccess /a.conf /srv/Caddyfile",
	   "arguments and mounts add configuration files");
	tar_header("nginx/site.conf", strlen(rule), archive);
	memcpy(archive + TAR_BLOCK, rule, sizeof(rule));
	findings_read_configuration(found, "/data/nginx", &answer);
	is(list->count == 1 ? list->items[0].file : NULL, "/data/nginx/site.conf",
	   "a rule has the path of its file");
	findings_read_configuration(found, "/a", &(struct engine_answer){ .status = 404 });
	ok(list->count == 1, "an absent path has no rule");
	findings_read_configuration(found, "/etc",
				    &(struct engine_answer){ .error = -EFBIG, .message = "large" });
	is(list->count == 2 ? list->items[1].name : NULL, "unread",
	   "a large one is not passed over");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(change_rows); i++)
		try_change(&change_rows[i]);
	for (size_t i = 0; i < ARRAY_SIZE(neighbour_rows); i++)
		try_neighbour(&neighbour_rows[i]);
	configurations();
	return tap_done();
}
