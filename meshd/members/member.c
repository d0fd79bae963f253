/* Decides whether a machine or a region may be changed, and builds its next record (pure). */
#include "lib/model/namespace/operations.h"
#include "lib/model/rules/domain.h"
#include "lib/bus/head-decode.h"
#include "meshd/members/members.h"

#include <ctype.h>
#include <errno.h>

/* --- the log */

static struct member_row *member_row(struct membership *membership, const char *id)
{
	for (size_t i = 0; i < membership->n_members; i++)
		if (streq(membership->members[i].member->id, id))
			return &membership->members[i];
	return array_add(membership->members, membership->n_members);
}

static void take_member(struct membership *membership, const char *id, struct member *member,
			const char *error, uint64_t sequence)
{
	struct member_row *row = member_row(membership, id);

	if (!member)
		member = codec_new(&member_schema);
	/* As in the mesh, the id is taken from the subject, not from the entry. */
	free(member->id);
	member->id = xstrdup(id);
	member_free(row->member);
	free(row->error);
	*row = (struct member_row){ member, xstrdup(error), sequence };
}

static void take_region(struct membership *membership, struct region *region, uint64_t sequence)
{
	struct region_row *row = (struct region_row *)membership_region(membership, region->name);

	if (!row)
		row = array_add(membership->regions, membership->n_regions);
	region_free(row->region);
	*row = (struct region_row){ region, sequence };
}

static void take_head(struct membership *membership, const char *ns, struct head *head)
{
	struct head_row *row = NULL;

	for (size_t i = 0; i < membership->n_heads; i++)
		if (streq(membership->heads[i].ns, ns))
			row = &membership->heads[i];
	if (!row) {
		row = array_add(membership->heads, membership->n_heads);
		row->ns = xstrdup(ns);
	}
	head_free(row->head);
	row->head = head;
}

void membership_take(struct membership *membership, const struct stream_entry *entry)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = NULL;
	void *object = NULL;

	keyring_take(&membership->keyring, entry);
	if (subject_match(SUBJECT_MEMBER, entry->subject, &name, NULL)) {
		codec_parse(&member_schema, entry->data, entry->size, CODEC_LENIENT, &object,
			    &failure);
		take_member(membership, name, object, failure.message, entry->sequence);
	} else if (subject_match(SUBJECT_REGION, entry->subject, &name, NULL)) {
		codec_parse(&region_schema, entry->data, entry->size, CODEC_LENIENT, &object,
			    &failure);
		if (object)
			take_region(membership, object, entry->sequence);
	} else if (subject_match(SUBJECT_NAMESPACE, entry->subject, &name, NULL)) {
		struct head *head = NULL;

		head_decode(entry->subject, entry->data, entry->size, &head, &failure);
		take_head(membership, name, head);
	}
}

void membership_clear(struct membership *membership)
{
	for (size_t i = 0; i < membership->n_members; i++) {
		member_free(membership->members[i].member);
		free(membership->members[i].error);
	}
	for (size_t i = 0; i < membership->n_regions; i++)
		region_free(membership->regions[i].region);
	for (size_t i = 0; i < membership->n_heads; i++) {
		free(membership->heads[i].ns);
		head_free(membership->heads[i].head);
	}
	free(membership->members);
	free(membership->regions);
	free(membership->heads);
	keyring_clear(&membership->keyring);
	*membership = (struct membership){ .members = NULL };
}

bool member_is_revoked(const struct member *member)
{
	return member->life_cycle == MACHINE_REMOVED && member->operator_;
}

static bool is_removed(const struct member_row *row)
{
	return !row->error && row->member->life_cycle == MACHINE_REMOVED;
}

const struct member_row *membership_row(const struct membership *membership, const char *machine)
{
	const struct member_row *found = NULL;

	for (size_t i = 0; i < membership->n_members; i++) {
		const struct member_row *row = &membership->members[i];

		if (streq(row->member->id, machine)) {
			found = row;
			break;
		}
		if (!is_removed(row) && streq(row->member->name, machine))
			found = row;
	}
	return found;
}

/* Like membership_row(), but returns NULL with `failure` set if the machine is unknown or its
 * record cannot be decoded. */
static const struct member_row *membership_find(const struct membership *membership,
						const char *machine, struct failure *failure)
{
	const struct member_row *found = membership_row(membership, machine);

	if (!found)
		failure_set(failure, FAILURE_NOT_FOUND,
			    "run `ployzctl machine ls` to list the machines",
			    "cannot find machine %s: no machine has this name or id", machine);
	if (found && found->error) {
		failure_set(failure, FAILURE_FAILED, "check that all machines run the same version",
			    "cannot decode the record of machine %s: %s", machine, found->error);
		return NULL;
	}
	return found;
}

