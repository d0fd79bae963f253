/* Tests that a failover loses only what it has shown, and succeeds only if everything is back. */
#include "ployzctl/data/failover/failover.h"
#include "tests/lib/words.h"

/* A deploy of the volumes `data` and `files`. The words describe the first. */
struct proposal {
	struct words words;
	struct manifest manifest;
	struct fill fills[2];
	struct risk_volume volumes[2];
	struct risk_deploy deploy;
	struct risk_loss loss;
};

static const struct risk_loss *propose(struct proposal *proposal, const char *text)
{
	const struct words *words = &proposal->words;

	*proposal = (struct proposal){ .fills = { { .volume = "data" }, { .volume = "files" } },
				       .loss = { .volumes = proposal->volumes,
						 .n_volumes = 2,
						 .deploys = &proposal->deploy,
						 .n_deploys = 1 } };
	words_parse(&proposal->words, text);
	proposal->volumes[0] =
		(struct risk_volume){ .ns = word(words, "of") ?: "shop",
				      .volume = "data",
				      .copy = word(words, "backup") ? RISK_BACKUP : RISK_STANDBY,
				      .to = word(words, "to") ?: "b",
				      .taken = word(words, "taken") };
	proposal->volumes[1] = (struct risk_volume){
		.ns = "shop", .volume = "files", .to = "b", .taken = word(words, "files-taken")
	};
	proposal->deploy =
		(struct risk_deploy){ .ns = word(words, "ns") ?: "shop",
				      .manifest =
					      word(words, "adapted") ? &proposal->manifest : NULL,
				      .fills = proposal->fills,
				      .n_fills = 2 };
	if (word(words, "left-out")) {
		proposal->volumes[0].to = NULL;
		proposal->deploy.fills++;
		proposal->deploy.n_fills--;
	}
	return &proposal->loss;
}

/* The inputs are the plan that was shown, and a later one. */
static const struct row plan_rows[] = {
	{ "the same plan is covered", { "taken=2", "taken=2" }, "covered" },
	{ "also on another machine", { "", "to=c" }, "covered" },
	{ "and with fewer volumes", { "", "left-out" }, "covered" },
	{ "not with more", { "left-out", "" }, "refused" },
	{ "an older copy is not", { "taken=2", "taken=1" }, "refused" },
	{ "for any volume", { "files-taken=2", "files-taken=1" }, "refused" },
	{ "nor one of unknown age", { "taken=2", "" }, "refused" },
	{ "nor another kind of copy", { "", "backup" }, "refused" },
	{ "a volume of another namespace gives no consent", { "of=blog", "" }, "refused" },
	{ "a change of the manifest must have been shown", { "", "adapted" }, "refused" },
	{ "it is then covered", { "adapted", "adapted" }, "covered" },
	{ "a namespace that was not shown is not", { "ns=blog", "" }, "refused" },
	{ "nor one that has no deploy now", { "", "ns=blog" }, "refused" },
};

static void decide_plan(_unused_ const struct words *options, const char *const *input,
			struct strbuf *result)
{
	struct proposal agreed, fresh;

	put(result, consent_covers(propose(&agreed, input[0]), propose(&fresh, input[1]), "shop")
			    ? "covered"
			    : "refused");
}

/* The repository has a backup of second 30. */
static const struct row backup_rows[] = {
	{ "the backup that was shown is used", { "backup taken=1970-01-01T00:00:30Z" }, "covered" },
	{ "an older one is not", { "backup taken=1970-01-01T00:00:31Z" }, "refused" },
	{ "nor any if no time was shown", { "backup" }, "refused" },
	{ "or the volume was left out", { "left-out taken=1970-01-01T00:00:30Z" }, "refused" },
};

static void decide_backup(_unused_ const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	struct saved_namespace saved = { .head = &(struct head){ .ns = "shop" } };
	const struct catalogue catalogue = { .began_s = 30,
					     .namespaces = &saved,
					     .n_namespaces = 1 };
	const struct restored_volume volume = { .name = "data", .catalogue = &catalogue };
	struct proposal agreed;

	put(result, consent_covers_backup(propose(&agreed, input[0]), "shop", &volume) ? "covered"
										       : "refused");
}

