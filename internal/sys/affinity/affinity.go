// Package affinity reads and sets the CPUs that a process may run on. It does nothing on systems other than Linux.
package affinity

import (
	"runtime"
)

// With calls f on a thread that may run on the given CPUs. A program that f starts or executes inherits them. If
// the kernel refuses the CPUs, or none are given, the thread keeps those that it has.
func With(cpus []int, f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer set(Of(0))
	set(cpus)
	f()
}
