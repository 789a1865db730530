/*
 * For LD_PRELOAD: keeps a program from watching the network's devices, by refusing it the socket for that.
 * When any address comes or goes, Chromium fails the requests that are connecting with ERR_NETWORK_CHANGED,
 * even on loopback.
 */
#include <errno.h>
#include <linux/netlink.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int
socket(int domain, int type, int protocol)
{
	if (domain == AF_NETLINK && protocol == NETLINK_ROUTE) {
		errno = EAFNOSUPPORT;
		return -1;
	}
	return (int)syscall(SYS_socket, domain, type, protocol);
}