const struct region_row *membership_region(const struct membership *membership, const char *name)
{
	for (size_t i = 0; i < membership->n_regions; i++)
		if (streq(membership->regions[i].region->name, name))
			return &membership->regions[i];
	return NULL;
}

static void replace(char **field, const char *with)
{
	free(*field);
	*field = xstrdup(with);
}

/* --- name, region, zone, labels */

static int check_name(const struct membership *membership, const struct member *member,
		      const char *name, struct failure *failure)
{
	for (size_t i = 0; i < membership->n_members; i++) {
		const struct member *other = membership->members[i].member;

		if (!streq(other->id, member->id) && !is_removed(&membership->members[i]) &&
		    (streq(other->name, name) || streq(other->id, name)))
			return failure_set(failure, FAILURE_REFUSED, "choose another name",
					   "cannot rename machine %s: machine %s has the name %s",
					   member_name(member), other->id, name);
	}
	return 0;
}

static int check_region(const struct membership *membership, const struct member *member,
			const char *region, struct failure *failure)
{
	const struct region_row *row = membership_region(membership, region);
	_cleanup_free_ char *hint =
		xasprintf("create it with `ployzctl region set %s compute`", region);

	if (row && !row->region->removed)
		return 0;
	return failure_set(failure, FAILURE_NOT_FOUND, hint,
			   "cannot put machine %s into region %s: the region does not exist",
			   member_name(member), region);
}

/* Keys are restricted to characters that need no quotes in the shell or in a manifest. */
static bool label_key_valid(const char *key)
{
	size_t length = strlen(key);

	for (const char *p = key; *p; p++)
		if (!isalnum((unsigned char)*p) && !strchr("-_./", *p))
			return false;
	return length > 0 && length <= NAME_LENGTH_MAX;
}

static void remove_label(struct pairs *labels, const char *key)
{
	for (size_t i = 0; i < labels->count; i++)
		if (streq(labels->items[i].key, key)) {
			free(labels->items[i].key);
			free(labels->items[i].value);
			memmove(&labels->items[i], &labels->items[i + 1],
				(labels->count - i - 1) * sizeof(*labels->items));
			labels->count--;
			return;
		}
}

static int set_labels(struct member *member, const struct pairs *changes, struct failure *failure)
{
	for (size_t i = 0; i < changes->count; i++) {
		const struct pair *change = &changes->items[i];

		if (!label_key_valid(change->key) || strlen(change->value) > LABEL_VALUE_MAX)
			return failure_set(failure, FAILURE_INVALID,
					   "use a key of 1 to 63 letters, digits, '-', '_', '.' or "
					   "'/', and a value of at most 255 bytes",
					   "cannot label machine %s: '%.64s' is not a valid label",
					   member_name(member), change->key);
		if (streq(pairs_get(&member->labels, change->key), change->value))
			continue;
		remove_label(&member->labels, change->key);
		if (*change->value)
			pairs_add(&member->labels, change->key, change->value);
	}
	if (member->labels.count > LABELS_MAX)
		return failure_set(
			failure, FAILURE_TOO_LARGE,
			"remove a label by passing KEY= without a value",
			"cannot label machine %s: it would have %zu labels, but the limit "
			"is %d",
			member_name(member), member->labels.count, LABELS_MAX);
	return 0;
}

static int set_fields(const struct membership *membership, const struct machine_set *request,
		      struct member *member, struct failure *failure)
{
	int r = 0;

	if (request->name)
		r = check_name(membership, member, request->name, failure);
	if (r >= 0 && request->region)
		r = check_region(membership, member, request->region, failure);
	if (r >= 0 && request->zone && !streq(request->zone, "-") && !name_valid(request->zone))
		r = failure_set(
			failure, FAILURE_INVALID,
			"use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
			"cannot put machine %s into zone '%s': the zone name is not valid",
			member_name(member), request->zone);
	if (r >= 0)
		r = set_labels(member, &request->labels, failure);
	if (r < 0)
		return r;
	if (request->region)
		replace(&member->region, request->region);
	if (request->zone)
		replace(&member->zone, streq(request->zone, "-") ? NULL : request->zone);
	if (request->name)
		replace(&member->name, request->name);
	return 0;
}

