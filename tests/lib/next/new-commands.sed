# Makes ployzctl/core/new-commands.c that of a later version, for the programs in build/next: a verb and an option are new.
s/{ nullptr, nullptr },/{ "route resume", nullptr }, { "restart", "pre-deploy" }, { "rollback", "current" }, &/
