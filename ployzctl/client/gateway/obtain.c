/* Follows certd while it obtains certificates, and then waits for the gateways. */
#include "lib/model/gateway/tls.h"
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/core/screen.h"

#define REPEAT_USEC 100000ULL
#define REPEAT_HOST_USEC 2000ULL	    /* added for each host in the answer */
#define TIMEOUT_USEC (90 * 1000000ULL)	    /* without any progress */
#define DNS_TIMEOUT_USEC (600 * 1000000ULL) /* the same while a wildcard is being ordered */

struct obtaining {
	const struct ployzctl *ctl;
	const struct cert_request *request;
	bool insists;		/* an old certificate does not count as success */
	struct cert_list *list; /* the last answer */
	struct map hosts;	/* host → its item in `list` */
	uint64_t progress_usec;
	int exit_code;
};

char *obtain_end_date(const struct certificate *certificate)
{
	char *date = certificate->serial ? time_format((uint64_t)certificate->not_after_s * 1000000)
					 : NULL;

	if (date)
		date[strcspn(date, "T")] = '\0';
	return date;
}

static void obtaining_clear(struct obtaining *o)
{
	cert_list_free(o->list);
	map_clear(&o->hosts, NULL);
}

/* A host without a certificate has been reported, or belongs to another namespace. */
static const char *judge(const struct route_view *route, const void *wanted)
{
	const struct obtaining *o = wanted;
	_cleanup_free_ char *host = xstrndup(route->key, strcspn(route->key, "/"));
	const struct cert_view *view = map_get(&o->hosts, host);

	if (view ? !view->usable : o->request->host != NULL)
		return NULL;
	if (route->lacks || !view)
		return route->lacks;
	return streq(route->serial, view->certificate.serial) ? NULL : "it has another certificate";
}

static bool is_open(const struct cert_view *view)
{
	return view->state == CERT_PENDING || view->state == CERT_ORDERING;
}

static void show_change(const struct ployzctl *ctl, const struct cert_view *view,
			const struct cert_view *before)
{
	_cleanup_free_ char *date = obtain_end_date(&view->certificate);

	if (view->state == CERT_PENDING && !before)
		screen_detail(ctl, stderr, "certificate for %s: %s", view->host,
			      streq(view->kind, "acme") ? "preparing the order"
							: "waiting for its turn");
	else if (view->state == CERT_ORDERING)
		screen_detail(ctl, stderr, "certificate for %s: machine %s is ordering it",
			      view->host, view->machine);
	else if (view->state == CERT_VALID && before)
		screen_detail(ctl, stderr, "certificate for %s: issued by %s, valid until %s",
			      view->host, view->certificate.issuer, date);
}

static void report(struct obtaining *o, const struct cert_view *view)
{
	const bool failed = !view->usable || (o->insists && view->state != CERT_VALID);

	if (is_open(view) && failed)
		session_refuse(FAILURE_NOT_READY,
			       "certd continues; follow it with `ployzctl cert ls`",
			       "the certificate for %s has not arrived in time", view->host);
	else if (view->problem && failed)
		session_refuse(FAILURE_NOT_READY, NULL, "%s", view->problem);
	else if (view->problem)
		terminal_line(stderr, "warning: %s", view->problem);
	if (failed)
		o->exit_code = EXIT_NO;
}

/* Takes ownership of `answer`. Returns how long to wait for further progress; 0 if no certificate
 * is awaited. */
static uint64_t take(struct obtaining *o, struct cert_list *answer)
{
	_cleanup_(cert_list_freep) struct cert_list *old = o->list;
	_cleanup_(map_clear_borrowed) struct map before = o->hosts;
	uint64_t timeout = 0;

	o->list = answer;
	o->hosts = (struct map)MAP_INIT;
	for (size_t i = 0; i < o->list->n_certificates; i++) {
		struct cert_view *view = &o->list->certificates[i];
		const struct cert_view *last = map_get(&before, view->host);

		map_put(&o->hosts, view->host, view);
		if (!last || last->state != view->state) {
			o->progress_usec = boot_now_usec();
			show_change(o->ctl, view, last);
		}
		if (is_open(view) && (o->insists || !view->usable))
			timeout =
				MAX2(timeout, *view->host == '*' ? DNS_TIMEOUT_USEC : TIMEOUT_USEC);
	}
	return timeout;
}

/* Polls certd until no certificate is awaited, or none has made progress for too long. */
static int follow(struct ployzctl *ctl, struct obtaining *o, enum subject_id subject,
		  struct failure *failure)
{
	for (;; subject = SUBJECT_CERT_LIST) {
		struct cert_list *list = NULL;
		const int r = await_answer(ctl, subject, o->request, CERTD_USEC, &list, failure);
		uint64_t timeout;

		if (r < 0)
			return r;
		timeout = take(o, list);
		if (!timeout || boot_now_usec() >= o->progress_usec + timeout)
			return 0;
		if (await_pause(ctl, REPEAT_USEC + REPEAT_HOST_USEC * list->n_certificates) < 0)
			return -EINTR;
	}
}

int obtain_certificates(struct ployzctl *ctl, enum subject_id subject,
			const struct cert_request *request)
{
	_cleanup_(obtaining_clear) struct obtaining o = {
		.ctl = ctl,
		.request = request,
		.insists = request->host || subject == SUBJECT_CERT_ROTATE
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code;

	if (follow(ctl, &o, subject, &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < o.list->n_certificates; i++)
		report(&o, &o.list->certificates[i]);
	code = confirm_gateways(ctl, request->ns, CONFIRM_SERVED, judge, &o);
	return o.exit_code && !ctl->ended ? o.exit_code : code;
}
