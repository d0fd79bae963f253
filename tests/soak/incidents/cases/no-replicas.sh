# shellcheck shell=sh disable=SC2034,SC2154
# A service was scaled to zero for a test, and forgotten.
ns=survey
complaint='survey.test answers with an error page, and our monitoring has seen no crash.'
outage=site-down

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	must ctl scale $ns/web=0 --why 'for five minutes, to test the error page'
}

repair() {
	tool scale '{"service": "survey/web", "replicas": 1, "why": "the test is over"}'
}
