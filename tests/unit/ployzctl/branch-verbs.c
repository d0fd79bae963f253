/* Tests which values the containers of a branch and of its source get from `branch`, `deploy`,
 * `rollback` and `promote`. Each value of the source that must not reach a branch has `canary` in
 * it. */
#include "lib/model/namespace/branch-env.h"
#include "ployzctl/client/deploy/rollback-values.h"
#include "tests/lib/value-checks.h"

static void is_branch_with(const char *ns, const char *expected)
{
	runs_with(ns, expected);
	stores(ns, "canary", false);
}

#define SHOP                                                            \
	"name: shop\n"                                                  \
	"services:\n"                                                   \
	"  web:\n"                                                      \
	"    image: site:${TAG:-1}\n"                                   \
	"    command: [\"--key=${KEY}\", \"${CACHE:-canary.cache}\"]\n" \
	"    environment:\n"                                            \
	"      - KEY\n"                                                 \
	"      - URL=pg://${KEY}@${HOST}/${NAME}\n"                     \
	"      - SANDBOX\n"                                             \
	"      - MAIL=${MAIL_HOST:-canary.mail}\n"                      \
	"      - MODE=${NAME:+named}\n"                                 \
	"    configs: [{source: app, target: /app.conf}]\n"             \
	"    secrets: [file, variable]\n"                               \
	"  worker:\n"                                                   \
	"    image: worker:1\n"                                         \
	"    environment: {LOG_VERSION: '${LOG_VERSION}'}\n"            \
	"configs: {app: {content: 'config ${KEY}'}}\n"                  \
	"secrets: {file: {file: key.txt}, variable: {environment: KEY}}\n"
#define DOTENV(level) "KEY=canary-key\nHOST=canary.db\nNAME=shop\nLOG_VERSION=" level "\n"
#define PRODUCTION(level)                          \
	"web /app.conf=config canary-key\n"        \
	"web /run/secrets/file=canary-file\n"      \
	"web /run/secrets/variable=canary-key\n"   \
	"web KEY=canary-key\n"                     \
	"web MAIL=canary.mail\n"                   \
	"web MODE=named\n"                         \
	"web URL=pg://canary-key@canary.db/shop\n" \
	"web runs --key=canary-key\n"              \
	"web runs canary.cache\n"                  \
	"worker LOG_VERSION=" level "\n"
#define OWN(key, level)                       \
	"web /app.conf=config " key "\n"      \
	"web /run/secrets/file=own-file\n"    \
	"web /run/secrets/variable=" key "\n" \
	"web CACHE=test.cache\n"              \
	"web HOST=test.db\n"                  \
	"web KEY=" key "\n"                   \
	"web MAIL=\n"                         \
	"web MODE=named\n"                    \
	"web SANDBOX=1\n"                     \
	"web URL=pg://" key "@test.db/shop\n" \
	"web runs --key=" key "\n"            \
	"web runs test.cache\n"               \
	"worker HOST=test.db\n"               \
	"worker LOG_VERSION=" level "\n"
#define BRANCH "branch shop pr --env HOST=test.db --env web/CACHE=test.cache --env-file own.env"

static void begin_shop(void)
{
	cluster_begin();
	write_file("compose.yaml", SHOP);
	write_file(".env", DOTENV("info"));
	write_file("key.txt", "canary-file");
	write_file("own.env", "KEY=own\nKYE=typo\nSANDBOX=1\nMAIL_HOST=\n");
	should("deploy");
}

static void begin_branch(void)
{
	begin_shop();
	set_secret("pr/compose-secret-file", "own-file");
	should(BRANCH);
}

/* --- a branch keeps its values */

