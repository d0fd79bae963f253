/* Tests that an env file with credentials has Compose's syntax, and that no password changes. */
#include "ployzctl/client/compose/dotenv.h"
#include "ployzctl/core/core.h"
#include "tests/lib/value-rows.h"

static void parse(_unused_ const struct words *options, const char *const *input,
		  struct strbuf *result)
{
	static const struct credential_rules rules = { "PASSWORD", input_value };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };

	if (dotenv_parse_credentials("file", input[1], &rules, &variables, &failure) < 0)
		put(result, "refused");
	else
		put_pairs(result, "", &variables);
}

/* The environment has SET=value. */
static const struct row files[] = {
	{ "quotes, comments and export",
	  { "", "# a\nexport A = 'x y' # b\r\nB=z\t#c" },
	  "A=x y,B=z" },
	{ "a colon", { "", "A: x" }, "A=x" },
	{ "the last of two lines", { "", "A=x\nA=y" }, "A=y" },
	{ "a value on two lines", { "", "A=\"x\ny\"\nB=z" }, "A=x\ny,B=z" },
	{ "a name from the environment", { "", "SET" }, "SET=value" },
	{ "a line that is no such name", { "", "A=x\nrest" }, "refused" },
	{ "references",
	  { "", "A=${SET}\nB=$SET\nC=${NO:-d}\nD=\"<${A}>\"" },
	  "A=value,B=value,C=d,D=<value>" },
	{ "single quotes", { "", "A='${SET}'" }, "A=${SET}" },
	{ "dollar signs in a password",
	  { "", "A=x$SET\nB=$$y\nC=$NO\nD=${NO}" },
	  "A=x$SET,B=$$y,C=$NO,D=${NO}" },
	{ "backslashes", { "", "A=\"x\\ny\\\"z\"" }, "A=x\\ny\\\"z" },
	{ "a quote that is text", { "", "A=\"x\nB=\"y\"z" }, "A=\"x,B=\"y\"z" },
	{ "the repository's password", { "", "PASSWORD=${SET}" }, "PASSWORD=${SET}" },
};

int main(void)
{
	if (setenv("SET", "value", 1) < 0)
		abort();
	ROWS_CHECK(files, parse);
	return tap_done();
}
