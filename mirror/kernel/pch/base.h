/* The headers that nearly every file of the kernel includes. */
#include "prologue.h"
#include "epilogue.h"