static void later_deploys(void)
{
	begin_branch();
	prints("shared with shop: LOG_VERSION, MODE, NAME\n");
	prints("nothing in the project uses variable KYE");
	is_branch_with("pr", OWN("own", "info"));
	check_part(cluster.last_request, "=own", false, "the manifest");
	runs_with("shop", PRODUCTION("info"));

	write_file(".env", DOTENV("debug"));
	setenv("KEY", "canary-of-the-shell", true);
	should("deploy --namespace pr");
	unsetenv("KEY");
	prints("shared with shop: MODE, NAME\n");
	stores("pr", "compose-env-web:", false);
	is_branch_with("pr", OWN("own", "debug"));
	should("deploy --namespace pr");
	omits("stored");
	is_branch_with("pr", OWN("own", "debug"));

	/* A fresh checkout lacks the values that the branch replaces. */
	write_file(".env", "NAME=shop\nLOG_VERSION=warn\n");
	unlink("key.txt");
	should("deploy --namespace pr");
	is_branch_with("pr", OWN("own", "warn"));
	runs_with("shop", PRODUCTION("info"));
	stores("shop", "own", false);
	cluster_end();
}

static void rollbacks(void)
{
	begin_branch();
	write_file(".env", DOTENV("debug"));
	should("deploy --namespace pr");
	should("rollback pr --to 1");
	omits("recorded as a deploy");
	is_branch_with("pr", OWN("own", "info"));

	set_secret("pr/ployz-branch-env", "KEY=second\n");
	should("deploy --namespace pr");
	is_branch_with("pr", OWN("second", "debug"));
	should("rollback pr --to 1");
	prints("recorded as a deploy");
	is_branch_with("pr", OWN("second", "info"));

	set_secret("pr/ployz-branch-env", "KEY=third\n");
	changes_nothing("rollback pr --to 2 --dry-run", EXIT_DONE);
	refuses("rollback pr --to 2 --with-data --yes", EXIT_FAILED,
		"lacks the branch's newer values");
	should("rollback pr --to 2");
	is_branch_with("pr", OWN("third", "debug"));
	should("branch pr child --env NAME=other");
	gets_value("child", "web URL=pg://third@test.db/other\n");
	cluster_end();
}

static void rollback_with_both_kinds(void)
{
	begin_shop();
	should("branch shop pr --env-file own.env --env web/KEY=readable");
	write_file(".env", DOTENV("debug"));
	should("deploy --namespace pr");
	set_secret("pr/ployz-branch-env", "KEY=second\n");
	should("rollback pr");
	gets_value("pr", "web KEY=readable\n");
	gets_value("pr", "web URL=pg://readable@canary.db/shop\n");
	cluster_end();
}

/* Only a deploy of the files can give the branch's value to an image. */
static void own_image(void)
{
	begin_branch();
	set_secret("pr/ployz-branch-env", "TAG=2\n");
	should("deploy --namespace pr");
	check_part(cluster.last_request, "site:2", true, "the request");
	should("branch pr child");
	set_secret("pr/ployz-branch-env", "TAG=3\n");
	should("deploy --namespace pr");
	should("rollback pr");
	cluster_end();
}

static void values_after_the_branch(void)
{
	begin_shop();
	should("branch shop pr");
	prints("shared with shop: HOST, KEY, LOG_VERSION, MAIL, MAIL_HOST, MODE, NAME, URL, "
	       "secret ");
	runs_with("pr", PRODUCTION("info"));
	set_secret("pr/ployz-branch-env", "KEY=own\n");
	set_secret("pr/compose-secret-file", "own-file");
	should("deploy --namespace pr");
	should("rollback pr --to 1");
	gets_value("pr",
		   "web /run/secrets/file=own-file\nweb /run/secrets/variable=own\nweb KEY=own\n");
	set_secret("pr/compose-env-web", "{\"URL\":\"whole\"}");
	should("deploy --namespace pr");
	gets_value("pr", "web URL=whole\n");

	set_secret("pr/ployz-branch-env", "TAG=2\n");
	refuses("rollback pr --to 1", EXIT_USAGE, "variable TAG: the project also uses it");
	set_secret("pr/compose-env-web", "no variables");
	refuses("deploy --namespace pr", EXIT_USAGE, "neither an env file nor a JSON object");
	cluster_end();
}

