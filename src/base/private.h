/*
 * Marks a function that libidem.so exports only for the adapter of the same version. libidem.map lists these
 * functions.
 */
#ifndef IDEM_BASE_PRIVATE_H
#define IDEM_BASE_PRIVATE_H

#include <idem/types.h>

#define IDEM_PRIVATE_API IDEM_API

#endif
