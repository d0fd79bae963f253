/* Decides whether a variable changes or returns to a replaced value, and what a deploy, an edit and
 * a rollback make of the stored variables (pure decision). */
#include "ployzctl/client/values/stored.h"

/* A variable with so many changes in so many revisions is part of a release. */
constexpr size_t FREQUENT_CHANGES = 3;
constexpr int64_t RECENT_REVISIONS = 4;
/* Each deploy stores these again, in an entry with 16 versions. */
constexpr size_t REPLACED_MAX = 200;
constexpr size_t REPLACED_OF_ONE_MAX = 32;

static char *digest_of(const struct variable *variable)
{
	return variable->value ? variable_hash(variable->value, strlen(variable->value))
			       : xstrdup(variable->digest);
}

/* If the written texts are equal, the difference is that of a variable within them. */
bool variable_differs(const struct variable *a, const struct variable *b)
{
	_cleanup_free_ char *ours = digest_of(a), *theirs = digest_of(b);

	return ours && theirs && !streq(ours, theirs) &&
	       !(a->written && streq(a->written, b->written));
}

/* --- the parts of a release */

bool variable_is_credential(const char *name, const char *value)
{
	static const char *const parts[] = { "KEY",  "SECRET",	   "TOKEN", "PASS", "PWD",
					     "AUTH", "CREDENTIAL", "USERS", "DSN",  "WEBHOOK" };
	const char *address = value ? strstr(value, "://") : nullptr;

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		if (strcasestr(name, parts[i]))
			return true;
	return address && strchr(address, '@');
}

/* The first changes of these must not be refused either, and neither those of who deploys. */
static bool names_release(const char *name)
{
	static char *const words[] = { "SHA",	  "COMMIT", "REVISION", "RELEASE",
				       "VERSION", "BUILD",  "TAG",	nullptr };
	static char *const of_shell[] = { "USER", "LOGNAME", "HOME", "HOSTNAME", nullptr };
	_cleanup_(strv_freep) char **parts = strv_split(name, "_");

	return strv_contains(of_shell, name) ||
	       (parts && strv_contains(words, parts[strv_count(parts) - 1]));
}

bool stored_is_release(const struct stored_variables *stored, const char *name, bool is_readable,
		       int64_t revision)
{
	const struct variable *variable = variable_named(&stored->variables, name);
	int64_t last = MAX2(revision - RECENT_REVISIONS, 1) - 1;
	size_t changes = 0;

	if (variable_is_credential(name, variable ? variable->value : nullptr) ||
	    str_starts(name, SECRET_OF_PROJECT))
		return false;
	for (size_t i = 0; i < stored->n_replaced; i++)
		if (streq(stored->replaced[i].name, name) && stored->replaced[i].revision > last) {
			last = stored->replaced[i].revision;
			changes++;
		}
	return is_readable || names_release(name) || changes >= FREQUENT_CHANGES;
}

/* --- the replaced values */

static struct replaced_value *find_replaced(const struct stored_variables *stored, const char *name,
					    const char *digest)
{
	for (size_t i = 0; i < stored->n_replaced; i++)
		if (streq(stored->replaced[i].name, name) &&
		    (!digest || streq(stored->replaced[i].digest, digest)))
			return &stored->replaced[i];
	return nullptr;
}

bool stored_has_replaced(const struct stored_variables *stored, const char *name,
			 const char *digest)
{
	return find_replaced(stored, name, digest);
}

static void drop_replaced(struct stored_variables *stored, struct replaced_value *item)
{
	codec_clear(&replaced_value_schema, item);
	memmove(item, item + 1,
		(size_t)(stored->replaced + --stored->n_replaced - item) * sizeof(*item));
}

/* Returns the oldest value of the variable that has the most, so that none displaces the others, or
 * NULL if there is room for all. */
static struct replaced_value *find_dispensable(const struct stored_variables *stored)
{
	struct replaced_value *found = stored->replaced;
	size_t most = 0;

	for (size_t i = 0; i < stored->n_replaced; i++) {
		size_t count = 0;

		for (size_t j = i; j < stored->n_replaced; j++)
			count += streq(stored->replaced[i].name, stored->replaced[j].name);
		if (count > most)
			found = &stored->replaced[i];
		most = MAX2(most, count);
	}
	return most > REPLACED_OF_ONE_MAX || stored->n_replaced > REPLACED_MAX ? found : nullptr;
}

