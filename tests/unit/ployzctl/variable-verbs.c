/* Tests which values, files and services a project has after deploys from different checkouts,
 * after `secret set` and `secret rm`, and after rollbacks. */
#include "ployzctl/client/deploy/rollback-values.h"
#include "tests/lib/value-checks.h"

#define WEB(tag)                                              \
	"name: shop\n"                                        \
	"services:\n"                                         \
	"  web:\n"                                            \
	"    image: site:" tag "\n"                           \
	"    env_file: app.env\n"                             \
	"    environment: {KEY: '${KEY:?}', URL: '${URL}'}\n" \
	"    volumes: ['./config:/config:ro']\n"              \
	"    secrets: [token]\n"
#define END "secrets: {token: {file: token.txt}}\n"
#define SHOP(tag) WEB(tag) END
#define DOTENV(key) "KEY=" key "\nURL=pg://u:${KEY}@db\nTAG=1\nUNUSED=canary\n"
#define VALUES(key, line)                  \
	"web /config/app.conf=readable\n"  \
	"web /config/jwt.key=signing\n"    \
	"web /config=MISSING\n"            \
	"web /run/secrets/token=token-1\n" \
	"web KEY=" key "\n"                \
	"web LINE=" line "\n"              \
	"web URL=pg://u:" key "@db\n"

static void as_laptop(const char *dotenv)
{
	write_file(".env", dotenv);
	write_file("app.env", "LINE=line-1\n");
	write_file("token.txt", "token-1");
	write_file("config/jwt.key", "signing");
}

static void as_checkout(void)
{
	unlink(".env");
	unlink("app.env");
	unlink("token.txt");
	unlink("config/jwt.key");
}

static void begin(const char *project)
{
	cluster_begin();
	umask(S_IWGRP | S_IWOTH);
	mkdir("config", ACCESSPERMS);
	write_file("config/app.conf", "readable");
	write_file("compose.yaml", project);
	as_laptop(DOTENV("key-1"));
	should("deploy");
}

static char *hash_of_shop(void)
{
	_cleanup_(head_freep) struct head *head = stored_head("shop");

	return xstrdup(head->hash);
}

static void keeps_manifest(const char *line)
{
	_cleanup_free_ char *before = hash_of_shop(), *after = nullptr;

	should(line);
	after = hash_of_shop();
	is(after, before, "  the manifest is the same");
}

static void has_services(const char *expected)
{
	_cleanup_(head_freep) struct head *head = stored_head("shop");
	_cleanup_(strbuf_clear) struct strbuf names = STRBUF_INIT;

	for (size_t i = 0; i < head->n_services; i++)
		strbuf_printf(&names, "%s%s", i ? " " : "", head->services[i].name);
	is(names.text, expected, "  the services");
}

static void runs_image(const char *expected)
{
	_cleanup_(release_freep) struct release *release = stored_release("shop");

	is(release->manifest->services[0].image, expected, "  the image");
}

/* Runs a command as release 0.5.0 does, which neither reads nor writes SECRET_VARIABLES. */
static void as_older_client(const char *line)
{
	struct secret *before = stored_secret("shop", SECRET_VARIABLES);

	should(line);
	store_secret(before);
}

/* --- a checkout without the untracked files */

static void checkout_is_enough(void)
{
	begin(SHOP("${TAG}"));
	stores("shop", "canary", false);
	as_checkout();
	keeps_manifest("deploy");
	prints("kept from namespace shop: KEY, TAG, URL, app.env, ");
	keeps_manifest("deploy --keep-variables");
	write_file("compose.yaml",
		   WEB("${TAG}") "  worker:\n    image: worker\n    env_file: app.env\n"
				 "    environment: {DSN: '${URL}?pool=2', NEW: '${NEW:-default}'}\n"
				 "    secrets: [token]\n" END);
	should("deploy");
	runs_with("shop", VALUES("key-1", "line-1") "worker /run/secrets/token=token-1\n"
						    "worker DSN=pg://u:key-1@db?pool=2\n"
						    "worker LINE=line-1\nworker NEW=default\n");
	setenv("KEY", "key-2", true);
	should("deploy");
	unsetenv("KEY");
	write_file("compose.yaml", SHOP("${TAG}"));
	should("deploy");
	runs_with("shop", VALUES("key-2", "line-1"));
	write_file("compose.yaml", WEB("${TAG}") "    ports: ['${KEY}']\n" END);
	refuses("deploy", EXIT_USAGE, "variable KEY: its value is secret so far");
	omits("key-2");
	write_file("compose.yaml", WEB("1") "  a: {image: a, environment: ['X${KEY}=1']}\n" END);
	refuses("plan", EXIT_USAGE, "variable KEY: its value is secret so far");
	omits("key-2");
	cluster_end();
}

