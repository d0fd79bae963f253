/* Keeps the quotes of each namespace in a file below quotes/; see lib/model/problem/quote.h. */
#include "agentd/output/kept.h"
#include "agentd/agentd.h"

#include "lib/model/problem/quote.h"

#define QUOTES_MAX 200 /* of one namespace */
#define FILE_MAX_BYTES (1U << 20)

struct quotes {
	char *directory;
	struct map unsaved; /* namespace → struct quote_list that could not be written */
};

struct quotes *quotes_new(const char *state)
{
	struct quotes *quotes = xcalloc(1, sizeof(*quotes));

	quotes->directory = xasprintf("%s/quotes", state);
	return quotes;
}

void quotes_free(struct quotes *quotes)
{
	for (struct map_item *i = NULL; (i = map_next(&quotes->unsaved, i));)
		quote_list_free(i->value);
	map_clear(&quotes->unsaved, NULL);
	free(quotes->directory);
	free(quotes);
}

static struct quote_list *load(const struct quotes *quotes, const char *ns)
{
	const struct quote_list *unsaved = map_get(&quotes->unsaved, ns);
	_cleanup_free_ char *path = xasprintf("%s/%s", quotes->directory, ns), *text = NULL;
	void *list = NULL;
	size_t size = 0;
	int r = 0;

	if (unsaved)
		return codec_copy(&quote_list_schema, unsaved);
	r = file_read(path, FILE_MAX_BYTES, &text, &size);
	if (r == 0)
		r = codec_parse(&quote_list_schema, text, size, CODEC_LENIENT, &list, NULL);
	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", path);
	return list ?: codec_new(&quote_list_schema);
}

/* A full disk is a common cause of the failures that a quote explains. */
static void save(struct quotes *quotes, const char *ns, const struct quote_list *list)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", quotes->directory, ns);
	_cleanup_free_ char *text = codec_print(&quote_list_schema, list);
	int r = directory_make(quotes->directory, 0700);

	quote_list_free(map_remove(&quotes->unsaved, ns));
	if (!list->n_quotes && unlink(path) == 0)
		return;
	if (r == 0)
		r = file_write_atomic(path, text, strlen(text), 0600);
	if (r == 0)
		return;
	log_errno(LOG_WARNING, r, "cannot write %s", path);
	map_put(&quotes->unsaved, ns, codec_copy(&quote_list_schema, list));
}

static void remove_at(struct quote_list *list, size_t index)
{
	codec_clear(&quote_schema, &list->quotes[index]);
	list->n_quotes--;
	memmove(&list->quotes[index], &list->quotes[index + 1],
		(list->n_quotes - index) * sizeof(*list->quotes));
}

/* The id is random, because a digest would confirm a guess of the text. */
char *quotes_add(const struct agentd *agentd, const char *ns, int64_t epoch, const char *text)
{
	_cleanup_(quote_list_freep) struct quote_list *list = load(agentd->kept->quotes, ns);
	const char *machine = agentd->config->daemon.machine;
	struct quote *quote = NULL;

	if (!*text)
		return xstrdup("");
	for (size_t i = 0; i < list->n_quotes; i++)
		if (list->quotes[i].epoch == epoch && streq(list->quotes[i].text, text))
			return quote_reference_text(ns, machine, list->quotes[i].id);
	if (list->n_quotes >= QUOTES_MAX)
		remove_at(list, 0);
	quote = array_add(list->quotes, list->n_quotes);
	*quote = (struct quote){ hex_random(QUOTE_ID_BYTES), xstrdup(text), epoch };
	save(agentd->kept->quotes, ns, list);
	return quote_reference_text(ns, machine, quote->id);
}

void quotes_forget(struct quotes *quotes, const char *ns, int64_t first_epoch)
{
	_cleanup_(quote_list_freep) struct quote_list *list = load(quotes, ns);
	const size_t before = list->n_quotes;

	for (size_t i = before; i-- > 0;)
		if (list->quotes[i].epoch < first_epoch)
			remove_at(list, i);
	if (list->n_quotes != before)
		save(quotes, ns, list);
}

void quotes_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct agentd *agentd = userdata;
	_cleanup_(quote_list_freep) struct quote_list *list =
		load(agentd->kept->quotes, ((const struct quote_request *)request)->ns);

	bus_call_ok(call, list);
}
