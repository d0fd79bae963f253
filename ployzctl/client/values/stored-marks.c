/* Decides how far a version of the stored variables describes a manifest (pure decision). */
#include "ployzctl/client/values/stored.h"

static char *hash_of(const json_t *json)
{
	_cleanup_free_ char *text = json_sorted(json);

	return variable_hash(text, strlen(text));
}

/* No mark covers what other verbs change without the variables: the replicas, their places, and the
 * versions of the secrets that operators store. */
char **stored_marks(const struct manifest *manifest)
{
	_cleanup_(manifest_freep) struct manifest *copy = codec_copy(&manifest_schema, manifest);
	_cleanup_json_ json_t *names = json_object(), *secrets = json_object(), *settings = nullptr,
			      *images = json_object();
	char **marks = nullptr;

	for (size_t i = 0; i < copy->n_services; i++)
		for (struct setting *at = nullptr;
		     (at = service_any_secret(&copy->services[i], at));) {
			if (secret_is_generated(at->secret))
				json_object_set_new(secrets, at->secret, json_integer(at->version));
			at->version = 0;
		}
	settings = codec_encode(&manifest_schema, copy);
	json_object_del(settings, "namespace");
	json_object_del(settings, "branch_env");
	for (size_t i = 0; i < copy->n_services; i++) {
		const char *name = copy->services[i].name;
		json_t *service = json_object_get(json_object_get(settings, "services"), name);

		json_object_set_new(names, name, json_true());
		json_object_set(images, name, json_object_get(service, "image"));
		json_object_del(service, "image");
		json_object_del(service, "replicas");
		json_object_del(service, "placement");
	}
	strv_push(&marks, hash_of(names));
	strv_push(&marks, hash_of(secrets));
	strv_push(&marks, hash_of(settings));
	strv_push(&marks, hash_of(images));
	return marks;
}

enum stored_mark stored_marks_compare(char *const *a, char *const *b)
{
	enum stored_mark mark = MARK_SERVICES;

	while (mark < MARKS && a && b && a[mark] && streq(a[mark], b[mark]))
		mark++;
	return mark;
}

bool stored_has_failed(const struct stored_variables *stored, const struct head *head,
		       const char *committed)
{
	if (!stored->hash || !head || streq(stored->hash, committed))
		return false;
	for (size_t i = 0; i < head->n_earlier; i++)
		if (head->earlier[i].revision == stored->revision + 1)
			return !streq(head->earlier[i].hash, stored->hash);
	if (head->revision == stored->revision + 1)
		return !streq(head->hash, stored->hash);
	return head->revision == stored->revision;
}

void stored_forget(struct stored_variables *stored, enum stored_mark differing)
{
	if (differing == MARK_SERVICES)
		selection_free(steal(stored->selection));
	for (size_t i = 0; differing < MARKS && i < stored->variables.count; i++) {
		struct variable *variable = &stored->variables.items[i];

		if (variable->kind != VARIABLE_SUBSTITUTED ||
		    !(differing == MARK_IMAGES ? variable->is_in_image : variable->is_readable))
			continue;
		free(steal(variable->value));
		free(steal(variable->written));
	}
}
