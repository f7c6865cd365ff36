package machine

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/internal/sys/ram"
)

// Here returns the limits of this machine.
func Here() Limits {
	return Limits{
		Cores:     cgroup.Processors(),
		memory:    ram.Total(),
		processes: processLimit(),
		Files:     softLimit(unix.RLIMIT_NOFILE),
	}
}

// processLimit returns the maximum number of processes and threads for this user, or 0 for no limit. Root has no
// limit.
func processLimit() uint64 {
	if os.Geteuid() == 0 {
		return 0
	}
	return softLimit(unix.RLIMIT_NPROC)
}

// softLimit returns the current soft limit for a resource, or 0 for no limit.
func softLimit(resource int) uint64 {
	var l unix.Rlimit
	if unix.Getrlimit(resource, &l) != nil || l.Cur == unix.RLIM_INFINITY {
		return 0
	}
	return l.Cur
}

// limits fills in the ulimits, the cgroup limits and the available shared memory.
func (h *Health) limits() {
	h.OpenFiles = softLimit(unix.RLIMIT_NOFILE)
	h.Processes = softLimit(unix.RLIMIT_NPROC)
	h.LockedBytes = softLimit(unix.RLIMIT_MEMLOCK)
	var free uint64
	h.ProcessorLimit = cgroup.Own("cpu").Processors()
	if h.MemoryLimit, free = cgroup.Own("memory").Memory(); h.MemoryLimit > 0 {
		h.FreeMemoryBytes = min(h.FreeMemoryBytes, free)
	}
	if err := checkSharedMemory(); err != nil {
		h.problem("ranks on this host can't share memory and will use TCP: %v", err)
		return
	}
	h.SharedBytes, h.FreeSharedBytes = h.MemoryBytes, h.FreeMemoryBytes
}

// checkSharedMemory tests the mechanism that ranks use: an anonymous memory file that another process opens through
// /proc. Such memory is charged to the process and does not use /dev/shm.
func checkSharedMemory() error {
	fd, err := unix.MemfdCreate("gorun doctor", unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("memfd_create: %w", err)
	}
	defer func() { _ = unix.Close(fd) }() // nothing was written
	f, err := os.OpenFile(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return f.Close()
}
