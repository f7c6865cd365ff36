package predict

import (
	"fmt"
	"os"
	"syscall"
)

// A Claim is an exclusive lock on the working directory of a batch prediction job, OUTPUT.parts. It is released by
// Close or when the process exits. On file systems without locks it has no effect, which is safe because processes
// with the same plan write the same data.
type Claim struct{ folder *os.File }

func claim(dir string) (*Claim, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == syscall.EWOULDBLOCK {
		f.Close()
		return nil, fmt.Errorf("%s is in use by another gorun predict", dir)
	}
	return &Claim{f}, nil
}

// Close releases the lock.
func (c *Claim) Close() error { return c.folder.Close() }
