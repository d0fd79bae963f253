#!/bin/sh
# test: gate, 6 s
# The site of `make site` has every guide and manual page, and none of its links is broken.
. tests/lib/tap.sh
. tests/lib/fixture.sh

site=$work/site

has_link() { # has_link PAGE ADDRESS TEXT
	grep -qF "<a href=\"$2\">$3" "$site/$1"
}

ok 'the site is rendered' site/render "$site"
is "$(for source in docs/*.md man/*.[1-9]; do
	grep -qF "<li><a href=\"${source%.md}.html\"" "$site/index.html" || echo "$source"
done)" '' 'its menu has every guide and manual page'
is "$(perl tests/tree/site.pl "$site" 2>&1)" '' 'every link leads to a file and an anchor'
ok 'a guide links to a manual page that it names' has_link docs/daily.html ../man/agentd.8.html 'agentd(8)'
ok 'a manual page links to another' has_link man/ployz.8.html meshd.8.html 'meshd(8)'
ok 'and to a guide' has_link man/ployz.8.html ../docs/data.html ''

mkdir "$work/broken"
echo '<p id="a"><p id="a"><a href="#a"></a><a href="index.html#b"></a><img src="none.png"><a href="../site/index.html">' \
	>"$work/broken/index.html"
is "$(perl tests/tree/site.pl "$work/broken" 2>&1 | cut -d ' ' -f 2-)" 'two anchors are named a
the link to index.html#b is broken
the link to none.png is broken
the link to ../site/index.html is broken' 'each kind of mistake is found'
done_testing