static void included_project(void)
{
	begin("name: shop\nservices: {web: {image: site}}\n");
	write_file("compose.yaml",
		   "name: shop\ninclude: [config/part.yaml]\nservices: {web: {image: site}}\n");
	write_file("config/part.yaml", "services: {a: {image: a, environment: {K: '${K}'}}}\n");
	write_file("config/.env", "K=inner\n");
	should("deploy");
	unlink("config/.env");
	keeps_manifest("deploy");
	write_file("config/part.yaml", "services: {a: {image: 'a:${K}'}}\n");
	refuses("deploy", EXIT_USAGE, "variable K: its value is secret so far");
	cluster_end();
}

static void missing_lines(void)
{
	begin(SHOP("1"));
	write_file(".env", "KEY=key-1\n");
	refuses("deploy", EXIT_USAGE, "variable URL has a value in the committed revision");
	keeps_manifest("deploy --keep-variables");
	write_file(".env", "KEY=key-1\nURL=\n");
	write_file("app.env", "OTHER=1\n");
	should("deploy");
	as_checkout();
	keeps_manifest("deploy");
	gets_value("shop", "web OTHER=1\nweb URL=\n");
	stores("shop", "\"LINE\":{", false);
	should("secret rm shop/compose-file-config-jwt-key --yes");
	should("deploy");
	gets_value("shop", "readable\nweb /config=");
	cluster_end();
}

static void failed_deploy_changes_nothing(void)
{
	begin(SHOP("${TAG}"));
	write_file(".env", "KEY=key-2\nURL=x\nTAG=2\n");
	cluster.deploy_exit = EXIT_FAILED;
	for (int i = 0; i < SECRET_VERSIONS_MAX + 1; i++)
		run_line("deploy");
	cluster.deploy_exit = 0;
	as_checkout();
	keeps_manifest("deploy");
	as_laptop(DOTENV("key-2"));
	should("deploy");
	cluster_end();
}

static void read_only_key(void)
{
	begin(SHOP("1"));
	as_laptop(DOTENV("key-2"));
	should("deploy");
	cluster.is_read_only = true;
	as_laptop(DOTENV("key-1"));
	changes_nothing("plan", EXIT_NO);
	omits("replaced");
	as_checkout();
	changes_nothing("plan", EXIT_NO);
	should("secret ls shop");
	prints("shop/KEY");
	cluster_end();
}

/* --- the selection */

#define PROFILES                              \
	"name: shop\nservices:\n"             \
	"  web: {image: site}\n"              \
	"  db: {image: db, profiles: [db]}\n" \
	"  debug: {image: tool, profiles: [debug]}\n"

static void selection(void)
{
	begin(PROFILES);
	write_file("prod.yaml", "services: {backup: {image: tool}}\n");
	write_file(".env", "COMPOSE_PROFILES=db\nCOMPOSE_FILE=compose.yaml:prod.yaml\n");
	refuses("deploy", EXIT_USAGE, "or `-f compose.yaml -f prod.yaml` for these");
	prints("add `--profile ''` for those of that deploy, or `--profile db` for these");
	should("deploy -f compose.yaml -f prod.yaml --profile db");
	keeps_manifest("deploy");
	as_checkout();
	write_file("compose.override.yaml", "services: {mail: {image: tool}}\n");
	keeps_manifest("deploy");
	prints("-f compose.yaml -f prod.yaml, --profile db");
	has_services("web db backup");
	unlink("prod.yaml");
	refuses("deploy", EXIT_USAGE, "this checkout lacks one of them");
	should("deploy -f compose.yaml --profile=");
	has_services("web");
	write_file("prod.yaml", "services: {backup: {image: tool}}\n");
	should("rollback shop");
	should("deploy");
	has_services("web db backup");
	cluster_end();
}

static void override_file(void)
{
	begin(PROFILES);
	write_file("compose.override.yaml", "services: {mail: {image: tool}}\n");
	refuses("deploy", EXIT_USAGE, "add `-f compose.yaml` for those of that deploy");
	unlink("compose.override.yaml");
	rename("compose.yaml", "docker-compose.yml");
	keeps_manifest("deploy");
	cluster_end();
}

