/* Tests the parsing, validation, limits and hashing of manifests. */
#include "lib/ployz.h"
#include "tests/lib/manifest-decode.h"
#include "tests/lib/manifest-record.h"
#include "tests/lib/processor-time.h"
#include "tests/tap.h"

/* Each row has the fields of service `web` (which has an image and the ports http and dns), or a
 * whole manifest if it begins with `namespace`. The expected value is a part of the error, or NULL
 * for a valid manifest. */
struct row {
	const char *yaml;
	const char *error;
};

/* 62 letters */
#define LONG_PORT "pppppppppppppppppppppppppppppppppppppppppppppppppppppppppppppp"

#define AT(address) "{port: http, host_port: 80, address: '" address "'}"

static const struct row rows[] = {
	/* the document */
	{ "namespace: a\nservices: {}", NULL },
	{ "namespace: a", "services: is missing" },
	{ "services: {}", "namespace: is missing" },
	{ "namespace: A\nservices: {}", "namespace: 'A' is not a valid name" },
	{ "namespace: 1a\nservices: {}", "not a valid name" },
	{ "namespace: a-\nservices: {}", "not a valid name" },
	{ "namespace: 5\nservices: {}", "must be a string, not a number (put it in quotes)" },
	{ "namespace: a\nservices: []", "services: must be a map" },
	{ "namespace: a\nservices: {}\nvolume: {}",
	  "3:1: volume: unknown key (did you mean 'volumes'?)" },
	{ "namespace: a\nservices: {We: {image: x}}", "'We' is not a valid name" },
	{ "namespace: a\nservices: {w: {image: x, ports: {" LONG_PORT ": {port: 1}}}}", NULL },
	{ "namespace: a\nservices: {w: {image: x, ports: {" LONG_PORT "p: {port: 1}}}}",
	  "a port name must have at most 62 characters" },
	{ "namespace: a\nservices: {w: 5}", "services.w: must be an object" },
	{ "namespace: a\nservices: {w: {}}", "2:12: services.w.image: is missing" },
	{ "namespace: a\nnamespace: b", "2:1: the key 'namespace' occurs twice" },
	{ "namespace: a\nservices: {w: {image: x, replicas: 1000, ports: {a: {port: 1}, b: {port: "
	  "2}, c: {port: 3}, d: {port: 4}, e: {port: 5}, f: {port: 6}, g: {port: 7}, h: {port: 8}, "
	  "i: {port: 9}, j: {port: 10}, k: {port: 11}}}}",
	  "11000 ports in total (all slots combined) exceed the limit of 10000" },
	/* image, replicas */
	{ "image: ''", "image: must not be empty" },
	{ "image: 'a b'", "not a valid image name" },
	{ "image: '../containers/other'", "not a valid image name" },
	{ "image: 'a/../../containers/other'", "not a valid image name" },
	{ "image: 'dir:/srv/image'", "not a valid image name" },
	{ "image: 'r.example:5000/a/B_b.c:V1.2-x@sha256:00'", NULL },
	{ "image: 5", NULL },
	{ "image: [x]", "not a list" },
	{ "image: 'r.example/x@sha256:00'", NULL },
	{ "replicas: 1", NULL },
	{ "replicas: 1000", NULL },
	{ "replicas: global", NULL },
	{ "replicas: 0", NULL },
	{ "replicas: -1", "must be a whole number" },
	{ "replicas: 1001", "must be a whole number" },
	{ "replicas: '2'", NULL },
	{ "replicas: two", "must be a whole number" },
	{ "replicas: 2.0", NULL },
	{ "replicas: 1.5", "must be a whole number" },
	{ "replicas: all", "or `global`" },
	{ "replicsa: 2", "4:5: services.web.replicsa: unknown key (did you mean 'replicas'?)" },
	{ "xyzzyxyzzy: 2", "unknown key" },
	/* commands, environment, files */
	{ "command: [sh, -c, x]", NULL },
	{ "command: sh -c x", "must be a list of strings" },
	{ "command: [sh, [5]]", "command[1]: must be a string" },
	{ "entrypoint: [x]", NULL },
	{ "entrypoint: x", "must be a list of strings" },
	{ "env: {A: '1', B: ''}", NULL },
	{ "entrypoint: []", NULL },
	{ "command: []", NULL },
	{ "entrypoint: []\ncommand: []", "command: must not be empty if entrypoint is empty" },
	{ "env: {A: 1, B: true}", NULL },
	{ "env: {A: [1]}", "env.A: must be a string, not a list" },
	{ "env: {A: }", "env.A: must be a string, not null" },
	{ "env: {'A=B': x}", "contain =" },
	{ "env: [A]", "env: must be a map" },
	{ "env: {A: {secret: db}}", NULL },
	{ "env: {A: {secret: db, version: 3}}", NULL },
	{ "env: {A: {secret: DB}}", "env.A.secret: 'DB' is not a valid name" },
	{ "env: {A: {secret: db, version: -1}}", "env.A.version: must be" },
	{ "env: {A: {}}", "env.A.secret: is missing" },
	{ "env: {A: {secret: db, mode: '0400'}}", "env.A.mode: unknown key" },
	{ "env: {A: {text: x}}", "env.A.text: unknown key" },
	{ "files: {/etc/x: hello}", NULL },
	{ "files: {/etc/x: {text: hello}}", NULL },
	{ "files: {/etc/x: {secret: key, mode: '400'}}", NULL },
	{ "files: {/etc/x: {secret: key, text: hello}}",
	  "must have exactly one of text, secret, base64 or directory" },
	{ "files: {/etc/x: {mode: '0400'}}",
	  "must have exactly one of text, secret, base64 or directory" },
	{ "files: {/etc/x: {text: hello, version: 1}}", "`version` is allowed only with `secret`" },
	{ "files: {/etc/x: {text: hello, mode: '0888'}}", "mode must be octal" },
	{ "files: {/etc/x: {text: hello, mode: '7777'}}", "mode must be octal" },
	{ "files: {/etc/x: {text: hello, mode: 0400}}", NULL },
	{ "files: {/etc/x: {text: hello, mode: 400}}", "put it in quotes" },
	{ "files: {etc/x: hello}", "not an absolute path" },
	{ "files: {/etc/../x: hello}", "not an absolute path" },
	{ "files: {/: hello}", "not an absolute path" },
	/* publish */
	{ "publish: [{port: http, host_port: 80}]", NULL },
	{ "publish: [{port: http, host_port: 80, address: 10.0.0.1}]", NULL },
	{ "publish: [{port: http, host_port: 80, address: '::1'}]", NULL },
	{ "publish: [{port: http, host_port: 80, address: here}]", "not an IP address" },
	{ "publish: [{port: http, host_port: 80, address: '::0'}]", "not an IP address" },
	{ "publish: [{port: http, host_port: 80, address: '::ffff:0.0.0.0'}]",
	  "not an IP address" },
	{ "publish: [{port: http, host_port: 0}]", "must be between 1 and 65535" },
	{ "publish: [{port: http, host_port: 65536}]", "must be between 1 and 65535" },
	{ "publish: [{port: http}]", "publish[0].host_port: is missing" },
	{ "publish: [{port: htp, host_port: 80}]",
	  "there is no port 'htp' (did you mean 'http'?)" },
	{ "publish: [{port: http, host_port: 53}, {port: dns, host_port: 53}]", NULL },
	{ "publish: [{port: http, host_port: 80}, {port: http, host_port: 80}]",
	  "already used by services.web" },
	{ "publish: [" AT("10.0.0.1") ", " AT("10.0.0.2") "]", NULL },
	{ "publish: [" AT("10.0.0.1") ", " AT("10.0.0.1") "]",
	  "publish[1].host_port: this host port is" },
	{ "publish: [" AT("10.0.0.1") ", {port: http, host_port: 80}]",
	  "publish[1].host_port: this host port is already used by services.web.publish[0]" },
	{ "publish: [{port: http, host_port: 80}, " AT("10.0.0.1") "]",
	  "publish[1].host_port: this host port is" },
	{ "publish: [" AT("10.0.0.1") ", " AT("0.0.0.0") "]",
	  "publish[1].host_port: this host port is" },
	{ "publish: [" AT("::") ", " AT("::1") "]", "publish[1].host_port: this host port is" },
	/* routes */
	{ "routes: [{http: {port: http, hosts: [a, 192.0.2.1], tls: local}}]", "use a host name" },
	{ "routes: [{http: {port: http, hosts: }}]", "http.hosts: has no value" },
	{ "routes: [{http: {port: http, hosts: [a], allow: }}]", "http.allow: has no value" },
	{ "routes: [{http: {port: http, hosts: [a], auth: }}]", "http.auth: has no value" },
	{ "routes: [{http: {port: http, hosts: [a], tls: }}]", "http.tls: has no value" },
	{ "routes: [{http: {port: http, hosts: [a.example]}}]", NULL },
	{ "routes: [{http: {port: http, hosts: ['*.example'], path: /api, strip: true}}]", NULL },
	{ "routes: [{http: {port: http, hosts: [a.example], path: api}}]", "not a path" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a b'}}]", "not a path" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a?b'}}]", "not a path" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a;b'}}]", "not a path" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a|b'}}]", "not a path" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: /a/..b/.c/d.}}]", NULL },
	{ "routes: [{http: {port: http, hosts: [a.example], path: /a/}}]", NULL },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a//b'}}]",
	  "routes[0].http.path: '/a//b' has an empty segment; write /a/b" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '//'}}]", "segment; write /" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a/../b'}}]",
	  "'/a/../b' has a segment that consists only of dots; write /b" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a/./b'}}]", "; write /a/b" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/../..'}}]", "; write /" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a/b/..'}}]", "; write /a" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a/.'}}]", "; write /a" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/api/*'}}]",
	  "'/api/*' contains a wildcard, but a path already matches everything below it; write "
	  "/api" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/*'}}]", "; write /" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a%2Fb%20c'}}]", NULL },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a%2fb'}}]",
	  "'/a%2fb' does not use normalized percent-encoding; write /a%2Fb" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/%61%2D%5f%7e%5A'}}]",
	  "; write /a-_~Z" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a/%2e%2E/b'}}]", "; write /b" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/50%'}}]", "; write /50%25" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/%6'}}]", "; write /%256" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/%00'}}]", NULL },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/%g0'}}]", "; write /%25g0" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: '/a/b*/c'}}]", "; write /a" },
	{ "routes: [{http: {port: http, hosts: [a.example], strip: true, path: "
	  "/1/2/3/4/5/6/7/8}}]",
	  NULL },
	{ "routes: [{http: {port: http, hosts: [a.example], strip: true, path: "
	  "/1/2/3/4/5/6/7/8/9}}]",
	  "routes[0].http.strip: `strip` can remove at most 8 segments, but '/1/2/3/4/5/6/7/8/9' "
	  "has 9" },
	{ "routes: [{http: {port: http, hosts: [a.example], path: /1/2/3/4/5/6/7/8/9}}]", NULL },
	{ "routes: [{http: {port: http, hosts: [a.example], strip: maybe}}]",
	  "must be true or false" },
	{ "routes: [{http: {port: http, hosts: [a_b]}}]", "hosts[0]: 'a_b' is not a host name" },
	{ "routes: [{http: {port: http, hosts: [tcp]}}]",
	  "hosts[0]: the host name 'tcp' is reserved" },
	{ "routes: [{http: {port: http, hosts: []}}]", "hosts: must not be empty" },
	{ "routes: [{http: {port: http}}, {http: {port: http, hosts: ['*']}}]",
	  "*/ is already used by" },
	{ "routes: [{http: {port: http, tls: auto}}]", "http.tls: a default route has no name" },
	{ "routes: [{http: {port: http, hosts: [a], tls: acme}}]",
	  "http.tls: must be auto, local," },
	{ "routes: [{http: {port: http, hosts: [a], sticky: true, tls: passthrough}}]",
	  "http.sticky: the gateway cannot read" },
	{ "routes: [{http: {port: http, hosts: [a], compress: true, tls: passthrough}}]",
	  "http.compress: the gateway cannot read" },
	{ "routes: [{http: {port: http, hosts: [a], max_errors: 25}}]",
	  "must be a whole percentage" },
	{ "routes: [{http: {port: http, hosts: [a], max_errors: 0%}}]",
	  "must be a whole percentage" },
	{ "routes: [{http: {port: http, hosts: [a], max_errors: 100%}}]",
	  "must be a whole percentage" },
	{ "routes: [{http: {port: http, hosts: [a], max_errors: off, tls: passthrough}}]",
	  "http.max_errors: the gateway cannot read" },
	{ "routes: [{http: {port: http, hosts: [a], hsts: 1h}}]", "http.hsts: needs `tls`" },
	{ "routes: [{http: {port: http, hosts: [a], redirect: b.test}}]", "'b.test' is not a URL" },
	{ "routes: [{http: {port: http, hosts: [a], redirect: 'http://b/ c'}}]", "is not a URL" },
	{ "routes: [{http: {port: http, hosts: [a], allow: []}}]",
	  "http.allow: must have 1 to 64" },
	{ "routes: [{http: {port: http, hosts: [a], allow: [10.0.0.1/8]}}]", "write 10.0.0.0/8" },
	{ "routes: [{http: {port: http, hosts: [a], proxy_protocol: true}}]",
	  "needs `tls: passthrough`" },
	{ "routes: [{http: {port: http, hosts: [a], tls: passthrough, auth: {secret: s}}}]",
	  "http.auth: the gateway cannot read" },
	{ "routes: [{http: {port: http, hosts: [a], tls: auto}}, {http: {port: http, hosts: [a], "
	  "path: /b, tls: local}}]",
	  "routes[1].http.tls: another route of host a" },
	{ "routes: [{http: {hosts: [a]}}]", "routes[0].http.port: is missing" },
	{ "routes: [{http: {port: dns, hosts: [a]}}]", "not a tcp port" },
	{ "routes: [{http: {port: zz, hosts: [a]}}]", "there is no port 'zz'" },
	{ "routes: [{http: {port: http, hosts: [a, a]}}]", "a/ is already used" },
	{ "routes: [{http: {port: http, hosts: [a], path: /x}}, {http: {port: http, hosts: [a], "
	  "path: /x/}}]",
	  "already used" },
	{ "routes: [{http: {port: http, hosts: [a], path: /x}}, {http: {port: http, hosts: [a], "
	  "path: /y}}]",
	  NULL },
	{ "routes: [{http: {port: http, hosts: [a], path: /@a, auth: {secret: s}}}]",
	  "http.auth: clients can encode this path" },
	{ "routes: [{http: {port: http, hosts: [a], path: /.a/B_1, allow: [10.0.0.1]}}]", NULL },
	{ "routes: [{tcp: {port: http, listen: 5432}}]", NULL },
	{ "routes: [{tcp: {port: http, listen: 0}}]", "must be between 1 and 65535" },
	{ "routes: [{tcp: {port: http, listen: 70000}}]", "must be between 1 and 65535" },
	{ "routes: [{tcp: {port: http, listen: 1}}, {tcp: {port: http, listen: 1}}]",
	  "tcp/1 is already used" },
	{ "routes: [{}]", "exactly one of http or tcp" },
	{ "routes: [{tcp: {port: http, listen: 1}, http: {port: http, hosts: [a]}}]",
	  "exactly one of http or tcp" },
	{ "routes: {http: {}}", "must be a list" },
	/* ready */
	{ "ready: {}", NULL },
	{ "ready: {http: {port: http}}", NULL },
	{ "ready: {http: {port: http, path: /h, status: 204}}", NULL },
	{ "ready: {http: {port: http, status: 200-299}}", NULL },
	{ "ready: {http: {port: http, status: '200'}}", NULL },
	{ "ready: {http: {port: http, status: 99}}", "must be an HTTP status" },
	{ "ready: {http: {port: http, status: 299-200}}", "must be an HTTP status" },
	{ "ready: {http: {port: http, status: 200-}}", "must be an HTTP status" },
	{ "ready: {http: {port: http, status: ok}}", "must be an HTTP status" },
	{ "ready: {http: {port: http, status: true}}", "must be an HTTP status" },
	{ "ready: {http: {port: http, path: h}}", "not a valid URL path" },
	{ "ready: {http: {port: http, path: '/h?deep=1'}}", NULL },
	{ "ready: {http: {port: http, host: 'a.test:8080', path: '/h?a=1&b[]=2'}}", NULL },
	{ "ready: {http: {port: http, host: \"a\\r\\nX: y\"}}", "is not a host name" },
	{ "ready: {http: {port: http, host: '*.test'}}", "is not a host name" },
	{ "ready: {http: {port: http, path: '/h#x'}}", "not a valid URL path" },
	{ "ready: {http: {port: http, path: '/h x'}}", "not a valid URL path" },
	{ "ready: {http: {port: nope}}", "there is no port 'nope'" },
	{ "ready: {tcp: {port: http}}", NULL },
	{ "ready: {tcp: {port: dns}}", "not a tcp port" },
	{ "ready: {tcp: {}}", "ready.tcp.port: is missing" },
	{ "ready: {exec: [null]}", "exec[0]: must be a string" },
	{ "ready: {exec: ['true']}", NULL },
	{ "ready: {exec: ['true'], tcp: {port: http}}",
	  "at most one of http, tcp, exec, running or image" },
	{ "ready: {running: 5s}", NULL },
	{ "ready: {running: 5s, exec: ['true']}",
	  "at most one of http, tcp, exec, running or image" },
	{ "ready: {running: soon}", "must be a duration" },
	{ "ready: {interval: 500ms, timeout: 1s, retries: 3, start_period: 1m}", NULL },
	{ "ready: {start_period: 0s}", NULL },
	{ "ready: {exec: [a], check_interval: 9s, check_retries: 1, restart_after: 1m}", NULL },
	{ "ready: {check_retries: 0}", "must be between" },
	{ "ready: {running: 1s, restart_after: 1m}", "needs a probe that can fail" },
	{ "restart: no\nready: {exec: [a], restart_after: 1m}", "with `restart: no`" },
	{ "once: true\nready: {exec: [a], restart_after: 1m}", "with `once`" },
	{ "ready: {interval: 0s}", "must be between" },
	{ "ready: {interval: 5}", "must be a duration" },
	{ "ready: {interval: 5 s}", "must be a duration" },
	{ "ready: {interval: -1s}", "must be a duration" },
	{ "ready: {retries: 0}", "must be between 1" },
	{ "ready: {retires: 1}", "did you mean 'retries'?" },
	/* order and shutdown */
	{ "update: start-first", NULL },
	{ "update: stop-first", NULL },
	{ "update: rolling", "must be one of" },
	{ "stop_grace: 1h", NULL },
	{ "stop_grace: 1d", NULL },
	{ "stop_grace: 0.1w", NULL },
	{ "stop_grace: 1y", "must be a duration" },
	{ "stop_grace: 48h", "must be between" },
	{ "restart: on-failure", NULL },
	{ "restart: no", NULL },
	{ "restart: false", "must be one of" },
	{ "pull: always", NULL },
	{ "pull: maybe", "must be one of missing, always, never" },
	{ "pre_deploy: {command: [migrate]}", NULL },
	{ "pre_deploy: {timeout: 1m}", "command: is missing" },
	{ "pre_deploy: {command: []}", "must not be empty" },
	/* mounts */
	{ "mounts: [{volume: data, target: /data}]", NULL },
	{ "mounts: [{volume: dat, target: /data}]", "there is no volume 'dat'" },
	{ "mounts: [{tmpfs: 64M, target: /tmp, readonly: true}]", NULL },
	{ "mounts: [{tmpfs: many, target: /tmp}]", "must be a size" },
	{ "mounts: [{bind: /etc, target: /sys/x}]", NULL },
	{ "mounts: [{target: /x}]", "exactly one of volume, tmpfs or bind" },
	{ "mounts: [{volume: data, tmpfs: 1M, target: /x}]", "exactly one of" },
	{ "mounts: [{volume: data, target: x}]", "not an absolute path" },
	{ "mounts: [{volume: data}]", "mounts[0].target: is missing" },
	{ "mounts: [{volume: data, target: /x}, {tmpfs: 1M, target: /x}]",
	  "mounts[1].target: '/x' is already the target of mounts[0]" },
	{ "mounts: [{volume: data, target: /x/}, {tmpfs: 1M, target: /x}]",
	  "mounts[1].target: '/x' is already" },
	{ "mounts: [{volume: data, target: /x/y}, {tmpfs: 1M, target: //x/./y}]",
	  "'//x/./y' is already" },
	{ "mounts: [{volume: data, target: /x}, {tmpfs: 1M, target: /x/y}, {tmpfs: 1M, target: "
	  "/x-}]",
	  NULL },
	{ "mounts: [{volume: data, target: /./}]", "not an absolute path" },
	{ "mounts: [{volume: data, target: '/x,source=ployz.b.db'}]",
	  "mounts[0].target: '/x,source=ployz.b.db' must not contain a comma" },
	{ "mounts: [{volume: data, target: '/x\"y'}]", "must not contain" },
	{ "mounts: [{tmpfs: 1M, target: '/x:suid'}]", "must not contain" },
	{ "mounts: [{volume: data, target: '/x y=z'}]", NULL },
	{ "files: {'/x,source=/': a}", "must not contain a comma" },
	{ "ready: {http: {port: http, path: '/graphql?query={a(b:\"c\")}&d=e|f;g'}}", NULL },
	{ "mounts: [{volume: data, target: /x/}]\nfiles: {/x: a}",
	  "files./x: '/x' is already the target of mounts[0]" },
	{ "mounts: [{volume: data, target: /x}]\nfiles: {/x/a: a}", NULL },
	{ "mounts: [{volume: data, target: /x/y}]\nfiles: {/x: a, /x.y: b}",
	  "mounts[0].target: '/x/y' is nested under the file '/x'" },
	{ "files: {/x: a, //x: b}", "'//x' is the same path as the file '/x'" },
	{ "files: {/x/y: a, /x: b}", "'/x/y' is nested under the file '/x'" },
	{ "files: {/x: a, /xy: b}", NULL },
	{ "mounts: [{tmpfs: 0.5Gi, target: /x, owner: '1:2', perm: '1777', exec: true}]", NULL },
	{ "mounts: [{tmpfs: 1M, target: /x, owner: '1:2,suid'}]",
	  "mounts[0].owner: must be uid:gid" },
	{ "mounts: [{tmpfs: 1M, target: /x, perm: '7,dev'}]",
	  "mounts[0].perm: must be an octal mode" },
	{ "mounts: [{volume: data, target: /x, owner: '1:2'}]", "only a tmpfs can have" },
	{ "mounts: [{volume: data, target: /x, exec: true}]", "only a tmpfs can have" },
	{ "resources: {shm_size: 1.5G, memory: 512Mi}\nstop_grace: 1m30s", NULL },
	{ "resources: {ulimits: {memlock: -1, nofile: {soft: 16, hard: 1048576}, core: {soft: 0, "
	  "hard: -1}}}",
	  NULL },
	{ "working_dir: /\ngroup_add: [audio, '44']\naliases: [My_db.1]", NULL },
	{ "working_dir: app", "not an absolute path" },
	{ "aliases: ['']", "aliases[0]: '' is not a name" },
	{ "aliases: ['a b']", "is not a name" },
	{ "aliases: [a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a]",
	  "at most 32" },
	{ "group_add: ['a:b']", "of a group" },
	{ "extra_hosts: ['a:192.0.2.1', 'b:::1', 'c:host-gateway']", NULL },
	{ "extra_hosts: [a]", "NAME:ADDRESS" },
	{ "extra_hosts: ['a:b']", "NAME:ADDRESS" },
	{ "devices: ['']", "is not HOST" },
	{ "devices: ['/dev/a::/dev/b']", "is not HOST" },
	{ "devices: ['/dev/a:/dev/b:rr']", "is not HOST" },
	{ "devices: ['/dev/a:b']", "is not HOST" },
	{ "devices: ['nvidia.com/gpu=all', 'a.test/b_c=0:1']", NULL },
	{ "devices: ['gpu=all']", "or a CDI name" },
	{ "devices: ['a.test/b=']", "or a CDI name" },
	{ "devices: ['a.test/b=c:']", "or a CDI name" },
	{ "devices: ['a.test/b=c:/dev/c']", "or a CDI name" },
	{ "expand: [A]", "not a key of `env`" },
	{ "replace_with: [db]", "must also be in `depends_on`" },
	{ "once: true\nmay_finish: true", "cannot be combined" },
	{ "once: true\nroutes: [{tcp: {port: http, listen: 5000}}]", "cannot have routes" },
	{ "schedule: '0 3 * * *'", NULL },
	{ "schedule: {cron: '@daily', zone: UTC, timeout: 2h}\nrestart: no", NULL },
	{ "schedule: {every: 10s}", NULL },
	{ "schedule: {every: 9s}", "schedule: the interval is shorter" },
	{ "schedule: {every: 10s, timeout: 0s}", "schedule.timeout: " },
	{ "schedule: {}", "schedule: neither a cron expression nor an interval" },
	{ "schedule: [a]", "write `schedule: " },
	{ "schedule: '61 * * * *'", "services.web.schedule: " },
	{ "schedule: '0 0 30 2 *'", "schedule: the schedule is never due" },
	{ "schedule: {cron: '@daily', zone: Mars/Gale}", "`Mars/Gale` is unknown" },
	{ "schedule: '@daily'\nreplicas: 0", "replicas: a service with `schedule` has exactly" },
	{ "schedule: '@daily'\nreplicas: global", "omit `replicas` or `schedule`" },
	{ "schedule: '@daily'\nroutes: [{tcp: {port: http, listen: 5000}}]", "omit `routes`" },
	{ "schedule: '@daily'\npublish: [{port: http, host_port: 5000}]", "omit `publish`" },
	{ "schedule: '@daily'\nready: {running: 1s}", "omit `ready`" },
	{ "schedule: '@daily'\nrestart: on-failure", "omit `restart`" },
	{ "schedule: '@daily'\nonce: true", "omit `once`" },
	{ "schedule: '@daily'\nmay_finish: true", "omit `may_finish`" },
	{ "schedule: '@daily'\npre_deploy: {command: [a]}", "omit `pre_deploy`" },
	{ "routes: [{http: {port: http, hosts: [a.b], tls: {secret: s, field: "
	  "f}}}]",
	  "tls.field: is allowed only" },
	{ "routes: [{http: {port: http, hosts: [a.b], tls: local, auth: "
	  "{secret: s, field: f}}}]",
	  "auth.field: is allowed only" },
	{ "ready: {image: true, running: 1s}", "at most one of" },
	{ "resources: {cpus: 1, cpu_limit: 1, memory: 1G, memory_limit: 1G}", NULL },
	{ "resources: {cpus: 2, cpu_limit: 1}", "below the reservation" },
	{ "resources: {memory: 2G, memory_limit: 1G}", "below the reservation" },
	{ "resources: {cpu_limit: 0.001}", "at least 0.01" },
	{ "files: {/a: {base64: A}}", "standard base64" },
	{ "files: {/a: {text: a, field: b}}", "only with `secret`" },
	{ "files: {/a: {directory: true}, /a/b: {base64: ''}}", NULL },
	{ "files: {/a: {directory: true}, /a/b: x, /a/b/c: x}", "nested under the file '/a/b'" },
	{ "resources: {ulimits: {files: 1}}", "ulimits.files: unknown limit; use one of core, " },
	{ "resources: {ulimits: {core: {soft: 2, hard: 1}}}", "the soft limit must not exceed" },
	{ "resources: {ulimits: {core: {soft: -1, hard: 1}}}", "the soft limit must not exceed" },
	{ "resources: {ulimits: {core: {soft: 1}}}", "core.hard: is missing" },
	{ "resources: {ulimits: {core: -2}}", "-1 for unlimited" },
	{ "resources: {ulimits: {core: many}}", "must be a whole number" },
	{ "resources: {ulimits: {nofile: -1}}", "must be between 16 and 1048576" },
	{ "resources: {ulimits: {nofile: 1048577}}", "must be between 16 and 1048576" },
	{ "resources: {ulimits: {rtprio: 99}}",
	  "ulimit rtprio is allowed only in namespace system" },
	{ "resources: {ulimits: {nice: 40}}", "ulimit nice is allowed only in namespace system" },
	{ "resources: {ulimits: [core]}", "ulimits: must be a map" },
	/* the rest */
	{ "resources: {cpus: 0.5, memory: 64M}", NULL },
	{ "resources: {memory: 1024}", NULL },
	{ "resources: {memory: 64X}", "must be a size" },
	{ "resources: {cpus: -1}", "must be between" },
	{ "resources: {cpus: .inf}", "the number is out of range" },
	{ "user: '1000:1000'\ncap_add: [KILL]\nhostname: h\nstop_signal: INT\nlabels: {a.b/c: "
	  "d}",
	  NULL },
	{ "user: 1000", NULL },
	{ "hostname: 'a b'", "not a host name" },
	{ "labels: {a.b: [5]}", "labels.a.b: must be a string" },
	/* privileges */
	{ "privileged: true", NULL },
	{ "host_network: true", NULL },
	{ "cap_add: [CAP_CHOWN, cap_kill, SYS_ADMIN]", NULL },
	{ "cap_add: ['']", "'' is not the name of a capability" },
	{ "cap_drop: [ALL]", NULL },
	{ "sysctls: {net.ipv4.ip_forward: '1'}", NULL },
	{ "sysctls: {'a,b': '1'}", "is not the name of a sysctl" },
	{ "mounts: [{tmpfs: 1M, target: /proc}]",
	  "mounts at /proc are allowed only in namespace system" },
	{ "mounts: [{tmpfs: 1M, target: //./proc/sys}]",
	  "mounts at //./proc/sys are allowed only in" },
	{ "mounts: [{volume: data, target: /sys/fs}]", "mounts at /sys/fs are allowed only in" },
	{ "mounts: [{volume: data, target: /dev}]", "mounts at /dev are allowed only in" },
	{ "mounts: [{volume: data, target: /.}]", "mounts at /. are allowed only in" },
	{ "mounts: [{tmpfs: 1M, target: /dev/shm}, {volume: data, target: /process}]", NULL },
	{ "files: {/proc/self/x: y}", "files at this path are allowed only in namespace system" },
	{ "namespace: system\nservices:\n  a: {image: x, cap_add: [SYS_ADMIN, NET_RAW],\n"
	  "      sysctls: {vm.swappiness: '1'}, mounts: [{bind: /dev, target: /dev}]}",
	  NULL },
	{ "namespace: systems\nservices:\n  a: {image: x, files: {/sys/x: y}}",
	  "files at this path are allowed only in namespace system" },
	{ "placement: {zones: [a], labels: {disk: ssd}, spread: machine}", NULL },
	{ "placement: {spread: rack}", "must be one of zone, machine" },
	{ "placement: {zone: [a]}", "did you mean 'zones'?" },
	{ "place: {zones: [a]}", NULL },
	/* labels */
	{ "labels: {a: b}", NULL },
	{ "labels: {ployz.machine: m1}", "labels.ployz.machine: labels that begin with ployz." },
	/* grants */
	{ "namespace: a\nservices: {}\ngrants: {shop.test: [b, c], '*.shop.test': [b]}", NULL },
	{ "namespace: a\nservices: {}\ngrants: {not a host: [b]}",
	  "'not a host' is not a host name" },
	{ "namespace: a\nservices: {}\ngrants: {shop.test: b}", "must be a list of namespaces" },
	{ "namespace: a\nservices: {}\ngrants: {shop.test: []}", "must be a list of namespaces" },
	{ "namespace: a\nservices: {}\ngrants: {shop.test: [B]}", "'B' is not the name" },
	{ "namespace: a\nservices: {}\ngrants: [shop.test]", "must be a map" },
	/* reachable_from */
	{ "reachable_from: [b, c]", NULL },
	{ "reachable_from: []", NULL },
	{ "reachable_from: all", NULL },
	{ "reachable_from: some", "must be a list of namespaces, or `all`" },
	{ "reachable_from: [B]", "'B' is not the name" },
	{ "namespace: a\nservices: {}\nreachable_from: all", NULL },
	{ "namespace: a\nservices: {}\nreachable_from: {b: c}", "must be a list of namespaces" },
	{ "depends_on: [api]", NULL },
	{ "depends_on: [web]", "cannot depend on itself" },
	{ "namespace: a\nservices:\n  a: {image: x, depends_on: [b, c]}\n  b: {image: x, "
	  "depends_on: "
	  "[c]}\n  c: {image: x}",
	  NULL },
	{ "namespace: a\nservices:\n  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: "
	  "[c]}\n  c: {image: x, depends_on: [b]}",
	  "services.a.depends_on: leads to a dependency cycle" },
	{ "depends_on: [nope]", "there is no service 'nope'" },
	{ "namespace: a\nservices:\n  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: "
	  "[a]}",
	  "leads to a dependency cycle" },
	{ "namespace: system\nservices:\n  a: {image: x, privileged: true, host_network: true,\n"
	  "      mounts: [{bind: /etc, target: /x}]}",
	  NULL },
	{ "namespace: a\nservices: {}\nvolumes: {v: {mode: shared, driver: zfs, quota: 2G, owner: "
	  "'1:2', perm: '0750'}}",
	  NULL },
	{ "namespace: a\nservices: {w: {image: x, mounts: [{volume: d, target: /d}]}}\nvolumes: "
	  "{d: }",
	  NULL },
	{ "namespace: a\nservices:\n  w:", "3:3: services.w.image: is missing" },
	{ "namespace: a\nservices: {}\nvolumes: {v: {mode: colocated}}", NULL },
	{ "namespace: a\nservices: {}\nvolumes: {v: {owner: root}}",
	  "volumes.v.owner: must be uid:gid" },
	{ "namespace: a\nservices: {}\nvolumes: {v: {perm: '999'}}", "must be an octal mode" },
	{ "namespace: a\nservices: {}\nvolumes: {v: {perm: 0750}}", NULL },
	{ "namespace: a\nservices: {}\nvolumes: {v: {driver: nfs}}",
	  "must be one of auto, btrfs, zfs, dir" },
	{ "namespace: a\nservices: {}\nvolumes: {v: {quota: big}}", "must be a size" },
};