void stored_add_replaced(struct stored_variables *stored, const char *name, const char *digest,
			 int64_t revision)
{
	struct replaced_value *dispensable = nullptr;

	if (!digest || find_replaced(stored, name, digest))
		return;
	*array_add(stored->replaced, stored->n_replaced) =
		(struct replaced_value){ xstrdup(name), xstrdup(digest), revision };
	dispensable = find_dispensable(stored);
	if (dispensable)
		drop_replaced(stored, dispensable);
}

/* Records that `now` takes the place of `before`. Either may be NULL. */
static void replace(struct stored_variables *stored, const struct variable *before,
		    const struct variable *now, int64_t revision)
{
	_cleanup_free_ char *old = before ? digest_of(before) : nullptr;
	_cleanup_free_ char *new = now ? digest_of(now) : nullptr;
	struct replaced_value *returning = nullptr;

	if (before)
		stored_add_replaced(stored, before->name, old, revision);
	returning = new ? find_replaced(stored, now->name, new) : nullptr;
	if (returning)
		drop_replaced(stored, returning);
}

/* --- a deploy */

/* A line may have moved to another file. */
static const struct variable *counterpart(const struct variable_list *list,
					  const struct variable *given)
{
	const struct variable *same = variable_find(list, given);

	for (size_t i = 0; !same && i < list->count; i++)
		if (streq(list->items[i].name, given->name) &&
		    !variable_differs(&list->items[i], given))
			same = &list->items[i];
	return same ?: variable_named(list, given->name);
}

enum variable_change stored_judge(const struct stored_variables *stored,
				  const struct variable *given, int64_t revision)
{
	const struct variable *before = counterpart(&stored->variables, given);
	_cleanup_free_ char *digest = digest_of(given);

	/* Deleting its line is a way to revoke a key. */
	if (digest && before && before->is_dropped && !variable_differs(before, given) &&
	    given->kind != VARIABLE_FILE && variable_is_credential(given->name, given->value))
		return VARIABLE_RETURNS;
	if (!digest || (before && !variable_differs(before, given)))
		return VARIABLE_SAME;
	if (find_replaced(stored, given->name, digest) &&
	    !stored_is_release(stored, given->name, given->is_readable, revision))
		return VARIABLE_RETURNS;
	if (before)
		return VARIABLE_CHANGED;
	return streq(given->value, "") ? VARIABLE_SAME : VARIABLE_ADDED;
}

/* Whether a variable that the deploy does not use stays for a later one that lacks its file. */
static bool stays(const struct variable *variable, const struct stored_variables *given,
		  bool lacks_file)
{
	if (variable->kind == VARIABLE_FILE || variable->service)
		return false;
	if (variable->file)
		return !strv_contains(given->env_files, variable->file);
	return lacks_file || variable->by_hand;
}

static void add_given(struct stored_variables *next, const struct stored_variables *stored,
		      const struct variable *given, int64_t revision)
{
	const struct variable *before = counterpart(&stored->variables, given);
	struct variable *added = variable_add(&next->variables, given);

	if (!before || variable_differs(before, given)) {
		replace(next, before, given, revision);
		return;
	}
	added->by_hand = before->by_hand && !before->is_dropped;
	added->changed_at = xstrdup(before->changed_at);
	added->changed_by = xstrdup(before->changed_by);
}

static void take_value(struct variable *variable, const struct variable *from)
{
	free(variable->value);
	free(variable->written);
	free(variable->digest);
	variable->value = xstrdup(from->value);
	variable->written = xstrdup(from->written);
	variable->digest = xstrdup(from->digest);
	variable->by_hand = from->by_hand;
}

/* A recovered line with variables is more often an entry of the Compose file. */
static void add_unused(struct stored_variables *next, const struct variable *unused,
		       const struct stored_variables *given, bool lacks_file)
{
	const struct variable *successor = variable_named(&given->variables, unused->name);
	const bool is_dropped = unused->is_dropped || !stays(unused, given, lacks_file);
	_cleanup_free_ char *digest = digest_of(unused);
	struct variable *added = nullptr;

	if (is_dropped && (successor || !digest || (unused->service && unused->written)))
		return;
	added = variable_add(&next->variables, unused);
	strv_free(steal(added->services));
	added->is_dropped = is_dropped;
	/* A file that the project names again must not bring a replaced value back. */
	if (successor && digest && find_replaced(next, unused->name, digest))
		take_value(added, successor);
}

