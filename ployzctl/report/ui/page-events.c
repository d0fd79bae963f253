/* Sends events to one open page. */
#include "ployzctl/core/quotes.h"
#include "ployzctl/report/ui/ui.h"

#define SETTLE_USEC 300000ULL /* a deploy appends several entries in a row */

#define BACKLOG_MAX (64U << 20) /* a page that reads too slowly must connect again */

void page_send(struct page *page, json_t *event)
{
	_cleanup_free_ char *text = quotes_json_text(event);

	json_decref(event);
	if (web_backlog(page->request) > BACKLOG_MAX)
		web_abort(page->request);
	web_write(page->request, text);
	web_write(page->request, "\n");
}

void page_changed(struct page *page)
{
	for (size_t i = 0; i < page->n_watches; i++) {
		struct watch *watch = &page->watches[i];

		if (watch->topic && watch->topic->follows_log)
			watch->due_usec = MIN2(watch->due_usec, boot_now_usec() + SETTLE_USEC);
	}
}
