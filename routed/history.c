/* History (pure): keeps the samples of one backend, and sums them in steps. */
#include "routed/traffic.h"

#define LEAST_SAMPLES 3 /* complete ones, in the shortest period that a check judges */

/* The usual share is a moving average over periods with at least this length and these requests. */
#define PERIOD_USEC (20 * 1000000ULL)
#define PERIOD_REQUESTS 20
/* It averages more periods as the history ages, so that a fault takes hours to become usual. */
#define PERIODS_MIN 100
#define PERIODS_MAX 1000
#define USUAL_MAX 0.75 /* a period with a higher share is left out */
#define FIRST_MAX 0.25 /* the first period may be that of a site that hangs */

/* The usual share starts at zero if requests were answered for half a period before this one began.
 * Otherwise clients have left from the start, and the next period sets the share. */
void history_note_leaving(struct history *history, uint64_t now_usec, int64_t waited_ms)
{
	struct usual_share *usual = &history->usual;

	if (usual->period_usec)
		return;
	usual->known = usual->requests >= PERIOD_REQUESTS / 2 &&
		       usual->first_usec + PERIOD_USEC / 2 + (uint64_t)waited_ms * 1000 <= now_usec;
	usual->period_usec = now_usec;
	usual->requests = 0;
}

static void end_period(struct usual_share *usual, uint64_t at_usec)
{
	const double share = (double)usual->left / (double)usual->requests;
	const uint64_t periods =
		MIN2(PERIODS_MIN + (at_usec - usual->first_usec) / PERIOD_USEC, PERIODS_MAX);

	if (share <= USUAL_MAX) {
		if (usual->known)
			usual->share += (share - usual->share) / (double)periods;
		else
			usual->share = MIN2(share, FIRST_MAX);
		usual->known = true;
	}
	usual->period_usec = at_usec;
	usual->requests = usual->left = 0;
}

static void update_usual(struct usual_share *usual, uint64_t at_usec, const struct sample *counts)
{
	if (!usual->first_usec)
		usual->first_usec = at_usec;
	usual->requests += counts->requests;
	usual->left += counts->abandoned + counts->interrupted;
	/* The requests come with a reading, which covers the sample that began at `at_usec`. */
	if (counts->requests && usual->period_usec && usual->requests >= PERIOD_REQUESTS &&
	    at_usec + SAMPLE_USEC >= usual->period_usec + PERIOD_USEC)
		end_period(usual, at_usec + SAMPLE_USEC);
}

void history_add(struct history *history, uint64_t at_usec, const struct sample *counts)
{
	const uint64_t number = at_usec / SAMPLE_USEC;
	struct sample *sample = &history->samples[number % SAMPLES];

	update_usual(&history->usual, at_usec, counts);
	if (counts->errors || counts->interrupted)
		history->failed_usec = MAX2(history->failed_usec, at_usec);
	if (sample->number > number)
		return;
	if (sample->number < number)
		*sample = (struct sample){ .number = number };
	sample->requests += counts->requests;
	sample->errors += counts->errors;
	sample->abandoned += counts->abandoned;
	sample->interrupted += counts->interrupted;
	sample->total_ms += counts->total_ms;
	sample->slow += counts->slow;
}

/* Returns the sample that is `back` places before the current one, or NULL if it is empty. */
static const struct sample *sample_at(const struct history *history, uint64_t now_usec,
				      unsigned back)
{
	const uint64_t number = now_usec / SAMPLE_USEC - back;
	const struct sample *sample = &history->samples[number % SAMPLES];

	return sample->number == number && (sample->requests || sample->errors ||
					    sample->interrupted || sample->slow)
		       ? sample
		       : NULL;
}

void history_steps(const struct history *history, uint64_t now_usec, int64_t history_ms,
		   int64_t step_ms, struct port_traffic *port)
{
	int64_t age_ms = (int64_t)(now_usec % SAMPLE_USEC / 1000);
	struct traffic_step *step = NULL;

	for (unsigned back = 0; back < SAMPLES && age_ms < history_ms;
	     back++, age_ms += TRAFFIC_SAMPLE_MS) {
		const struct sample *sample = sample_at(history, now_usec, back);

		if (!sample)
			continue;
		if (!step || age_ms >= step->age_ms + step_ms) {
			step = array_add(port->steps, port->n_steps);
			step->age_ms = age_ms - age_ms % step_ms;
		}
		step->requests += sample->requests;
		step->errors += sample->errors;
		step->abandoned += sample->abandoned;
		step->interrupted += sample->interrupted;
		step->total_ms += sample->total_ms;
		step->slow += sample->slow;
	}
	if (history->failed_usec && history->failed_usec <= now_usec)
		port->error_age_ms =
			MIN2((int64_t)(now_usec - history->failed_usec) / 1000, TRAFFIC_HISTORY_MS);
	/* The log and the counters may have put an abandoned request into different samples. */
	for (size_t i = 0; i < port->n_steps; i++)
		port->steps[i].requests = MAX2(port->steps[i].requests,
					       port->steps[i].errors + port->steps[i].interrupted);
	port->usual_permille = (int64_t)(history->usual.share * 1000);
}

bool history_has_recent_errors(const struct history *history, uint64_t now_usec, int percent)
{
	const bool is_fresh = now_usec < history->failed_usec + 2 * SAMPLE_USEC;
	int64_t errors = is_fresh ? history->uncounted : 0, requests = errors;

	for (unsigned back = 0; back <= TRAFFIC_RECENT_MS / TRAFFIC_SAMPLE_MS; back++) {
		const struct sample *sample = sample_at(history, now_usec, back);

		errors += sample ? sample->errors + sample->interrupted : 0;
		requests += sample ? sample->requests : 0;
		if (back >= LEAST_SAMPLES && 100 * errors > percent * MAX2(requests, errors))
			return true;
	}
	return false;
}
