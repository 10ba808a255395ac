/* Some inline functions of these headers print the module's name. */
#define KBUILD_MODNAME "kernel"

/* What Kbuild passes with -include: a precompiled header must come first. */
#include <linux/compiler-version.h>
#include <linux/kconfig.h>
#include <linux/compiler_types.h>

#include <linux/kernel.h>
#include <linux/sched.h>
#include <linux/slab.h>
#include <linux/module.h>
#include <linux/fs.h>
#include <linux/mm.h>
#include <linux/highmem.h>
#include <linux/device.h>
#include <linux/seq_file.h>
#include <linux/uaccess.h>
#include <linux/interrupt.h>
#include <linux/cgroup.h>
#include <linux/memcontrol.h>
#include <linux/pagemap.h>
#include <linux/security.h>
#include <linux/bpf.h>
#include <linux/blkdev.h>
#include <linux/syscalls.h>
