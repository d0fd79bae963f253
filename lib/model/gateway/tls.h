/* Certificates: certd's entries in the store, its requests, and what it supplies to routed. */
#ifndef PLOYZ_MODEL_TLS_H
#define PLOYZ_MODEL_TLS_H

#include "lib/model/cluster/secret.h"
#include "lib/model/namespace/plan.h"
#include "lib/model/problem/problem.h"

/* The state of the last attempt to obtain a host's certificate. */
enum attempt_state {
	ATTEMPT_NONE,	   /* it succeeded, or there was none */
	ATTEMPT_REQUESTED, /* an operator has asked for one */
	ATTEMPT_ORDERING,
	ATTEMPT_UNREACHED, /* the host's name does not lead to a gateway; no order was placed */
	ATTEMPT_FAILED,
};
struct cert_attempt {
	enum attempt_state state;
	char *machine;	  /* the machine that made it */
	char *error;	  /* `REASON; NEXT STEP` */
	char *step;	  /* the next step with which `error` ends, or NULL */
	int64_t failures; /* consecutive attempts that did not succeed */
	int64_t at_s;	  /* since the epoch, like all times here */
	int64_t next_s;	  /* earliest time of the next one */
	bool limited;	  /* the CA has named that time */
};
/* The public properties of a certificate. */
struct certificate {
	char *serial; /* hexadecimal; NULL: there is no certificate */
	char *issuer;
	int64_t not_before_s, not_after_s;
};

extern const struct codec_schema certificate_schema;

#define ENTRY_ACCOUNT "account"
#define ENTRY_CA "ca"
#define ENTRY_HOST "host:"
#define ENTRY_SECRET "secret:"
/* ployz.v1.secret.sealed._cert.<name>: a value that is sealed to the gateway key. */
struct tls_entry {
	char *name;	  /* `account`, `ca`, `host:HOST` or `secret:NS/NAME/VERSION` */
	char *sealed;	  /* NULL: no value yet */
	char *key;	  /* the key of the value, sealed to `public_key` */
	char *public_key; /* of a version of the gateway key */
	char *source;	  /* for a host: the ACME directory, or the serial of the cluster's CA */
	struct certificate certificate;
	struct cert_attempt attempt;
	bool unchecked; /* orders are placed without the test of the host's name */
	char *nonce;	/* identifies this write */
};
DEFINE_MODEL(tls_entry);

/* The settings of `acme set`. */
struct acme {
	char *directory; /* URL */
	char *email;
	char *roots;	   /* PEM: the CAs of the directory's own certificate; NULL: the system's */
	char *eab;	   /* `KID:HMAC`, or NULL */
	char *dns;	   /* lego's name of the DNS provider, or NULL */
	struct pairs env;  /* the provider's settings */
	char **resolvers;  /* for the test of a DNS challenge; NULL: the machine's */
	char *account_key; /* PEM; set by certd */
	char *thumbprint;  /* of that key (RFC 7638) */
};
DEFINE_MODEL(acme);
/* certd.acme.set: a struct acme as JSON, sealed to that certd as TLS_NAMESPACE/acme, version 1. */
struct acme_change {
	struct sealed *settings;
	char *operator_;
};
DEFINE_MODEL(acme_change);
#define ACME_ABOUT ((struct secret_about){ TLS_NAMESPACE, "acme", 1 })

/* agentd.lend, agentd.lend.gateway: the answer is the version, sealed to the machine's certd. */
struct secret_lend {
	struct secret_set *original;
};
DEFINE_MODEL(secret_lend);

/* certd.check, certd.keep */
struct tls_check {
	struct manifest *manifest;
	struct sealed *secrets; /* those that its routes name, sealed to that certd */
	size_t n_secrets;
};
struct tls_verdict {
	struct plan_refusal *refusals;
	size_t n_refusals;
};
DEFINE_MODEL(tls_check);
DEFINE_MODEL(tls_verdict);

/* certd.list, certd.renew */
struct cert_request {
	char *ns;   /* NULL: all namespaces */
	char *host; /* renew: NULL selects the namespace's hosts that have no certificate */
	bool unchecked;
	char *operator_;
};
enum cert_state {
	CERT_VALID,    /* nothing is to be done now */
	CERT_PENDING,  /* an attempt is due */
	CERT_ORDERING, /* the CA is being asked */
	CERT_FAILED,   /* see `problem` */
};
extern const char *const cert_state_names[];
struct cert_view {
	char *host;
	char *ns;
	char *kind; /* acme, local, or `secret NAME` */
	enum cert_state state;
	struct certificate certificate;
	bool usable;	 /* it has not expired, and is from the issuer that the route asks for */
	int64_t renew_s; /* when the next attempt is due; 0: never */
	char *machine;	 /* of the last attempt */
	char *problem;	 /* `WHAT; NEXT STEP`, or NULL */
	struct problem *problem_detail; /* the same as fields */
};
struct cert_list {
	struct cert_view *certificates;
	size_t n_certificates;
	char *directory; /* of `acme set`, or NULL */
	char *stale_since;
};
struct cert_ca {
	char *pem;
};
DEFINE_MODEL(cert_request);
DEFINE_MODEL(cert_view);
DEFINE_MODEL(cert_list);
DEFINE_MODEL(cert_ca);

/* What a gateway needs for one host, or for one secret with passwords. */
struct supply_item {
	char *name; /* the host, or the result of tls_secret_name() */
	char *ns;
	char *source;		   /* changes whenever the other fields do */
	char *pem;		   /* the chain, then the key; NULL: there is none yet */
	char *serial;		   /* of the chain's first certificate */
	char *thumbprint;	   /* for the answer to ACME's HTTP challenge, or NULL */
	int64_t challenges_from_s; /* before this time, a challenge is not one of certd */
	bool not_ecdsa;		   /* the key is of another type, such as RSA */
	char *salt;
	char **digests; /* for each user: SHA-256 of base64(USER:PASSWORD) and the salt, in hex */
	/* Signs the cookies of a branch's visitors; 64 hex digits, the same on every machine. */
	char *cookie_key;
	/* Only without `pem`: a self-signed certificate and its key, with which a proxy can pass on
	 * the CA's challenge over TLS. It has no `serial`, and does not affect `source`. */
	char *temporary;
};
/* The file SUPPLY_FILE in the directory `certificates`, which is on a tmpfs. */
struct supply {
	struct supply_item *items;
	size_t n_items;
};
DEFINE_MODEL(supply_item);
DEFINE_MODEL(supply);
#define SUPPLY_FILE "supply.json"
#define SUPPLY_DIRECTORY "/run/ployz/certd"
#define SUPPLY_MAX_BYTES (256U << 20)

/* Returns `NS/NAME/VERSION`, which the caller owns. */
char *tls_secret_name(const char *ns, const struct setting *secret);
/* Whether a route of the manifest has a certificate or passwords. */
bool tls_is_needed(const struct manifest *manifest);

#endif
