# Types each line of standard input into an interactive shell on a terminal, followed by Tab and `X`. Appends the words
# that result to the file `completed`. The shell's prompt must be `ready>`.
#
#   zsh -f press-tab.zsh SHELL [ARGUMENT]...
zmodload zsh/zpty || exit
lines=("${(@f)$(cat)}")
zpty shell "${(@q)@}"
zpty -r -m shell screen '*ready>*' || exit
for line in $lines; do
	zpty -w -n shell "$line"$'\tX\C-aecho \C-e >>completed; printf "%s-%s\\n" line done\r'
	zpty -r -m shell screen '*line-done*ready>*' || exit
done
zpty -d shell
