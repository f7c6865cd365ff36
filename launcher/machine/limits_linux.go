package machine

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/internal/cgroup"
	"github.com/gorun-ml/gorun/internal/ram"
)

// Here is the limits of this machine.
func Here() Limits {
	return Limits{
		Cores:     cgroup.Processors(),
		memory:    ram.Total(),
		processes: processLimit(),
		Files:     softLimit(unix.RLIMIT_NOFILE),
	}
}

// processLimit is how many processes and threads this user may have; root is not limited.
func processLimit() uint64 {
	if os.Geteuid() == 0 {
		return 0
	}
	return softLimit(unix.RLIMIT_NPROC)
}

// softLimit is a limit in force, 0 for none.
func softLimit(resource int) uint64 {
	var l unix.Rlimit
	if unix.Getrlimit(resource, &l) != nil || l.Cur == unix.RLIM_INFINITY {
		return 0
	}
	return l.Cur
}

// limits fills in what the system bounds.
func (h *Health) limits() {
	h.OpenFiles = softLimit(unix.RLIMIT_NOFILE)
	h.Processes = softLimit(unix.RLIMIT_NPROC)
	h.LockedBytes = softLimit(unix.RLIMIT_MEMLOCK)
	var free uint64
	h.ProcessorLimit = cgroup.Own("cpu").Processors()
	if h.MemoryLimit, free = cgroup.Own("memory").Memory(); h.MemoryLimit > 0 {
		h.FreeMemoryBytes = min(h.FreeMemoryBytes, free)
	}
	if err := sharesMemory(); err != nil {
		h.problem("ranks of one host can't share memory, and use TCP: %v", err)
		return
	}
	h.SharedBytes, h.FreeSharedBytes = h.MemoryBytes, h.FreeMemoryBytes
}

// sharesMemory tries what ranks do: memory in a file without a name, which another process opens
// through /proc. It counts as the process's memory, and /dev/shm has no part in it.
func sharesMemory() error {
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
