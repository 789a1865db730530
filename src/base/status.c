/* What a status means, in words. */
#include <idem/types.h>

const char *
idem_strerror(int status)
{
	switch (status) {
	case IDEM_OK:
		return "success";
	case IDEM_PENDING:
		return "the operation is pending";
	case IDEM_E_NOMEM:
		return "out of memory";
	case IDEM_E_INVALID:
		return "invalid argument";
	case IDEM_E_FULL:
		return "the store is full";
	case IDEM_E_UNAVAILABLE:
		return "the store cannot be reached";
	case IDEM_E_INDOUBT:
		return "the store did not confirm the write";
	case IDEM_E_CORRUPT:
		return "the data is damaged or was not written by Idem";
	case IDEM_E_VERSION:
		return "the data was written by another version of Idem";
	case IDEM_E_RANDOM:
		return "cannot get random bytes from the system";
	case IDEM_E_SYSTEM:
		return "a system call failed";
	case IDEM_E_LOST:
		return "the claim on the key was lost, or is already finished";
	case IDEM_E_FORKED:
		return "the handle was opened before fork(): open one in each process";
	case IDEM_E_ENCRYPTED:
		return "this operation is not possible with records that are encrypted by key_file";
	case IDEM_E_ROUTED:
		return "only a gateway may replay this record, because the record has nginx's internal "
		       "redirects";
	default:
		return "unknown status";
	}
}
