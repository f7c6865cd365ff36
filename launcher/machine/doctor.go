// Package machine (implementation detail) inspects a host's resources and limits, and diagnoses problems that would
// prevent ranks from running there.
package machine

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
)

// Health describes a machine's resources and problems, as reported by gorun doctor.
type Health struct {
	Host            string   `json:"host"`
	OS              string   `json:"os"`
	Arch            string   `json:"arch"`
	Cores           int      `json:"cores"`        // total CPU cores
	UsableCores     int      `json:"usable_cores"` // cores available to this process; fewer under a CPU quota
	GoProcs         int      `json:"gomaxprocs"`
	ProcessorLimit  float64  `json:"cpu_limit"`    // CPU limit of this process's cgroups; 0 for none
	MemoryLimit     uint64   `json:"memory_limit"` // memory limit of this process's cgroups; 0 for none
	MemoryBytes     uint64   `json:"memory_bytes"` // memory available to this process and its children
	FreeMemoryBytes uint64   `json:"free_memory_bytes"`
	SharedBytes     uint64   `json:"shm_bytes"` // shared memory available to ranks; 0 if they cannot share memory
	FreeSharedBytes uint64   `json:"free_shm_bytes"`
	OpenFiles       uint64   `json:"ulimit_files"`     // 0: no limit
	Processes       uint64   `json:"ulimit_processes"` // 0: no limit
	LockedBytes     uint64   `json:"ulimit_memlock"`   // 0: no limit
	MostRanks       int      `json:"most_ranks"`       // maximum number of ranks that gorun will start here
	GPUs            []string `json:"gpus"`
	Device          string   `json:"device"`              // device that ranks use with --device auto
	GPUNotes        []string `json:"gpu_notes,omitempty"` // possible obstacles to using a GPU or to peer-to-peer GPU copies
	Engine          string   `json:"engine"`              // inference engines available to gorun serve
	Ports           string   `json:"ports"`               // the system's ephemeral port range
	Loopback        bool     `json:"loopback"`
	Go              string   `json:"go"`  // version of the go command; "" if there is none
	Now             float64  `json:"now"` // Unix seconds
	Way             *Way     `json:"way,omitempty"`
	Problems        []string `json:"problems"`
}

// A Way describes the network route from this machine to another.
type Way struct {
	To        string `json:"to"`
	From      string `json:"from"` // local address on the route
	Interface string `json:"interface"`
	MTU       int    `json:"mtu"`
	Error     string `json:"error,omitempty"` // why the connection failed
}

// dialWithin is the timeout for connecting to another machine.
const dialWithin = 3 * time.Second

// WayTo tries to connect to addr (host:port) and describes the route.
func WayTo(ctx context.Context, addr string) *Way {
	w := &Way{To: addr}
	ctx, cancel := context.WithTimeout(ctx, dialWithin)
	defer cancel()
	var err error
	if w.From, err = RouteTo(addr); err == nil {
		w.Interface, w.MTU = interfaceOf(w.From)
		var c net.Conn
		if c, err = (&net.Dialer{}).DialContext(ctx, "tcp", addr); err == nil {
			_ = c.Close() // nothing was sent
		}
	}
	if err != nil {
		w.Error = err.Error()
	}
	return w
}

// interfaceOf returns the name and MTU of the interface that has the given address.
func interfaceOf(addr string) (name string, mtu int) {
	all, err := net.Interfaces()
	if err != nil {
		return "", 0
	}
	for _, i := range all {
		addrs, err := i.Addrs()
		if err != nil {
			continue
		}
		for _, a := range addrs {
			if n, ok := a.(*net.IPNet); ok && n.IP.String() == addr {
				return i.Name, i.MTU
			}
		}
	}
	return "", 0
}

const gpuBound = 5 * time.Second

// Examine inspects this machine, assuming that programs are started with the environment environ.
func Examine(ctx context.Context, environ []string) Health {
	h := Health{
		OS: runtime.GOOS, Arch: runtime.GOARCH, Cores: runtime.NumCPU(), UsableCores: cgroup.Processors(), GoProcs: runtime.GOMAXPROCS(0),
		MemoryBytes: ram.Total(), FreeMemoryBytes: ram.Info("MemAvailable"),
		GPUs: gpus(ctx), Device: describeDevice(environ), Engine: describeEngines(environ), Problems: []string{},
		Now: float64(time.Now().UnixMicro()) / 1e6,
	}
	h.Host, _ = os.Hostname() // empty on error
	h.GPUNotes = gpuNotes(environ)
	h.limits()
	h.MostRanks = maxRanks(Here())
	h.network()
	h.golang(ctx)
	if h.MostRanks < h.UsableCores {
		h.problem("only %d ranks fit on %d cores: ulimit -n, ulimit -u or the memory is too low", h.MostRanks, h.UsableCores)
	}
	return h
}

// loopback is the address that ranks listen on in a single-host job.
const loopback = "127.0.0.1"