static void selection_is_unknown(void)
{
	begin(PROFILES);
	should("deploy --profile db");
	should("secret rm shop/" SECRET_VARIABLES " --yes");
	as_checkout();
	refuses("deploy", EXIT_USAGE, "cannot remove service db");
	write_file("compose.yaml", "name: shop\nservices: {web: {image: site}}\n");
	refuses("deploy", EXIT_USAGE, "as in `-f compose.yaml`");
	should("deploy -f compose.yaml");
	cluster_end();
}

/* --- replaced values */

static void old_copy(void)
{
	begin(SHOP("${TAG}"));
	as_laptop(DOTENV("key-2") "TAG=2\n");
	write_file("app.env", "LINE=line-2\n");
	write_file("token.txt", "token-2");
	should("deploy");
	as_laptop(DOTENV("key-1"));
	refuses("deploy --yes", EXIT_FAILED,
		": KEY, LINE, secret compose-secret-token would return to a value that has been");
	refuses("plan", EXIT_FAILED, "--accept-variables");
	should("deploy --accept-variables");
	runs_with("shop", VALUES("key-1", "line-1"));
	as_laptop(DOTENV("key-2"));
	refuses("deploy", EXIT_FAILED, ": KEY would return");
	cluster_end();
}

static void by_hand(void)
{
	begin(SHOP("1"));
	set_secret("shop/KEY", "key-2");
	set_secret("shop/LINE", "line-2");
	should("secret ls shop");
	prints("shop/KEY (next deploy)");
	omits("key-2");
	refuses("deploy", EXIT_FAILED, ": KEY, LINE would return");
	write_file(".env", "URL=pg://u:${KEY}@db\n");
	write_file("app.env", "# nothing\nOTHER=\n");
	cluster.deploy_exit = EXIT_FAILED;
	run_line("deploy");
	cluster.deploy_exit = 0;
	should("deploy");
	gets_value("shop", "web KEY=key-2\nweb LINE=line-2\nweb OTHER=\nweb URL=pg://u:key-2@db\n");
	should("secret ls shop");
	omits("next deploy");
	should("--json secret ls");
	prints("\"name\":\"" SECRET_VARIABLES "\"");
	should("--json secret ls shop");
	prints("\"variables\":[{\"name\":\"KEY\"");
	as_checkout();
	write_file("value", "new");
	should("secret set shop/NEW -f value --in app.env");
	should("secret rm shop/LINE --yes");
	should("secret rm shop/URL --yes");
	should("deploy");
	gets_value("shop", "web KEY=key-2\nweb NEW=new\nweb OTHER=\nweb URL=\n");
	refuses("secret rm shop/LINE --yes", EXIT_NO, "it does not exist");
	refuses("secret set shop/NEW -f value --in other.env", EXIT_NO, "are: app.env");
	cluster_end();
}

static void before_first_deploy(void)
{
	cluster_begin();
	write_file("compose.yaml",
		   "name: shop\nservices: {web: {image: site, environment: {A: '${A:?}'}}}\n");
	set_secret("shop/A", "by-hand");
	should("deploy");
	runs_with("shop", "web A=by-hand\n");
	remove_namespace("shop", false);
	refuses("deploy", EXIT_USAGE, "the required variable A is not set");
	cluster_end();
}

/* --- rollbacks */

static void begin_rotation(void)
{
	begin(SHOP("${TAG}"));
	as_laptop(DOTENV("key-1") "TAG=2\n");
	should("deploy");
	as_laptop(DOTENV("key-2") "TAG=2\n");
	write_file("app.env", "LINE=line-2\nLATER=later\n");
	write_file("token.txt", "token-2");
	should("deploy");
	as_checkout();
}

static void rollback_keeps(void)
{
	begin_rotation();
	should("rollback shop --to 1");
	prints("these keep their newest values: KEY, LINE, secret compose-secret-token;");
	omits("recorded as a deploy");
	runs_image("site:1");
	gets_value("shop", "token-2\nweb KEY=key-2\nweb LINE=line-2\nweb URL=pg://u:key-2@db\n");
	should("deploy");
	runs_image("site:1");
	gets_value("shop", "web KEY=key-2\nweb LATER=later\n");
	as_laptop(DOTENV("key-1"));
	refuses("deploy", EXIT_FAILED, "would return");
	cluster_end();
}

