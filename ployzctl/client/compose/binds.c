/* Decides what the mount of a path becomes: copied files, a volume, or a path of the machine. */
#include "ployzctl/client/compose/keeping.h"
#include "ployzctl/client/compose/mounts.h"

#include <sys/stat.h>

#include "lib/model/rules/mounts.h"
#include "ployzctl/client/compose/remark.h"

#define AS_FILES "/files"
#define AS_EMPTY "/empty"
#define AS_NOTHING "/refused"

bool binds_has_volume(const struct compose *c, const char *volume)
{
	return c->has_volume && c->has_volume(c->userdata, volume);
}

/* Two origins must never share their data because their names are alike. */
const char *binds_declare(const struct mounting *m, const struct node *at, const char *label,
			  const char *origin)
{
	struct compose *c = m->compose;
	const char *name = compose_name(c, label), *other = node_text(node_get(m->origins, name));

	if (other && !streq(other, origin))
		compose_error(c, at, "%s and %s would both be volume %s; rename one of them", other,
			      origin, name);
	if (!other) {
		node_set(m->origins, name, node_string(at, origin));
		node_set(node_make(c->manifest, "volumes", NODE_MAP), name, node_new(at, NODE_MAP));
	}
	return name;
}

struct node *binds_add(const struct compose_service *s, const struct node *mount, const char *kind,
		       const char *source)
{
	struct node *made =
		node_add(node_make(s->to, "mounts", NODE_LIST), node_new(mount, NODE_MAP));

	compose_put(made, kind, mount, source);
	compose_copy(made, "target", compose_at(mount, "target"));
	compose_copy(made, "readonly", compose_at(mount, "read_only"));
	return made;
}

static bool looks_like_file(const char *path)
{
	const char *dot = strrchr(basename(path), '.');

	return (dot && dot > basename(path) && strlen(dot) > 2 && strlen(dot) <= strlen(".hjson") &&
		!strpbrk(dot, "0123456789")) ||
	       streq(basename(path), ".env") || streq(basename(path), "Caddyfile");
}

static bool is_of_system(const char *path)
{
	static const char *const tops[] = { "/dev", "/proc", "/sys" };

	for (size_t i = 0; i < ARRAY_SIZE(tops); i++)
		if (str_starts(path, tops[i]) && strchr("/", path[strlen(tops[i])]))
			return true;
	return streq(path, "/");
}

static const char *label_of(const struct compose *c, const char *path)
{
	const char *relative = compose_relative(c, c->directory, path), *label = "dir";

	for (; str_starts(relative, "../"); relative += strlen("../"))
		label = compose_print(c, "%s-up", label);
	return compose_print(c, "%s-%s", label, relative);
}

static const char *import_command(const struct compose *c, const char *path)
{
	_cleanup_free_ char *word = str_quote(compose_relative(c, c->cwd, path));

	return compose_print(c, "`ployzctl volume import %s/%s -f %s`", c->ns,
			     compose_name(c, label_of(c, path)), word);
}

/* In a volume, source code would hide that of every later build. */
static bool is_source(const struct compose *c, const char *path)
{
	NODE_EACH (build, c->builds)
		if (streq(compose_text(build, "context"), path))
			return true;
	return false;
}

static bool looks_like_database(const char *path)
{
	static char *const endings[] = { ".db", ".sqlite", ".sqlite3", NULL };

	return strv_contains(endings, strrchr(basename(path), '.') ?: "") ||
	       streq(basename(path), "acme.json");
}

static const char *refuse_content(struct compose *c, const struct node *mount, const char *path,
				  bool directory, const struct files_survey *survey)
{
	const char *shown = compose_relative(c, c->cwd, path);
	const char *why = survey->problem
				  ?: compose_print(c, "it looks like data (%s) and is writable",
						   survey->size);
	const char *other =
		survey->problem ? "put it into the image, and remove the mount" : "add :ro";

	if (is_source(c, path))
		compose_error(c, mount,
			      "cannot copy %s, the context of a build (%s); let the Dockerfile "
			      "copy it, move the mount to compose.override.yaml, and deploy with "
			      "`-f compose.yaml`",
			      shown, survey->size);
	else if (directory)
		compose_error(c, mount,
			      "cannot copy %s: %s; if it is data, stop its container and run %s; "
			      "otherwise %s",
			      shown, why, import_command(c, path), other);
	else
		compose_error(c, mount,
			      "cannot copy %s: %s; if it is data, move it into a directory and "
			      "mount that; otherwise %s",
			      shown, why, other);
	return AS_NOTHING;
}