static char *whole(const char *yaml)
{
	struct strbuf text = STRBUF_INIT;
	bool has_image = strncmp(yaml, "image:", 6) == 0;

	if (str_starts(yaml, "namespace") || str_starts(yaml, "services"))
		return xstrdup(yaml);
	strbuf_printf(&text, "namespace: a\nservices:\n  web:\n    ");
	for (const char *p = yaml; *p; p++)
		strbuf_add(&text, *p == '\n' ? "\n    " : p, *p == '\n' ? 5 : 1);
	strbuf_puts(&text, "\n    ports: {http: {port: 80}, dns: {port: 53, protocol: udp}}\n");
	if (!has_image)
		strbuf_puts(&text, "    image: x\n");
	strbuf_puts(&text, "  api: {image: y}\nvolumes: {data: {}}\n");
	return strbuf_steal(&text);
}

/* Heads in the log contain manifests, so an encoded manifest must decode to the same value. */
static void round_trip(const struct manifest *manifest, const char *name)
{
	_cleanup_json_ json_t *json = codec_encode(&manifest_schema, manifest), *again = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(manifest_freep) struct manifest *copy = NULL;

	if (manifest_decode(json, &copy, &failure) == 0)
		again = codec_encode(&manifest_schema, copy);
	if (!ok(again && json_equal(json, again), "round trip: %s", name))
		printf("#   %s: %s\n", failure.path ? failure.path : "",
		       failure.message ? failure.message : "differs");
}

