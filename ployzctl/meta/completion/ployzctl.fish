# Completion of ployzctl for fish. The candidates come from `ployzctl complete`.

function __ployzctl_complete
	set -l words (commandline -opc)
	set -l current (commandline -ct)
	set -l prefix (string unescape -- "$current")
	set -l program (string replace -r '^~/' "$HOME/" -- $words[1])
	set -e words[1]
	type -q -- $program; or return

	for line in ($program complete -- $words "$prefix" 2>/dev/null)
		switch $line
			case :files
				# For a command that does not exist, fish completes file names.
				complete -C "__ployzctl_none $current"
			case :directories
				complete -C "__ployzctl_none $current" | string match -er '/(?:\t|$)'
			case '*'
				printf '%s\n' $line
		end
	end
end

complete -c ployzctl -f -a '(__ployzctl_complete)'