static void explain_volume(struct compose *c, const struct node *mount, const char *path,
			   const struct files_survey *survey)
{
	const char *shown = compose_relative(c, c->cwd, path),
		   *name = compose_name(c, label_of(c, path));

	if (survey->count)
		compose_warn(c, mount,
			     "%s is volume %s of the cluster, so the %s here are not used; move "
			     "them away, or to replace the volume's data with them, deploy without "
			     "this mount and run "
			     "`ployzctl volume rm %s/%s`",
			     shown, name, survey->size, c->ns, name);
	else if (survey->nested && c->has_volume && !binds_has_volume(c, name))
		compose_error(
			c, mount,
			"%s has only empty directories, which a new volume would lack; run %s",
			shown, import_command(c, path));
	else
		compose_note(c, mount,
			     "%s has no files, and becomes volume %s, which begins with the "
			     "image's files",
			     shown, name);
}

static bool is_uncommitted(const struct compose *c, const char *volume)
{
	const struct head *head = c->get_head ? c->get_head(c->userdata) : NULL;
	const struct head_volume *record = head ? head_volume(head, volume, NULL) : NULL;

	return record && record->uncommitted;
}

static const char *classify(const struct mounting *m, const char *path, const struct node *mount)
{
	static const struct files_survey nothing = { 0 };
	struct compose *c = m->compose;
	const char *label = label_of(c, path), *shown = compose_relative(c, c->cwd, path);
	const bool writable = !compose_is(mount, "read_only");
	struct stat st = { .st_mode = S_IFDIR };
	const bool absent = compose_stat(c, path, O_NOFOLLOW, &st) == -ENOENT;
	const bool directory =
		absent || (compose_stat(c, path, 0, &st) == 0 && S_ISDIR(st.st_mode));
	const struct files_survey survey = absent ? nothing : files_survey(c, path);
	const struct bind_facts facts = {
		.is_directory = directory,
		.is_writable = writable,
		.has_files = survey.count > 0 ||
			     keeping_has_directory(c, path, compose_text(mount, "target")),
		.is_data =
			survey.problem ||
			(writable && (survey.binary || (!directory && looks_like_database(path)))),
		.is_missing =
			absent && ((looks_like_file(path) &&
				    looks_like_file(compose_text(mount, "target"))) ||
				   node_boolean(compose_at(mount, "bind/create_host_path")) == 0),
		.is_build_context = is_source(c, path),
		.has_volume = directory && binds_has_volume(c, compose_name(c, label)),
		.is_uncommitted = directory && is_uncommitted(c, compose_name(c, label)),
		.has_original = directory && binds_has_original(c, mount),
	};

	switch (sources_judge_bind(&facts)) {
	case BIND_MISSING:
		compose_error(c, mount,
			      "cannot mount %s: it does not exist; create that file or directory",
			      shown);
		return AS_NOTHING;
	case BIND_REFUSED:
		return refuse_content(c, mount, path, directory, &survey);
	case BIND_FILES:
		return AS_FILES;
	case BIND_EMPTY:
		compose_warn(c, mount, "%s has no files, so an empty directory is mounted", shown);
		return AS_EMPTY;
	case BIND_VOLUME:
		explain_volume(c, mount, path, &survey);
		break;
	case BIND_TAKEN_OVER:
		break;
	}
	return binds_declare(m, mount, label, compose_print(c, "./%s", shown));
}

const char *binds_classify(const struct mounting *m, const char *path, const struct node *mount)
{
	struct compose *c = m->compose;

	if (keeping_has_file(c, path, sealing_label(c, path)))
		return AS_FILES;
	if (compose_may_read(c, path))
		return classify(m, path, mount);
	compose_error(c, mount, "cannot mount %s: it " COMPOSE_CONFINED "; move it there",
		      compose_relative(c, c->cwd, path));
	return AS_NOTHING;
}

/* Under Compose, the mount of a directory also shows what is written to a mount below it. */
void binds_check_nesting(const struct mounting *m, const struct node *inner)
{
	struct compose *c = m->compose;
	_cleanup_free_ char *path = xstrdup(inner->key);

	for (char *slash = NULL; !streq(inner->text, AS_NOTHING) && (slash = strrchr(path, '/'));) {
		const struct node *outer = NULL;

		*slash = '\0';
		outer = node_get(m->kinds, path);
		if (!outer || streq(outer->text, AS_NOTHING) ||
		    (*inner->text == '/' && *outer->text == '/'))
			continue;
		if (*inner->text == '/')
			(streq(inner->text, AS_EMPTY) ? compose_error : compose_warn)(
				c, inner,
				"this mount would not show what is written to volume %s; mount %s "
				"instead",
				outer->text, compose_relative(c, c->cwd, path));
		else if (streq(outer->text, AS_FILES))
			compose_warn(c, outer,
				     "this mount does not show what is written to volume %s",
				     inner->text);
		else
			compose_error(
				c, outer,
				"%s would lack the data of %s, which is a separate volume; mount "
				"directories that do not contain each other",
				compose_relative(c, c->cwd, path),
				compose_relative(c, c->cwd, inner->key));
	}
}