static void rollback_of_values(void)
{
	begin(SHOP("1"));
	as_laptop(DOTENV("key-2"));
	should("deploy");
	refuses("rollback shop", EXIT_FAILED,
		"differs only in values that have been replaced: KEY");
	should("rollback shop --accept-variables");
	prints("these return to their earlier values: KEY");
	runs_with("shop", VALUES("key-1", "line-1"));
	refuses("deploy", EXIT_FAILED, ": KEY would return");
	as_checkout();
	keeps_manifest("deploy");
	cluster_end();
}

static int undo(struct ployzctl *ctl, _unused_ int argc, _unused_ char **argv)
{
	static const struct verb deploy = { .name = "deploy", .effect = VERB_CHANGES };
	_cleanup_(deploy_task_clear) struct deploy_task task = { .ctl = ctl };

	ctl->verb = &deploy;
	return session_open(ctl) ?: rollback_unattended(&task, "shop", 1);
}

static void deploy_undoes_itself(void)
{
	begin(SHOP("1"));
	as_checkout();
	set_secret("shop/KEY", "key-2");
	should("deploy");
	is_int(run_with(undo, ""), EXIT_DONE, "a deploy undoes itself");
	prints("these return to their earlier values: KEY");
	runs_with("shop", VALUES("key-1", "line-1"));
	should("deploy");
	runs_with("shop", VALUES("key-2", "line-1"));
	cluster_end();
}

#define WORKER \
	"  worker: {image: w, env_file: app.env, secrets: [token], environment: {P: '${P:?}'}}\n"
#define WITHOUT_WORKER "name: shop\nservices:\n  web: {image: site}\n"

static void rollback_to_removed_service(void)
{
	cluster_begin();
	write_file("compose.yaml", WITHOUT_WORKER WORKER END);
	write_file(".env", "P=p-1\n");
	write_file("app.env", "LINE=line-1\n");
	write_file("token.txt", "token-1");
	should("deploy");
	write_file(".env", "P=p-2\n");
	write_file("app.env", "LINE=line-2\n");
	write_file("token.txt", "token-2");
	should("deploy");
	write_file("compose.yaml", WITHOUT_WORKER);
	write_file(".env", "\n");
	should("deploy");
	for (int i = 0; i < 2; i++) {
		should("rollback shop --to 1");
		runs_with("shop",
			  "worker /run/secrets/token=token-2\nworker LINE=line-2\nworker P=p-2\n");
		remove_namespace("shop", false);
	}
	cluster_end();
}

static void literal_password(void)
{
	begin("name: shop\nservices: {web: {image: a, environment: {DB_PASSWORD: leaked, B: "
	      "'${KEY}'}},\n"
	      "  db: {image: a, environment: {PASSWORD: '${PW:-default}'}}}\n");
	write_file("compose.yaml",
		   "name: shop\nservices: {web: {image: b, environment: {DB_PASSWORD: '${PW}', B: "
		   "'${KEY}'}},\n"
		   "  db: {image: a, environment: {PASSWORD: '${PW:-default}'}}}\n");
	as_laptop(DOTENV("key-1") "PW=fresh\n");
	should("deploy");
	should("rollback shop");
	prints("keep their newest values: DB_PASSWORD, PASSWORD;");
	runs_image("a");
	runs_with("shop", "db PASSWORD=fresh\nweb B=key-1\nweb DB_PASSWORD=fresh\n");
	cluster_end();
}

static void deleted_line(void)
{
	begin(SHOP("1"));
	write_file("app.env", "LINE=line-1\nADMIN_TOKEN=leaked\nDEBUG=1\n");
	should("deploy");
	write_file("app.env", "LINE=line-1\n");
	write_file("token.txt", "token-2");
	should("deploy");
	write_file("app.env", "LINE=line-1\nADMIN_TOKEN=leaked\nDEBUG=1\n");
	write_file("token.txt", "token-1\n");
	refuses("deploy", EXIT_FAILED, ": ADMIN_TOKEN, secret compose-secret-token would return");
	should("branch shop pr --yes");
	refuses("deploy --namespace pr", EXIT_FAILED, "secret compose-secret-token would return");
	cluster_end();
}

/* --- branches */

