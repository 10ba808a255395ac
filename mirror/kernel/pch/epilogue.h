/* These names differ for each file, and gcc rejects a precompiled header that has seen another value. So `cc` passes
 * them with a prefix, which is only joined where a file uses them. */
#undef KBUILD_MODNAME
#define PCH_JOIN(a, b) a##b
#define KBUILD_MODNAME PCH_JOIN(PERFILE_, KBUILD_MODNAME)
#define KBUILD_BASENAME PCH_JOIN(PERFILE_, KBUILD_BASENAME)
#define KBUILD_MODFILE PCH_JOIN(PERFILE_, KBUILD_MODFILE)
#define __KBUILD_MODNAME PCH_JOIN(PERFILE_, __KBUILD_MODNAME)
