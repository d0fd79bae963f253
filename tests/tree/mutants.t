#!/bin/sh
# test: gate, 6 s
# Tests which mutations tests/mutants makes in a C file, and how it chooses lines and tests in a small project.
. tests/lib/tap.sh
. tests/lib/fixture.sh

cat >"$work/sample.c" <<'END'
/* if (comment == 1) call(); */
#define LIMIT 7 /* a directive */
static const char *const text = "a < b"; DEFINE_CLEANUP(struct x, x_free);
static int f(const struct x *x)
{
	if (x->a <= 5 && !x->b)
		call(x, "!");
	free(x->c);
	switch (x->d) {
	case A:
	case B:
		return 1;
	case C:
		break;
	}
	do {
		x->e <<= x->f > 10000;
	} while (0);
	multi(x,
	      x->g);
	if (send(x, 7) < 0)
		log_debug("lost");
	x->i = xcalloc(1, sizeof(*x));
	return x->h;
}
END

# Prints one mutant per line: position, kind and the changed line.
mutants() {
	tests/mutants -l -n 1000 "$@" "$work/sample.c" | sed "s,^$work/,," |
		awk '/^sample/ {place = $0} /^\t\+/ && !seen[place]++ {sub(/^\t\+\t*/, ""); print place " " $0}
			/^sample/ {delete seen}' | sort -t : -k 2n -k 3
}

is "$(mutants)" "$(sort -t : -k 2n -k 3 <<'END'
sample.c:6: comparison flipped if (x->a > 5 && !x->b)
sample.c:6: comparison flipped if (x->a < 5 && !x->b)
sample.c:6: constant off by one if (x->a <= 6 && !x->b)
sample.c:6: constant off by one if (x->a <= 4 && !x->b)
sample.c:6: negation dropped if (x->a <= 5 && x->b)
sample.c:6: negation added if (!(x->a <= 5 && !x->b))
sample.c:6: condition forced if ((x->a <= 5 && !x->b) || 1)
sample.c:6: condition forced if ((x->a <= 5 && !x->b) && 0)
sample.c:7: call deleted ;
sample.c:10: case skipped 
sample.c:11: case skipped case B: break;
sample.c:12: constant off by one return 2;
sample.c:12: constant off by one return 0;
sample.c:17: comparison flipped x->e <<= x->f <= 10000;
sample.c:17: comparison flipped x->e <<= x->f >= 10000;
sample.c:19: call deleted 
sample.c:21: constant off by one if (send(x, 8) < 0)
sample.c:21: constant off by one if (send(x, 6) < 0)
END
)" 'every change, and no other'
is "$(tests/mutants -l -n 5 -s 3 "$work/sample.c")" "$(tests/mutants -l -n 5 -s 3 "$work/sample.c")" \
	'one seed gives the same mutants'
isnt "$(tests/mutants -l -n 5 -s 3 "$work/sample.c")" "$(tests/mutants -l -n 5 -s 4 "$work/sample.c")" 'another gives others'
is "$(tests/mutants -l -n 5 "$work/sample.c" | grep -c '^[^	]')" 5 'as many as were asked for'
run tests/mutants -l "$work/none.c"
exits 2 'a file that is not there'
like "$err" "cannot read $work/none.c" 'is named'

# --- a project with one program

project=$work/project
mkdir -p "$project/toy" "$project/tests/unit/toy" "$project/tests/program/toy"
cp -a --parents tests/mutants tests/contain tests/tap.h tests/lib/mutants tests/lib/runner tests/lib/fixture.sh \
	tests/lib/engine.sh "$project"
cd "$project" || exit
unset BUILD
cat >Makefile <<'END'
all tools: build/bin/toy
build/%.o: %.c
	mkdir -p $(@D) && cc -I. -c -o $@ $<
build/bin/toy: build/toy/toy.o build/toy/rules.o
	mkdir -p $(@D) && cc -o $@ $^
