/* Tests which containers of a guarded copy lose their restart policy, and what `accept` gives up.
 */
#include "agentd/deploy/guard-rules.h"
#include "tests/lib/control-rows.h"

static void guard(const struct words *options, const char *const *input, struct strbuf *result)
{
	static const char *const names[] = { [GUARD_DONE] = "done",
					     [GUARD_CLEAR_POLICY] = "clear the policy",
					     [GUARD_REFUSE] = "refuse" };
	char *mounts[] = { "logs", word(options, "mounts"), NULL };
	struct described container;

	describe_control(&container, "web", input[0])->mounts = mounts;
	put(result, names[guard_rules_step(&container.control, "data")]);
}

static const struct row guards[] = {
	{ "the engine would start a container of the copy",
	  { "mounts=data restarts" },
	  "clear the policy" },
	{ "an update of its policy is pending", { "mounts=data updating" }, "clear the policy" },
	{ "it has no policy", { "mounts=data" }, "done" },
	{ "it mounts other copies", { "restarts stuck" }, "done" },
	{ "the engine has refused", { "mounts=data restarts stuck" }, "refuse" },
};

/* `state` and `kind` describe the stored copy, and are absent for a live one. */
static void accept_(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	static const char *const names[] = { [ACCEPT_REFUSE] = "refuse",
					     [ACCEPT_BACKUP] = "give up the backup",
					     [ACCEPT_STANDBY] = "make it a snapshot",
					     [ACCEPT_DONE] = "done" };
	const struct volume_accept request = { .backup = word_number(options, "backup", 0) };
	struct capture capture = { .kind = index_of(capture_kind_names, word(options, "kind"), 0) };
	const struct volume_copy copy = {
		.state = index_of(copy_state_names, word(options, "state"), 0), .capture = &capture
	};

	put(result, names[guard_rules_accept(&request, word(options, "state") ? &copy : NULL)]);
}

static const struct row acceptances[] = {
	{ "a newer standby", { "state=kept kind=standby" }, "make it a snapshot" },
	{ "the same request again", { "state=kept kind=manual" }, "done" },
	{ "a failover is promoting the standby", { "state=confirmed kind=standby" }, "refuse" },
	{ "it has become the live copy, or is gone", { "" }, "refuse" },
	{ "a live copy lacks the writes of a backup", { "backup=7" }, "give up the backup" },
	{ "a deploy is replacing that copy", { "backup=7 state=sealed" }, "refuse" },
	{ "the request for a backup names a standby",
	  { "backup=7 state=kept kind=standby" },
	  "refuse" },
};

int main(void)
{
	ROWS_CHECK(guards, guard);
	ROWS_CHECK(acceptances, accept_);
	return tap_done();
}
