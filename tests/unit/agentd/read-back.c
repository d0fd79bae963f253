/* Tests that ployz-volume reads back the owner and mode of a volume on Podman. */
#include "tests/lib/fake-helper.h"

#define FOUND(access) "{'state':'done','digest':'" access "'}"

static void start(void)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'" WEB "','service':{'name':'web','image':'x','mounts':[{'volume':"
	    "'data','target':'/d'}]," RUNNING "},'volumes':{'data':{'owner':'1:2','perm':'750'}}}",
	    command(&d1));
}

/* Answers the requests that precede the first write. */
static void begin(void)
{
	unsigned char header[TAR_BLOCK];
	struct http_request *request;

	engine.podman = true;
	machine_begin();
	engine.hold = WEB "/json";
	start();
	request = awaited(WEB "/json");
	engine.hold = "/init";
	respond(request, 200,
		json_of("{'Mounts':[{'Destination':'/a','Name':'a','Source':'/v/a'},"
			"{'Destination':'/d','Name':'d','Source':'/v/d'}]}"));
	request = awaited("/init");
	engine.hold = "/archive";
	fake_end(request, 0, 204);
	request = awaited("/archive");
	tar_directory("/", &(struct file_access){ 1, 2, 0750 }, header);
	fake_piece(request, 200, (const char *)header, sizeof(header));
	fake_end(request, -ECANCELED, 0);
}

static struct taken written(void)
{
	answer_held("/archive", 200, NULL);
	return job_take("\"/v/d\"");
}

int main(void)
{
	struct taken job;

	begin();
	job = written();
	job_report(&job, "{'state':'running'}");
	start();
	pass(5 * SECOND);
	is(engine_state(WEB), "created", "the container waits for ployz-volume");
	ok(!is_readable(job.fd), "a repeated command does not end the job");
	job_end(job, FOUND("1:2 750"));
	is(engine_state(WEB), "running", "it starts with the right owner and mode");
	is_logged("cannot check", 0, "without a warning");
	machine_end();

	begin();
	job_end(written(), FOUND("1:2 755"));
	job_end(written(), FOUND("0:0 750"));
	is_asked("/start", 0, "two ignored writes prevent the start");
	start();
	has_part(answer.text, "but left 0:0 with mode 0750", "the reason has the real values");
	machine_end();

	begin();
	job_end(written(), FULL);
	is(engine_state(WEB), "running", "a failure of ployz-volume does not prevent the start");
	is_logged("volume data of service web: the disk is full", 1, "and is logged");
	machine_end();

	begin();
	job = written();
	machine_end();
	ok(is_readable(job.fd), "the job ends with agentd");
	close(job.fd);
	return surroundings_done();
}