build/tests/unit/toy/%: build/tests/unit/toy/%.o build/toy/rules.o
	cc -o $@ $^
.SECONDARY:
END
cat >toy/rules.c <<'END'
/* Decides something (pure
 * decision). */
int for_c_test(int a) { return a + 5000; }
int for_script(int a) { return a + 5000; }
int for_nobody(int a) { return a + 5000; }
int unchecked(int a) { return a + 5000; }
int cell(void)
{
#include <stdbool.h>
#include "toy/cells.def"
}
END
echo 'return true;' >toy/cells.def
cat >toy/toy.c <<'END'
/* Prints a result, and is killed. */
/* This is no (pure decision). */
int for_script(int), dprintf(int, const char *, ...), raise(int);
int main(void) { dprintf(1, "%d\n", for_script(0)); return raise(9); }
END
cat >tests/unit/toy/table.c <<'END'
#include "tests/tap.h"
int for_c_test(int), unchecked(int), cell(void);
int main(void) { unchecked(1); ok(!for_c_test(1), "result"); ok(cell(), "cell"); return tap_done(); }
END
cat >tests/unit/toy/failing.c <<'END'
int for_nobody(int);
int main(void) { return for_nobody(0); }
END
cat >tests/program/toy/rules.t <<'END'
#!/bin/sh
# test: gate, 1 s
[ "$(build/bin/toy)" = 1 ] && echo ok && echo 1..1
END
chmod +x tests/program/toy/rules.t
sed 's/gate/long/; s/\[.*\]/false/' tests/program/toy/rules.t >tests/program/toy/rules-long.t
echo /build >.gitignore
must git init
must git add .
must git -c user.name=test -c user.email=test@example.org commit -m first
mkdir build

places() {
	tests/mutants -l "$@" | sed -n 's/^\(toy[^ ]*\): .*/\1/p' | sort -u | xargs
}

is "$(places -d HEAD)" '' 'without a change, no line is mutated'
sed -i 's/a + 5000/!a/' toy/rules.c
echo 'int added = 1;' | tee toy/added.c >tests/added.c
is "$(places -d HEAD)" 'toy/added.c:1 toy/rules.c:3 toy/rules.c:4 toy/rules.c:5 toy/rules.c:6' \
	'the changed lines and the new files of the product are mutated'
is "$(places -d HEAD toy/added.c)" toy/added.c:1 'a file limits them'
is "$(places decisions)" 'toy/rules.c:3 toy/rules.c:4 toy/rules.c:5 toy/rules.c:6' 'a decision has the mark in its first comment'
run tests/mutants -d no-such-commit
exits 2 'an unknown commit is refused'

run tests/mutants -j 1 decisions toy/cells.def
exits 0 'the mutants are tested'
like "$out" '^toy/rules.c:3: .*: killed by tests/unit/toy/table.c' 'a C test detects one'
like "$out" '^toy/cells.def:1: .*: killed by tests/unit/toy/table.c' 'and one of a table'
like "$out" '^toy/rules.c:4: .*: killed by tests/program/toy/rules.t' 'a script detects one in a program that is killed'
like "$out" '^tests/unit/toy/failing.c is left out' 'a test that fails without a mutant is reported'
like "$out" '^toy/rules.c:5: .*: survived: none of the tests reaches it$' 'and detects nothing'
like "$out" '^toy/rules.c:6: .*: survived: tests/unit/toy/table.c$' 'a survivor gets only the tests that reach it'
unlike "$out" rules-long 'a test outside the gate is not used'
is "${out##*
}" 'mutants: killed=3 total=5 percent=60' 'the last line has the totals'

rm tests/unit/toy/failing.c
sed -i 's/unchecked(1);/ok(!unchecked(1), "new");/' tests/unit/toy/table.c
run tests/mutants -j 1 -c decisions
like "$out" '^toy/rules.c:6: .*: killed' 'a changed test is run again'
like "$out" '^toy/rules.c:4: .*: survived' '-c uses no script'
done_testing
