/* Validates the settings of `acme set`, which become lego's arguments, files and environment. */
#include "certd/certd.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"
#define EMAIL_MAX 200
#define REFUSE(hint, format, ...) \
	failure_set(failure, FAILURE_INVALID, hint, "cannot set up ACME: " format, __VA_ARGS__)

static bool has_only(const char *text, const char *bytes)
{
	return *text && !text[strspn(text, bytes)];
}

static bool url_valid(const char *url)
{
	const char *rest = str_starts(url, "https://") ? url + strlen("https://") : "";
	_cleanup_free_ char *authority = xstrndup(rest, strcspn(rest, "/"));

	return authority_valid(authority) && has_only(rest, LOWER UPPER DIGITS "-._~:/%@+=?&");
}

/* lego uses the address as the name of a directory. */
static bool email_valid(const char *email)
{
	const char *at = strchr(email, '@');

	return at && at != email && at[1] && strlen(email) <= EMAIL_MAX &&
	       has_only(email, LOWER UPPER DIGITS "-._+@'=");
}

/* `lego dnshelp` also lists providers that Debian's build lacks, and no command tests one without
 * an order. A Go program contains the names of its functions, though. */
static bool lego_has_provider(const char *lego, const char *provider)
{
	_cleanup_(strv_freep) char **parts = strv_split(provider, "-");
	_cleanup_free_ char *package = strv_join(parts, "");
	_cleanup_free_ char *name = xasprintf("/providers/dns/%s.NewDNSProvider", package);

	return lego_contains(lego, name);
}

static int check_variable(const char *name, struct failure *failure)
{
	const char *last = strrchr(name, '_');

	if (!has_only(name, UPPER DIGITS "_") || !last || str_starts(name, "LD_"))
		return REFUSE("run `lego dnshelp -c PROVIDER` to list its variables",
			      "'%s' is not a variable of a DNS provider", name);
	if (streq(last, "_FILE"))
		return REFUSE("give the value itself, without _FILE",
			      "%s names a file, which other machines do not have", name);
	return 0;
}

static int check_dns(const struct acme *acme, const char *lego, struct failure *failure)
{
	int r = 0;

	if (!acme->dns)
		return acme->env.count || acme->resolvers
			       ? REFUSE("add --dns PROVIDER", "%s",
					"these settings need a DNS provider")
			       : 0;
	if (streq(acme->dns, "exec") || streq(acme->dns, "manual"))
		return REFUSE("use `httpreq` or `rfc2136` for a DNS server of your own",
			      "the DNS provider %s is not permitted", acme->dns);
	if (!has_only(acme->dns, LOWER DIGITS "-") || !lego_has_provider(lego, acme->dns))
		return REFUSE("choose one that `lego dnshelp` lists; for those that Debian leaves "
			      "out, install lego's own build of a 4.x as /usr/local/bin/lego on "
			      "every machine",
			      "%s has no DNS provider '%s'", lego, acme->dns);
	for (char **resolver = acme->resolvers; resolver && *resolver; resolver++)
		if (!has_only(*resolver, LOWER DIGITS "-.:[]"))
			return REFUSE("write it as HOST:PORT", "'%s' is not a resolver", *resolver);
	for (size_t i = 0; r == 0 && i < acme->env.count; i++)
		r = check_variable(acme->env.items[i].key, failure);
	return r;
}

int settings_check(const struct acme *acme, const struct certd_config *config,
		   struct failure *failure)
{
	_cleanup_(lego_program_clear) struct lego_program lego = { 0 };
	const char *colon = acme->eab ? strrchr(acme->eab, ':') : NULL;

	if (!url_valid(acme->directory))
		return REFUSE("give the URL of the CA's directory", "'%s' is not an https URL",
			      acme->directory);
	if (!email_valid(acme->email))
		return REFUSE("give the address to which the CA may write",
			      "'%s' is not an email address", acme->email);
	if (acme->eab &&
	    (!colon || colon == acme->eab || !has_only(colon + 1, LOWER UPPER DIGITS "-_=")))
		return REFUSE("write one line KID:HMAC, with the values from the CA", "%s",
			      "the external account binding is malformed");
	if (acme->roots && !strstr(acme->roots, "-----BEGIN CERTIFICATE-----"))
		return REFUSE("give a PEM file", "%s", "the file of --ca has no certificate");
	lego_program_find(&lego, config);
	if (!lego.path)
		return failure_set(failure, FAILURE_REFUSED, lego.lack.hint,
				   "cannot set up ACME: %s", lego.lack.message);
	if (acme->eab && !config->eab_in_argument && !lego_contains(lego.path, EAB_VARIABLE))
		return failure_set(failure, FAILURE_REFUSED, NEXT_EAB,
				   "cannot set up ACME: %s " EAB_EXPOSED, lego.path);
	return check_dns(acme, lego.path, failure);
}
