/* Makes a project from the Compose file and the objects in a row of a takeover's test. */
#ifndef PLOYZ_TESTS_LIB_TAKEOVER_ROWS_H
#define PLOYZ_TESTS_LIB_TAKEOVER_ROWS_H

#include "ployzctl/app/project/project.h"
#include "tests/tap.h"

/* Rows use ' in place of ". Returns NULL for NULL. */
static inline void *decode(const struct codec_schema *schema, const char *text)
{
	_cleanup_free_ char *json = xstrdup(text);
	struct failure failure = FAILURE_INIT;
	void *object = NULL;

	for (char *p = json; p && *p; p++)
		if (*p == '\'')
			*p = '"';
	if (json && codec_parse(schema, json, strlen(json), CODEC_LENIENT, &object, &failure) < 0) {
		printf("Bail out! %s: %s: %s\n", text, failure.path ?: "", failure.message);
		exit(1);
	}
	return object;
}

static inline bool has_volume(void *userdata, const char *name)
{
	const struct project *project = userdata;

	return project->head && head_volume(project->head, name, NULL);
}

static inline const struct head *get_head(void *userdata)
{
	return ((const struct project *)userdata)->head;
}

static struct manifest *committed;

static inline const struct manifest *get_committed(void *userdata)
{
	const struct head *head = get_head(userdata);

	return head && head->n_services ? committed : NULL;
}

static inline const struct takeover *get_takeover(void *userdata)
{
	return ((const struct project *)userdata)->takeover.found;
}

static inline void save(const char *path, const char *text)
{
	FILE *file = fopen(path, "we");

	if (!file || fputs(text, file) < 0 || fclose(file) != 0)
		abort();
}

static inline void translate(struct project *project, const char *text)
{
	static const struct compose_options options = { .ns = (char *)"shop" };
	struct compose *c = &project->compose;

	save("compose.yaml", text);
	compose_init(c, &options);
	c->has_volume = has_volume;
	c->get_head = get_head;
	c->get_committed = get_committed;
	c->get_takeover = get_takeover;
	c->userdata = project;
	load_project(c, (char *[]){ NULL });
	if (c->project)
		translate_project(c);
	project->manifest = translate_finish(c);
}

/* Returns the plan's refusals, one on each line; the caller frees the text. */
static inline char *refusals_of(const struct plan *plan)
{
	_cleanup_(strv_freep) char **lines = NULL;

	for (size_t i = 0; i < plan->n_refusals; i++)
		strv_push(&lines,
			  xasprintf("%s; %s", plan->refusals[i].message, plan->refusals[i].hint));
	return strv_join(lines, "\n");
}

/* Checks that the plan has one refusal with this part, or with NULL none. */
static inline void is_refused(const struct plan *plan, const char *part, const char *name)
{
	_cleanup_free_ char *all = refusals_of(plan);

	if (!ok(plan->n_refusals == (part != NULL) && strstr(all, part ?: ""), "%s", name))
		tap_show("refusals", all);
}

#endif