static void test_row(const struct row *row)
{
	_cleanup_free_ char *text = whole(row->yaml), *name = xstrdup(row->yaml);
	_cleanup_(strv_freep) char **errors = NULL;
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_free_ char *said = NULL;
	int r = manifest_parse("m.yaml", text, strlen(text), &manifest, &errors);

	for (char *p = name; *p; p++)
		*p = *p == '\n' || *p == '#' ? ' ' : *p;
	said = strv_join(errors, "\n");
	if (!ok(row->error ? r < 0 && !manifest && strstr(said, row->error)
			   : r == 0 && manifest && !errors,
		"%s", name)) {
		tap_show("got", said);
		tap_show("expected", row->error);
	}
	if (manifest)
		round_trip(manifest, name);
}

static struct manifest *good(const char *text)
{
	_cleanup_(strv_freep) char **errors = NULL;
	struct manifest *manifest = NULL;

	if (manifest_parse("good", text, strlen(text), &manifest, &errors) < 0) {
		tap_show("unexpected", errors ? errors[0] : NULL);
		exit(EXIT_FAILURE);
	}
	return manifest;
}

static void test_all_at_once(void)
{
	static const char text[] =
		"namespace: A\nservices:\n  a: {imag: x, replicas: -1}\n  b: {image: []}\n"
		"  c: {image: c, depends_on: [z]}\nvolumes: {v: {perm: x}}\nmore: 1\n";
	static const char *const expected[] = { "m:1:1: namespace:",
						"m:3:7: services.a.imag:",
						"m:3:16: services.a.replicas:",
						"m:3:3: services.a.image: is missing",
						"m:4:7: services.b.image:",
						"m:5:30: services.c.depends_on[0]:",
						"m:6:15: volumes.v.perm:",
						"m:7:1: more: unknown key" };
	_cleanup_(strv_freep) char **errors = NULL;
	_cleanup_free_ char *said = NULL;
	struct manifest *manifest = NULL;

	manifest_parse("m", text, strlen(text), &manifest, &errors);
	said = strv_join(errors, "\n");
	for (size_t i = 0; i < ARRAY_SIZE(expected); i++)
		if (!ok(strstr(said, expected[i]) != NULL, "all at once: %s", expected[i]))
			tap_show("got", said);
	is_int((long long)strv_count(errors), ARRAY_SIZE(expected), "all at once: nothing else");
}

