package main

import (
	"path"
	"slices"
	"strings"
)

// A foreignFlag is a flag of another launcher, such as mpirun or torchrun. gorun translates it to its own
// equivalent, ignores it if it requests gorun's normal behavior, or rejects it with advice on what to use instead.
type foreignFlag struct {
	names   []string // without dashes, except for names like "-env" that are valid only with a single dash
	tools   string
	values  int      // number of arguments that the flag takes
	as      string   // the equivalent gorun flag
	same    []string // patterns of values that request gorun's normal behavior
	instead string   // advice for all other values; "" if the flag can always be ignored
}

// Advice texts that several entries of foreignFlags share.
const (
	slotsOfHosts = "list the hosts with their slots: -H h1:4,h2:4"
	ownTuning    = "omit it: gorun measures the network and tunes itself"
	bySSH        = "set the ssh command: --ssh 'ssh -p PORT -i FILE'"
)

// foreignFlags lists the flags of other launchers. Its table in docs/reference/cli.md is generated from it.
var foreignFlags = []foreignFlag{
	{names: []string{"n", "num-proc", "ntasks", "num-processes"}, tools: "mpirun, horovodrun, srun, accelerate", values: 1, as: "np"},
	{names: []string{"ppn", "npernode", "ntasks-per-node"}, tools: "mpirun, srun", values: 1, instead: "use -np N, the total number of ranks on all hosts"},
	{names: []string{"c"}, tools: "mpirun, srun", values: 1, instead: "use -np N for the number of ranks; they share a host's cores"},
	{names: []string{"N", "nodes"}, tools: "srun, mpirun", values: 1, instead: slotsOfHosts + "; in a Slurm allocation gorun uses the allocated nodes"},
	{names: []string{"hosts", "nodelist", "w"}, tools: "mpirun, horovodrun, srun", values: 1, as: "host"},
	{names: []string{"machinefile", "f"}, tools: "mpirun", values: 1, as: "hostfile"},
	{names: []string{"slots-per-host"}, tools: "horovodrun", values: 1, instead: slotsOfHosts},
	{names: []string{"host-discovery-script"}, tools: "horovodrun", values: 1, as: "discovery-script"},
	{names: []string{"network-interfaces", "network-interface"}, tools: "horovodrun", values: 1, as: "nic"},
	{names: []string{"min-num-proc"}, tools: "horovodrun", values: 1, as: "min-np"},
	{names: []string{"max-num-proc"}, tools: "horovodrun", values: 1, as: "max-np"},
	{names: []string{"max-restarts"}, tools: "torchrun", values: 1, as: "restarts"},
	{names: []string{"reset-limit"}, tools: "horovodrun", values: 1, instead: "--restarts N limits the number of restarts"},
	{names: []string{"rdzv-backend", "rdzv-conf", "monitor-interval", "start-method", "exit-barrier-timeout"}, tools: "torchrun", values: 1},
	{names: []string{"standalone", "no-python", "run-path", "use-env"}, tools: "torchrun"},
	{names: []string{"shutdown-timeout"}, tools: "torchrun", values: 1, as: "grace"},
	{
		names: []string{"local-addr"}, tools: "torchrun", values: 1, same: []string{"localhost", "127.0.0.1"},
		instead: "--bind IP or --nic NAME chooses the address",
	},
	{
		names: []string{"signals-to-handle"}, tools: "torchrun", values: 1,
		instead: "omit it: SIGTERM, SIGINT, SIGHUP and SIGQUIT stop the job, and SIGUSR1 and SIGUSR2 are forwarded to the ranks",
	},
	{names: []string{"numa-binding"}, tools: "torchrun", values: 1, instead: "gorun does not pin ranks to cores: start the program through numactl"},
	{names: []string{"virtual-local-rank"}, tools: "torchrun", instead: "set CUDA_VISIBLE_DEVICES from LOCAL_RANK in a script that starts the program"},
	{names: []string{"event-log-handler"}, tools: "torchrun", values: 1, same: []string{"null"}, instead: "gorun events JOB shows a job's events"},
	{names: []string{"log-line-prefix-template"}, tools: "torchrun", values: 1, instead: "each line begins with its rank; --log-format json gives it as a field"},
	{names: []string{"print-completion"}, tools: "torchrun", values: 1, instead: "use gorun completion SHELL"},
	{names: []string{"r", "redirects", "t", "tee"}, tools: "torchrun", values: 1, same: []string{"0"}, instead: "--output DIR saves the ranks' output"},
	{
		names: []string{"logs-specs", "duplicate-stdout-filters", "duplicate-stderr-filters"}, tools: "torchrun", values: 1,
		instead: "--output DIR saves the ranks' output",
	},
	{
		names: []string{"log-dir", "output-filename"}, tools: "torchrun, mpirun, horovodrun", values: 1,
		instead: "--output DIR saves each rank's output to DIR/rank-N.log",
	},
	{names: []string{"local-ranks-filter"}, tools: "torchrun", values: 1, instead: "gorun logs -f --rank N JOB shows one rank's output"},
	{names: []string{"ssh-port", "p", "ssh-identity-file", "i"}, tools: "horovodrun", values: 1, instead: bySSH},
	{names: []string{"gloo", "mpi", "verbose", "disable-cache"}, tools: "horovodrun"},
	{names: []string{"no-stall-check"}, tools: "horovodrun", instead: "--stall 0 disables stall detection"},
	{
		names: []string{"stall-check-warning-time-seconds", "stall-check-shutdown-time-seconds"}, tools: "horovodrun", values: 1,
		instead: "--stall TIME replaces a rank that is unresponsive for that long",
	},
	{names: []string{"fusion-threshold-mb", "cycle-time-ms", "cache-capacity"}, tools: "horovodrun", values: 1, instead: ownTuning},
	{names: []string{"autotune", "hierarchical-allreduce", "hierarchical-allgather"}, tools: "horovodrun", instead: ownTuning},
	{names: []string{"timeline-filename"}, tools: "horovodrun", values: 1, instead: "--metrics FILE records a timing breakdown of each step"},
	{names: []string{"check-build", "-cb"}, tools: "horovodrun", instead: "gorun doctor shows this machine's capabilities"},
	{names: []string{"config-file"}, tools: "horovodrun", values: 1, instead: "pass the settings as flags; gorun --help-all lists them"},
	{names: []string{"-env", "genv"}, tools: "mpirun", values: 2, instead: "-x NAME=VALUE sets a variable, -x NAME passes one on"},
	{names: []string{"genvlist", "envlist", "genvall"}, tools: "mpirun", instead: "-x NAME passes a variable on, and may be repeated"},
	{names: []string{"bind-to"}, tools: "mpirun", values: 1, same: []string{"none"}, instead: "omit it: gorun does not pin ranks to cores"},
	{names: []string{"map-by"}, tools: "mpirun", values: 1, same: []string{"slot"}, instead: "gorun fills hosts in order; --spread uses all hosts"},
	{names: []string{"report-bindings", "use-hwthread-cpus"}, tools: "mpirun"},
	{names: []string{"display-map"}, tools: "mpirun", instead: "gorun ps JOB shows on which host each rank runs"},
	{names: []string{"timeout"}, tools: "mpirun", values: 1, instead: "use timeout SECONDS gorun ..., which stops the job after that time"},
	{names: []string{"merge-stderr-to-stdout"}, tools: "mpirun", instead: "add 2>&1 at the end of the command"},
	{names: []string{"-quiet"}, tools: "mpirun"},
	{
		names: []string{"mca"}, tools: "mpirun", values: 2, same: []string{"btl *", "pml *"},
		instead: "omit it: it configures Open MPI; --nic NAME chooses an interface, and --ssh COMMAND sets the remote shell",
	},
	{names: []string{"allow-run-as-root", "tag-output", "l", "label"}, tools: "mpirun, srun"},
	{names: []string{"wdir", "wd", "D", "chdir"}, tools: "mpirun, srun", values: 1, instead: "change directory first: ranks run in gorun's working directory"},
	{names: []string{"gpus", "gpus-per-node", "gres"}, tools: "srun", values: 1, instead: "request GPUs in sbatch or salloc, and use them with --device cuda"},
}