static void branch_of_branch(void)
{
	begin_branch();
	should("branch pr child");
	is_branch_with("child", OWN("own", "info"));
	should("deploy --namespace child");
	is_branch_with("child", OWN("own", "info"));
	write_file("first.env", "KEY=first\n");
	write_file("last.env", "KEY=last\n");
	should("branch pr other --env-file first.env --env-file last.env");
	is_branch_with("other", OWN("last", "info"));
	is_branch_with("pr", OWN("own", "info"));
	cluster_end();
}

static void read_only_key(void)
{
	begin_branch();
	cluster.is_read_only = true;
	changes_nothing("deploy --namespace pr --dry-run", EXIT_DONE);
	prints("the plan assumes that the values of branch pr are unchanged");
	omits("env.");
	refuses("deploy --namespace pr", EXIT_FAILED, "this key may only read");
	cluster_end();
}

/* The rollback of `deploy --watch`, to revision 1 of the namespace in the first word. */
static int roll_back_unattended(struct ployzctl *ctl, _unused_ int argc, char **argv)
{
	_cleanup_(deploy_task_clear) struct deploy_task task = { .ctl = ctl };

	return session_open(ctl) ?: rollback_unattended(&task, argv[0], 1);
}

static void unattended_rollback(void)
{
	begin_branch();
	write_file(".env", DOTENV("debug"));
	should("deploy --namespace pr");
	set_secret("pr/ployz-branch-env", "KEY=second\n");
	is_int(run_with(roll_back_unattended, "pr"), EXIT_DONE, "an unattended rollback");
	is_branch_with("pr", OWN("second", "info"));
	should("branch pr child --env NAME=other");
	gets_value("child", "web URL=pg://second@test.db/other\n");
	cluster_end();
}

/* An older version has set a variable of --env only where it stands alone. */
static void revision_of_older_version(void)
{
	_cleanup_(release_freep) struct release *release = NULL;

	begin_shop();
	should("branch shop pr");
	release = stored_release("pr");
	pairs_add(&release->manifest->branch_env, "KEY", "own");
	branch_env_apply(release->manifest);
	commit(&(struct deploy_request){
		.deploy = "older", .verb = "deploy", .manifest = release->manifest });
	should("deploy --namespace pr");
	gets_value("pr", "web URL=pg://own@canary.db/shop\n");
	refuses("rollback pr --to 2", EXIT_FAILED, "may have the source's value of KEY");
	cluster_end();
}

#define LONG_NAME "a-service-whose-name-is-too-long-for-its-secret-"

static void long_names(void)
{
	cluster_begin();
	write_file("compose.yaml", "name: shop\nservices:\n"
				   "  " LONG_NAME "1: {image: a, environment: {URL: 'a${KEY}'}}\n"
				   "  " LONG_NAME "2: {image: b, environment: {URL: 'b${KEY}'}}\n");
	write_file(".env", "KEY=canary\n");
	write_file("own.env", "KEY=-own\n");
	should("deploy");
	should("branch shop pr --env-file own.env");
	is_branch_with("pr", LONG_NAME "1 URL=a-own\n" LONG_NAME "2 URL=b-own\n");
	cluster_end();
}

/* --- requests that fail */

/* Fails each request and each read of the command in turn. It must then commit nothing, or else
 * the expected values. */
static void survives_failures(const char *line, const char *ns, const char *expected)
{
	const size_t logged = cluster.n_logged, head = sequence_of(ns);
	int failing = 0, wrong = 0;

	for (bool is_reached = true; is_reached && !wrong; store_truncate(logged)) {
		_cleanup_free_ char *values = NULL;
		int code = 0;

		cluster.countdown = ++failing;
		code = run_line(line);
		is_reached = !cluster.countdown;
		cluster.countdown = 0;
		values = values_of(ns);
		if (sequence_of(ns) == head ? code && is_reached : streq(values, expected))
			continue;
		wrong = failing;
		tap_show("values", values);
		tap_show("output", cluster.output);
	}
	ok(!wrong, "`%s` with a failure of request %d, and of each before it", line, failing);
}