struct stored_variables *stored_next(const struct stored_variables *stored,
				     const struct stored_variables *given, bool lacks_file,
				     int64_t revision)
{
	struct stored_variables *next = codec_copy(&stored_variables_schema, stored);

	variable_list_clear(&next->variables);
	for (size_t i = 0; i < given->variables.count; i++)
		add_given(next, stored, &given->variables.items[i], revision);
	for (size_t i = 0; i < stored->variables.count; i++) {
		const struct variable *unused = &stored->variables.items[i];

		if (!variable_find(&given->variables, unused))
			add_unused(next, unused, given, lacks_file);
	}
	for (char **file = given->env_files; file && *file; file++)
		strv_push_unique(&next->env_files, xstrdup(*file));
	if (given->selection) {
		selection_free(next->selection);
		next->selection = codec_copy(&selection_schema, given->selection);
	}
	return next;
}

/* --- `secret set` and `secret rm` */

static void set_by_hand(struct variable *variable, const struct variable_edit *edit)
{
	free(steal(variable->written));
	free(variable->value);
	free(variable->changed_at);
	free(variable->changed_by);
	variable->value = xstrdup(edit->value);
	variable->changed_at = xstrdup(edit->changed_at);
	variable->changed_by = xstrdup(edit->changed_by);
	variable->by_hand = true;
}

static void apply_edit(struct stored_variables *stored, const struct variable_edit *edit,
		       int64_t revision)
{
	const struct variable wanted = { .name = edit->name,
					 .kind = edit->file ? VARIABLE_PASSED
							    : VARIABLE_SUBSTITUTED,
					 .file = edit->file,
					 .value = edit->value };
	bool found = false;

	for (size_t i = stored->variables.count; i-- > 0;) {
		struct variable *variable = &stored->variables.items[i];

		if (!streq(variable->name, edit->name) ||
		    (edit->file && !streq(variable->file, edit->file)))
			continue;
		found |= !variable->is_dropped;
		replace(stored, variable, &wanted, revision);
		if (edit->value && !variable->is_dropped)
			set_by_hand(variable, edit);
		else
			variable_remove(&stored->variables, i);
	}
	if (!found && edit->value) {
		replace(stored, nullptr, &wanted, revision);
		set_by_hand(variable_add(&stored->variables, &wanted), edit);
	}
}

void stored_apply_edits(struct stored_variables *stored, int64_t revision)
{
	for (size_t i = 0; i < stored->n_edits; i++) {
		apply_edit(stored, &stored->edits[i], revision);
		stored->applied = MAX2(stored->applied, stored->edits[i].number);
	}
}

/* --- a rollback */

static bool returns(const struct stored_variables *stored, const struct variable *earlier,
		    enum earlier_values how, int64_t revision)
{
	const struct variable *now = counterpart(&stored->variables, earlier);

	if (!now)
		return how != EARLIER_STAY_AWAY || !find_replaced(stored, earlier->name, nullptr);
	return how != EARLIER_STAY_AWAY ||
	       stored_is_release(stored, earlier->name, now->is_readable, revision);
}

/* The variables that the earlier revision lacks stay, because the next deploy may need them. */
struct stored_variables *stored_rolled_back(const struct stored_variables *stored,
					    const struct stored_variables *target,
					    enum earlier_values earlier, int64_t revision)
{
	struct stored_variables *next = codec_copy(&stored_variables_schema, stored);

	variable_list_clear(&next->variables);
	for (size_t i = 0; i < stored->variables.count; i++) {
		const struct variable *now = &stored->variables.items[i];
		const struct variable *old = counterpart(&target->variables, now);
		struct variable *added = variable_add(&next->variables, now);

		if (!old || !added->services) {
			strv_free(added->services);
			added->services = old ? strv_copy(old->services) : nullptr;
		}
		added->is_dropped &= !old || old->is_dropped;
		if (!old || !returns(stored, old, earlier, revision))
			continue;
		if (variable_differs(old, now))
			replace(next, earlier == EARLIER_ACCEPTED ? now : nullptr, old, revision);
		if (variable_differs(old, now) || (!old->value && !old->digest)) {
			take_value(added, old);
			free(steal(added->changed_at));
		}
	}
	for (size_t i = 0; i < target->variables.count; i++) {
		const struct variable *old = &target->variables.items[i];

		if (!variable_named(&stored->variables, old->name) &&
		    returns(stored, old, earlier, revision))
			replace(next, nullptr, variable_add(&next->variables, old), revision);
	}
	selection_free(next->selection);
	next->selection = codec_copy(&selection_schema, target->selection);
	if (earlier != EARLIER_UNDONE)
		return next;
	next->applied = target->applied;
	while (next->n_edits)
		codec_clear(&variable_edit_schema, &next->edits[--next->n_edits]);
	for (size_t i = 0; i < target->n_edits; i++)
		codec_copy_into(&variable_edit_schema, array_add(next->edits, next->n_edits),
				&target->edits[i]);
	return next;
}
