/* Tests when a namespace is removed, and which images its revisions and copies need. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "lib/model/namespace/timeline.h"
#include "lib/model/rules/image-needs.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define REVISIONS_MAX 12
#define COPIES_MAX 3

/* The namespace `shop`, and the machines m1 and m2. */
struct scene {
	const struct words *options;
	struct head_revision revisions[REVISIONS_MAX];
	size_t count;
	struct head head;
	struct head_service service;
	struct head_volume volume;
	struct open_deploy open;
	struct volume_copy copies[COPIES_MAX];
	struct capture captures[COPIES_MAX];
	struct moment moments[2];
	struct timeline timeline;
	struct volume_listed listed[2];
	struct machine_copies machines[2];
	struct cluster_copies cluster;
	char *standbys[2];
};

/* Each letter is a revision: a deploy, a scale, a migration, a removal, a `volume rm`, or one that
 * no list names. A migration and `v` keep the release. Otherwise its sequence is that revision. */
static void add_revisions(struct scene *scene, const char *letters)
{
	int64_t release = 0;

	for (const char *at = letters; *at; at++) {
		const int64_t revision = at - letters + 1;

		if (*at == '-')
			continue;
		release = strchr("dsr", *at) ? revision : release;
		scene->revisions[scene->count++] = (struct head_revision){
			.revision = revision,
			.release = release,
			.verb = *at == 'd'   ? "deploy"
				: *at == 's' ? "scale"
				: *at == 'm' ? "migrate"
				: *at == 'r' ? "remove"
					     : "volume-rm",
		};
	}
}

/* A head and a release name the `depth` revisions before them. */
static size_t count_earlier(const struct scene *scene, size_t index)
{
	return MIN2(index, (size_t)word_number(scene->options, "depth", REVISIONS_MAX));
}

/* Each copy is on m2. It is a snapshot of the revision that it names, or `live`. */
static void add_copies(struct scene *scene, const char *text)
{
	_cleanup_(strv_freep) char **items = strv_split(text ?: "", ",");

	scene->listed[1].copies = scene->copies;
	for (size_t i = 0; items && items[i]; i++) {
		scene->captures[i].revision = strtoll(items[i], NULL, 10);
		scene->copies[scene->listed[1].n_copies++] = (struct volume_copy){
			.ns = strstr(items[i], "blog") ? "blog" : "shop",
			.absent = strstr(items[i], "absent"),
			.capture = scene->captures[i].revision ? &scene->captures[i] : NULL,
		};
	}
}

/* m2 has a state of revision 1, and one of the revision that precedes a migration. */
static void add_timeline(struct scene *scene, const char *text)
{
	scene->moments[0].revision = 1;
	scene->moments[1] = (struct moment){ .revision = strtoll(text, nullptr, 10),
					     .precedes_migration = true };
	scene->timeline = (struct timeline){ .ns = strstr(text, "blog") ? "blog" : "shop",
					     .moments = scene->moments,
					     .n_moments = 2 };
	scene->listed[1].timelines = &scene->timeline;
	scene->listed[1].n_timelines = 1;
}

static void scene_parse(struct scene *scene, const struct words *options)
{
	const char *letters = options->text;
	size_t last = 0;

	*scene = (struct scene){ .options = options,
				 .service = { .name = "web", .digest = word(options, "digest") },
				 .volume = { .machine = word(options, "volume") },
				 .open.verb = word(options, "open"),
				 .standbys = { word(options, "standby") } };
	add_revisions(scene, letters);
	add_copies(scene, word(options, "copies"));
	if (word(options, "migrated"))
		add_timeline(scene, word(options, "migrated"));
	last = scene->count ? scene->count - 1 : 0;
	scene->volume.standbys = scene->standbys;
	scene->head = (struct head){
		.ns = "shop",
		.revision = scene->revisions[last].revision,
		.release = scene->revisions[last].release,
		.verb = scene->revisions[last].verb,
		.earlier = scene->revisions + last - count_earlier(scene, last),
		.n_earlier = count_earlier(scene, last),
		.services = &scene->service,
		.n_services = !!strchr("dsm", letters[strlen(letters) - 1]),
		.volumes = &scene->volume,
		.n_volumes = !!scene->volume.machine,
		.open = scene->open.verb ? &scene->open : NULL,
		.down = word(options, "down"),
	};
	for (size_t i = 0; i < 2; i++) {
		const char *id = i ? "m2" : "m1";

		scene->machines[i] = (struct machine_copies){ id, streq(word(options, "silent"), id)
									  ? NULL
									  : &scene->listed[i] };
	}
	scene->cluster = (struct cluster_copies){ scene->machines, 2 };
}