static void failed_requests(void)
{
	begin_shop();
	set_secret("pr/compose-secret-file", "own-file");
	survives_failures(BRANCH, "pr", OWN("own", "info"));
	should(BRANCH);
	survives_failures("branch pr child", "child", OWN("own", "info"));
	write_file(".env", DOTENV("debug"));
	survives_failures("deploy --namespace pr", "pr", OWN("own", "debug"));
	should("deploy --namespace pr");
	set_secret("pr/ployz-branch-env", "KEY=second\n");
	survives_failures("rollback pr", "pr", OWN("second", "info"));
	remove_namespace("pr", true);
	set_secret("pr/compose-secret-file", "own-file");
	survives_failures("branch shop pr --env-file own.env --copy-secrets", "pr",
			  OWN("own", "info"));
	cluster_end();
}

/* --- versions */

/* A secret keeps only its last versions, and the one in use. */
static void failed_deploys(void)
{
	begin_branch();
	write_file(".env", DOTENV("debug"));
	should("deploy --namespace pr");
	cluster.deploy_exit = EXIT_FAILED;
	for (int i = 0; i < 2 * SECRET_VERSIONS_MAX; i++) {
		_cleanup_free_ char *key = xasprintf("KEY=key-%d\n", i);

		write_file("value", key);
		run_line("secret set pr/ployz-branch-env -f value");
		run_line(i < SECRET_VERSIONS_MAX ? "deploy --namespace pr" : "rollback pr");
	}
	runs_with("pr", OWN("own", "debug"));
	cluster_end();
}

static void unchanged_values(void)
{
	begin_shop();
	write_file(".env", DOTENV("debug"));
	should("deploy");
	should("rollback shop");
	should("deploy");
	omits("stored");
	runs_with("shop", PRODUCTION("debug"));
	should("rollback shop");
	write_file(".env", DOTENV("info"));
	should("deploy");
	omits("stored");
	runs_with("shop", PRODUCTION("info"));
	cluster_end();
}

/* The lost manifest may name versions that the store has lost too. */
static void lost_manifest(void)
{
	_cleanup_(head_freep) struct head *head = NULL;

	begin_shop();
	head = stored_head("shop");
	head->hash[0] = head->hash[0] == '0' ? '1' : '0';
	store_head(head);
	write_file(".env", DOTENV("debug"));
	should("deploy");
	prints("secret shop/compose-env-worker: version 1001 stored");
	cluster_end();
}

static void removed_machine(void)
{
	cluster_begin();
	add_machine("m2");
	write_file("compose.yaml", "name: shop\nservices:\n  web:\n    image: a\n"
				   "    environment: {URL: 'password=${KEY} host=${HOST}', "
				   "LOG_VERSION: '${LOG_VERSION}'}\n");
	write_file(".env", "KEY=old\nHOST=first\nLOG_VERSION=info\n");
	should("deploy");
	store_member("m2", "removed");
	write_file(".env", "KEY=old\nHOST=second\nLOG_VERSION=debug\n");
	should("deploy");
	prints("the removed machine m2 could decrypt KEY in URL of shop/compose-env-web too");
	write_file(".env", "KEY=new\nHOST=second\nLOG_VERSION=debug\n");
	should("deploy");
	omits("could decrypt");
	write_file(".env", "KEY=new\nHOST=second\nLOG_VERSION=info\n");
	should("deploy");
	prints("could decrypt LOG_VERSION of");
	cluster_end();
}

/* --- a value that would not take effect everywhere */

