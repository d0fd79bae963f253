/* Tests the phases of a rollout with a table of scripts: a model and events as input, a result and
 * commands as output. script.h describes the lines. Included once in a test. */
#ifndef PLOYZ_TESTS_ROLLOUTS_ROWS_H
#define PLOYZ_TESTS_ROLLOUTS_ROWS_H

#include "tests/lib/rollouts/script.h"

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"
#include "tests/tap.h"

#define WEB "{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"replicas\":2}}}"
#define ROUTED                                                                                   \
	"{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"ports\":{\"http\":{" \
	"\"port\":80}},\"routes\":[{\"http\":{\"port\":\"http\",\"hosts\":[\"shop.test\"]}}]}}}"
#define PRE                                                                                    \
	"{\"namespace\":\"shop\",\"services\":{\"db\":{\"image\":\"d:2\"},\"web\":{\"image\":" \
	"\"w:2\",\"depends_on\":[\"db\"],\"pre_deploy\":{\"command\":[\"/migrate\"]}}}}"
#define HEAD                                                                                       \
	"{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"writer\":\"d1\",\"epoch\":2,"  \
	"\"generation\":1,\"hash\":\"h\",\"release\":9,\"release_number\":4,\"services\":[{"       \
	"\"name\":\"web\",\"digest\":\"sha256:1\",\"stop_grace\":\"2s\",\"slots\":[{\"slot\":0,"   \
	"\"instance\":\"shop.web.0.d1\",\"machine\":\"m1\",\"address\":\"10.101.1.2\"},{\"slot\":" \
	"1,"                                                                                       \
	"\"instance\":\"shop.web.1.d1\",\"machine\":\"m2\",\"address\":\"10.101.2.2\"}]}]}"
#define HEAD_OPEN                                                                            \
	"{\"namespace\":\"shop\",\"writer\":\"d0\",\"epoch\":2,\"open\":{\"deploy\":\"d0\"," \
	"\"epoch\":2,\"machine\":\"m1\"}}"
#define TWO_ON_M1 PLAN(ROW("web", "0", "start", "m1", "") "," ROW("web", "1", "start", "m1", ""))
#define VOLUMES                                                                                \
	"{\"namespace\":\"shop\",\"volumes\":{\"data\":{},\"old\":{}},\"services\":{\"web\":{" \
	"\"image\":\"w:2\",\"pre_deploy\":{\"command\":[\"/m\"]},\"mounts\":["                 \
	"{\"tmpfs\":\"64M\",\"target\":\"/t\"},{\"volume\":\"data\",\"target\":\"/d\"},"       \
	"{\"volume\":\"old\",\"target\":\"/o\"}]}}}"
#define PLAN_VOLUMES                                                                         \
	"{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"volumes\":["                  \
	"{\"name\":\"data\",\"machine\":\"m1\",\"new\":true},{\"name\":\"old\",\"machine\":" \
	"\"m1\"}],"                                                                          \
	"\"slots\":[" ROW("web", "0", "start", "m1", "") "]}"
#define ROW(service, slot, action, machine, more)                             \
	"{\"service\":\"" service "\",\"slot\":" slot ",\"action\":\"" action \
	"\",\"machine\":\"" machine "\"" more "}"
#define PLAN(rows) \
	"{\"namespace\":\"shop\",\"head\":5,\"sequence\":4,\"changes\":true,\"slots\":[" rows "]}"
#define REPLACE                                                                      \
	PLAN(ROW("web", "0", "replace", "m1", ",\"old\":\"shop.web.0.d1\"") "," ROW( \
		"web", "1", "replace", "m2", ",\"old\":\"shop.web.1.d1\""))
#define KEEP_AND_START                     \
	PLAN(ROW("web", "0", "keep", "m1", \
		 ",\"instance\":\"shop.web.0.d1\"") "," ROW("web", "1", "start", "m2", ""))
#define STOP_FIRST                            \
	PLAN(ROW("web", "0", "replace", "m1", \
		 ",\"old\":\"shop.web.0.d1\",\"update\":\"stop-first\""))
#define HEAD_LONG                                                                              \
	"{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"services\":[{\"name\":"    \
	"\"web\",\"stop_grace\":\"2h\",\"slots\":[{\"slot\":0,\"instance\":\"shop.web.0.d1\"," \
	"\"machine\":\"m1\"}]}]}"
#define OLD                                                                                       \
	"{\"id\":\"shop.web.0.d0\",\"namespace\":\"shop\",\"service\":\"web\",\"deploy\":\"d0\"," \
	"\"state\":\"ready\"}"
#define PENDING_D0 \
	"{\"deploy\":\"d0\",\"namespace\":\"shop\",\"phase\":\"cleanup_pending\",\"sequence\":3}"
/* No gateway confirms, and the lease is renewed meanwhile. */
#define UNCONFIRMED    \
	"lease held\n" \
	"tick 20\n"    \
	"lease held\n" \
	"tick 11\n"    \
	"fails CLEANUP_PENDING has not confirmed\n"
#define PENDING                                                                                   \
	"{\"deploy\":\"d1\",\"namespace\":\"shop\",\"phase\":\"cleanup_pending\",\"sequence\":3," \
	"\"left\":[{\"instance\":\"shop.web.1.d0\",\"machine\":\"m2\"}]}"
#define ALWAYS \
	"{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"pull\":\"always\"}}}"
#define LATE "{\"namespace\":\"shop\",\"revision\":4,\"deploy\":\"late\",\"writer\":\"late\"}"
#define REVISION(number, hash) \
	"{\"namespace\":\"shop\",\"revision\":" number ",\"release\":7,\"hash\":\"" hash "\"}"
#define RELEASE "{\"namespace\":\"shop\",\"manifest\":" WEB "}"
#define HEAD_ALWAYS                                                                               \
	"{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"writer\":\"d1\",\"epoch\":2," \
	"\"generation\":1,\"services\":[{\"name\":\"web\",\"digest\":\"sha256:1\",\"slots\":[{"   \
	"\"slot\":0,\"instance\":\"shop.web.0.d1\",\"machine\":\"m1\",\"hash\":"                  \
	"\"b730661005ecbc743981adff9d47253dd49422f492811e59ce9f12cd44488c7a\"}]}]}"
#define INSTANCE(id, state)                                                                  \
	"{\"id\":\"" id                                                                      \
	"\",\"namespace\":\"shop\",\"service\":\"web\",\"deploy\":\"d2\",\"state\":\"" state \
	"\",\"address\":\"10.101.1.9\"}"
#define STATE(id, state) "{\"instance\":" INSTANCE(id, state) ",\"sequence\":7}"
#define APPLIED(n) "{\"applied\":{\"generation\":1,\"intent\":" #n ",\"facts\":99}}"

struct script_row {
	const char *what;
	struct script_options options;
	const char *script;
};

static int rows_run(const struct script_row *rows, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		char *problem = script_run(&rows[i].options, rows[i].script);

		ok(!problem, "%s", rows[i].what);
		if (problem)
			tap_show("problem", problem);
		free(problem);
	}
	return tap_done();
}

#endif