static void own_image(void)
{
	begin(SHOP("${TAG}"));
	should("branch shop pr --yes");
	set_secret("pr/TAG", "2");
	should("deploy --namespace pr");
	as_checkout();
	should("deploy --namespace pr");
	cluster_end();
}

static void preview(void)
{
	begin(SHOP("${TAG}"));
	set_secret("shop/LATER", "later");
	write_file("own.env", "KEY=own\n");
	as_checkout();
	should("branch shop pr --env-file own.env --yes");
	write_file("compose.yaml",
		   WEB("${TAG}") "  worker: {image: w, environment: {U: '${URL}/${LATER}'}}\n" END);
	should("deploy --namespace pr");
	runs_with("pr", VALUES("own", "line-1") "worker U=pg://u:own@db/later\n");
	set_secret("pr/LINE", "own-line");
	as_laptop(DOTENV("key-1") "LATER=later\n");
	should("deploy --namespace pr");
	gets_value("pr", "web KEY=own\nweb LINE=own-line\n");
	stores("pr", "key-1", false);
	cluster_end();
}

/* --- release 0.5.0 */

static void after_upgrade(void)
{
	begin(SHOP("1"));
	as_laptop(DOTENV("key-2"));
	should("deploy");
	should("secret rm shop/" SECRET_VARIABLES " --yes");
	as_laptop(DOTENV("key-1"));
	refuses("deploy", EXIT_FAILED, ": KEY would return");
	as_checkout();
	keeps_manifest("deploy");
	set_secret("shop/KEY", "key-3");
	write_file("compose.yaml", WEB("1") "  worker: {image: w, env_file: app.env}\n" END);
	should("deploy");
	runs_with("shop", VALUES("key-3", "line-1") "worker LINE=line-1\n");
	as_laptop(DOTENV("key-3"));
	keeps_manifest("deploy");
	cluster_end();

	begin(SHOP("${TAG}"));
	should("secret rm shop/" SECRET_VARIABLES " --yes");
	as_checkout();
	refuses("deploy", EXIT_USAGE, "variable TAG: the namespace does not have its value");
	prints("deploy once with the .env");
	cluster_end();
}

static void first_deploy_fails(void)
{
	begin(WEB("1") "  worker: {image: w, environment: {DEBUG: '${DEBUG:-0}'}}\n" END);
	should("secret rm shop/" SECRET_VARIABLES " --yes");
	as_laptop(DOTENV("key-2") "DEBUG=1\n");
	cluster.deploy_exit = EXIT_FAILED;
	run_line("deploy");
	cluster.deploy_exit = 0;
	should("deploy --dry-run");
	as_checkout();
	keeps_manifest("deploy");
	cluster_end();
}

static void default_before_absent_file(void)
{
	cluster_begin();
	write_file("compose.yaml",
		   "name: shop\nservices: {web: {image: a, env_file: [a.env, b.env]}}\n");
	write_file("a.env", "KEY=default\n");
	write_file("b.env", "KEY=real\nOTHER=1\n");
	should("deploy");
	unlink("b.env");
	keeps_manifest("deploy");
	should("secret rm shop/" SECRET_VARIABLES " --yes");
	refuses("deploy", EXIT_USAGE, "cannot choose the value of KEY");
	cluster_end();
}

static void older_client(void)
{
	begin(SHOP("${TAG}"));
	as_laptop(DOTENV("key-2"));
	as_older_client("deploy");
	as_checkout();
	setenv("TAG", "1", true);
	keeps_manifest("deploy");
	unsetenv("TAG");
	as_laptop(DOTENV("key-1"));
	refuses("deploy", EXIT_FAILED, ": KEY would return");
	as_laptop(DOTENV("key-2") "TAG=2\n");
	as_older_client("deploy");
	as_checkout();
	refuses("deploy", EXIT_USAGE, "cannot keep variable TAG");
	cluster_end();
}

int main(void)
{
	checkout_is_enough();
	included_project();
	missing_lines();
	failed_deploy_changes_nothing();
	read_only_key();
	selection();
	override_file();
	selection_is_unknown();
	old_copy();
	by_hand();
	before_first_deploy();
	rollback_keeps();
	rollback_of_values();
	deploy_undoes_itself();
	rollback_to_removed_service();
	literal_password();
	deleted_line();
	own_image();
	preview();
	after_upgrade();
	first_deploy_fails();
	default_before_absent_file();
	older_client();
	return tap_done();
}