// foreignNamed looks up another launcher's flag in foreignFlags. typed is the command-line argument, with its
// dashes and any "=VALUE".
func foreignNamed(typed string) (foreignFlag, bool) {
	typed, _, _ = strings.Cut(typed, "=")
	name := strings.TrimLeft(typed, "-")
	if len(name) > 1 {
		name = strings.ReplaceAll(name, "_", "-")
	}
	for _, f := range foreignFlags {
		if slices.Contains(f.names, name) || slices.Contains(f.names, typed) {
			return f, true
		}
	}
	return foreignFlag{}, false
}

// ignorable reports whether the flag, with this value, requests gorun's normal behavior.
func (f foreignFlag) ignorable(value string) bool {
	return f.as == "" && (f.instead == "" || slices.ContainsFunc(f.same, func(pattern string) bool {
		matches, err := path.Match(pattern, value)
		return matches && err == nil
	}))
}

// translate returns the gorun arguments that are equivalent to a foreign flag, and the number of arguments
// consumed, including the flag itself. taken is 0 if gorun has no equivalent.
func (f foreignFlag) translate(typed string, after []string) (words []string, taken int) {
	_, value, joined := strings.Cut(typed, "=")
	taken = 1
	if !joined {
		own := after[:min(f.values, len(after))]
		taken, value = 1+len(own), strings.Join(own, " ")
	}
	switch {
	case f.ignorable(value):
		return nil, taken
	case f.as != "":
		return []string{"--" + f.as + "=" + value}, taken
	}
	return nil, 0
}
