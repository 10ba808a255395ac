/* The headers of base.h, and those that most files of the network stack include. */
#include "prologue.h"
#include <linux/skbuff.h>
#include <linux/netdevice.h>
#include <net/netlink.h>
#include <net/sock.h>
#include <net/ipv6.h>
#include <linux/filter.h>
#include <linux/netfilter.h>
#include <net/ip.h>
#include <net/tcp.h>
#include "epilogue.h"
