/* Tests the Compose reader with random values in random encodings. The argument is a seed. */
#include "ployzctl/client/compose/compose.h"

#include <iconv.h>

#include "tests/tap.h"

#define ROUNDS 300
#define MARK "hunter2"

static unsigned seed = 1;

static size_t below(size_t limit)
{
	return (size_t)rand_r(&seed) % limit;
}

/* Returns a text with the characters that YAML, env files or commands treat specially. */
static char *random_text(void)
{
	static const char *const parts[] = { "a",  "n", " ",	"\t",	"\n", "\"", "'",
					     "\\", "$", "${A}", "$(A)", " #", ": ", "=",
					     ";",  "`", "}",	"ü",	"€" };
	struct strbuf text = STRBUF_INIT;

	for (size_t i = below(12) + 1, mark = below(i); i-- > 0;)
		strbuf_puts(&text, i == mark ? MARK : parts[below(ARRAY_SIZE(parts))]);
	return text.text;
}

/* Double quotes have the same escapes in all three, except for the dollar sign. */
static char *quoted(const char *text, const char *dollar)
{
	struct strbuf out = STRBUF_INIT;

	strbuf_puts(&out, "\"");
	for (; *text; text++)
		if (*text == '$')
			strbuf_puts(&out, dollar);
		else if (strchr("\"\\\n", *text))
			strbuf_printf(&out, "\\%c", *text == '\n' ? 'n' : *text);
		else
			strbuf_add(&out, text, 1);
	strbuf_puts(&out, "\"");
	return out.text;
}

/* Saves the text, which it frees, as some editor would. */
static void save(const char *path, char *text)
{
	static const char *const encodings[] = { "UTF-8", "UTF-16LE", "UTF-16BE" };
	_cleanup_(strbuf_clear) struct strbuf saved = STRBUF_INIT;
	const size_t encoding = below(ARRAY_SIZE(encodings));
	iconv_t converter = iconv_open(encodings[encoding], "UTF-8");
	const char *line_end = below(2) ? "\n" : "\r\n";
	char bytes[BUFSIZ], *out = bytes, *in = NULL;
	size_t left = 0, room = sizeof(bytes);
	FILE *file = fopen(path, "we");

	strbuf_puts(&saved, below(2) || encoding ? "\ufeff" : "");
	for (const char *p = text; *p; p++)
		strbuf_puts(&saved, *p == '\n' ? line_end : (char[]){ *p, '\0' });
	in = saved.text;
	left = saved.size;
	iconv(converter, &in, &left, &out, &room);
	if (!file || fwrite(bytes, (size_t)(out - bytes), 1, file) != 1 || fclose(file) != 0)
		abort();
	iconv_close(converter);
	free(text);
}

/* Returns the manifest, with the first secret under `sealed`; NULL if it is refused. */
static json_t *convert(void)
{
	const struct compose_options options = { 0 };
	_cleanup_(compose_clear) struct compose c = { 0 };
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	json_t *json = NULL;

	compose_init(&c, &options);
	load_project(&c, (char *[]){ NULL });
	if (c.project)
		translate_project(&c);
	manifest = translate_finish(&c);
	json = manifest ? codec_encode(&manifest_schema, manifest) : NULL;
	if (c.n_secrets)
		json_object_set_new(json, "sealed",
				    json_loadb(c.secrets[0].value, c.secrets[0].size, 0, NULL));
	return json;
}

static bool literal_arrives(const char *text)
{
	_cleanup_free_ char *value = quoted(text, "$$"), *command = quoted(value, "$");
	_cleanup_json_ json_t *json = NULL;
	const char *variable = NULL, *word = NULL;

	save("compose.yaml",
	     xasprintf("services:\n a:\n  image: a\n  environment: {V: %s}\n  command: %s\n", value,
		       command));
	json = convert();
	return json_unpack(json, "{s:{s:{s:{s:s}, s:[s!]}}}", "services", "a", "env", "V",
			   &variable, "command", &word) == 0 &&
	       streq(variable, text) && streq(word, text);
}

static bool variable_is_sealed(const char *text)
{
	_cleanup_free_ char *value = quoted(text, "\\$"), *services = NULL;
	_cleanup_json_ json_t *json = NULL;
	const char *got[3] = { NULL };

	save(".env", xasprintf("PASSWORD=%s\n", value));
	save("compose.yaml",
	     xstrdup("services:\n a:\n  image: a\n  env_file: .env\n  command: [$PASSWORD]\n"
		     "  environment: [V=$PASSWORD]\n  labels: [l=$PASSWORD]\n"));
	json = convert();
	if (json_unpack(json, "{s:{s:s, s:s, s:s}}", "sealed", "PASSWORD", &got[0], "V", &got[1],
			"PLOYZ_WORD_1", &got[2]) < 0)
		return false;
	services = json_sorted(json_object_get(json, "services"));
	return streq(got[0], text) && streq(got[1], text) && streq(got[2], text) &&
	       !strstr(services, MARK);
}

/* Each key goes to the base, to the service, or to both. */
static bool parts_equal_whole(const char *text)
{
	_cleanup_free_ char *value = quoted(text, "$$"),
			    *environment = xasprintf("environment: {V: %s}", value);
	const char *const keys[] = { environment,	   "command: a b",
				     "ports: ['3000:80']", "volumes: ['./data:/data']",
				     "cap_drop: [ALL]",	   "healthcheck: {test: a}",
				     "tmpfs: /tmp",	   "cpus: 2" };
	_cleanup_(strbuf_clear) struct strbuf all = STRBUF_INIT, base = STRBUF_INIT,
					      own = STRBUF_INIT;
	_cleanup_json_ json_t *whole = NULL, *extended = NULL, *overridden = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const size_t where = below(3);

		strbuf_printf(&all, "  %s\n", keys[i]);
		strbuf_printf(&base, "  %s\n", where != 0 ? keys[i] : "");
		strbuf_printf(&own, "  %s\n", where != 1 ? keys[i] : "");
	}
	save("compose.yaml", xasprintf("services:\n a:\n  image: a\n%s", all.text));
	whole = convert();
	save("base.yaml", xasprintf("services:\n a:\n  image: a\n%s", base.text));
	save("compose.yaml",
	     xasprintf("services:\n a:\n  extends: {file: base.yaml, service: a}\n%s", own.text));
	extended = convert();
	save("compose.yaml", xstrdup("include: [base.yaml]\n"));
	save("compose.override.yaml", xasprintf("services:\n a:\n%s", own.text));
	overridden = convert();
	return unlink("compose.override.yaml") == 0 && json_equal(whole, extended) &&
	       json_equal(whole, overridden);
}

static void check(bool (*holds)(const char *text), const char *name)
{
	_cleanup_free_ char *failed = NULL;

	for (int round = 0; round < ROUNDS && !failed; round++) {
		failed = random_text();
		if (holds(failed))
			free(steal(failed));
	}
	is(failed, NULL, name);
}

int main(int argc, char **argv)
{
	char directory[] = "/tmp/plt-compose.XXXXXX";

	if (argc > 1)
		seed = (unsigned)strtoul(argv[1], NULL, 10);
	if (!mkdtemp(directory) || chdir(directory) < 0)
		abort();
	check(literal_arrives, "a quoted text arrives unchanged");
	check(variable_is_sealed, "a variable arrives unchanged, and only in a secret");
	check(parts_equal_whole, "a service means the same however it is split over files");
	directory_remove(directory);
	return tap_done();
}