static void judge(const struct words *options, _unused_ const char *const *input,
		  struct strbuf *result)
{
	struct scene scene;

	scene_parse(&scene, options);
	put(result, namespace_is_removed(&scene.head, &scene.cluster) ? "removed" : "present");
}

static const struct row removals[] = {
	{ "a namespace with a service", { "dd" }, "present" },
	{ "one with nothing", { "dr" }, "removed" },
	{ "one that is only down", { "dr down" }, "present" },
	{ "one with an open deploy", { "dr open=deploy" }, "present" },
	{ "one with a volume", { "dr volume=m1" }, "present" },
	{ "one with a snapshot", { "drv copies=1" }, "present" },
	{ "or an unrecorded copy", { "drv copies=blog,live" }, "present" },
	{ "an absent copy does not count", { "drv copies=absent" }, "removed" },
	{ "nor does that of another namespace", { "drv copies=blog" }, "removed" },
	{ "a silent machine may have a copy", { "drv silent=m1" }, "present" },
	{ "also of an earlier volume", { "vdr silent=m2" }, "present" },
	{ "but not if there was none", { "dr silent=m2" }, "removed" },
};

/* The release of revision N has the image N. */
static void take(struct scene *scene, struct need_walk *walk, int64_t sequence,
		 struct image_needs *needs)
{
	_cleanup_free_ char *image = xasprintf("%lld", (long long)sequence);
	struct release release = { .ns = "shop", .revision = sequence };
	struct pair digest = { "web", image };
	struct service service = { .image = image };
	struct manifest manifest = { .services = &service, .n_services = 1 };
	size_t index = 0;

	while (scene->revisions[index].revision != sequence)
		index++;
	release.n_earlier = count_earlier(scene, index);
	release.earlier = scene->revisions + index - release.n_earlier;
	if (word(scene->options, "by-name"))
		release.manifest = &manifest;
	else
		release.digests = (struct pairs){ &digest, 1 };
	if (sequence == word_number(scene->options, "foreign", 0))
		release.ns = "blog";
	need_walk_take(walk, sequence == word_number(scene->options, "lost", 0) ? NULL : &release,
		       needs);
}

static void walk_all(const struct words *options, _unused_ const char *const *input,
		     struct strbuf *result)
{
	_cleanup_(image_needs_freep) struct image_needs *needs = codec_new(&image_needs_schema);
	_cleanup_(need_walk_clear) struct need_walk walk;
	struct scene scene;
	int64_t reads = 0;

	scene_parse(&scene, options);
	need_walk_begin(&walk, &scene.head, &scene.cluster, word_number(options, "keep", 0), needs);
	for (int64_t sequence = 0; (sequence = need_walk_next(&walk)); reads++)
		take(&scene, &walk, sequence, needs);
	put_list(result, "current=", needs->current);
	put_list(result, "earlier=", needs->earlier);
	for (size_t i = 0; i < needs->n_revisions; i++) {
		_cleanup_free_ char *label = xasprintf("%s=", needs->revisions[i].revision);

		put_list(result, label, needs->revisions[i].images);
	}
	put_number(result, "reads=", reads);
}

#define LAST_THREE "current=6 earlier=5,4 reads=3"
#define ALL_SIX "current=6 earlier=5,4,3,2,1 reads=6"