static void take_files(const struct mounting *m, const struct compose_service *s,
		       const struct node *mount, const char *path)
{
	struct compose *c = s->compose;
	const char *shown = compose_relative(c, c->cwd, path);
	struct stat st;

	if (keeping_file(s, path, sealing_label(c, path), compose_text(mount, "target")))
		return;
	if (compose_stat(c, path, 0, &st) != -ENOENT &&
	    files_add(c, mount, path, compose_text(mount, "target"), s->to))
		compose_warn_outside(c, mount, path);
	keeping_directory(s, path, compose_text(mount, "target"));
	if (compose_is(mount, "read_only"))
		compose_note(c, mount, "%s is copied into the manifest", shown);
	else
		node_set(m->writable, shown, node_string(mount, path));
}

static void warn_of_writable(const struct mounting *m)
{
	struct compose *c = m->compose;
	const bool one = m->writable->count == 1;
	const char *import = "";
	struct stat st;

	NODE_EACH (path, m->writable)
		if (!*import && compose_stat(c, path->text, 0, &st) == 0 && S_ISDIR(st.st_mode) &&
		    !is_source(c, path->text))
			import = compose_print(c, "; to make one of a directory, run %s first",
					       import_command(c, path->text));
	if (m->writable->count)
		compose_warn(c, m->writable->items[0],
			     "%s %s copied into the manifest, and %s read-only; add :ro, or if a "
			     "service writes there, use a volume%s",
			     compose_enumerate(c, m->writable), one ? "is" : "are",
			     one ? "is" : "are", import);
}

/* Nobody puts files into the directory of a database. */
static void take_folder(const struct mounting *m, const struct compose_service *s,
			const struct node *mount, const char *path)
{
	struct compose *c = m->compose;
	const char *shown = compose_relative(c, c->cwd, path);

	if (!runtime_is_database(s) && !node_get(m->folders, shown))
		node_set(m->folders, shown,
			 node_string(mount, compose_print(c, "%s:%s", s->to->key,
							  compose_text(mount, "target"))));
}

static void warn_of_folders(const struct mounting *m)
{
	struct compose *c = m->compose;
	const struct node *first = node_item(m->folders, 0);
	_cleanup_free_ char *target = first ? xasprintf("%s/%s", c->ns, first->text) : NULL;
	_cleanup_free_ char *word = first ? str_quote(target) : NULL;

	if (first)
		compose_warn(
			c, first,
			"files that you put into %s after the deploy never reach the service, and "
			"its new files never appear there; copy them, as in `ployzctl cp FILE %s`",
			compose_enumerate(c, m->folders), word);
}

/* Docker would put a directory in place of an absent socket or file too, which helps nobody. */
static void take_host_path(const struct compose_service *s, const struct node *mount,
			   const char *path)
{
	binds_add(s, mount, "bind", path);
	if (compose_is(mount, "bind/create_host_path") && host_path_holds_data(path) &&
	    !looks_like_file(path) && !strchr(path, ':') && !is_of_system(path))
		compose_list(s->to, "create_paths", mount, path);
}

void binds_take(const struct mounting *m, const struct compose_service *s, const struct node *mount,
		const char *path)
{
	const char *kind =
		compose_is(mount, "x-of-project") ? node_text(node_get(m->kinds, path)) : NULL;

	if (streq(path, "/etc/localtime") || streq(path, "/etc/timezone")) {
		const bool has_zone = *(compose_text(s->from, "environment/TZ") ?: "");

		remark_add(s->compose, mount,
			   has_zone || streq(path, "/etc/timezone") ? REMARK_MINOR_NOTE
								    : REMARK_NOTE,
			   "%s is not mounted; %s", path,
			   has_zone ? "TZ applies" : "set TZ under `environment`");
		return;
	}
	if (!kind)
		take_host_path(s, mount, path);
	else if (streq(kind, AS_FILES))
		take_files(m, s, mount, path);
	else if (streq(kind, AS_EMPTY))
		compose_put(node_make(node_make(s->to, "files", NODE_MAP),
				      compose_text(mount, "target"), NODE_MAP),
			    "directory", mount, "true");
	else if (!streq(kind, AS_NOTHING))
		take_folder(m, s, binds_add(s, mount, "volume", kind), path);
}

void binds_report(const struct mounting *m)
{
	warn_of_writable(m);
	warn_of_folders(m);
}

const struct takeover *binds_takeover(const struct compose *c)
{
	return c->get_takeover ? c->get_takeover(c->userdata) : NULL;
}

bool binds_has_original(const struct compose *c, const struct node *mount)
{
	return sources_of_target(c, binds_takeover(c), mount->text, compose_text(mount, "target"));
}
