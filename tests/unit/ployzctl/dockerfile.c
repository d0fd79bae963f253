/* Tests which files and images a Dockerfile is taken to read. */
#include "ployzctl/app/project/project.h"

#include "tests/tap.h"

int main(void)
{
	static const struct {
		const char *name, *text, *paths;
		bool downloads, uses_web;
	} rows[] = {
		{ "an empty file", "", "", false, false },
		{ "no copy", "FROM db\nRUN make web", "", false, false },
		{ "plain paths", "COPY --chown=1 ./a /b/c /to\nadd d .", "<a><b/c><d>", false,
		  false },
		{ "continued lines", "COPY a \\\r\n# b\r\n\r\n c /to \\", "<a><c>", false, false },
		{ "the context", "COPY . .", "<>", false, false },
		{ "patterns and variables", "COPY a/b*.sql c/$D e? /to", "<a><c><>", false, false },
		{ "a parent", "COPY ../a /to", "<>", false, false },
		{ "JSON", "COPY [\"a\",\"/to\"]", "<>", false, false },
		{ "another escape", "# escape=`\nFROM db", "<>", false, false },
		{ "a trigger", "FROM db:onbuild", "<>", false, false },
		{ "a bind mount", "RUN --mount=target=/src make", "<>", false, false },
		{ "a cache mount", "RUN --mount=type=cache,target=/c make", "", false, false },
		{ "a URL", "ADD https://example.com/a /to", "<>", true, false },
		{ "a base", "FROM ${REGISTRY}/web:${TAG}", "", false, true },
		{ "a default base", "FROM ${BASE:-web}", "", false, true },
		{ "a copy from an image", "COPY --from=shop/web /a /to", "", false, true },
		{ "a similar name", "FROM webdav", "", false, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(dockerfile_clear) struct dockerfile dockerfile = { 0 };
		_cleanup_(strbuf_clear) struct strbuf paths = STRBUF_INIT;

		dockerfile_read(rows[i].text, &dockerfile);
		for (char **path = dockerfile.paths; path && *path; path++)
			strbuf_printf(&paths, "<%s>", *path);
		is(paths.text ?: "", rows[i].paths, rows[i].name);
		is_int(dockerfile.downloads, rows[i].downloads, "  its downloads");
		is_int(dockerfile_may_use(&dockerfile, "shop/web:1"), rows[i].uses_web,
		       "  its images");
	}
	return tap_done();
}
