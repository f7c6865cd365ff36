package cmdline

import (
	"path"
	"slices"
	"strings"
)

// A ForeignFlag is a flag of another launcher, such as mpirun or torchrun. gorun translates it to its own
// equivalent, ignores it if it requests gorun's normal behavior, or rejects it with advice on what to use instead.
type ForeignFlag struct {
	Names  []string // without dashes, except for names like "-env" that are valid only with a single dash
	Tools  string   // the launchers that have the flag
	Values int      // number of arguments that the flag takes
	As     string   // the equivalent gorun flag
	Same   []string // patterns of values that request gorun's normal behavior
	Advice string   // advice for all other values; "" if the flag can always be ignored
}

// Advice texts that several entries of ForeignFlags share.
const (
	slotsOfHosts = "list the hosts with their slots: -H h1:4,h2:4"
	ownTuning    = "omit it: gorun measures the network and tunes itself"
	bySSH        = "set the ssh command: --ssh 'ssh -p PORT -i FILE'"
)

// ForeignFlags lists the flags of other launchers. Its table in docs/reference/cli.md is generated from it.
var ForeignFlags = []ForeignFlag{
	{Names: []string{"n", "num-proc", "ntasks", "num-processes"}, Tools: "mpirun, horovodrun, srun, accelerate", Values: 1, As: "np"},
	{Names: []string{"ppn", "npernode", "ntasks-per-node"}, Tools: "mpirun, srun", Values: 1, Advice: "use -np N, the total number of ranks on all hosts"},
	{Names: []string{"c"}, Tools: "mpirun, srun", Values: 1, Advice: "use -np N for the number of ranks; they share a host's cores"},
	{Names: []string{"N", "nodes"}, Tools: "srun, mpirun", Values: 1, Advice: slotsOfHosts + "; in a Slurm allocation gorun uses the allocated nodes"},
	{Names: []string{"hosts", "nodelist", "w"}, Tools: "mpirun, horovodrun, srun", Values: 1, As: "host"},
	{Names: []string{"machinefile", "f"}, Tools: "mpirun", Values: 1, As: "hostfile"},
	{Names: []string{"slots-per-host"}, Tools: "horovodrun", Values: 1, Advice: slotsOfHosts},
	{Names: []string{"host-discovery-script"}, Tools: "horovodrun", Values: 1, As: "discovery-script"},
	{Names: []string{"network-interfaces", "network-interface"}, Tools: "horovodrun", Values: 1, As: "nic"},
	{Names: []string{"min-num-proc"}, Tools: "horovodrun", Values: 1, As: "min-np"},
	{Names: []string{"max-num-proc"}, Tools: "horovodrun", Values: 1, As: "max-np"},
	{Names: []string{"max-restarts"}, Tools: "torchrun", Values: 1, As: "restarts"},
	{Names: []string{"reset-limit"}, Tools: "horovodrun", Values: 1, Advice: "--restarts N limits the number of restarts"},
	{Names: []string{"rdzv-backend", "rdzv-conf", "monitor-interval", "start-method", "exit-barrier-timeout"}, Tools: "torchrun", Values: 1},
	{Names: []string{"standalone", "no-python", "run-path", "use-env"}, Tools: "torchrun"},
	{Names: []string{"shutdown-timeout"}, Tools: "torchrun", Values: 1, As: "grace"},
	{
		Names: []string{"local-addr"}, Tools: "torchrun", Values: 1, Same: []string{"localhost", "127.0.0.1"},
		Advice: "--bind IP or --nic NAME chooses the address",
	},
	{
		Names: []string{"signals-to-handle"}, Tools: "torchrun", Values: 1,
		Advice: "omit it: SIGTERM, SIGINT, SIGHUP and SIGQUIT stop the job, and SIGUSR1 and SIGUSR2 are forwarded to the ranks",
	},
	{Names: []string{"numa-binding"}, Tools: "torchrun", Values: 1, Advice: "gorun does not pin ranks to cores: start the program through numactl"},
	{Names: []string{"virtual-local-rank"}, Tools: "torchrun", Advice: "set CUDA_VISIBLE_DEVICES from LOCAL_RANK in a script that starts the program"},
	{Names: []string{"event-log-handler"}, Tools: "torchrun", Values: 1, Same: []string{"null"}, Advice: "gorun events JOB shows a job's events"},
	{Names: []string{"log-line-prefix-template"}, Tools: "torchrun", Values: 1, Advice: "each line begins with its rank; --log-format json gives it as a field"},
	{Names: []string{"print-completion"}, Tools: "torchrun", Values: 1, Advice: "use gorun completion SHELL"},
	{Names: []string{"r", "redirects", "t", "tee"}, Tools: "torchrun", Values: 1, Same: []string{"0"}, Advice: "--output DIR saves the ranks' output"},
	{
		Names: []string{"logs-specs", "duplicate-stdout-filters", "duplicate-stderr-filters"}, Tools: "torchrun", Values: 1,
		Advice: "--output DIR saves the ranks' output",
	},
	{
		Names: []string{"log-dir", "output-filename"}, Tools: "torchrun, mpirun, horovodrun", Values: 1,
		Advice: "--output DIR saves each rank's output to DIR/rank-N.log",
	},
	{Names: []string{"local-ranks-filter"}, Tools: "torchrun", Values: 1, Advice: "gorun logs -f --rank N JOB shows one rank's output"},
	{Names: []string{"ssh-port", "p", "ssh-identity-file", "i"}, Tools: "horovodrun", Values: 1, Advice: bySSH},
	{Names: []string{"gloo", "mpi", "verbose", "disable-cache"}, Tools: "horovodrun"},
	{Names: []string{"no-stall-check"}, Tools: "horovodrun", Advice: "--stall 0 disables stall detection"},
	{
		Names: []string{"stall-check-warning-time-seconds", "stall-check-shutdown-time-seconds"}, Tools: "horovodrun", Values: 1,
		Advice: "--stall TIME replaces a rank that is unresponsive for that long",
	},
	{Names: []string{"fusion-threshold-mb", "cycle-time-ms", "cache-capacity"}, Tools: "horovodrun", Values: 1, Advice: ownTuning},
	{Names: []string{"autotune", "hierarchical-allreduce", "hierarchical-allgather"}, Tools: "horovodrun", Advice: ownTuning},
	{Names: []string{"timeline-filename"}, Tools: "horovodrun", Values: 1, Advice: "--metrics FILE records a timing breakdown of each step"},
	{Names: []string{"check-build", "-cb"}, Tools: "horovodrun", Advice: "gorun doctor shows this machine's capabilities"},
	{Names: []string{"config-file"}, Tools: "horovodrun", Values: 1, Advice: "pass the settings as flags; gorun --help-all lists them"},
	{Names: []string{"-env", "genv"}, Tools: "mpirun", Values: 2, Advice: "-x NAME=VALUE sets a variable, -x NAME passes one on"},
	{Names: []string{"genvlist", "envlist", "genvall"}, Tools: "mpirun", Advice: "-x NAME passes a variable on, and may be repeated"},
	{Names: []string{"bind-to"}, Tools: "mpirun", Values: 1, Same: []string{"none"}, Advice: "omit it: gorun does not pin ranks to cores"},
	{Names: []string{"map-by"}, Tools: "mpirun", Values: 1, Same: []string{"slot"}, Advice: "gorun fills hosts in order; --spread uses all hosts"},
	{Names: []string{"report-bindings", "use-hwthread-cpus"}, Tools: "mpirun"},
	{Names: []string{"display-map"}, Tools: "mpirun", Advice: "gorun ps JOB shows on which host each rank runs"},
	{Names: []string{"timeout"}, Tools: "mpirun", Values: 1, Advice: "use timeout SECONDS gorun ..., which stops the job after that time"},
	{Names: []string{"merge-stderr-to-stdout"}, Tools: "mpirun", Advice: "add 2>&1 at the end of the command"},
	{Names: []string{"-quiet"}, Tools: "mpirun"},
	{
		Names: []string{"mca"}, Tools: "mpirun", Values: 2, Same: []string{"btl *", "pml *"},
		Advice: "omit it: it configures Open MPI; --nic NAME chooses an interface, and --ssh COMMAND sets the remote shell",
	},
	{Names: []string{"allow-run-as-root", "tag-output", "l", "label"}, Tools: "mpirun, srun"},
	{Names: []string{"wdir", "wd", "D", "chdir"}, Tools: "mpirun, srun", Values: 1, Advice: "change directory first: ranks run in gorun's working directory"},
	{Names: []string{"gpus", "gpus-per-node", "gres"}, Tools: "srun", Values: 1, Advice: "request GPUs in sbatch or salloc, and use them with --require-gpu"},
}

