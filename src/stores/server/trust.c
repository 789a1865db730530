/* Holds the certificate authorities that the hosting program gives to the stores it opens. */
#include "trust.h"

_Thread_local struct host_trust idem_host_trust;