/* Returns `wanted` as the next record; if it equals `actual`, frees it and returns NULL. */
static struct member *next_record(const struct member *actual, struct member *wanted,
				  const char *operator_, const char *why)
{
	_cleanup_free_ char *before = codec_print(&member_schema, actual);
	_cleanup_free_ char *after = codec_print(&member_schema, wanted);

	if (streq(before, after)) {
		member_free(wanted);
		return NULL;
	}
	replace(&wanted->operator_, operator_);
	replace(&wanted->why, why);
	return wanted;
}

int member_set(const struct membership *membership, const struct machine_set *request,
	       struct member **ret, struct failure *failure)
{
	const struct member_row *row = membership_find(membership, request->machine, failure);
	_cleanup_(member_freep) struct member *wanted = NULL;
	int r;

	if (!row)
		return -ENOENT;
	if (is_removed(row))
		return failure_set(failure, FAILURE_REFUSED, NULL,
				   "cannot change machine %s: it was removed",
				   member_name(row->member));
	wanted = codec_copy(&member_schema, row->member);
	r = set_fields(membership, request, wanted, failure);
	if (r >= 0)
		*ret = next_record(row->member, steal(wanted), request->operator_, request->why);
	return r;
}

/* --- the life cycle */

/* Returns the `cannot …` prefix of an error message for the request; the caller owns it. */
static char *cannot(int to, const struct member *member)
{
	static const char *const verbs[] = {
		[MACHINE_JOINING] = "admit",  [MACHINE_ACTIVE] = "activate",
		[MACHINE_DRAINING] = "drain", [MACHINE_STANDBY] = "hold",
		[MACHINE_REMOVED] = "remove",
	};

	return xasprintf("cannot %s machine %s%s", verbs[to], member_name(member),
			 to == MACHINE_STANDBY ? " in reserve" : "");
}

/* Lists the machine's volumes in `list`. Returns the first one's NS/VOLUME, owned by the caller, or
 * NULL if the machine has none. */
static char *list_volumes(const struct membership *membership, const char *machine,
			  struct strbuf *list)
{
	const struct head_volume *volume;
	char *first = NULL;

	for (size_t i = 0; i < membership->n_heads; i++) {
		const struct head_row *row = &membership->heads[i];

		for (size_t j = 0; row->head && (volume = head_volume_at(row->head, j)); j++) {
			if (!streq(volume->machine, machine))
				continue;
			strbuf_printf(list, "%svolume %s of namespace %s", first ? ", " : "",
				      volume->name, row->ns);
			if (!first)
				first = xasprintf("%s/%s", row->ns, volume->name);
		}
	}
	return first;
}

/* Names every volume, because a next step is --force. */
static int refuse_volumes(const struct member *member, const char *first, const char *list,
			  const char *what, struct failure *failure)
{
	_cleanup_free_ char *hint = xasprintf(
		"run `ployzctl machine drain %s --all`, and delete any volume that it leaves, as "
		"in `ployzctl volume rm %s --on %s`; or use --force to give up the data",
		member_name(member), first, member_name(member));

	return failure_set(failure, FAILURE_REFUSED, hint, "%s: it has %s", what, list);
}

/* Describes how a namespace uses the machine or may still use it; returns NULL if it does not.
 * *ret_hint receives the next step, unless that is a drain. The caller owns both strings. */
static char *find_use(const struct head_row *row, const char *machine, char **ret_hint)
{
	const struct head *head = row->head;
	size_t instances = head ? head_instances_on(head, machine) : 0;

	if (!head) {
		*ret_hint = xstrdup("check that all machines run the same version");
		return xasprintf("the state of namespace %s cannot be decoded", row->ns);
	}
	/* A scheduled refresh of standbys places neither instances nor volumes. */
	if (head->open &&
	    !(head->open->yields && operation_has(head->open->verb, TRAIT_ONLY_COPIES))) {
		*ret_hint = xasprintf(
			"wait until the deploy has finished, or run `ployzctl deploy sweep %s`",
			row->ns);
		return xasprintf("deploy %s of namespace %s is still open and may use the machine",
				 head->open->deploy, row->ns);
	}
	if (instances)
		return xasprintf("it has %zu instance%s of namespace %s", instances,
				 instances == 1 ? "" : "s", row->ns);
	return NULL;
}

/* A deploy that began before the drain is visible in the log as open, and later deploys do not
 * choose the machine. A drained machine that is empty therefore stays empty. */
