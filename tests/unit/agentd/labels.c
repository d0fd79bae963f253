/* Tests which containers and volumes of the engine count as a Compose project, and how they are
 * described. */
#include "agentd/deploy/takeover.h"

#include "tests/tap.h"

#define LABEL(name, value) "'com.docker.compose." name "':'" value "'"
#define SHOP LABEL("project", "my_shop")
#define SERVICE SHOP "," LABEL("oneoff", "False")
#define RUN SHOP "," LABEL("oneoff", "True")
#define PODMAN SHOP ",'io.podman.compose.project':'my_shop'"
#define OF_PODMAN(name) "{'Id':'c1','State':'running','Names':['" name "'],'Labels':{" PODMAN "}}"
#define LISTED(state, labels) "{'Id':'c1','State':'" state "','Labels':{" labels "}}"

static char *swap(char *text, char from, char to)
{
	for (char *p = text; (p = strchr(p, from));)
		*p = to;
	return text;
}

/* Rows use ' in place of ". */
static json_t *json_of(const char *text)
{
	_cleanup_free_ char *copy = swap(xstrdup(text), '\'', '"');

	return json_loads(copy, 0, NULL);
}

static void roles(void)
{
	static const struct {
		const char *name, *listed;
		enum project_role expected;
	} rows[] = {
		{ "a service belongs to the project", LISTED("running", SERVICE), PROJECT_MEMBER },
		{ "also a stopped one", LISTED("exited", SERVICE), PROJECT_MEMBER },
		{ "not one of another project",
		  LISTED("running", LABEL("project", "shop") "," LABEL("oneoff", "False")),
		  PROJECT_UNRELATED },
		{ "nor one without labels", LISTED("running", ""), PROJECT_UNRELATED },
		{ "nor one with only the label of its image", LISTED("running", SHOP),
		  PROJECT_UNRELATED },
		{ "nor an instance of Ployz",
		  LISTED("running", SERVICE ",'ployz.namespace':'my-shop'"), PROJECT_UNRELATED },
		{ "nor an item without an id", "{'Labels':{" SERVICE "}}", PROJECT_UNRELATED },
		{ "a running `compose run` prevents the takeover", LISTED("running", RUN),
		  PROJECT_OBSTACLE },
		{ "one that has ended is ignored", LISTED("exited", RUN), PROJECT_UNRELATED },
		{ "podman-compose has a label of its own", OF_PODMAN("/my_shop_db_1"),
		  PROJECT_MEMBER },
		{ "and marks a run by its name", OF_PODMAN("/my_shop_db_tmp47"), PROJECT_OBSTACLE },
		{ "which ends with a number", OF_PODMAN("/my_tmpdb"), PROJECT_MEMBER },
		{ "and may have no underscore", OF_PODMAN("/db"), PROJECT_MEMBER },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *listed = json_of(rows[i].listed);

		ok(listed && labels_role(listed, "my-shop") == rows[i].expected, "%s",
		   rows[i].name);
	}
}

#define VOLUME(options) \
	"{'Name':'v','Labels':{" SHOP "," LABEL("volume", "db") "},'Options':{" options "}}"

