package control

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// SecretPipeVariable names the pipe that holds the job's secret, as PipeID does. A process between the launcher
// and a rank may pass on the environment without the descriptor, whose number then belongs to another file.
const SecretPipeVariable = "GORUN_SECRET_PIPE"

// inherited is the job's secret, which a process can read once.
var inherited struct {
	sync.Once
	secret [SecretBytes]byte
	err    error
}

// InheritedSecret is ReadSecret for a process in which several parts need the secret. Only the first
// call reads, because the descriptor is closed afterwards.
func InheritedSecret(fd int, pipe string) ([SecretBytes]byte, error) {
	inherited.Do(func() { inherited.secret, inherited.err = ReadSecret(fd, pipe) })
	return inherited.secret, inherited.err
}

// ReadSecret reads the job's secret from an inherited descriptor and closes it, so that it
// can be read once and by this process only. It leaves the descriptor alone unless it is the
// given pipe. Older launchers name no pipe, and then any pipe is accepted.
func ReadSecret(fd int, pipe string) (secret [SecretBytes]byte, err error) {
	const remedy = "the launcher hands it over; start the program with gorun"
	if fd < 3 {
		return secret, fmt.Errorf("control: GORUN_SECRET_FD=%d is not an inherited descriptor: %s", fd, remedy)
	}
	if id := PipeID(fd); id == "" || pipe != "" && id != pipe {
		return secret, fmt.Errorf("control: descriptor %d is not the pipe with the job's secret: start the program with gorun, and let wrappers pass that descriptor on", fd)
	}
	f := os.NewFile(uintptr(fd), "secret")
	defer func() { _ = f.Close() }() // it was only read from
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
