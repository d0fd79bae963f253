/* Resolvers: finds the addresses of the upstreams in the configuration or in /etc/resolv.conf. */
#include "dnsd/dnsd.h"

#define RESOLV_CONF_MAX (1u << 20)

static bool is_listed(char *const *listen, const struct address *address)
{
	for (; listen && *listen; listen++) {
		struct address own;

		if (address_parse(*listen, DNSD_PORT, &own) >= 0 && address_equal(&own, address))
			return true;
	}
	return false;
}

static int add_configured(const struct dnsd_config *config, const char *text,
			  struct address **addresses, size_t *count)
{
	struct address address;

	if (address_parse(text, DNSD_PORT, &address) < 0 || address_is_wildcard(&address)) {
		log_error("cannot forward to '%s': not an IP address; set `forward` to a value "
			  "such as 192.0.2.1, 192.0.2.1:53 or `none`",
			  text);
		return -EINVAL;
	}
	if (is_listed(config->listen, &address)) {
		log_error("cannot forward to %s: dnsd itself listens on that address; set "
			  "`forward` to another resolver",
			  text);
		return -ELOOP;
	}
	if (*count == FORWARD_UPSTREAMS) {
		log_error("cannot forward to %s: at most %d resolvers are allowed; remove one from "
			  "`forward`",
			  text, FORWARD_UPSTREAMS);
		return -E2BIG;
	}
	*array_add(*addresses, *count) = address;
	return 0;
}

int resolvers_configured(const struct dnsd_config *config, struct address **ret, size_t *ret_count)
{
	int r = 0;

	for (char **text = config->forward; r >= 0 && text && *text; text++)
		if (!streq(*text, "none"))
			r = add_configured(config, *text, ret, ret_count);
	return r;
}

static size_t usable_of(const struct dnsd *dnsd, const char *text, struct address **ret)
{
	_cleanup_(strv_freep) char **others = NULL;
	size_t count = addresses_of_resolv_conf(text, ret, &others), kept = 0;

	for (char **other = others; other && *other; other++)
		log_warning("cannot forward to '%s' listed in " RESOLV_CONF
			    ": not a usable IP address; using the other resolvers",
			    *other);
	for (size_t i = 0; i < count && kept < FORWARD_UPSTREAMS; i++)
		if (!listen_is_own(dnsd, &(*ret)[i]))
			(*ret)[kept++] = (*ret)[i];
	if (!kept)
		log_warning("cannot forward queries: " RESOLV_CONF
			    " lists no usable resolver; refusing queries for other zones");
	return kept;
}

static bool are_current(const struct forward *forward, const struct address *addresses,
			size_t count)
{
	if (!forward || forward->n_upstreams != count)
		return false;
	for (size_t i = 0; i < count; i++)
		if (!address_equal(&forward->upstreams[i].address, &addresses[i]))
			return false;
	return true;
}

bool resolvers_reread(struct dnsd *dnsd, struct address **ret, size_t *ret_count)
{
	_cleanup_free_ char *text = NULL;
	int r = file_read(RESOLV_CONF, RESOLV_CONF_MAX, &text, NULL);

	/* A shortage of descriptors or memory is no change of the file. */
	if (r < 0 && r != -ENOENT && dnsd->resolv_conf)
		return false;
	if (r < 0)
		text = xstrdup("");
	if (streq(text, dnsd->resolv_conf))
		return false;
	if (r < 0)
		log_errno(LOG_WARNING, r,
			  "cannot read " RESOLV_CONF "; refusing queries for other zones");
	*ret_count = r < 0 ? 0 : usable_of(dnsd, text, ret);
	free(dnsd->resolv_conf);
	dnsd->resolv_conf = steal(text);
	return !are_current(dnsd->forward, *ret, *ret_count);
}
