package launcher

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/job"
)

const (
	// maxTFRanks is the largest job whose ranks TF_CONFIG lists. Every rank receives the address of every other, so
	// the bytes that the launcher sends grow with the square of the number of ranks.
	maxTFRanks = 256
	// tfPorts is the number of consecutive ports that a host offers. One of them may turn out to be MASTER_PORT.
	tfPorts = maxTFRanks + 1
)

// A tfCluster holds the data that the launcher needs to describe a job to TensorFlow's MultiWorkerMirroredStrategy.
type tfCluster struct {
	hosts func() []string // job.Job.GangHosts; nil until the job's engine exists
	first map[int]int     // the first of the launcher's own host's ports, by gang attempt
}

// tfConfig returns TF_CONFIG for the worker process that a starts. It returns nothing for a Go program, for a
// process that joins a running job, or if the user has set the variable.
func (l *launch) tfConfig(a job.Start, masterPort int) []string {
	if l.bin.Source || l.Own || l.tf.hosts == nil || hasUsersTFConfig(l.Environ) {
		return nil
	}
	hosts := l.tf.hosts()
	if a.Slot >= len(hosts) {
		return nil
	}
	task := "worker"
	workers, err := l.tfWorkers(hosts, a.Attempt, masterPort)
	if err != nil {
		// Most programs never read the variable, so the job must start. Without the variable, however, each rank of
		// a TensorFlow program would train by itself. TensorFlow rejects an unknown task type, and quotes it.
		workers, task = []string{"unknown:0"}, fmt.Sprintf("gorun: %v: set TF_CONFIG in your program", err)
	}
	text, _ := json.Marshal(map[string]any{ // these types can't fail
		"cluster": map[string]any{"worker": workers}, "task": map[string]any{"type": task, "index": a.Slot}, platform.OwnTFKey: true,
	})
	return []string{"TF_CONFIG=" + string(text)}
}

// tfWorkers returns the address on which each rank listens. Each attempt of a gang gets other ports than the one
// before, because exiting processes may still hold those.
func (l *launch) tfWorkers(hosts []string, attempt, masterPort int) ([]string, error) {
	if len(hosts) > maxTFRanks {
		return nil, fmt.Errorf("TF_CONFIG lists at most %d ranks, and this job has %d", maxTFRanks, len(hosts))
	}
	slots := map[string][]int{}
	for slot, host := range hosts {
		slots[host] = append(slots[host], slot)
	}
	workers := make([]string, len(hosts))
	for host, there := range slots {
		first, count := l.tfBlock(host, attempt, len(there)+1)
		if first == 0 {
			return nil, fmt.Errorf("host %s has no free ports for TF_CONFIG", host)
		}
		addr := l.addrOf(host)
		if net.ParseIP(addr).IsUnspecified() {
			addr = DefaultBind // a wildcard address can't be dialed
		}
		next := attempt * (len(there) + 1)
		for _, slot := range there {
			if first+next%count == masterPort {
				next++
			}
			workers[slot] = net.JoinHostPort(addr, strconv.Itoa(first+next%count))
			next++
		}
	}
	return workers, nil
}

// tfBlock returns a range of at least n free ports on a host, or a first port of 0 if there is none. The range of
// another host is the one that its agent found when it started.
func (l *launch) tfBlock(host string, attempt, n int) (first, count int) {
	if h, other := l.sites.hello[host]; other {
		return h.RankPorts, tfPorts
	}
	if _, found := l.tf.first[attempt]; !found {
		l.tf.first = map[int]int{attempt: ports.Block(l.Bind, n)}
	}
	return l.tf.first[attempt], n
}

// hasUsersTFConfig reports whether env has a TF_CONFIG that is not from an enclosing gorun.
func hasUsersTFConfig(env []string) bool {
	text, set := envlist.Lookup(env)("TF_CONFIG")
	return set && !platform.IsOwnTFConfig(text)
}

// rankEnviron adds gorun's own variables to those that a rank inherits. A TF_CONFIG that the user set is kept.
func rankEnviron(inherited, own []string) []string {
	if hasUsersTFConfig(inherited) {
		own = slices.DeleteFunc(slices.Clone(own), func(kv string) bool { return strings.HasPrefix(kv, "TF_CONFIG=") })
	}
	return envlist.Merge(inherited, own)
}