static char *hash_with(const char *keys)
{
	_cleanup_free_ char *text = xasprintf("namespace: a\nservices: {b: {image: c, %s}}", keys);
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(strv_freep) char **errors = NULL;

	if (manifest_parse("m", text, strlen(text), &manifest, &errors) < 0)
		abort();
	return service_hash(manifest->services, NULL);
}

static void test_jobs(void)
{
	static const char needed[] =
		"namespace: a\nservices:\n  b: {image: c, schedule: '@daily'}\n"
		"  d: {image: c, depends_on: [b]}";
	static const char stored[] = "{\"namespace\":\"a\",\"services\":{\"b\":{\"image\":\"c\","
				     "\"schedule\":{\"cron\":\"@daily\",\"zone\":\"Mars/Gale\"}}}}";
	_cleanup_free_ char *daily = hash_with("schedule: '@daily'"), *none = hash_with("");
	_cleanup_free_ char *often = hash_with("schedule: {every: 1m, timeout: 1m}");
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(strv_freep) char **errors = NULL;

	is(daily, often, "the times of a job are not part of its container");
	ok(!streq(daily, none), "a service that becomes a job is replaced");
	manifest_parse("m", needed, strlen(needed), &manifest, &errors);
	ok(errors && str_starts(errors[0], "m:4:30: services.d.depends_on[0]: service 'b' has a"),
	   "no service depends on a job");
	codec_parse(&manifest_schema, stored, strlen(stored), CODEC_LENIENT, (void **)&manifest,
		    NULL);
	if (!ok(manifest && manifest_recheck(manifest, &failure) == 0,
		"a stored manifest is valid without its zone"))
		return;
	is_int((long long)manifest->services->schedule->timeout, 3600000000, "a run has an hour");
}

