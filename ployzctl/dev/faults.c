/* Injects faults into a lab's links and machines for `ployzctl dev cut` and related verbs. */
#include "ployzctl/dev/lab.h"

/* The target of a fault: the link between `a` and `b`. If `b` is NULL, the target is every link of
 * `a`; if both are NULL, the target is every machine. */
struct order {
	struct lab *lab;
	struct lab_machine *a, *b;
	const char *value;
};
struct verb_row {
	const char *name;
	size_t machines_min, machines_max;
	bool value;
	char *(*run)(struct order order);
};

/* --- links */

static bool concerns(const struct order *order, unsigned x, unsigned y)
{
	unsigned a = order->a ? order->a->number : 0, b = order->b ? order->b->number : 0;

	if (order->b)
		return (x == a && y == b) || (x == b && y == a);
	return !order->a || x == a || y == a;
}

static void each_link(const struct order *order, void (*fn)(struct lan_link *link, uint64_t value),
		      uint64_t value)
{
	for (unsigned x = 0; x < LAN_PORTS; x++)
		for (unsigned y = x + 1; y < LAN_PORTS; y++)
			if (concerns(order, x, y))
				fn(lan_link(ports_lan(order->lab->ports), x, y), value);
}

static void set_cut(struct lan_link *link, uint64_t value)
{
	link->cut = value;
}

static void set_loss(struct lan_link *link, uint64_t value)
{
	link->loss = (unsigned)value;
}

static void set_delay(struct lan_link *link, uint64_t value)
{
	link->delay_usec = value;
}

static void set_healthy(struct lan_link *link, _unused_ uint64_t value)
{
	*link = (struct lan_link){ .cut = false };
}

static char *cut(struct order order)
{
	each_link(&order, set_cut, true);
	return NULL;
}

static char *loss(struct order order)
{
	int64_t value;

	if (int_parse(order.value, 0, 100, &value) < 0)
		return xasprintf("'%s' is not a percentage from 0 to 100", order.value);
	each_link(&order, set_loss, (uint64_t)value);
	return NULL;
}

static char *delay(struct order order)
{
	uint64_t value;

	if (duration_parse(order.value, &value) < 0 || value > LAN_DELAY_MAX_USEC)
		return xasprintf("'%s' is not a duration of at most 10s; use a value such as 150ms",
				 order.value);
	each_link(&order, set_delay, value);
	return NULL;
}

/* --- machines */

static char *pause_one(struct lab_machine *machine, bool paused)
{
	int r = machine->state == LAB_OFF ? -ESRCH : lab_machine_pause(machine, paused);

	if (r == -ESRCH)
		return xasprintf("%s is off; run `ployzctl dev start %s`", machine->name,
				 machine->name);
	return r < 0 ? xasprintf("the machine's processes cannot be %s: %s",
				 paused ? "paused" : "resumed", strerror(-r))
		     : NULL;
}

static char *pause_(struct order order)
{
	return pause_one(order.a, true);
}

static char *resume(struct order order)
{
	return pause_one(order.a, false);
}

static char *heal(struct order order)
{
	char *error = NULL;

	each_link(&order, set_healthy, 0);
	for (size_t i = 0; !order.b && !error && i < order.lab->n_machines; i++) {
		struct lab_machine *machine = &order.lab->machines[i];

		if ((!order.a || order.a == machine) && machine->state == LAB_PAUSED)
			error = pause_one(machine, false);
	}
	return error;
}

static char *start(struct order order)
{
	if (order.a->state != LAB_OFF)
		return xasprintf("%s is already on", order.a->name);
	lab_machine_start(order.a);
	return NULL;
}

/* Turns the machine off, or turns it on if it is already off. */
static char *kill_(struct order order)
{
	if (order.a->state == LAB_OFF)
		return start(order);
	lab_machine_off(order.a);
	return NULL;
}

/* --- dispatch */

static const struct verb_row rows[] = {
	{ "cut", 1, 2, false, cut },	  { "heal", 0, 2, false, heal },
	{ "loss", 1, 2, true, loss },	  { "delay", 1, 2, true, delay },
	{ "kill", 1, 1, false, kill_ },	  { "start", 1, 1, false, start },
	{ "pause", 1, 1, false, pause_ }, { "resume", 1, 1, false, resume },
};

/* Parses the arguments into `order`. Returns NULL, or an error message that the caller owns. */
static char *read_order(const struct verb_row *row, char *const *words, struct order *order)
{
	const struct lab *lab = order->lab;
	size_t machines = strv_count(words) - row->value;

	for (size_t i = 0; i < machines; i++) {
		struct lab_machine *machine = lab_find(lab, words[i]);

		if (!machine)
			return xasprintf(FAULTS_NO_MACHINE " %s; the machines are m1 to m%zu",
					 words[i], lab->n_machines);
		*(i == 0 ? &order->a : &order->b) = machine;
	}
	if (order->a && order->a == order->b)
		return xasprintf("%s has no link to itself", order->a->name);
	order->value = row->value ? words[machines] : NULL;
	return NULL;
}

static const struct verb_row *find(const char *verb)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (streq(rows[i].name, verb))
			return &rows[i];
	return NULL;
}

char *faults_run(struct lab *lab, char *const *words)
{
	size_t count = strv_count(words);
	const struct verb_row *row = count ? find(words[0]) : NULL;
	struct order order = { .lab = lab };
	char *error;

	if (!row || count - 1 < row->machines_min + row->value ||
	    count - 1 > row->machines_max + row->value)
		return xstrdup("unknown request; use the same version of ployzctl that started "
			       "`ployzctl dev`");
	error = read_order(row, words + 1, &order);
	return error ? error : row->run(order);
}
