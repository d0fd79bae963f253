# Makes lib/base/version.c that of a later version, for the programs in build/next.
s/= PLOYZ_VERSION;/= PLOYZ_VERSION ".1";/
