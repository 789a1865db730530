/* Marks a function that libidem.so exports only to the adapter of the same version.  libidem.map lists them.
 */
#ifndef IDEM_BASE_PRIVATE_H
#define IDEM_BASE_PRIVATE_H

#include <idem/types.h>

#define IDEM_PRIVATE_API IDEM_API

#endif
