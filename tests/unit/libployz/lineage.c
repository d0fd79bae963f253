/* Tests the manifest of a branch, and the revisions that the entries of a snapshot repeat. */
#include "lib/model/namespace/lineage.h"

#include "lib/base/str.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/namespace.h"
#include "lib/model/namespace/operations.h"
#include "tests/tap.h"

#define SERVICES(ns, db, web)                                                                     \
	"namespace: " ns "\nvolumes: {data: {}}\nservices:\n"                                     \
	"  db: {image: x, ports: {sql: {port: 1}}, mounts: [{volume: data, target: /d}]" db "}\n" \
	"  job: {image: x, schedule: '@daily'}\n"                                                 \
	"  idle: {image: x, replicas: 0}\n"                                                       \
	"  web: {image: x, ports: {http: {port: 2}}" web "}\n"

static const char source[] = SERVICES(
	"shop",
	", publish: [{port: sql, host_port: 5432}], routes: [{tcp: {port: sql, listen: 6000}}]",
	", replicas: 3, routes: [{http: {port: http, hosts: [a.test, b.test]}},"
	" {http: {port: http, hosts: [c.test]}}]");
static const char branch[] =
	SERVICES("copy", "", ", replicas: 2, routes: [{http: {port: http, hosts: [new.test]}}]");

static struct manifest *parsed(const char *text)
{
	_cleanup_(strv_freep) char **errors = NULL;
	struct manifest *manifest = NULL;

	manifest_parse("test", text, strlen(text), &manifest, &errors);
	is(errors ? errors[0] : NULL, NULL, "the manifest is valid");
	return manifest;
}

static void try_apply(const char *text, const char *omissions, const char *name)
{
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(text),
						  *wanted = parsed(branch);
	_cleanup_(lineage_freep) struct lineage *lineage = codec_new(&lineage_schema);
	_cleanup_(strv_freep) char **omitted = NULL;
	_cleanup_free_ char *got = NULL, *expected = NULL, *lines = NULL;

	pairs_add(&lineage->hosts, "a.test", "new.test");
	lineage->replicas = 2;
	omitted = lineage_apply(lineage, "copy", manifest);
	got = codec_print(&manifest_schema, manifest);
	expected = codec_print(&manifest_schema, wanted);
	lines = strv_join(omitted, "; ");
	is(got, expected, name);
	is(lines, omissions, "what is left out is named");
}

static void try_remember(void)
{
	_cleanup_(head_freep) struct head *head = codec_new(&head_schema),
					  *next = codec_new(&head_schema);

	head->revision = next->revision = 30;
	for (int64_t i = 0; i < 60; i++)
		head_remember(head, &(const struct head){ .revision = i / 2 + 1,
							  .release = 100 + i / 2 });
	head_remember(next, head);
	is_int((int64_t)next->n_earlier, HEAD_EARLIER_MAX, "a head passes the last revisions on");
	is_int(next->earlier[0].revision, 20, "from the oldest");
	is_int(next->earlier[HEAD_EARLIER_MAX - 1].release, 128, "to the one before its own");
}

static void try_routine(const char *verb)
{
	_cleanup_(head_freep) struct head *head = codec_new(&head_schema);

	head->revision = 100;
	for (int64_t n = 1; n < 100; n++)
		head_remember(head,
			      &(const struct head){
				      .revision = n,
				      .verb = (char *)(n <= 3 || n == 50 ? "deploy" : verb) });
	ok(head->n_earlier == HEAD_EARLIER_MAX && head->earlier[0].revision == 1 &&
		   head->earlier[3].revision == 50 && head->earlier[4].revision == 94,
	   "revisions of %s push out no deploy", verb);
}

int main(void)
{
	try_apply(source,
		  "route tcp/6000 of service db; published port 5432 of service db; host b.test of "
		  "service web; host c.test of service web",
		  "a branch keeps only the renamed hosts, and one writer of an exclusive volume");
	try_apply(branch, "", "the manifest of the branch itself stays as it is");
	try_remember();
	try_routine("restart");
	try_routine("heal");
	try_routine(VERB_SCHEDULED_SCALE);
	return tap_done();
}
