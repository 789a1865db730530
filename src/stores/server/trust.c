/* Holds the authorities that a host gives to the stores it opens. */
#include "trust.h"

_Thread_local struct host_trust idem_host_trust;
