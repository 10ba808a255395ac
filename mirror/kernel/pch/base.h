/* The headers that most files of the kernel include. */
#include "prologue.h"
#include "epilogue.h"