static void refusals(void)
{
	begin_shop();
	refuses("branch shop pr --env TAG=2", EXIT_USAGE, "also uses it in `web image`");
	refuses("branch shop pr --env NAME=", EXIT_USAGE, "also uses it in `web env MODE`");
	refuses("branch shop pr --env wbe/KEY=x", EXIT_USAGE, "the source has no service 'wbe'");
	refuses("branch shop pr --env-file own.env --env KEY=x", EXIT_USAGE, "--env sets it too");
	refuses("branch shop pr --env-file /dev/null", EXIT_USAGE, "it has no variable");
	refuses("branch shop pr --env-file missing", EXIT_USAGE, "cannot read env file");
	write_file("bad.env", "KEY=own\nURL=${OTHER}\n");
	refuses("branch shop pr --env-file bad.env", EXIT_USAGE, "the line needs a variable");
	write_file("tag.env", "TAG=2\n");
	refuses("branch shop pr --env-file tag.env", EXIT_USAGE, "also uses it in `web image`");
	refuses("branch shop shop", EXIT_FAILED, "that namespace exists");
	changes_nothing(BRANCH " --dry-run", EXIT_DONE);
	remove_secret(&(struct secret_ref){ .ns = "shop", .name = SECRET_USES }, NULL);
	refuses("branch shop pr --env KEY=x", EXIT_USAGE, "it may be a part of other values");
	cluster_end();
}

/* The record of the second deploy has other positions, and the first revision runs. */
static void record_of_another_revision(void)
{
	begin_shop();
	write_file(".env",
		   "KEY=canary-much-longer-key\nHOST=canary.db\nNAME=shop\nLOG_VERSION=info\n");
	should("deploy");
	should("rollback shop --accept-variables");
	runs_with("shop", PRODUCTION("info"));
	set_secret("pr/compose-secret-file", "own-file");
	should(BRANCH);
	is_branch_with("pr", OWN("own", "info"));
	cluster_end();
}

static void mounted_env_file(void)
{
	cluster_begin();
	write_file("compose.yaml", "name: site\nservices:\n  web:\n    image: site:1\n"
				   "    environment: {KEY: '${KEY}', COPY: canary-key}\n"
				   "    volumes: ['./.env:/app/.env:ro']\n");
	write_file(".env", "KEY=canary-key\n");
	should("deploy");
	refuses("branch site pr --env KEY=own", EXIT_USAGE, "also gets it in the file /app/.env");
	set_secret("pr/compose-file-env", "KEY=own");
	should("branch site pr --env KEY=own");
	prints("is also written in `web env COPY`, where it stays");
	runs_with("pr", "web /app/.env=KEY=own\nweb COPY=canary-key\nweb KEY=own\n");
	cluster_end();
}

/* --- a branch that is removed */

static void made_again(void)
{
	begin_branch();
	remove_namespace("pr", false);
	refuses("deploy --namespace pr", EXIT_FAILED, "deploy with --not-a-copy");
	refuses("deploy --namespace pr --not-a-copy", EXIT_FAILED, "values in place of its own");
	secret_copies_remove(&(struct ployzctl){ .machine = "m1" }, "pr");
	refuses("branch shop pr --copy-secrets", EXIT_FAILED, "had an env file");
	refuses("branch shop pr --env-file own.env", EXIT_FAILED, "file had its own value");
	changes_nothing("deploy --namespace pr --not-a-copy --dry-run", EXIT_DONE);
	prints("does not get the env file of the removed branch");

	set_secret("pr/compose-secret-file", "own-file");
	should("branch shop pr --env-file own.env");
	prints("variable HOST is kept from the removed branch pr");
	is_branch_with("pr", OWN("own", "info"));
	remove_namespace("pr", true);
	should("branch shop pr --reset-env --copy-secrets");
	runs_with("pr", PRODUCTION("info"));
	cluster_end();
}

static void name_of_removed_branch(void)
{
	begin_shop();
	should("branch shop pr");
	refuses("deploy --namespace pr --not-a-copy", EXIT_FAILED, "is still a copy");
	remove_namespace("pr", true);
	write_file("pr.yaml", "namespace: pr\nservices: {web: {image: 'site:1'}}\n");
	refuses("deploy --namespace pr", EXIT_FAILED, "`ployzctl branch shop pr`");
	refuses("plan --namespace pr", EXIT_FAILED, "it is a removed branch");
	refuses("deploy -f pr.yaml", EXIT_FAILED, "it is a removed branch");
	unlink(".env");
	refuses("deploy --namespace pr", EXIT_FAILED, "it is a removed branch");
	should("deploy -f pr.yaml --not-a-copy");
	check_part(cluster.last_request, "\"not_a_copy\":true", true, "the request");
	cluster_end();
}

