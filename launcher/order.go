package launcher

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/process"
)

// order returns the command, arguments and environment for starting the worker process (a rank or a spare) that the
// action describes.
func (l *launch) order(a job.Start) (process.Spec, error) {
	port, err := l.masterPort(a.Place.First, a.Attempt)
	if err != nil {
		return process.Spec{}, err
	}
	env := control.Env{
		Job: l.job, Broker: l.brokersFor(a.Place.Host), Member: a.Member, Host: a.Place.Host, Slot: a.Slot, Bind: l.addrOf(a.Place.Host),
		SecretFD: 3, Checkpoint: l.checkpointing(), Emergency: l.Checkpoint.Dir != "", Fallback: l.fallbackFolder(),
		Guards: l.Guards, Histograms: l.Views.Histograms, Flight: l.flightFolder(a.Place.Host),
		Stall: l.Stall, HostTimeout: l.hostTimeout(), Patience: l.StartTimeout + l.ElasticTimeout, Grace: l.Grace,
		Rank: a.Slot, LocalRank: a.Place.LocalRank, WorldSize: a.Place.WorldSize, LocalWorldSize: a.Place.LocalSize,
		CrossRank: a.Place.HostRank, CrossSize: a.Place.HostsInUse,
		MasterAddr: l.addrOf(a.Place.First), MasterPort: port,
	}
	if ip := net.ParseIP(env.MasterAddr); ip != nil && ip.IsUnspecified() {
		env.MasterAddr = DefaultBind // a wildcard address can't be dialed
	}
	own := slices.Concat(env.Environ(), l.network(), l.torchrunVariables(a, port), l.scriptVariables(a.Spare), l.tfConfig(a, port))
	own = append(own,
		"GORUN_PROFILE="+strconv.FormatBool(l.Profile),
		"GORUN_DEVICE="+l.device(),
		"GORUN_SCALE_BATCH="+strconv.FormatBool(l.ScaleBatch))
	if l.RequireGPU {
		own = append(own, control.RequireGPUVariable+"=true")
	}
	if l.Threads > 0 {
		own = append(own, control.ThreadsVariable+"="+strconv.Itoa(l.Threads))
	}
	if cores := l.sites.grantedCores(a.Place.Host); cores > 0 {
		own = append(own, control.HostCoresVariable+"="+strconv.Itoa(cores))
	}
	o := process.Spec{Member: a.Member, Host: a.Place.Host, Rank: a.Slot, Warm: a.Warm}
	if o.Host != l.host {
		o.Env, o.Task = own, l.task
		return o, nil
	}
	o.Path, o.Args = l.bin.Path, l.Args
	if a.Slot == 0 {
		o.Stdin = l.Stdin
	}
	o.Env, o.Held = rankEnviron(envlist.Merge(l.Environ, l.forwarded()), own), l.bin.Held.Instead(l.bin.Path)
	return o, nil
}

// torchrunVariables returns the environment variables that torchrun sets in addition to those of control.Env.
// Libraries such as Lightning trust RANK only if these are set too.
func (l *launch) torchrunVariables(a job.Start, port int) []string {
	n, run := strconv.Itoa, cmp.Or(l.RunID, l.job)
	return []string{
		"GROUP_RANK=" + n(a.Place.HostRank), "GROUP_WORLD_SIZE=" + n(max(a.Place.HostsInUse, 1)),
		"ROLE_NAME=" + cmp.Or(l.Role, "default"), "ROLE_RANK=" + n(a.Slot), "ROLE_WORLD_SIZE=" + n(a.Place.WorldSize),
		"TORCHELASTIC_RUN_ID=" + run, "TORCHELASTIC_RESTART_COUNT=" + n(a.Restarts), "TORCHELASTIC_MAX_RESTARTS=" + n(a.MaxRestarts),
		"TORCHELASTIC_USE_AGENT_STORE=False", "TORCHELASTIC_ERROR_FILE=",
		// The Python package uses these copies to detect that a script or a nested launcher changed the originals.
		"GORUN_TORCH_RUN_ID=" + run, "GORUN_TORCH_PORT=" + n(port),
	}
}

// fallbackFolder returns where ranks write a checkpoint if writing to the checkpoint directory fails, or "".
func (l *launch) fallbackFolder() string {
	if l.State == "" || l.Checkpoint.Dir == "" {
		return ""
	}
	return filepath.Join(l.State, "fallback", l.job)
}

// brokersFor returns the broker addresses for the ranks on a host.
func (l *launch) brokersFor(host string) string {
	if l.brokers == nil {
		return l.broker
	}
	return l.brokers(host)
}

// addrOf returns the IP address on which the job's processes listen on the given host.
func (l *launch) addrOf(host string) string {
	if h, other := l.sites.hello[host]; other {
		return h.Addr
	}
	return l.Bind
}

// network returns the environment variables that configure communication. Ranks in every language read them.
func (l *launch) network() []string {
	algorithm := l.Algorithm
	if algorithm == control.AlgorithmAuto {
		algorithm = ""
	}
	return []string{
		"GORUN_TRANSPORT=" + cmp.Or(l.Transport, "auto"),
		"GORUN_ALGORITHM=" + algorithm,
		"GORUN_DETERMINISTIC=" + strconv.FormatBool(l.Deterministic),
		"GORUN_ENCRYPT=" + strconv.FormatBool(l.Encrypt),
	}
}

// masterPort returns the MASTER_PORT on a host, for programs that do their own rendezvous, such as PyTorch scripts.
// Unless the user chose a port, each restart attempt gets a different free port, because exiting processes may
// still hold the previous one.
func (l *launch) masterPort(host string, attempt int) (int, error) {
	if l.MasterPort != 0 {
		return l.MasterPort, nil
	}
	if h, other := l.sites.hello[host]; other && len(h.Ports) > 0 {
		return h.Ports[attempt%len(h.Ports)], nil
	}
	if port, ok := l.ports[attempt]; ok {
		return port, nil
	}
	free, err := ports.Free(l.Bind, 1)
	if err != nil {
		return 0, fmt.Errorf("no free port for MASTER_PORT: %w", err)
	}
	if l.ports == nil {
		l.ports = map[int]int{}
	}
	l.ports[attempt] = free[0]
	return free[0], nil
}