static void test_large(void)
{
	static const char small[] = "{\"namespace\":\"a\",\"services\":{}}";
	_cleanup_free_ char *text = xcalloc(1, MANIFEST_MAX_BYTES + 2);
	_cleanup_(strv_freep) char **errors = NULL, **none = NULL;
	struct manifest *manifest = NULL;

	memset(text, ' ', MANIFEST_MAX_BYTES + 1);
	memcpy(text, small, strlen(small));
	ok(manifest_parse("m", text, MANIFEST_MAX_BYTES + 1, &manifest, &errors) < 0 &&
		   strstr(errors[0], "larger than 262144 bytes"),
	   "a manifest that is too large");
	ok(manifest_parse("m", text, MANIFEST_MAX_BYTES, &manifest, &none) == 0 && !none,
	   "and one that is as large as is allowed");
	manifest_free(manifest);
}

/* The limits of a namespace, at exactly N and one over it. */
static void test_limits(void)
{
	for (int more = 0; more <= 1; more++) {
		struct strbuf routes = STRBUF_INIT, slots = STRBUF_INIT;
		const char *const what[] = { "257 routes", "2001 slots" };
		struct strbuf *texts[] = { &routes, &slots };

		strbuf_puts(&routes, "namespace: a\nservices:\n  web:\n    image: x\n"
				     "    ports: {http: {port: 80}}\n    routes:\n"
				     "      - tcp: {port: http, listen: 1}\n"
				     "      - http: {port: http, hosts: [a");
		for (int i = 0; i < MANIFEST_MAX_ROUTES - 2 + more; i++)
			strbuf_printf(&routes, ", r%d.test", i);
		strbuf_puts(&routes, "]}\n");
		strbuf_printf(&slots,
			      "namespace: a\nservices:\n  a: {image: x, replicas: 1000}\n"
			      "  b: {image: x, replicas: 999}\n  c: {image: x, replicas: %s}\n"
			      "  d: {image: x, replicas: %d}\n",
			      "global", more);
		for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
			_cleanup_(strv_freep) char **errors = NULL;
			_cleanup_(manifest_freep) struct manifest *manifest = NULL;
			int r = manifest_parse("m", texts[i]->text, texts[i]->size, &manifest,
					       &errors);

			if (more)
				ok(r < 0 && strstr(errors[0], what[i]), "%s are too many", what[i]);
			else
				ok(r == 0, "one less than %s", what[i]);
			strbuf_clear(texts[i]);
		}
	}
}