static void outside(void)
{
	begin_shop();
	should("branch shop closed");
	check_part(cluster.last_request, "\"internal\":true", true, "the request");
	omits("reaches the outside");
	refuses("branch closed pr --allow-outside", EXIT_FAILED, "or copy shop instead");
	refuses("branch shop pr --allow-outside --internal", EXIT_USAGE, "only one of them");
	should("branch shop open --allow-outside --env HOST=test.db");
	check_part(cluster.last_request, "\"internal\"", false, "the request");
	prints("open reaches the outside with these secrets of shop: KEY, ");
	prints("secret compose-secret-file");
	should("deploy --namespace open");
	should("branch open second");
	check_part(cluster.last_request, "\"internal\":true", true, "the request");
	cluster_end();
}

static void name_of_another_branch(void)
{
	begin_shop();
	should("branch shop test");
	should("branch shop pr --env HOST=test.db");
	remove_namespace("pr", true);
	should("branch test pr");
	runs_with("pr", PRODUCTION("info"));
	cluster_end();
}

/* A value that a deploy has stored is the branch's own only if the source had another one. */
static void deployed_values(void)
{
	begin_shop();
	should("branch shop pr");
	write_file(".env", DOTENV("debug"));
	should("deploy");
	prints("env.LOG_VERSION");
	should("deploy --namespace pr");
	remove_namespace("pr", true);
	should("branch shop pr");
	runs_with("pr", PRODUCTION("debug"));
	write_file(".env", DOTENV("own"));
	should("deploy --namespace pr");
	remove_namespace("pr", true);
	refuses("branch shop pr", EXIT_FAILED, "pr/compose-env-worker had its own value");
	cluster_end();
}

/* The deploy stores the source's value as a later version of the operator's secret. */
static void own_secret_without_effect(void)
{
	begin_shop();
	should("branch shop pr");
	set_secret("pr/compose-env-worker", "{\"OTHER\":\"own\"}");
	write_file(".env", DOTENV("debug"));
	should("deploy");
	should("deploy --namespace pr");
	remove_namespace("pr", true);
	refuses("branch shop pr", EXIT_FAILED, "pr/compose-env-worker had its own value");
	cluster_end();
}

static void failed_branch(void)
{
	begin_shop();
	set_secret("pr/compose-secret-file", "own-file");
	cluster.deploy_exit = EXIT_FAILED;
	is_int(run_line(BRANCH), EXIT_FAILED, "a branch fails");
	stores("pr", "ployz-branch-env-", false);
	stores("pr", "compose-env-", false);
	stores("pr", "compose-secret-file: own-file", true);
	runs_with("shop", PRODUCTION("info"));
	cluster.deploy_exit = EXIT_UNKNOWN;
	is_int(run_line(BRANCH), EXIT_UNKNOWN, "a branch that may still commit");
	stores("pr", "ployz-branch-env-web: ", true);
	cluster_end();
}

static void deploy_after_failed_branch(void)
{
	begin_shop();
	set_secret("pr/compose-secret-file", "own-file");
	cluster.deploy_exit = EXIT_FAILED;
	is_int(run_line(BRANCH), EXIT_FAILED, "a branch fails");
	cluster.deploy_exit = EXIT_DONE;
	for (int i = 0; i < 2; i++) {
		should("deploy --namespace pr");
		is_branch_with("pr", OWN("own", "info"));
	}
	cluster_end();
}

/* --- a checkout without the secret files */

/* --- manifests */

#define MANIFEST(image, more)                                                               \
	"namespace: shop\nvolumes: {data: {}}\nservices:\n  web: {image: 'web:" image "', " \
	"env: {KEY: {secret: key}" more "}, mounts: [{volume: data, target: /d}]}\n"

static void begin_manifest(void)
{
	cluster_begin();
	set_secret("shop/key", "canary");
	write_file("shop.yaml", MANIFEST("1", "") "  old: {image: 'old:1'}\n");
	should("deploy -f shop.yaml");
}