static int check_empty(const struct membership *membership, const struct member *member, int to,
		       struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf volumes = STRBUF_INIT;
	_cleanup_free_ char *first = list_volumes(membership, member->id, &volumes);
	_cleanup_free_ char *drain = xasprintf(
		"run `ployzctl machine drain %s%s` first%s", member_name(member),
		first ? " --all" : "",
		first && to == MACHINE_REMOVED ? ", or use --force if the machine is lost" : "");
	_cleanup_free_ char *what = cannot(to, member);
	const struct region_row *region = membership_region(membership, member->region);

	if (member->life_cycle == MACHINE_ACTIVE && !(region && domain_is_closed(region->region)))
		return failure_set(failure, FAILURE_REFUSED, drain,
				   "%s: it is active, and deploys may use it", what);
	for (size_t i = 0; i < membership->n_heads; i++) {
		_cleanup_free_ char *hint = NULL;
		_cleanup_free_ char *use = find_use(&membership->heads[i], member->id, &hint);

		if (use)
			return failure_set(failure, FAILURE_REFUSED, hint ? hint : drain, "%s: %s",
					   what, use);
	}
	if (to == MACHINE_REMOVED && first)
		return refuse_volumes(member, first, volumes.text, what, failure);
	return 0;
}

static int refuse_kept_operator(const struct member *member, struct failure *failure)
{
	return failure_set(failure, FAILURE_REFUSED,
			   "run `ployzctl operator grant MACHINE` on it first, or add --force",
			   "cannot remove machine %s: no other operator has all the scopes of its "
			   "operator",
			   member_name(member));
}

/* The next step names a machine that can get an operator. A lost machine cannot grant its scopes,
 * so another operator may force the removal; the machine's operator is then kept. */
static int check_operator(const struct keyring *keyring, const struct member *member,
			  const struct machine_state *request, struct failure *failure)
{
	const struct operator_record *record = keyring_operator_of(keyring, member->id);
	_cleanup_free_ char *hint = NULL;

	if (!record || keyring_can_spare(keyring, record))
		return 0;
	if (request->operator_ && !streq(request->operator_, record->name))
		return request->force ? 0 : refuse_kept_operator(member, failure);
	for (struct map_item *i = NULL; !hint && (i = map_next(&keyring->members, i));) {
		_cleanup_(operator_record_freep) struct operator_record *next =
			streq(i->key, member->id) ? NULL
						  : keyring_grant(keyring, i->key, record, NULL);

		if (next)
			hint = xasprintf("run `ployzctl operator grant %s` on machine %s first",
					 member_name(i->value), member_name(member));
	}
	return failure_set(failure, FAILURE_REFUSED,
			   hint ? hint
				: "upgrade Ployz on the other machines, and repeat the command",
			   "cannot remove machine %s: its operator would be removed too, and no "
			   "other operator has all its scopes",
			   member_name(member));
}

/* These conditions apply even with --force: the cluster must keep its store, an operator and at
 * least one other machine. */
static int check_removal(const struct membership *membership, const struct member *member,
			 const struct machine_state *request, struct failure *failure)
{
	size_t others = 0;

	for (size_t i = 0; i < membership->n_members; i++) {
		const struct member_row *row = &membership->members[i];

		others += !streq(row->member->id, member->id) &&
			  (row->error || member_takes_part(row->member));
	}
	if (!others)
		return failure_set(failure, FAILURE_REFUSED,
				   "add another machine with `ployzctl machine invite` first",
				   "cannot remove machine %s: it is the only machine of the "
				   "cluster",
				   member_name(member));
	return check_operator(&membership->keyring, member, request, failure);
}

/* The operator has confirmed the loss of the volumes that were shown, and of no others. */
static int check_shown(const struct membership *membership, const struct member *member,
		       const struct machine_state *request, struct failure *failure)
{
	const struct head_volume *volume;

	for (size_t i = 0; request->asked && i < membership->n_heads; i++) {
		const struct head_row *row = &membership->heads[i];

		for (size_t j = 0; row->head && (volume = head_volume_at(row->head, j)); j++) {
			_cleanup_free_ char *key = volume_record_key(row->ns, volume);

			if (streq(volume->machine, member->id) &&
			    !strv_contains(request->shown, key))
				return failure_set(
					failure, FAILURE_STALE, NEXT_REPEAT,
					"cannot remove machine %s: it has got volume %s/%s "
					"since the question",
					member_name(member), row->ns, volume->name);
		}
	}
	return 0;
}