static void volumes(void)
{
	static const struct {
		const char *name, *volume;
		const char *source, *device; /* of the key `db`; of the volume `v` */
	} rows[] = {
		{ "a volume is found by its key", VOLUME(""), "v", NULL },
		{ "one that binds a directory is that directory",
		  VOLUME("'device':'/srv','o':'rw,bind'"), "/srv", "/srv" },
		{ "a disk is not", VOLUME("'device':'/dev/sdb'"), "v", NULL },
		{ "nor a relative path", VOLUME("'device':'srv','o':'bind'"), "v", NULL },
		{ "nor options without a device", VOLUME("'o':'bind'"), "v", NULL },
		{ "an external volume may bind one too",
		  "{'Name':'v','Options':{'device':'/srv','o':'bind'}}", NULL, "/srv" },
		{ "that of another project is ignored",
		  "{'Name':'v','Labels':{" LABEL("project", "blog") "," LABEL("volume", "db") "}}",
		  NULL, NULL },
		{ "and so is one without a key", "{'Name':'v','Labels':{" SHOP "}}", NULL, NULL },
		{ "podman-compose has the key in the name",
		  "{'Name':'my_shop_db','Labels':{" PODMAN "}}", "my_shop_db", NULL },
		{ "or as the name", "{'Name':'db','Labels':{" PODMAN "}}", "db", NULL },
		{ "a volume needs a name", "{'Labels':{" SHOP "," LABEL("volume", "db") "}}", NULL,
		  NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *volume = json_of(rows[i].volume);
		_cleanup_(takeover_freep) struct takeover *found = codec_new(&takeover_schema);
		_cleanup_(pairs_free) struct pairs devices = { NULL, 0 };

		labels_add_volume(found, &devices, volume, "my-shop");
		ok(volume && streq(pairs_get(&found->volumes, "db"), rows[i].source) &&
			   found->volumes.count == (rows[i].source != NULL) &&
			   streq(pairs_get(&devices, "v"), rows[i].device),
		   "%s", rows[i].name);
	}
}

#define HEX "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define POLICY(name) "{'HostConfig':{'RestartPolicy':{'Name':'" name "'}}}"
#define STATE(name) "{'State':{'Status':'" name "'}}"
#define MOUNTS(mounts) "{'Mounts':[" mounts "]}"

static void containers(void)
{
	static const struct {
		const char *name, *inspected, *listed, *expected; /* a part of the description */
	} rows[] = {
		{ "a container has its names",
		  "{'Id':'c1','Name':'/shop-db-1','Image':'sha256:" HEX
		  "','Config':{'Image':'pg:16','Hostname':'h1','Labels':{" LABEL("service",
										 "db") "}}}",
		  "{}",
		  "{'id':'c1','name':'shop-db-1','service':'db','image':'pg:16','digest':'"
		  "sha256:" HEX "','hostname':'h1'," },
		{ "Podman's image id gets its prefix", "{'Image':'" HEX "'}", "{}",
		  "'digest':'sha256:" HEX "'" },
		{ "it runs", STATE("running"), "{}", "'running':true" },
		{ "also between two restarts", STATE("restarting"), "{}", "'running':true" },
		{ "but not after its exit", STATE("exited"), "{}", "'running':false" },
		{ "`always` starts it at boot", POLICY("always"), "{}", "'starts_at_boot':true" },
		{ "`unless-stopped` does not", POLICY("unless-stopped"), "{}",
		  "'starts_at_boot':false" },
		{ "its ports are those of the list", "{}",
		  "{'Ports':[{'PublicPort':80,'Type':'tcp'},{'PublicPort':53,'Type':'udp'}]}",
		  "'ports':[{'port':80,'protocol':'tcp'},{'port':53,'protocol':'udp'}]" },
		{ "a volume has its name, and a directory its path",
		  MOUNTS("{'Type':'volume','Name':'v','Source':'/engine/v','Destination':'/"
			 "a'},{'Type':'bind','Source':'/srv/b','Destination':'/b'}"),
		  "{}", "'mounts':{'/a':'v','/b':'/srv/b'}" },
		{ "a volume that binds a directory has that path",
		  MOUNTS("{'Type':'volume','Name':'bound','Destination':'/a'}"), "{}",
		  "'mounts':{'/a':'/srv'}" },
		{ "mounts without data are left out",
		  MOUNTS("{'Type':'tmpfs','Source':'','Destination':'/"
			 "t'},{'Type':'tmpfs','Destination':'/u'},{'Source':'/x'},{'Source':'/"
			 "b','Destination':'/b'}"),
		  "{}", "'mounts':{'/b':'/b'}" },
	};
	_cleanup_(pairs_free) struct pairs devices = { NULL, 0 };

	pairs_add(&devices, "bound", "/srv");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *inspected = json_of(rows[i].inspected),
				      *listed = json_of(rows[i].listed);
		_cleanup_(takeover_freep) struct takeover *found = codec_new(&takeover_schema);
		_cleanup_free_ char *text = NULL;

		labels_add_container(found, &devices, inspected, listed);
		text = swap(codec_print(&original_schema, found->containers), '"', '\'');
		if (!ok(inspected && strstr(text, rows[i].expected), "%s", rows[i].name))
			tap_show("got", text);
	}
}

static void views(void)
{
	static const struct {
		const char *name, *inspected, *expected;
	} rows[] = {
		{ "a stopped container has no view",
		  "{'Mounts':[{'Destination':'/d','Source':'/s'}]}", nullptr },
		{ "one without mounts needs none", "{'State':{'Pid':7}}", nullptr },
		{ "each mount has its directory",
		  "{'Id':'c1','State':{'Pid':7},'HostConfig':{'Tmpfs':{'/"
		  "t':''}},'Mounts':[{'Destination':'/d',"
		  "'Source':'/s'},{'Destination':'/e','Name':'bound','Source':'/v/_data'}]}",
		  "{'kind':'view','name':'c1','pid':7,'mounts':{'/d':'/s','/e':'/srv','/t':''}}" },
	};
	_cleanup_(pairs_free) struct pairs devices = {};

	pairs_add(&devices, "bound", "/srv");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *inspected = json_of(rows[i].inspected);
		_cleanup_(volume_job_freep) struct volume_job *job =
			labels_view(&devices, inspected);
		_cleanup_free_ char *text =
			job ? swap(codec_print(&volume_job_schema, job), '"', '\'') : nullptr;

		is(text, rows[i].expected, rows[i].name);
	}
}

int main(void)
{
	roles();
	volumes();
	containers();
	views();
	return tap_done();
}