static void secrets_of_manifest(void)
{
	begin_manifest();
	refuses("branch shop pr", EXIT_USAGE, "--yes");
	should("branch shop pr --yes");
	runs_with("pr", "web KEY=canary\n");
	set_secret("pr/key", "own");
	should("deploy -f shop.yaml --namespace pr");
	should("rollback pr --to 1");
	runs_with("pr", "web KEY=own\n");

	set_secret("shop/key", "canary-2");
	should("deploy -f shop.yaml");
	refuses("rollback shop", EXIT_FAILED, "have been replaced: secret key");
	should("rollback shop --accept-variables");
	runs_with("shop", "web KEY=canary\n");
	cluster_end();
}

static void promotion(void)
{
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_(strbuf_clear) struct strbuf images = STRBUF_INIT;

	begin_manifest();
	set_secret("pr/key", "own");
	should("branch shop pr --volumes fresh --env DEBUG=1");
	write_file("next.yaml", MANIFEST("2", ", NEW: x") "  new: {image: 'new:1'}\n");
	should("deploy -f next.yaml --namespace pr");
	runs_with("pr", "new DEBUG=1\nweb DEBUG=1\nweb KEY=own\nweb NEW=x\n");
	should("branch pr child --volumes fresh");
	refuses("promote shop pr", EXIT_FAILED, "shop is not a branch of pr");
	refuses("promote child shop", EXIT_FAILED, "child is not a branch of shop");
	changes_nothing("promote pr shop --dry-run", EXIT_DONE);

	should("promote pr shop");
	prints("service old keeps its image");
	prints("service new is not promoted");
	runs_with("shop", "web KEY=canary\n");
	check_part(cluster.last_request, "\"web\":\"id-of-web:2\"", true, "the request");
	check_part(cluster.last_request, "\"old\":\"id-of-old:1\"", true, "the request");
	release = stored_release("shop");
	for (size_t i = 0; i < release->manifest->n_services; i++)
		strbuf_printf(&images, "%s ", release->manifest->services[i].image);
	is(images.text, "web:2 old:1 ", "  the source has its services, with the branch's images");
	head = stored_head("shop");
	ok(!head->lineage && !release->manifest->branch_env.count, "  and has not become a branch");
	cluster_end();
}

/* --- consent to the values that a deploy stores */

static void approved_values(void)
{
	_cleanup_free_ char *line = NULL;
	_cleanup_json_ json_t *plan = NULL;

	begin_shop();
	write_file(".env", "KEY=canary-key\nHOST=other.db\nNAME=shop\nLOG_VERSION=info\n");
	changes_nothing("deploy --dry-run", EXIT_DONE);
	prints("env.URL");
	omits("env.KEY");
	changes_nothing("--json plan", EXIT_NO);
	plan = json_loads(strstr(cluster.output, "{\"") ?: "", 0, NULL);
	line = xasprintf("deploy --approved %s",
			 json_string_value(json_object_get(plan, "digest")));
	write_file(".env", "KEY=canary-key\nHOST=third.db\nNAME=shop\nLOG_VERSION=info\n");
	is_int(run_line(line), EXIT_STALE, "an approved plan does not store other values");
	stores("shop", "third.db", false);
	cluster_end();
}

int main(void)
{
	later_deploys();
	rollbacks();
	rollback_with_both_kinds();
	own_image();
	values_after_the_branch();
	branch_of_branch();
	read_only_key();
	unattended_rollback();
	revision_of_older_version();
	long_names();
	failed_requests();
	failed_deploys();
	unchanged_values();
	lost_manifest();
	removed_machine();
	refusals();
	record_of_another_revision();
	mounted_env_file();
	made_again();
	name_of_removed_branch();
	outside();
	name_of_another_branch();
	deployed_values();
	own_secret_without_effect();
	failed_branch();
	deploy_after_failed_branch();
	secrets_of_manifest();
	promotion();
	approved_values();
	return tap_done();
}