enum step { NOP, SET, EMPTY, REMOVE, REFUSE };
/* Rows are the current state, columns the requested state. */
static const unsigned char steps[][MACHINE_REMOVED + 1] = {
	[MACHINE_JOINING] = { REFUSE, REFUSE, REFUSE, REFUSE, SET },
	[MACHINE_ACTIVE] = { REFUSE, NOP, SET, EMPTY, REMOVE },
	[MACHINE_DRAINING] = { REFUSE, SET, NOP, EMPTY, REMOVE },
	[MACHINE_STANDBY] = { REFUSE, SET, REFUSE, NOP, REMOVE },
	[MACHINE_REMOVED] = { REFUSE, REFUSE, REFUSE, REFUSE, NOP },
};

/* A machine must not be able to block its removal by writing a record that cannot be decoded. */
static const struct member_row *row_for_state(const struct membership *membership,
					      const struct machine_state *request,
					      struct failure *failure)
{
	const struct member_row *row = membership_row(membership, request->machine);

	if (row && request->force && request->life_cycle == MACHINE_REMOVED)
		return row;
	return membership_find(membership, request->machine, failure);
}

int member_state(const struct membership *membership, const struct machine_state *request,
		 struct member **ret, struct failure *failure)
{
	const struct member_row *row = row_for_state(membership, request, failure);
	int to = request->life_cycle, r = 0;
	_cleanup_free_ char *what = row ? cannot(to, row->member) : NULL;
	struct member *wanted;
	_cleanup_free_ char *hint = NULL;

	if (!row)
		return -ENOENT;
	switch (row->error ? REMOVE : (enum step)steps[row->member->life_cycle][to]) {
	case NOP:
	case SET:
		break;
	case REMOVE:
		r = check_removal(membership, row->member, request, failure);
		if (r >= 0)
			r = check_shown(membership, row->member, request, failure);
		if (r >= 0 && !request->force)
			r = check_empty(membership, row->member, to, failure);
		break;
	case EMPTY:
		r = check_empty(membership, row->member, to, failure);
		break;
	case REFUSE:
		r = failure_set(failure, FAILURE_REFUSED,
				"run `ployzctl machine ls` to see each machine's state",
				"%s: it is %s", what, life_cycle_names[row->member->life_cycle]);
		break;
	}
	if (r < 0)
		return r;
	/* This is checked last, because on this error ployzctl moves the store and repeats the
	 * request. */
	if (to == MACHINE_REMOVED && row->member->seat) {
		hint = xasprintf("run `ployzctl quorum replace %s` first",
				 member_name(row->member));
		return failure_set(failure, FAILURE_HAS_STORE, hint, "%s: it has a store", what);
	}
	wanted = codec_copy(&member_schema, row->member);
	wanted->life_cycle = to;
	wanted->wiped =
		to == MACHINE_REMOVED && (request->wiped || (is_removed(row) && wanted->wiped));
	wanted->erased = wanted->wiped && (request->erased || wanted->erased);
	*ret = next_record(row->member, wanted, request->operator_, request->why);
	return 0;
}

/* --- regions */

static int check_unused(const struct membership *membership, const char *name,
			struct failure *failure)
{
	for (size_t i = 0; i < membership->n_members; i++) {
		const struct member_row *row = &membership->members[i];
		_cleanup_free_ char *hint = NULL;

		if (is_removed(row) || !streq(row->member->region, name))
			continue;
		hint = xasprintf(
			"move the machine with `ployzctl machine label %s --region REGION`",
			member_name(row->member));
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot remove region %s: machine %s is in it", name,
				   member_name(row->member));
	}
	return 0;
}

int member_region(const struct membership *membership, const char *name, int role,
		  struct region **ret, struct failure *failure)
{
	const struct region_row *row = membership_region(membership, name);
	const struct region *actual = row && !row->region->removed ? row->region : NULL;
	struct region *wanted;
	bool removal = role < 0;

	if (removal && !actual)
		return failure_set(failure, FAILURE_NOT_FOUND,
				   "run `ployzctl region ls` to list the regions",
				   "cannot remove region %s: it does not exist", name);
	if (removal) {
		int r = check_unused(membership, name, failure);

		if (r < 0)
			return r;
	}
	if (!removal && actual && actual->role == role)
		return 0;
	wanted = codec_new(&region_schema);
	wanted->name = xstrdup(name);
	wanted->role = removal ? actual->role : role;
	wanted->removed = removal;
	*ret = wanted;
	return 0;
}
