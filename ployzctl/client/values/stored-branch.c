/* Decides which variables of its source a branch stores (pure decision). A key for only the branch
 * can read them. */
#include "ployzctl/client/values/stored.h"

static bool is_in_a_text(const struct variable *variable, const struct own_values *own,
			 const struct places *places)
{
	for (size_t i = 0; i < places->count; i++)
		if (place_has_variable(&places->items[i], variable->name) &&
		    !own_get(own, places->items[i].service->name, variable->name))
			return true;
	return false;
}

static bool is_replaced(const struct variable *variable, const struct own_values *own,
			const struct values *values, const struct places *places)
{
	if (variable->kind == VARIABLE_FILE)
		return strv_contains(own->secrets, variable->name);
	if (own_get(own, nullptr, variable->name))
		return true;
	if (variable->is_readable)
		return false;
	/* It may be unused because an own value has replaced the text that had it. */
	if (!variable->services)
		return !variable->by_hand;
	if (variable->kind == VARIABLE_SUBSTITUTED && values->uses)
		return !is_in_a_text(variable, own, places);
	for (char **service = variable->services; *service; service++)
		if (!own_get(own, *service, variable->name))
			return false;
	return true;
}

/* The name stays, so that a file without it is not taken for an empty one. */
void stored_conceal(struct variable_list *variables, const struct own_values *own,
		    const struct values *values)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	const bool has_own = own->readable.count || own->sealed.count || own->secrets;

	for (size_t i = 0; has_own && i < variables->count; i++) {
		struct variable *variable = &variables->items[i];

		if (is_replaced(variable, own, values, &places)) {
			free(steal(variable->written));
			free(steal(variable->digest));
			free(steal(variable->value));
		} else if (variable->written) {
			free(steal(variable->value));
		}
	}
}

/* A branch may well need a setting that its source has had once, but no revoked key. */
static void keep_revoked(struct stored_variables *stored, const struct own_values *own)
{
	const size_t count = stored->n_replaced;

	stored->n_replaced = 0;
	for (size_t i = 0; i < count; i++) {
		struct replaced_value *item = &stored->replaced[i];
		const struct variable *now = variable_named(&stored->variables, item->name);

		item->revision = 0;
		if (variable_is_credential(item->name, now ? now->value : nullptr) &&
		    !own_get(own, nullptr, item->name))
			stored->replaced[stored->n_replaced++] = *item;
		else
			codec_clear(&replaced_value_schema, item);
	}
}

/* A new variable that waits for the next deploy may be for this branch. A new value of one that is
 * in use does not fit the copied data. */
void stored_for_branch(struct stored_variables *stored, const struct own_values *own,
		       const struct values *values)
{
	struct variable_edit *const edits = stored->edits;
	const size_t count = stored->n_edits;

	stored->n_edits = 0;
	for (size_t i = 0; i < count; i++)
		if (variable_named(&stored->variables, edits[i].name))
			codec_clear(&variable_edit_schema, &edits[i]);
		else
			edits[stored->n_edits++] = edits[i];
	stored_apply_edits(stored, 0);
	while (stored->n_edits)
		codec_clear(&variable_edit_schema, &edits[--stored->n_edits]);
	keep_revoked(stored, own);
	for (size_t i = stored->variables.count; i-- > 0;)
		if (stored->variables.items[i].is_dropped)
			variable_remove(&stored->variables, i);
	stored->applied = 0;
	free(steal(stored->hash));
	stored_conceal(&stored->variables, own, values);
}
