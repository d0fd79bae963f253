# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Returns to the first build under load.

redeploy_check rollback rollback blog
ok 'every gateway serves the first build' serves_edition 1
written_check 'after the rollback'
