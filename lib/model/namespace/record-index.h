/* The request for the deploy records that a check must read, and leased's answer. */
#ifndef PLOYZ_MODEL_RECORD_INDEX_H
#define PLOYZ_MODEL_RECORD_INDEX_H

#include "lib/model/namespace/deploy.h"

struct record_index_request { /* leased.records */
	bool history;	      /* also the recent deploys that have ended */
	char *ns;	      /* limits the history; NULL: all namespaces */
	bool releases;	      /* also each namespace's last release, if it has failed */
	bool counts;	      /* fill `settled` */
};

struct record_position {
	int64_t sequence; /* in PLOYZ_STATUS */
};

struct record_count {
	char *ns;
	enum deploy_phase phase;
	int64_t count;
	char *at; /* of the last one */
};

struct record_index {
	int64_t generation; /* of the store */
	int64_t through;    /* the index does not cover later entries */
	struct record_position *records;
	size_t n_records;
	struct record_count *settled;
	size_t n_settled;
};
DEFINE_MODEL(record_index_request);
DEFINE_MODEL(record_index);

/* Whether the deploy has ended in a way that is a problem only while a head names it. */
bool record_is_settled(const struct deploy *record);

#endif