/* The token of a route's claim, at exactly the limit and one byte over it. */
static void test_long_path(void)
{
	/* `a.test` has 6 + 2 bytes with %-encoding, the first slash of the path 3. */
	char path[ROUTE_TOKEN_MAX + 1];
	size_t length = ROUTE_TOKEN_MAX - 8 - 3;

	memset(path, 'p', sizeof(path));
	for (size_t more = 0; more <= 1; more++) {
		_cleanup_free_ char *text = xasprintf(
			"namespace: a\nservices:\n  web:\n    image: x\n    ports: {h: {port: "
			"80}}\n"
			"    routes:\n      - http: {port: h, hosts: [a.test], path: /%.*s}\n",
			(int)(length + more), path);
		_cleanup_(strv_freep) char **errors = NULL;
		_cleanup_(manifest_freep) struct manifest *manifest = NULL;
		int r = manifest_parse("m", text, strlen(text), &manifest, &errors);

		if (more)
			is(errors ? errors[0] : NULL,
			   "m:7:42: services.web.routes[0].http.path: host and path are 1025 bytes "
			   "long when percent-encoded, but the limit is 1024",
			   "a path that is too long for a claim");
		else
			ok(r == 0 && !errors, "one that is just short enough");
	}
}

/* A large manifest must not block the daemons that check it. A quadratic check takes 10 to 60 s for
 * these manifests. */
