/* Accepts the other ways in which people write the values of a manifest (pure). */
#include "lib/model/manifest/manifest-forms.h"

#include <ctype.h>

#include "lib/base/str.h"

static void fit_object(struct node *node, const struct codec_schema *schema);

/* `1.10` stays "1.10". */
static void fit_text(struct node *node)
{
	if (node_text(node))
		node->plain = false;
}

static void fit_number(struct node *node)
{
	if (*node->text && !node->text[strspn(node->text, "0123456789.-")])
		node->plain = true;
	if (node->plain && streq(strchr(node->text, '.'), ".0"))
		node->text = document_keep(node->document,
					   xstrndup(node->text, strcspn(node->text, ".")));
	NODE_EACH (item, node)
		fit_number(item);
}

/* Without a leading zero, 420 may be octal, or decimal for 0644. */
static void fit_mode(struct node *node)
{
	if (str_starts(node->text, "0o"))
		node->text += strlen("0o");
	else if (node->text[0] != '0')
		return;
	fit_text(node);
}

static const char *lower_host(const struct node *node, const char *host)
{
	char *lower = document_keep(node->document, xstrdup(host));

	for (char *p = lower; *p; p++)
		*p = (char)(p > lower && streq(p, ".") ? '\0' : tolower((unsigned char)*p));
	return lower;
}

static void fit_choice(struct node *node, const char *const *names)
{
	for (; *names; names++)
		if (strcasecmp(node->text, *names) == 0)
			node->text = *names;
}

/* A command as one string may be meant for a shell or not. */
static void fit_list(struct node *node)
{
	static char *const commands[] = { "command", "entrypoint", "exec", NULL };

	if (*node->text && !strpbrk(node->text, " ,") && !strv_contains(commands, node->key)) {
		node_add(node, node_string(node, node->text));
		node->type = NODE_LIST;
	}
	NODE_EACH (item, node) {
		fit_text(item);
		if (streq(node->key, "hosts"))
			item->text = lower_host(item, item->text);
	}
}

static void fit_custom(struct node *node, const struct codec_field *field)
{
	if (streq(field->key, "replicas") || field->custom == &ulimits_custom)
		fit_number(node);
	NODE_EACH (item, node)
		if (field->custom == &env_custom || field->custom == &files_custom) {
			fit_text(item);
			fit_object(item, field->schema);
		} else if (streq(field->key, "grants") && node->type == NODE_MAP &&
			   !node_get(node, lower_host(item, item->key))) {
			node_set(node, lower_host(item, item->key), node_copy(item));
			item->tag = NODE_RESET;
		}
	if (streq(field->key, "grants"))
		node_prune(node);
}

/* The text of a schedule is its cron expression. */
static void fit_schedule(struct node *node)
{
	struct node *cron = NULL;

	if (!node_text(node))
		return;
	cron = node_string(node, node->text);
	cron->written = node->written;
	node->type = NODE_MAP;
	node_set(node, "cron", cron);
}

static void fit_field(struct node *node, const struct codec_field *field)
{
	switch (field->type) {
	case CODEC_STRING:
		if (streq(field->key, "mode") || streq(field->key, "perm"))
			fit_mode(node);
		else
			fit_text(node);
		if (streq(field->key, "host") || streq(field->key, "hostname"))
			node->text = lower_host(node, node->text);
		break;
	case CODEC_BOOL:
		if (node_boolean(node) >= 0) {
			node->text = node_boolean(node) ? "true" : "false";
			node->plain = true;
		}
		break;
	case CODEC_INT:
	case CODEC_REAL:
		fit_number(node);
		break;
	case CODEC_ENUM:
		fit_choice(node, field->names);
		break;
	case CODEC_DURATION:
		if (streq(node->text, "0"))
			node->text = "0s";
		break;
	case CODEC_STRV:
		fit_list(node);
		break;
	case CODEC_PAIRS:
		NODE_EACH (item, node)
			fit_text(item);
		break;
	case CODEC_STRUCT:
	case CODEC_POINTER:
		if (field->schema == &job_schedule_schema)
			fit_schedule(node);
		fit_object(node, field->schema);
		break;
	case CODEC_LIST:
	case CODEC_MAP:
		NODE_EACH (item, node)
			fit_object(item, field->schema);
		break;
	case CODEC_CUSTOM:
		fit_custom(node, field);
		break;
	case CODEC_NAME:
	case CODEC_SIZE:
		break;
	}
}

/* `x-ployz` is for Compose files. It stays an error here, because its keys would have no effect. */
static void fit_object(struct node *node, const struct codec_schema *schema)
{
	bool extended = false;

	if (node->type != NODE_MAP)
		return;
	NODE_EACH (item, node)
		if (str_starts(item->key, "x-") && !streq(item->key, "x-ployz")) {
			item->tag = NODE_RESET;
			extended = true;
		}
	if (extended)
		node_prune(node);
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		struct node *member = node_get(node, field->key) ?: node_get(node, field->alias);

		if (!node_is_null(member))
			fit_field(member, field);
	}
}

void manifest_forms(struct node *root)
{
	struct node *schema = node_get(root, "$schema"); /* for an editor */

	if (schema) {
		schema->tag = NODE_RESET;
		node_prune(root);
	}
	fit_object(root, &manifest_schema);
}
