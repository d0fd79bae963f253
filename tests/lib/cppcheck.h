/* Defines the macros of jansson, libmnl and <sys/queue.h> for cppcheck, which reads no system
 * headers. */
#define json_array_foreach(a, i, v) \
	for (i = 0; i < json_array_size(a) && (v = json_array_get(a, i)); i++)
#define json_object_foreach(o, k, v) \
	for (k = first_key(o); k && (v = json_object_get(o, k)); k = next_key(o, k))
#define LIST_HEAD(name, type)          \
	struct name {                  \
		struct type *lh_first; \
	}
#define LIST_FOREACH(v, head, field) for (v = (head)->lh_first; v; v = v->field.le_next)
#define STAILQ_FOREACH(v, head, field) for (v = (head)->stqh_first; v; v = v->field.stqe_next)
#define TAILQ_FOREACH(v, head, field) for (v = (head)->tqh_first; v; v = v->field.tqe_next)
#define TAILQ_FOREACH_REVERSE(v, head, name, field) TAILQ_FOREACH (v, head, field)
#define SLIST_HEAD(name, type) LIST_HEAD(name, type)
#define STAILQ_HEAD(name, type) LIST_HEAD(name, type)
#define TAILQ_HEAD(name, type) LIST_HEAD(name, type)
#define TAILQ_HEAD_INITIALIZER(head) { 0 }
#define mnl_attr_for_each_nested(v, nest) for (v = first_attr(nest); v; v = next_attr(v))
