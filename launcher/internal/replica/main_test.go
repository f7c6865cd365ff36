package replica

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

// TestMain lets the test binary run as a member in a child process. It fails if the tests leak goroutines.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "member" {
		os.Exit(process())
	}
	status := m.Run()
	if left := leftRunning(10 * time.Second); status == 0 && left != "" {
		fmt.Fprintf(os.Stderr, "still running after all was closed:\n%s\n", left)
		status = 1
	}
	os.Exit(status)
}

// leftRunning returns the stack of a goroutine of this package, TLS or raft that is still running after the
// timeout, or "". The timeout is needed because raft does not wait for all its goroutines to exit.
func leftRunning(within time.Duration) string {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); ; <-tick.C {
		left := ""
		buf := make([]byte, 8<<20)
		for _, stack := range strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
			ours := strings.Contains(stack, "launcher/internal/replica.") || strings.Contains(stack, "internal/net/pinned.") ||
				strings.Contains(stack, "hashicorp/raft")
			if ours && !strings.Contains(stack, "TestMain") {
				left = stack
			}
		}
		if left == "" || time.Since(began) > within {
			return left
		}
	}
}
