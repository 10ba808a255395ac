/* The headers of base.h, and those that nearly every file of the network stack includes. */
#include "prologue.h"
#include <linux/skbuff.h>
#include <linux/security.h>
#include <linux/bpf.h>
#include <linux/netdevice.h>
#include <net/netlink.h>
#include <net/sock.h>
#include <net/ipv6.h>
#include "epilogue.h"
