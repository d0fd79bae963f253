# The settings of this project for tests/cluster/versus/side.
# shellcheck disable=SC2034
SERVICES='php nginx'

# php-fpm starts, and a syntax error makes every request fail with 500.
break_release() {
	echo '}' >>app/index.php
}
