# Completion of ployzctl for bash; needs bash-completion. The candidates come from `ployzctl complete`.

_ployzctl() {
	local cur prev words cword line
	_init_completion -n =: || return

	words=("${words[@]:0:cword}" "$cur")
	words=("${words[@]//[\"\'\\]/}")
	# Readline replaces only $2, the part of the word after the last = or colon.
	local kept=${words[cword]%"$2"}
	while IFS=$'\t' read -r line _; do
		case $line in
		:files) compopt -o default ;;
		:directories) compopt -o dirnames ;;
		*) COMPREPLY+=("${line#"$kept"}") ;;
		esac
	done < <("${1/#\~\//$HOME/}" complete -- "${words[@]:1}" 2>/dev/null)
	if [[ ${COMPREPLY[0]-} == *[/=:] ]]; then
		compopt -o nospace
	fi
}

complete -F _ployzctl ployzctl
