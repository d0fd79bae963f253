/* Chooses names and subnets, and decides whether this machine's records must be written (pure). */
#include "meshd/members/members.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>

char *plan_name(const char *hostname)
{
	struct strbuf name = STRBUF_INIT;
	_cleanup_free_ char *made = NULL;
	size_t n;

	for (const char *p = hostname; *p && *p != '.' && name.size < 63; p++) {
		unsigned char c = (unsigned char)tolower((unsigned char)*p);
		bool letter = c >= 'a' && c <= 'z';

		if (!letter && name.size == 0)
			continue;
		if (letter || (c >= '0' && c <= '9'))
			strbuf_add(&name, &c, 1);
		else if (name.text[name.size - 1] != '-')
			strbuf_puts(&name, "-");
	}
	made = strbuf_steal(&name);
	n = strlen(made);
	while (n > 0 && made[n - 1] == '-')
		made[--n] = '\0';
	return name_valid(made) ? steal(made) : xstrdup("machine");
}

char *plan_name_attempt(const char *name, unsigned attempt)
{
	_cleanup_free_ char *suffix = attempt ? xasprintf("-%u", attempt + 1) : xstrdup("");
	size_t length = MIN2(strlen(name), NAME_LENGTH_MAX - strlen(suffix));

	while (attempt && length > 1 && name[length - 1] == '-')
		length--;
	return xasprintf("%.*s%s", (int)length, name, suffix);
}

/* 0 and 255 are not used as the third octet, because such subnets look like mistakes. */
#define SUBNET_FIRST 1
#define SUBNET_COUNT 254

int plan_subnet(const struct subnet_pool *pool, const char *machine, unsigned attempt)
{
	_cleanup_free_ char *hash = hash_hex(machine, strlen(machine));
	char word[9] = { 0 };

	if (pool->third >= 0)
		return attempt == 0 ? pool->third : -1;
	if (attempt >= SUBNET_COUNT)
		return -1;
	memcpy(word, hash, 8);
	return SUBNET_FIRST + (int)((strtoul(word, NULL, 16) + attempt) % SUBNET_COUNT);
}

char *plan_subnet_text(const struct subnet_pool *pool, int third)
{
	return xasprintf("%d.%d.%d.0/24", pool->first, pool->base, third);
}

char *plan_subnet_claim(const struct subnet_pool *pool, int third)
{
	return xasprintf("%d-%d-%d", pool->first, pool->base, third);
}

int plan_subnet_parse(const struct subnet_pool *pool, const char *text)
{
	struct subnet_pool one;

	if (subnet_pool_parse(text, &one) < 0 || one.third < 0 || one.first != pool->first ||
	    one.base != pool->base)
		return -1;
	return pool->third < 0 || pool->third == one.third ? one.third : -1;
}

static void note(struct strbuf *why, const char *what, const char *was, const char *is)
{
	if (was)
		strbuf_printf(why, "%s%s %s → %s", why->size ? ", " : "", what, was, is);
	else
		strbuf_printf(why, "%s%s %s", why->size ? ", " : "", what, is);
}

static void set_text(char **field, const char *is, const char *what, struct strbuf *why)
{
	if (streq(*field, is))
		return;
	note(why, what, *field, is);
	free(*field);
	*field = xstrdup(is);
}

static void set_number(int64_t *field, int64_t is, const char *what, struct strbuf *why)
{
	_cleanup_free_ char *was = NULL, *now = NULL;

	if (*field == is)
		return;
	was = *field ? xasprintf("%lld", (long long)*field) : NULL;
	now = xasprintf("%lld", (long long)is);
	note(why, what, was, now);
	*field = is;
}

static void set_size(uint64_t *field, uint64_t is, const char *what, struct strbuf *why)
{
	_cleanup_free_ char *was = NULL, *now = NULL;

	if (*field == is)
		return;
	was = *field ? size_human(*field) : NULL;
	now = size_human(is);
	note(why, what, was, now);
	*field = is;
}

/* If this process does not know the key, the recorded one is kept. */
static void set_key(char **field, const char *is, const char *whose, struct strbuf *why)
{
	if (!is || streq(*field, is))
		return;
	strbuf_printf(why, "%s%s key for %s", why->size ? ", " : "", *field ? "new" : "first",
		      whose);
	free(*field);
	*field = xstrdup(is);
}