static const struct row missing_rows[] = {
	{ "everything is back, except an unused volume", { "" }, "" },
	{ "a replica is not", { "left=1" }, "service shop/web: its deploy has not committed" },
	{ "a service cannot return", { "reason=pinned" }, "service shop/web: pinned" },
	{ "a volume is not back",
	  { "volumes=1 to=b" },
	  "volume shop/data: its deploy has not committed" },
	{ "it has no copy", { "volumes=1" }, "volume shop/data: it has no copy" },
	{ "a branch is only named", { "branch=shop reason=pinned volumes=1" }, "down: shop" },
	{ "also for a volume", { "branch=shop volumes=1" }, "down: shop" },
	{ "another branch hides nothing",
	  { "branch=pr reason=pinned" },
	  "service shop/web: pinned" },
	{ "its copy cannot be used", { "volumes=1 refused=full" }, "volume shop/data: full" },
};

static void decide_missing(const struct words *options, _unused_ const char *const *input,
			   struct strbuf *result)
{
	char *refused[] = { word(options, "refused"), NULL };
	struct risk_service service = { .ns = "shop",
					.service = "web",
					.replicas = 2,
					.left = word_number(options, "left", 2),
					.recovered = 2,
					.reason = word(options, "reason") };
	struct risk_volume volume = { .ns = "shop",
				      .volume = "data",
				      .to = word(options, "to"),
				      .refused = refused[0] ? refused : NULL };
	const struct risk_loss loss = { .services = &service,
					.n_services = 1,
					.volumes = &volume,
					.n_volumes = (size_t)word_number(options, "volumes", 0),
					.unused = &volume,
					.n_unused = 1 };
	char *branches[] = { word(options, "branch"), nullptr };
	_cleanup_(strv_freep) char **down = nullptr;
	_cleanup_(consent_gaps_clear) struct failover_gaps gaps =
		consent_missing(&loss, branches, &down);

	is_int(strv_contains(gaps.namespaces, service.ns), gaps.lines != nullptr,
	       "a gap names its namespace");
	put_list(result, "", gaps.lines);
	put_list(result, "down: ", down);
}

static const struct row omission_rows[] = {
	{ "a plan that brings everything back leaves nothing out", { "" }, "whole" },
	{ "a service with a reason is left out", { "first-reason" }, "partial" },
	{ "also the last one", { "last-reason" }, "partial" },
	{ "so is a volume without a new machine", { "first-stays" }, "partial" },
	{ "a branch does not count", { "branch first-reason first-stays" }, "whole" },
	{ "but hides nothing else", { "branch first-reason last-stays" }, "partial" },
	{ "also the last volume", { "last-stays" }, "partial" },
};

static void decide_omission(const struct words *options, _unused_ const char *const *input,
			    struct strbuf *result)
{
	/* The third items are beyond the ends of the lists. */
	char *branches[] = { "pr", nullptr };
	char *ns = word(options, "branch") ? "pr" : "shop";
	struct risk_service services[] = { { .ns = ns, .reason = word(options, "first-reason") },
					   { .ns = "shop", .reason = word(options, "last-reason") },
					   { .reason = "" } };
	struct risk_volume volumes[] = {
		{ .ns = ns, .to = word(options, "first-stays") ? NULL : "b" },
		{ .ns = "shop", .to = word(options, "last-stays") ? NULL : "b" },
		{ .to = NULL }
	};
	const struct risk_loss loss = {
		.services = services, .n_services = 2, .volumes = volumes, .n_volumes = 2
	};

	put(result, consent_leaves_out(&loss, branches) ? "partial" : "whole");
}

static const struct row question_rows[] = {
	{ "the question names the later writes", { "" }, "later" },
	{ "and the discarded ones that return", { "discarded" }, "discarded later" },
	{ "not those of a volume that stays away", { "discarded left-out" }, "later" },
};

static void decide_question(const struct words *options, const char *const *input,
			    struct strbuf *result)
{
	struct proposal proposal;
	const struct risk_loss *loss = propose(&proposal, input[0]);

	proposal.volumes[0].discarded = word(options, "discarded");
	put(result, strstr(consent_question(loss), "discarded") ? "discarded" : nullptr);
	put(result, strstr(consent_question(loss), "later") ? "later" : nullptr);
}

int main(void)
{
	ROWS_CHECK(plan_rows, decide_plan);
	ROWS_CHECK(backup_rows, decide_backup);
	ROWS_CHECK(missing_rows, decide_missing);
	ROWS_CHECK(omission_rows, decide_omission);
	ROWS_CHECK(question_rows, decide_question);
	return tap_done();
}
