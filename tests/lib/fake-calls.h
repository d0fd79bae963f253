/* Sends requests to a program that uses tests/lib/fake-daemon.h, and records each answer as text
 * after the name of its request. Requests named `crowd` are not recorded. The test defines
 * bus_call_ok, which formats the answers. */
#pragma once

#include "tests/lib/fake-daemon.h"

struct bus_call {
	char *name;
	enum subject_id subject;
	void *request;
};
static struct strbuf answers; /* cleared by the test */

static void end_call(struct bus_call *call, const char *answer)
{
	if (!streq(call->name, "crowd"))
		strbuf_printf(&answers, "%s%s %s", answers.size ? ", " : "", call->name, answer);
	codec_destroy(subjects[call->subject].request, call->request);
	free(call->name);
	free(call);
}

void bus_call_failf(struct bus_call *call, enum failure_code code, const char *hint,
		    const char *format, ...)
{
	_cleanup_free_ char *message = NULL, *text = NULL;
	va_list args;

	va_start(args, format);
	message = xvasprintf(format, args);
	va_end(args);
	text = xasprintf("%s: %s%s%s", failure_code_names[code], message, hint ? "; " : "",
			 hint ? hint : "");
	end_call(call, text);
}

void bus_call_drop(struct bus_call *call)
{
	end_call(call, "dropped");
}

const char *bus_call_inbox(_unused_ const struct bus_call *call)
{
	return NULL;
}

struct bus_signer *bus_call_signer(_unused_ struct bus_call *call)
{
	static struct bus_signer nobody;

	return &nobody;
}

void *bus_call_request(struct bus_call *call)
{
	return call->request;
}

static void request(enum subject_id subject, const char *name, json_t *json)
{
	_cleanup_free_ char *text = json_text(json);
	struct bus_call *call = xcalloc(1, sizeof(*call));

	json_decref(json);
	call->name = xstrdup(name);
	call->subject = subject;
	if (codec_parse(subjects[subject].request, text, strlen(text), CODEC_STRICT, &call->request,
			NULL) < 0)
		abort();
	for (size_t i = 0; i < n_verbs; i++)
		if (verbs[i].subject == subject)
			verbs[i].handler(call, call->request, served_userdata);
}
