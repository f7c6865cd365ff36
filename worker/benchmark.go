package worker

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"runtime"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/topology"
)

// Benchmark reports whether the job was started by gorun bench scaling. In such a job, Save and the packages export
// and pretrained write nothing. A program that writes results in another way should skip that too.
func (s *Session) Benchmark() bool { return s.p.guards.Benchmark }

// setup describes this rank's host, CPUs and network for a benchmark report. It is called after the last step.
func (s *Session) setup() *control.Setup {
	setup := &control.Setup{
		Host: s.p.self.Host, Cores: s.p.cores, Machine: machineID(), MachineCores: runtime.NumCPU(),
		Algorithm: cmp.Or(s.p.network.Algorithm, control.AlgorithmAuto), Bytes: s.reducedBytes(),
	}
	if len(s.comm.World().ByHost()) > 1 {
		setup.LatencySeconds, setup.GBps = s.links.Remote.Latency.Seconds(), cmp.Or(s.links.NICGBps, s.links.Remote.GBps)
	}
	return setup
}

// reducedBytes returns the number of bytes that a step all-reduces. With a model, this is the size of its
// gradients. Without one, it is the total of the last step's all-reduces that are still in the communicator's log
// of recent operations (Comm.Flight), plus Outcome.ReducedBytes.
func (s *Session) reducedBytes() (bytes int64) {
	if s.st.Model != nil {
		return int64(bucketBytes(s.st))
	}
	for _, op := range s.comm.Flight() {
		if op.Step == s.st.step && op.Operation == topology.AllReduce.String() {
			bytes += op.Bytes
		}
	}
	return bytes + s.reducedElsewhere
}

// machineID returns a digest of the kernel's boot ID and this process's CPU affinity, or "" if the system does not
// provide them.
func machineID() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	status, _ := os.ReadFile("/proc/self/status") // on error, use the boot ID alone
	_, cpus, _ := strings.Cut(string(status), "Cpus_allowed_list:")
	cpus, _, _ = strings.Cut(cpus, "\n")
	sum := sha256.Sum256(append(boot, cpus...))
	return hex.EncodeToString(sum[:6])
}