static const struct row walks[] = {
	{ "the last three revisions", { "dddddd" }, LAST_THREE },
	{ "also by the names of their images", { "dddddd by-name" }, LAST_THREE },
	{ "the head has ids too", { "d digest=x" }, "current=x,1 reads=1" },
	{ "a prune gets them by revision",
	  { "dddddd keep=2 digest=x" },
	  "current=x,6 earlier=5 shop@6=x,6 shop@5=5 reads=2" },
	{ "also those of a snapshot",
	  { "dddddd keep=1 copies=2" },
	  "current=6,2 shop@6=6 shop@2=2 reads=2" },
	{ "and all while a volume's machine is silent",
	  { "dd keep=1 volume=m1 silent=m1" },
	  "current=2 earlier=1 shop@2=2 shop@1=1 reads=2" },
	{ "nothing is committed", { "- open=deploy" }, "reads=0" },
	{ "a migration does not count", { "ddddmm" }, "current=4 earlier=3,2 reads=5" },
	{ "nor does a scale", { "ddddss" }, "current=6,5,4 earlier=3,2 reads=5" },
	{ "also an earlier one", { "dddssd depth=1" }, "current=6 earlier=5,4,3,2 reads=5" },
	{ "a revision without a release is not read", { "vd" }, "current=2 reads=1" },
	{ "a removed namespace needs nothing", { "dddr" }, "reads=0" },
	{ "one that is down does", { "dddddr down" }, LAST_THREE },
	{ "an open deploy needs no more", { "dddddd open=deploy" }, LAST_THREE },
	{ "an open rollback may need any", { "dddddd open=rollback" }, ALL_SIX },
	{ "a lost release still counts", { "dddddd lost=5" }, "current=6 earlier=4 reads=3" },
	{ "so does a reused sequence", { "dddddd foreign=5" }, "current=6 earlier=4 reads=3" },

	{ "a snapshot needs its revision",
	  { "dddddd copies=2" },
	  "current=6,2 earlier=5,4 reads=4" },
	{ "so does each further one",
	  { "dddddd copies=3,1" },
	  "current=6,3,1 earlier=5,4 reads=5" },
	{ "also one of the last revisions",
	  { "dddddd copies=5" },
	  "current=6,5 earlier=4 reads=3" },
	{ "but not that of another namespace", { "dddddd copies=2blog" }, LAST_THREE },
	{ "nor a live copy", { "dddddd copies=live" }, LAST_THREE },
	{ "the state before a migration needs its revision, unlike other states",
	  { "dddddd migrated=2" },
	  "current=6,2 earlier=5,4 reads=4" },
	{ "but not that of another namespace", { "dddddd migrated=2blog" }, LAST_THREE },
	{ "an omitted revision has the images of the one before it",
	  { "dd-dddd copies=3" },
	  "current=7,2 earlier=6,5 reads=4" },
	{ "a volume's silent machine may have any snapshot",
	  { "dddddd volume=m1 silent=m1" },
	  ALL_SIX },
	{ "so may that of a standby", { "dddddd volume=m1 standby=m2 silent=m2" }, ALL_SIX },
	{ "but no other", { "dddddd volume=m1 silent=m2" }, LAST_THREE },
	{ "nor one that answers", { "dddddd volume=m1 standby=m2" }, LAST_THREE },
	{ "an empty namespace keeps only its last revisions for a silent one",
	  { "dddddrv silent=m1" },
	  "current=6 earlier=5,4 reads=4" },

	{ "the releases name what the head does not", { "dddddd depth=1" }, LAST_THREE },
	{ "they lead to an old snapshot",
	  { "dddddddd depth=2 copies=1" },
	  "current=8,1 earlier=7,6 reads=6" },
	{ "and no further", { "dddddddd depth=1 copies=4" }, "current=8,4 earlier=7,6 reads=5" },
	{ "the oldest known revision is a migration with the snapshot's release",
	  { "ddmddddd depth=3 copies=2" },
	  "current=8,2 earlier=7,6 reads=4" },
	{ "or a `volume rm`", { "ddvddddd depth=3 copies=2" }, "current=8,2 earlier=7,6 reads=4" },
	{ "the snapshot is of an unknown migration between them",
	  { "dmmddddd depth=3 copies=2" },
	  "current=8,1 earlier=7,6 reads=4" },
	{ "the repeated release is not needed for an older snapshot",
	  { "ddmddddd depth=3 copies=1" },
	  "current=8,1 earlier=7,6 reads=5" },
	{ "or to every revision", { "dddddd depth=2 open=rollback" }, ALL_SIX },
	{ "a lost one ends the chain",
	  { "dddddddd depth=1 copies=1 lost=4" },
	  "current=8 earlier=7,6 reads=5" },
};

