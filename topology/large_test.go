//go:build unix

package topology

import (
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// The limit applies to CPU time, because wall time depends on the machine's load.
func TestRingOf1024IsVerifiedInTwoSeconds(t *testing.T) {
	testsize.Long(t)
	if testsize.Race {
		t.Skip("it is about speed, and smaller worlds are verified too")
	}
	plans := Plans(Uniform(1024, 128), Ring)
	start, before := time.Now(), processorTime(t)
	if err := Verify(Collective{Kind: AllReduce}, plans); err != nil {
		t.Fatal(err)
	}
	took := processorTime(t) - before
	t.Logf("took %v of the processor's time, %v in all", took, time.Since(start))
	if took > 2*time.Second {
		t.Errorf("took %v of the processor's time, want at most 2 s", took)
	}
}

func processorTime(t testing.TB) time.Duration {
	t.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
