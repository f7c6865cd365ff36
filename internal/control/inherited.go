package control

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// SecretPipeVariable is the environment variable that identifies the pipe from which a worker reads the job's
// secret (see [PipeID]). The descriptor number alone is not enough. A wrapper process may pass on the environment
// but not the descriptor, and the number may then refer to another file.
const SecretPipeVariable = "GORUN_SECRET_PIPE"

// inherited caches the job's secret, which a process can read only once.
var inherited struct {
	sync.Once
	secret [SecretBytes]byte
	err    error
}

// InheritedSecret reads the job's secret from an inherited descriptor, as [ReadSecret] does, but may be called
// repeatedly. Only the first call reads the descriptor, and later calls return the same result.
func InheritedSecret(fd int, pipe string) ([SecretBytes]byte, error) {
	inherited.Do(func() { inherited.secret, inherited.err = ReadSecret(fd, pipe) })
	return inherited.secret, inherited.err
}

// ReadSecret reads the job's secret from an inherited descriptor and closes the descriptor, so that no other
// process can read it. If the descriptor is not the given pipe, ReadSecret leaves it untouched and returns an
// error. Older launchers don't identify the pipe, in which case any pipe is accepted.
func ReadSecret(fd int, pipe string) (secret [SecretBytes]byte, err error) {
	const remedy = "the launcher provides the secret; start the program with gorun"
	if fd < 3 {
		return secret, fmt.Errorf("control: GORUN_SECRET_FD=%d is not an inherited descriptor: %s", fd, remedy)
	}
	if id := PipeID(fd); id == "" || pipe != "" && id != pipe {
		return secret, fmt.Errorf("control: descriptor %d is not the pipe with the job's secret: "+
			"start the program with gorun, and make sure that wrappers pass that descriptor on", fd)
	}
	f := os.NewFile(uintptr(fd), "secret")
	defer func() { _ = f.Close() }() // read-only
	all, err := io.ReadAll(io.LimitReader(f, SecretBytes+1))
	if err != nil {
		return secret, fmt.Errorf("control: secret on descriptor %d: %w: %s", fd, err, remedy)
	}
	if len(all) != SecretBytes {
		return secret, fmt.Errorf("control: secret on descriptor %d has %s bytes, want %d: %s", fd, count(len(all)), SecretBytes, remedy)
	}
	copy(secret[:], all)
	return secret, nil
}

func count(n int) string {
	if n > SecretBytes {
		return fmt.Sprintf("over %d", SecretBytes)
	}
	return fmt.Sprint(n)
}