static void match(const struct words *options, _unused_ const char *const *input,
		  struct strbuf *result)
{
	_cleanup_(stored_image_freep) struct stored_image *image =
		parsed(&stored_image_schema,
		       "{'id':'sha256:1','aliases':['sha256:2'],'tags':['plain','localhost/app:1',"
		       "'docker.io/library/web:latest','other.net/db:1']}");

	for (const char *name = options->text; *name; name += strlen(name) + 1)
		put(result, image_has_name(image, name) ? name : NULL);
}

static const struct row names[] = {
	{ "an image has its id and its aliases",
	  { "sha256:1 sha256:2 sha256:3" },
	  "sha256:1 sha256:2" },
	{ "a tag in each spelling", { "web web:latest web:1 plain" }, "web web:latest" },
	{ "also without Podman's prefix",
	  { "app:1 localhost/app:1 app:2 db:1" },
	  "app:1 localhost/app:1" },
};

/* The words are the names that Ployz has used, and the second input has the image's tags. */
static void match_all(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(strv_freep) char **tags = strv_split(input[1], " ");
	_cleanup_(strv_freep) char **used = xcalloc(1, sizeof(*used));
	const struct stored_image image = { .tags = tags };

	for (const char *name = options->text; *name; name += strlen(name) + 1)
		strv_push(&used, xstrdup(name));
	put(result, image_has_only_names(&image, used) ? "only" : "other");
}

static const struct row only_names[] = {
	{ "the tag is the name", { "web:1", "web:1" }, "only" },
	{ "in another spelling", { "web", "docker.io/library/web:latest" }, "only" },
	{ "or with Podman's prefix", { "app:1", "localhost/app:1" }, "only" },
	{ "each tag has a name", { "web:3 web:2 web:1", "web:1 web:2" }, "only" },
	{ "an image without a tag", { "web:1", "" }, "only" },
	{ "a digest is not a tag", { "web:1", "web@sha256:1 web:1" }, "only" },
	{ "agentd's own name is no user's", { "web:1", "localhost/ployz/kept:12 web:1" }, "only" },
	{ "a user has added a version", { "web:1", "web:1 web:keep" }, "other" },
	{ "or a repository", { "web:1", "mine:1 web:1" }, "other" },
	{ "or a registry", { "web:1", "web:1 other.net/web:1" }, "other" },
	{ "a tag, and no name", { "", "web:1" }, "other" },
};

static void test_wait(void)
{
	unsetenv("PLOYZ_IMAGE_WAIT");
	is_int(image_wait_s(), 3600, "an image waits an hour for its deploy");
	setenv("PLOYZ_IMAGE_WAIT", "20m", 1);
	is_int(image_wait_s(), 1200, "or as long as the environment says");
	setenv("PLOYZ_IMAGE_WAIT", "soon", 1);
	is_int(image_wait_s(), 3600, "if that is a duration");
}

int main(void)
{
	long blocks = 0;

	test_wait();
	blocks_begin();
	blocks = blocks_live;
	ROWS_CHECK(removals, judge);
	ROWS_CHECK(walks, walk_all);
	ROWS_CHECK(names, match);
	ROWS_CHECK(only_names, match_all);
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}
