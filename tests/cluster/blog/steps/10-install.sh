# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Deploys the example as its README does, installs WordPress, and signs in.

# Every machine has the base images, as it could from a registry. The image that Ployz builds is only on the builder.
for member in $(others "$builder") "$builder"; do
	ok "the base images are loaded on $member" with_engine "$member" examples/blog/image
done
set_edition 1
replaces 'cron db web' 'the project is deployed' deploy || bail 'the project is not running'
like "$(install_blog m2)" 'WordPress has been installed' 'WordPress is installed'
http m3 /wp-login.php --cookie-jar "$work/cookies" --data "log=admin&pwd=$admin_password"
nonce=$(http m1 '/wp-admin/admin-ajax.php?action=rest-nonce' --cookie "$work/cookies")
ok 'the administrator is signed in through every gateway' within 60 has_recovered || bail 'WordPress is not usable'
like "$(http m2 /)" 'Hello world!' 'the front page shows the first post'

clients_start
clients_check 'after the installation'
cron_check 'after the installation'
replaces '' 'an unchanged project changes nothing' deploy