// foreignNamed looks up another launcher's flag in ForeignFlags. typed is the command-line argument, with its
// dashes and any "=VALUE".
func foreignNamed(typed string) (ForeignFlag, bool) {
	typed, _, _ = strings.Cut(typed, "=")
	name := strings.TrimLeft(typed, "-")
	if len(name) > 1 {
		name = strings.ReplaceAll(name, "_", "-")
	}
	for _, f := range ForeignFlags {
		if slices.Contains(f.Names, name) || slices.Contains(f.Names, typed) {
			return f, true
		}
	}
	return ForeignFlag{}, false
}

// ignorable reports whether the flag, with this value, requests gorun's normal behavior.
func (f ForeignFlag) ignorable(value string) bool {
	return f.As == "" && (f.Advice == "" || slices.ContainsFunc(f.Same, func(pattern string) bool {
		matches, err := path.Match(pattern, value)
		return matches && err == nil
	}))
}

// translate returns the gorun arguments that are equivalent to a foreign flag, and the number of arguments
// consumed, including the flag itself. taken is 0 if gorun has no equivalent.
func (f ForeignFlag) translate(typed string, after []string) (words []string, taken int) {
	_, value, joined := strings.Cut(typed, "=")
	taken = 1
	if !joined {
		own := after[:min(f.Values, len(after))]
		taken, value = 1+len(own), strings.Join(own, " ")
	}
	switch {
	case f.ignorable(value):
		return nil, taken
	case f.As != "":
		return []string{"--" + f.As + "=" + value}, taken
	}
	return nil, 0
}