static void set_list(char ***field, char *const *is, const char *what, struct strbuf *why)
{
	_cleanup_free_ char *was = strv_join(*field, ", "), *now = strv_join(is, ", ");

	if (streq(was, now))
		return;
	note(why, what, strv_count(*field) ? was : NULL, strv_count(is) ? now : "none");
	strv_free(*field);
	*field = strv_copy(is);
}

static void replace(char **field, const char *with)
{
	free(*field);
	*field = xstrdup(with);
}

struct member *plan_member(const struct member *actual, const struct plan_machine *machine,
			   char **ret_why)
{
	_cleanup_(member_freep) struct member *wanted =
		actual ? codec_copy(&member_schema, actual) : codec_new(&member_schema);
	struct strbuf why = STRBUF_INIT;

	if (!actual) {
		replace(&wanted->id, machine->machine);
		replace(&wanted->region, machine->region);
		replace(&wanted->zone, machine->zone);
		replace(&wanted->since, machine->now);
		wanted->life_cycle = MACHINE_ACTIVE;
		wanted->seat = machine->seat;
		strbuf_puts(&why, "first record");
	}
	/* This machine was admitted by a peer and has now reached the store with its own keys. */
	if (wanted->life_cycle == MACHINE_JOINING) {
		wanted->life_cycle = MACHINE_ACTIVE;
		strbuf_puts(&why, "arrived");
	}
	if (wanted->seat != machine->seat)
		strbuf_printf(&why, "%s%s", why.size ? ", " : "",
			      machine->seat ? "has a store" : "has no store");
	wanted->seat = machine->seat;
	set_text(&wanted->name, machine->name, "name", &why);
	set_text(&wanted->subnet, machine->subnet, "subnet", &why);
	set_key(&wanted->public_key, machine->public_key, "the mesh", &why);
	set_key(&wanted->bus_key, machine->bus_key, "the local bus", &why);
	if (machine->overlay)
		set_text(&wanted->overlay, machine->overlay, "overlay address", &why);
	if (!why.size)
		return NULL;
	replace(&wanted->operator_, NULL);
	replace(&wanted->why, NULL);
	replace(&wanted->nonce, machine->nonce);
	*ret_why = strbuf_steal(&why);
	return steal(wanted);
}

struct machine_facts *plan_facts(const struct machine_facts *actual,
				 const struct plan_machine *machine, char **ret_why)
{
	_cleanup_(machine_facts_freep) struct machine_facts *wanted =
		actual ? codec_copy(&machine_facts_schema, actual)
		       : codec_new(&machine_facts_schema);
	struct strbuf why = STRBUF_INIT;

	replace(&wanted->machine, machine->machine);
	set_text(&wanted->version, machine->version, "version", &why);
	set_text(&wanted->arch, machine->arch, "architecture", &why);
	set_key(&wanted->agentd_key, machine->agentd_key, "agentd", &why);
	set_key(&wanted->certd_key, machine->certd_key, "certd", &why);
	set_key(&wanted->operator_key, machine->operator_key, "operators", &why);
	if (!streq(wanted->operator_, machine->operator_) ||
	    !streq(wanted->signing_key, machine->signing_key) ||
	    wanted->own_operator != machine->own_operator)
		strbuf_printf(&why, "%soperator %s", why.size ? ", " : "",
			      machine->operator_ ? machine->operator_ : "none");
	replace(&wanted->operator_, machine->operator_);
	replace(&wanted->signing_key, machine->signing_key);
	wanted->own_operator = machine->own_operator;
	set_list(&wanted->endpoints, machine->endpoints, "endpoints", &why);
	set_number(&wanted->cpus, machine->cpus, "cpus", &why);
	set_size(&wanted->memory, machine->memory, "memory", &why);
	set_number(&wanted->generation, machine->generation, "generation", &why);
	if (wanted->stopping != machine->stopping)
		strbuf_printf(&why, "%s%s", why.size ? ", " : "",
			      machine->stopping ? "shutting down" : "started");
	if (machine->stopping && !wanted->stopping)
		replace(&wanted->shutdown, machine->now);
	wanted->stopping = machine->stopping;
	if (!why.size)
		return NULL;
	replace(&wanted->since, machine->now);
	replace(&wanted->nonce, machine->nonce);
	*ret_why = strbuf_steal(&why);
	return steal(wanted);
}