func (h *Health) problem(format string, args ...any) {
	h.Problems = append(h.Problems, fmt.Sprintf(format, args...))
}

// maxRanks returns the largest -np that CheckRanks accepts.
func maxRanks(m Limits) int {
	lo, hi := 0, m.Cores*RanksPerCore
	for lo < hi {
		mid := (lo + hi + 1) / 2
		if CheckRanks(mid, false, m) == nil {
			lo = mid
		} else {
			hi = mid - 1
		}
	}
	return lo
}

func (h *Health) network() {
	if data, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		h.Ports = strings.Join(strings.Fields(string(data)), "-")
	}
	ln, err := net.Listen("tcp", net.JoinHostPort(loopback, "0"))
	if err != nil {
		h.problem("no free port on %s: %v", loopback, err)
		return
	}
	h.Loopback = true
	_ = ln.Close() // nothing was sent
}

func (h *Health) golang(ctx context.Context) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOVERSION").Output()
	if err != nil {
		h.problem("no go command in PATH: gorun can run programs, but not build them from source")
		return
	}
	h.Go = strings.TrimSpace(string(out))
}

// gpus lists the GPUs according to nvidia-smi or, failing that, the driver's files in /proc.
func gpus(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, gpuBound)
	defer cancel()
	found := []string{}
	if out, err := exec.CommandContext(ctx, "nvidia-smi", "--query-gpu=name,memory.total", "--format=csv,noheader").Output(); err == nil {
		for line := range strings.Lines(string(out)) {
			if line = strings.TrimSpace(line); line != "" {
				found = append(found, line)
			}
		}
		return found
	}
	files, _ := filepath.Glob("/proc/driver/nvidia/gpus/*/information") // the pattern is valid
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(data)) {
			if model, ok := strings.CutPrefix(line, "Model:"); ok {
				found = append(found, strings.TrimSpace(model))
			}
		}
	}
	return found
}

// Write writes h as text or, if asJSON is set, as JSON.
func (h Health) Write(w io.Writer, asJSON bool) error {
	if asJSON {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(h)
	}
	unlimited := func(n uint64, show func(uint64) string) string {
		if n == 0 {
			return "unlimited"
		}
		return show(n)
	}
	number := func(n uint64) string { return fmt.Sprint(n) }
	or := func(s, none string) string {
		if s == "" {
			return none
		}
		return s
	}
	rows := [][2]string{
		{"host", fmt.Sprintf("%s (%s/%s)", h.Host, h.OS, h.Arch)},
		{"cores", fmt.Sprintf("%d, %d usable", h.Cores, h.UsableCores)},
		{"memory", fmt.Sprintf("%s, %s free", size(h.MemoryBytes), size(h.FreeMemoryBytes))},
		{"shm", h.shared()},
		{"limits", fmt.Sprintf("control group: %s; GOMAXPROCS: %d", h.groupLimits(), h.GoProcs)},
		{"ulimits", fmt.Sprintf("files %s, processes %s, locked memory %s",
			unlimited(h.OpenFiles, number), unlimited(h.Processes, number), unlimited(h.LockedBytes, size))},
		{"ranks", fmt.Sprintf("at most %d", h.MostRanks)},
		{"GPUs", or(strings.Join(h.GPUs, "; "), "none found")},
		{"device", h.Device},
		{"serving", h.Engine},
		{"ports", or(h.Ports, "unknown range")},
		{"go", or(h.Go, "none")},
	}
	for _, note := range h.GPUNotes {
		rows = append(rows, [2]string{"note", note})
	}
	for _, r := range rows {
		if _, err := fmt.Fprintf(w, "%-9s %s\n", r[0], r[1]); err != nil {
			return err
		}
	}
	for _, p := range h.Problems {
		if _, err := fmt.Fprintf(w, "problem:  %s\n", p); err != nil {
			return err
		}
	}
	if len(h.Problems) == 0 {
		_, err := fmt.Fprintln(w, "no problems found")
		return err
	}
	return nil
}

// shared describes the shared memory that is available to ranks.
func (h Health) shared() string {
	if h.SharedBytes == 0 {
		return "none"
	}
	return size(h.FreeSharedBytes) + " free for ranks to share (part of the memory above)"
}

// groupLimits describes the cgroup limits of this process.
func (h Health) groupLimits() string {
	var limits []string
	if h.ProcessorLimit > 0 {
		limits = append(limits, fmt.Sprintf("CPUs %.3g", h.ProcessorLimit))
	}
	if h.MemoryLimit > 0 {
		limits = append(limits, "memory "+size(h.MemoryLimit))
	}
	if len(limits) == 0 {
		return "none"
	}
	return strings.Join(limits, ", ")
}

// size formats a byte count for display.
func size(n uint64) string {
	if n == 0 {
		return "unknown"
	}
	return bytesize.Binary(n, bytesize.Coarse)
}
