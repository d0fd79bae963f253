/* Rules for uploads (pure): close the connection to a server after an HTTP/2 request whose body is
 * not yet whole.
 *
 * A client may end the stream before Content-Length is reached, as curl does after an early 401.
 * HAProxy then takes the request for complete and reuses the connection, so the server would read
 * the next request as the rest of the body. With HTTP/1.1, HAProxy counts the bytes itself, and a
 * body without Content-Length is sent in chunks, which mark its end. */
#include "routed/haproxy.h"

/* http-pretend-keepalive hides the header from the server. The server would close with unread data,
 * and the resulting reset can destroy its answer. HAProxy 2.6 loses that answer more often than
 * 3.0, because it stops reading after a failed write.
 *
 * The lengths are compared as texts, because HAProxy reads a header's number with 32 bits. */
void rules_render_uploads(struct strbuf *out)
{
	strbuf_puts(out, "\toption http-pretend-keepalive\n"
			 "\thttp-request add-header connection close if { fc_http_major ge 2 } "
			 "{ req.fhdr(content-length),set-var(req.length) -m found } "
			 "!{ req.body_len,strcmp(req.length) eq 0 }\n");
}