static void check_quickly(const char *name, struct strbuf *text, const char *error)
{
	_cleanup_json_ json_t *json = json_loadb(text->text, text->size, 0, NULL);
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	clock_t before = clock();
	int r = manifest_decode(json, &manifest, &failure);
	double seconds = seconds_since(before);

	ok(text->size <= MANIFEST_MAX_BYTES &&
		   (error ? r < 0 && strstr(failure.message, error) : r == 0),
	   "%s: %s", name, error ? error : "valid");
	ok(seconds < 4, "%s: checked in less than 4 s of CPU time", name);
	strbuf_clear(text);
}

static void test_large_lists(void)
{
	struct strbuf chain = STRBUF_INIT, ports = STRBUF_INIT;

	strbuf_puts(&chain, "{\"namespace\":\"a\",\"services\":{");
	for (int i = 0; i < 1000; i++) {
		strbuf_printf(&chain, "%s\"s%d\":{\"image\":\"x\"", i ? "," : "", i);
		for (int j = 1; j <= 20 && i + j < 1000; j++)
			strbuf_printf(&chain, "%s\"s%d\"", j == 1 ? ",\"depends_on\":[" : ",",
				      j == 1 ? i + 1 : 1000 - j);
		strbuf_puts(&chain, i < 999 ? "]}" : "}");
	}
	strbuf_puts(&chain, "}}");
	check_quickly("1000 services that depend on each other", &chain, NULL);

	/* 50 services with as many ports as are allowed, each of them the same. */
	strbuf_puts(&ports, "{\"namespace\":\"a\",\"services\":{");
	for (int i = 0; i < 50; i++) {
		strbuf_printf(&ports, "%s\"s%d\":{\"image\":\"x\",\"ports\":{", i ? "," : "", i);
		for (int j = 0; j < MANIFEST_MAX_LIST; j++)
			strbuf_printf(&ports, "%s\"p%d\":{\"port\":1}", j ? "," : "", j);
		strbuf_puts(&ports, "}}");
	}
	strbuf_puts(&ports, "}}");
	check_quickly("12800 names of one port", &ports, "is the same port as 'p0'");
}

/* The lists that have the same limit, at exactly N and one over it. */
static void test_lists(void)
{
	static const struct {
		const char *before, *item, *after, *error; /* item: # is its number */
	} lists[] = {
		{ "services: {}\nvolumes: {", "v#: {}", "}",
		  "volumes: 257 volumes exceed the limit" },
		{ "services: {w: {image: x, ports: {", "p#: {port: #}", "}}}",
		  "services.w.ports: 257 ports exceed the limit" },
		{ "services: {w: {image: x, ports: {h: {port: 1}}, publish: [",
		  "{host_port: #, port: h}", "]}}",
		  "services.w.publish: 257 published ports exceed the limit" },
		{ "services: {w: {image: x, mounts: [", "{tmpfs: 1M, target: /#}", "]}}",
		  "services.w.mounts: 257 mounts exceed the limit" },
	};

	for (size_t i = 0; i < 2 * ARRAY_SIZE(lists); i++) {
		struct strbuf text = STRBUF_INIT;
		_cleanup_(strv_freep) char **errors = NULL;
		_cleanup_(manifest_freep) struct manifest *manifest = NULL;
		int count = MANIFEST_MAX_LIST + i % 2, r;

		strbuf_printf(&text, "namespace: a\n%s", lists[i / 2].before);
		for (int j = 1; j <= count; j++) {
			strbuf_puts(&text, j > 1 ? ", " : "");
			for (const char *c = lists[i / 2].item; *c; c++)
				if (*c == '#')
					strbuf_printf(&text, "%d", j);
				else
					strbuf_printf(&text, "%c", *c);
		}
		strbuf_puts(&text, lists[i / 2].after);
		r = manifest_parse("m", text.text, text.size, &manifest, &errors);
		ok(i % 2 ? r < 0 && strstr(errors[0], lists[i / 2].error) : r == 0, "%s%s",
		   i % 2 ? "" : "one less than ", lists[i / 2].error);
		strbuf_clear(&text);
	}
}

