// What scripts/cu links in the place of NVIDIA's libcuda: each function opens the driver that gorun
// uses, and passes the call on. A program that is linked to the driver itself doesn't start without one.
#include <dlfcn.h>
#include <stdlib.h>

#define HIDDEN __attribute__((visibility("hidden")))

enum { noDevice = 100 }; // of CUresult

static int none(void) { return noDevice; }

// find is a function of the driver's, or one that answers that there is no device.
static void *find(const char *name) {
	const char *library = getenv("GORUN_CUDA_DRIVER");
	void *driver = dlopen(library && *library ? library : "libcuda.so.1", RTLD_NOW | RTLD_GLOBAL);
	void *function = driver ? dlsym(driver, name) : 0;
	return function ? function : (void *)none;
}

// Arguments pass as they lie in registers and on the stack, where no function has more than 256 bytes.
#define FORWARD(name) \
	HIDDEN int name(void) { \
		void *arguments = __builtin_apply_args(); \
		static void *_Atomic function; \
		if (!function) \
			function = find(#name); \
		__builtin_return(__builtin_apply((void (*)())function, arguments, 256)); \
	}
#include "functions.h"

// Package cu calls this before main, and ends the process unless it succeeds. gorun wakes the driver
// itself, where a rank is to use a GPU.
HIDDEN int cuInit(unsigned flags) { return 0; }
