/* Recovers variables from the texts of a revision that has none stored by name. */
#include "ployzctl/client/values/stored.h"

struct recovery {
	const struct values *values;
	const struct own_values *own;
	struct stored_variables *found;
	char **ambiguous; /* the variables that have several values */
};

static void add_literal(struct strbuf *written, const char *text, size_t begin, size_t end)
{
	for (size_t i = begin; i < end; i++)
		strbuf_add(written, text[i] == '$' ? "$$" : text + i, text[i] == '$' ? 2 : 1);
}

/* Returns the part of `text` with `${NAME}` for the uses from `first` on that are directly within
 * it, or NULL if it has none. */
static char *written_of(const struct recovery *r, const struct place *place, const char *text,
			size_t first, const struct use *part)
{
	_cleanup_(strbuf_clear) struct strbuf written = { .secret = true };
	size_t at = part->begin;
	struct use use;

	for (size_t i = first; place_use(place->uses, i, text, &use) && use.depth > part->depth;
	     i++) {
		if (use.depth != part->depth + 1 ||
		    !strv_contains(r->values->manifest->variables, use.name))
			continue;
		add_literal(&written, text, at, use.begin);
		strbuf_printf(&written, "${%s}", use.name);
		at = use.end;
	}
	if (!written.size)
		return nullptr;
	add_literal(&written, text, at, part->end);
	return strbuf_steal(&written);
}

static void add(struct recovery *r, const struct place *place, struct variable like)
{
	const struct secret *secret =
		place->setting && place->setting->secret
			? reader_secret(r->values->reader, place->setting->secret)
			: nullptr;
	const struct secret_version *version =
		secret ? secret_version(secret, place->setting->version) : nullptr;
	struct variable *variable = variable_find(&r->found->variables, &like);

	like.changed_at = version ? version->since : nullptr;
	like.changed_by = version ? version->operator_ : nullptr;
	if (variable && variable_differs(variable, &like))
		strv_push_unique(&r->ambiguous, xstrdup(like.name));
	if (!variable)
		variable = variable_add(&r->found->variables, &like);
	strv_push_unique(&variable->services, xstrdup(place->service->name));
}

static void add_uses(struct recovery *r, const struct place *place, const char *text)
{
	struct use use;

	for (size_t i = 0; place_use(place->uses, i, text, &use); i++) {
		_cleanup_(secret_text_freep) char *value =
			xstrndup(text + use.begin, use.end - use.begin);
		_cleanup_(secret_text_freep) char *written =
			written_of(r, place, text, i + 1, &use);

		if (strv_contains(r->values->manifest->variables, use.name) &&
		    !own_get(r->own, place->service->name, use.name))
			add(r, place,
			    (struct variable){
				    .name = (char *)use.name, .value = value, .written = written });
	}
}

/* Any sealed variable of a service may be a line of an env file, and so may an empty one. */
static bool may_be_line(const struct place *place)
{
	const struct setting *setting = place->setting;

	return streq(place->kind, "env") && !strv_contains(place->service->expand, setting->key) &&
	       (setting->field ? secret_is_generated(setting->secret) : streq(setting->text, ""));
}

static bool is_file(const struct place *place)
{
	return streq(place->kind, "files") && !place->uses && !place->setting->field &&
	       str_starts(place->setting->secret ?: "", SECRET_OF_PROJECT);
}

static void add_place(struct recovery *r, const struct place *place)
{
	const char *text = place_text(r->values, place);
	const struct plaintext *file =
		is_file(place) ? values_secret(r->values, place->setting) : nullptr;
	_cleanup_free_ char *digest = file ? variable_hash(file->text, file->size) : nullptr;
	_cleanup_(secret_text_freep) char *written = nullptr;

	add_uses(r, place, text);
	if (is_file(place))
		add(r, place,
		    (struct variable){ .name = place->setting->secret,
				       .kind = VARIABLE_FILE,
				       .digest = digest });
	if (!may_be_line(place))
		return;
	if (own_get(r->own, place->service->name, place->setting->key))
		text = nullptr;
	if (text)
		written = written_of(r, place, text, 0,
				     &(struct use){ .end = strlen(text), .depth = -1 });
	add(r, place,
	    (struct variable){ .name = place->setting->key,
			       .kind = VARIABLE_PASSED,
			       .service = place->service->name,
			       .value = (char *)text,
			       .written = written });
}

/* --- the older versions */

/* An earlier text shows a variable only if it differs from today's in that variable alone. */
static void add_earlier_text(const struct recovery *r, const struct place *place, const char *text,
			     const struct plaintext *earlier)
{
	struct use use = { .name = is_file(place) ? place->setting->secret : place->setting->key,
			   .end = strlen(text) };
	_cleanup_free_ char *digest = nullptr;

	for (size_t i = 0; i == 0 || i < json_array_size(place->uses); i++) {
		size_t after = 0;

		place_use(place->uses, i, text, &use);
		after = strlen(text) - use.end;
		if (earlier->size < use.begin + after ||
		    memcmp(earlier->text, text, use.begin) != 0 ||
		    memcmp(earlier->text + earlier->size - after, text + use.end, after) != 0)
			continue;
		free(digest);
		digest =
			variable_hash(earlier->text + use.begin, earlier->size - after - use.begin);
		stored_add_replaced(r->found, use.name, digest, 0);
	}
}

static void add_earlier(const struct recovery *r, const struct place *place)
{
	const bool is_generated =
		place->setting && secret_is_generated(place->setting->secret ?: "");
	const struct secret *secret =
		is_generated ? reader_secret(r->values->reader, place->setting->secret) : nullptr;
	const char *text = secret ? place_text(r->values, place) : nullptr;

	for (size_t i = 0; text && i < secret->n_versions; i++) {
		struct setting old = *place->setting;
		struct plaintext earlier = {};

		old.version = secret->versions[i].version;
		earlier.text = old.version < place->setting->version
				       ? (char *)values_text(r->values, &old)
				       : nullptr;
		if (!earlier.text || streq(earlier.text, text))
			continue;
		earlier.size =
			old.field ? strlen(earlier.text) : values_secret(r->values, &old)->size;
		add_earlier_text(r, place, text, &earlier);
	}
}

/* A variable that no sealed text shows has no value here, and neither has one with several. */
static void add_rest(const struct recovery *r)
{
	_cleanup_free_ char *readable = codec_print(&manifest_schema, r->values->manifest);

	for (char **name = r->values->manifest->variables; name && *name; name++) {
		const struct variable key = { .name = *name };
		struct variable *variable = variable_find(&r->found->variables, &key)
						    ?: variable_add(&r->found->variables, &key);

		if (strv_contains(r->ambiguous, *name)) {
			free(steal(variable->value));
			free(steal(variable->written));
		}
		variable->is_readable =
			json_object_get(json_object_get(r->values->uses, "fixed"), *name) ||
			(variable->value && strlen(variable->value) >= VALUE_DISTINCT_BYTES &&
			 strstr(readable, variable->value));
	}
}

struct stored_variables *stored_recover(const struct values *values, const struct own_values *own,
					bool with_earlier)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	struct recovery r = { values, own, codec_new(&stored_variables_schema), nullptr };

	for (size_t i = 0; i < places.count; i++) {
		add_place(&r, &places.items[i]);
		if (with_earlier)
			add_earlier(&r, &places.items[i]);
	}
	add_rest(&r);
	strv_free(r.ambiguous);
	return r.found;
}