static void test_defaults(void)
{
	_cleanup_(manifest_freep) struct manifest *m =
		good("namespace: a\nservices:\n  w: {image: x, ports: {d: {port: 53, "
		     "protocol: udp}, h: {port: 80}}}\n  u: {image: x, ports: {d: {port: 53, "
		     "protocol: udp}}}\n");
	const struct service *w = manifest_service(m, "w");
	struct ready ready;

	is_int(w->replicas, 1, "default replicas");
	is_int((long long)w->stop_grace, 10000000, "default stop_grace");
	is_int(w->restart, RESTART_UNLESS_STOPPED, "default restart");
	is_int(w->placement.spread, SPREAD_ZONE, "default spread");
	service_ready(w, &ready);
	is(ready.tcp ? ready.tcp->port : NULL, "h", "ready by default: the first TCP port");
	is_int(ready.retries, 30, "default retries");
	is_int((long long)ready.timeout, 5000000, "default timeout");
	is_int((long long)ready.running, 0, "then not by running");
	service_ready(manifest_service(m, "u"), &ready);
	is_int((long long)ready.running, 2000000, "ready by default without a TCP port: running");
	is_int(service_update(m, w, NULL), UPDATE_START_FIRST, "start-first by default");
	ok(!manifest_service(m, "z") && !manifest_volume(m, "z") && !service_port(w, "z"),
	   "look-ups of nothing");
}

static void test_literals(void)
{
	static const char *const texts[] = {
		"namespace: a\nservices: {w: {image: x, env: {A: 1.10, B: 007, C: True}, labels: "
		"{l: 1e3}, sysctls: {net.core.somaxconn: 1024}}}",
		"{\"namespace\":\"a\",\"services\":{\"w\":{\"image\":\"x\",\"env\":{\"A\":1.10,"
		"\"B\":\"007\",\"C\":true},\"labels\":{\"l\": 1e3 "
		"},\"sysctls\":{\"net.core.somaxconn\":1024}}}}",
	};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		_cleanup_(manifest_freep) struct manifest *m = good(texts[i]);
		const struct service *w = &m->services[0];

		is(settings_get(&w->env, "A")->text, "1.10", "a number in env keeps its spelling");
		is(settings_get(&w->env, "B")->text, "007", "and its leading zeros");
		is(settings_get(&w->env, "C")->text, i ? "true" : "True", "so does a boolean");
		is(pairs_get(&w->labels, "l"), "1e3", "and a number in labels");
		is(pairs_get(&w->sysctls, "net.core.somaxconn"), "1024", "and in sysctls");
	}
}

static void test_invalid_volume(void)
{
	static const char text[] = "namespace: a\nservices: {w: {image: x, mounts: [{volume: d, "
				   "target: /d}]}}\nvolumes: {d: 5}";
	_cleanup_(strv_freep) char **errors = NULL;
	struct manifest *manifest = NULL;

	manifest_parse("m", text, strlen(text), &manifest, &errors);
	is_int((long long)strv_count(errors), 1,
	       "an invalid volume is not also reported as unknown");
}

static void test_update(void)
{
	_cleanup_(manifest_freep) struct manifest *m =
		good("namespace: a\nservices:\n  p: {image: x, ports: {h: {port: 80}}, publish: "
		     "[{port: h, host_port: 80}]}\n"
		     "  v: {image: x, mounts: [{volume: e, target: /e}]}\n  s: {image: x, mounts: "
		     "[{volume: s, target: /s}]}\n"
		     "  o: {image: x, update: stop-first}\nvolumes: {e: {}, s: {mode: shared}}\n");
	const char *why;

	is_int(service_update(m, manifest_service(m, "p"), &why), UPDATE_STOP_FIRST,
	       "a host port: stop-first");
	is_int(service_update(m, manifest_service(m, "v"), &why), UPDATE_STOP_FIRST,
	       "an exclusive volume: stop-first");
	ok(strstr(why, "exclusive volume") != NULL, "and it says why");
	is_int(service_update(m, manifest_service(m, "s"), &why), UPDATE_START_FIRST,
	       "a shared volume: start-first");
	is_int(service_update(m, manifest_service(m, "o"), &why), UPDATE_STOP_FIRST,
	       "said so: stop-first");
}

/* Whether the hash differs from that of the plain service. */
static const struct {
	const char *more;
	bool differs;
} hashes[] = {
	{ "replicas: 3", false },
	{ "routes: [{tcp: {port: h, listen: 1}}]", false },
	{ "placement: {zones: [a]}", false },
	{ "pull: always", false },
	{ "update: stop-first", false },
	{ "reachable_from: all", false },
	{ "ready: {interval: 3s}", false },
	{ "ready: {tcp: {port: h}, retries: 3}", false },
	{ "ready: {http: {port: h}}", true },
	{ "env: {A: b}", true },
	{ "command: [x]", true },
	{ "command: []", true },
	{ "entrypoint: []", true },
	{ "resources: {shm_size: 1M}", true },
	{ "resources: {ulimits: {core: 0}}", true },
	{ "files: {/a: b}", true },
	{ "user: x", true },
	{ "resources: {memory: 1M}", true },
	{ "labels: {a: b}", true },
	{ "stop_signal: INT", true },
};

static char *hash_of(const char *more, const char *digest)
{
	_cleanup_free_ char *text = xasprintf(
		"namespace: a\nservices:\n  w:\n    image: x\n    ports: {h: {port: 80}}\n    %s\n",
		more);
	_cleanup_(manifest_freep) struct manifest *m = good(text);

	return service_hash(&m->services[0], digest);
}

static void test_hashes(void)
{
	_cleanup_free_ char *plain = hash_of("", NULL), *one = hash_of("", "sha256:1"),
			    *two = hash_of("", "sha256:2");
	_cleanup_free_ char *ab = hash_of("env: {A: a, B: b}", NULL),
			    *ba = hash_of("env: {B: b, A: a}", NULL);

	for (size_t i = 0; i < ARRAY_SIZE(hashes); i++) {
		_cleanup_free_ char *hash = hash_of(hashes[i].more, NULL);

		ok(streq(hash, plain) != hashes[i].differs, "hash: %s %s", hashes[i].more,
		   hashes[i].differs ? "counts" : "does not count");
	}
	ok(!streq(one, two) && !streq(one, plain), "hash: the digest counts");
	is(ab, ba, "hash: the order of keys does not count");
}

static void test_examples(void)
{
	_cleanup_free_ char *yaml = NULL, *json = NULL, *yaml_hash = NULL, *json_hash = NULL;
	_cleanup_(manifest_freep) struct manifest *a = NULL, *b = NULL;

	if (file_read("examples/hello.yaml", MANIFEST_MAX_BYTES, &yaml, NULL) < 0 ||
	    file_read("examples/hello.json", MANIFEST_MAX_BYTES, &json, NULL) < 0) {
		skip("examples", "not run from the top of the tree");
		return;
	}
	a = good(yaml);
	b = good(json);
	yaml_hash = manifest_hash(a);
	json_hash = manifest_hash(b);
	is(yaml_hash, json_hash, "examples: JSON and YAML are one model");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(&rows[i]);
	test_all_at_once();
	test_jobs();
	test_large();
	test_limits();
	test_large_lists();
	test_lists();
	test_long_path();
	test_defaults();
	test_literals();
	test_invalid_volume();
	test_update();
	test_hashes();
	test_examples();
	return tap_done();
}
