# shellcheck shell=sh
# Half-way, the machines of both versions use what the steps 15, 27 and 29 have made.

taken_use half half-way
chain_check half-way moved-half
ok 'half-way, the new machine resumes the healing' ctl m1 schedule resume protect-heal
ok 'half-way, the old machine pauses it' release_ctl schedule pause protect-heal
protect_check half-way
