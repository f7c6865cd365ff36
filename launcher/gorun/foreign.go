package main

import (
	"path"
	"slices"
	"strings"
)

// foreign is a flag of another launcher. It is read as gorun's own of the same meaning, left out where
// gorun does so anyway, or answered with what to type instead.
type foreign struct {
	names   []string // long ones without dashes; "-env" for one that only a single dash makes
	tools   string
	values  int      // arguments that belong to it
	as      string   // gorun's flag of the same meaning
	same    []string // patterns of values by which gorun does what it does anyway
	instead string   // for all other values; "" if the flag changes nothing that gorun does
}

// The advice that several flags have in common.
const (
	slotsOfHosts = "name hosts with their slots: -H h1:4,h2:4"
	ownTuning    = "leave it out: gorun measures the network and tunes itself"
	bySSH        = "say how to reach hosts: --ssh 'ssh -p PORT -i FILE'"
)

// foreigners is the table in docs/guides/launching.md, which a test compares.
var foreigners = []foreign{
	{names: []string{"n", "num-proc", "ntasks", "num-processes"}, tools: "mpirun, horovodrun, srun, accelerate", values: 1, as: "np"},
	{names: []string{"ppn", "npernode", "ntasks-per-node"}, tools: "mpirun, srun", values: 1, instead: "type -np N, the ranks of all hosts together"},
	{names: []string{"c"}, tools: "mpirun, srun", values: 1, instead: "type -np N for the number of ranks; they share a host's cores"},
	{names: []string{"N", "nodes"}, tools: "srun, mpirun", values: 1, instead: slotsOfHosts + "; in a Slurm allocation gorun takes its nodes"},
	{names: []string{"hosts", "nodelist", "w"}, tools: "mpirun, horovodrun, srun", values: 1, as: "host"},
	{names: []string{"machinefile", "f"}, tools: "mpirun", values: 1, as: "hostfile"},
	{names: []string{"slots-per-host"}, tools: "horovodrun", values: 1, instead: slotsOfHosts},
	{names: []string{"host-discovery-script"}, tools: "horovodrun", values: 1, as: "discovery-script"},
	{names: []string{"network-interfaces", "network-interface"}, tools: "horovodrun", values: 1, as: "nic"},
	{names: []string{"min-num-proc"}, tools: "horovodrun", values: 1, as: "min-np"},
	{names: []string{"max-num-proc"}, tools: "horovodrun", values: 1, as: "max-np"},
	{names: []string{"max-restarts"}, tools: "torchrun", values: 1, as: "restarts"},
	{names: []string{"reset-limit"}, tools: "horovodrun", values: 1, instead: "--restarts N bounds what a job goes through"},
	{names: []string{"rdzv-backend", "rdzv-conf", "monitor-interval", "start-method", "exit-barrier-timeout"}, tools: "torchrun", values: 1},
	{names: []string{"standalone", "no-python", "run-path", "use-env"}, tools: "torchrun"},
	{names: []string{"shutdown-timeout"}, tools: "torchrun", values: 1, as: "grace"},
	{names: []string{"local-addr"}, tools: "torchrun", values: 1, same: []string{"localhost", "127.0.0.1"}, instead: "--bind IP or --nic NAME chooses the address"},
	{names: []string{"signals-to-handle"}, tools: "torchrun", values: 1, instead: "leave it out: SIGTERM, SIGINT, SIGHUP and SIGQUIT stop the job, and ranks get SIGUSR1 and SIGUSR2"},
	{names: []string{"numa-binding"}, tools: "torchrun", values: 1, instead: "gorun binds no rank to a core: start the program through numactl"},
	{names: []string{"virtual-local-rank"}, tools: "torchrun", instead: "set CUDA_VISIBLE_DEVICES from LOCAL_RANK in a script that starts the program"},
	{names: []string{"event-log-handler"}, tools: "torchrun", values: 1, same: []string{"null"}, instead: "gorun events JOB shows what happens to a job"},
	{names: []string{"log-line-prefix-template"}, tools: "torchrun", values: 1, instead: "each line begins with its rank; --log-format json gives it as a field"},
	{names: []string{"print-completion"}, tools: "torchrun", values: 1, instead: "type gorun completion SHELL"},
	{names: []string{"r", "redirects", "t", "tee"}, tools: "torchrun", values: 1, same: []string{"0"}, instead: "--output DIR keeps what ranks write"},
	{names: []string{"logs-specs", "duplicate-stdout-filters", "duplicate-stderr-filters"}, tools: "torchrun", values: 1, instead: "--output DIR keeps what ranks write"},
	{names: []string{"log-dir", "output-filename"}, tools: "torchrun, mpirun, horovodrun", values: 1, instead: "--output DIR keeps what ranks write, in DIR/rank-N.log"},
	{names: []string{"local-ranks-filter"}, tools: "torchrun", values: 1, instead: "gorun logs -f --rank N JOB shows what one rank writes"},
	{names: []string{"ssh-port", "p", "ssh-identity-file", "i"}, tools: "horovodrun", values: 1, instead: bySSH},
	{names: []string{"gloo", "mpi", "verbose", "disable-cache"}, tools: "horovodrun"},
	{names: []string{"no-stall-check"}, tools: "horovodrun", instead: "--stall 0 replaces no rank that is silent"},
	{names: []string{"stall-check-warning-time-seconds", "stall-check-shutdown-time-seconds"}, tools: "horovodrun", values: 1, instead: "--stall TIME replaces a rank that is silent for so long"},
	{names: []string{"fusion-threshold-mb", "cycle-time-ms", "cache-capacity"}, tools: "horovodrun", values: 1, instead: ownTuning},
	{names: []string{"autotune", "hierarchical-allreduce", "hierarchical-allgather"}, tools: "horovodrun", instead: ownTuning},
	{names: []string{"timeline-filename"}, tools: "horovodrun", values: 1, instead: "--metrics FILE says where the time of each step went"},
	{names: []string{"check-build", "-cb"}, tools: "horovodrun", instead: "gorun doctor shows what this machine has"},
	{names: []string{"config-file"}, tools: "horovodrun", values: 1, instead: "type its settings as flags: gorun --help-all lists those that gorun has"},
	{names: []string{"-env", "genv"}, tools: "mpirun", values: 2, instead: "-x NAME=VALUE sets a variable, -x NAME passes one on"},
	{names: []string{"genvlist", "envlist", "genvall"}, tools: "mpirun", instead: "-x NAME passes a variable on, and may be repeated"},
	{names: []string{"bind-to"}, tools: "mpirun", values: 1, same: []string{"none"}, instead: "leave it out: gorun binds no rank to a core"},
	{names: []string{"map-by"}, tools: "mpirun", values: 1, same: []string{"slot"}, instead: "gorun fills one host after the other; --spread uses all"},
	{names: []string{"report-bindings", "use-hwthread-cpus"}, tools: "mpirun"},
	{names: []string{"display-map"}, tools: "mpirun", instead: "gorun ps JOB shows on which host each rank runs"},
	{names: []string{"timeout"}, tools: "mpirun", values: 1, instead: "type timeout SECONDS gorun ..., which stops the job after that time"},
	{names: []string{"merge-stderr-to-stdout"}, tools: "mpirun", instead: "type 2>&1 at the end of the command"},
	{names: []string{"-quiet"}, tools: "mpirun"},
	{names: []string{"mca"}, tools: "mpirun", values: 2, same: []string{"btl *", "pml *"}, instead: "leave it out: it sets Open MPI; --nic NAME chooses an interface, --ssh COMMAND how hosts are reached"},
	{names: []string{"allow-run-as-root", "tag-output", "l", "label"}, tools: "mpirun, srun"},
	{names: []string{"wdir", "wd", "D", "chdir"}, tools: "mpirun, srun", values: 1, instead: "change to the folder first: ranks run where gorun does"},
	{names: []string{"gpus", "gpus-per-node", "gres"}, tools: "srun", values: 1, instead: "ask for them in sbatch or salloc; --device cuda computes on them"},
}

// foreignNamed finds a flag as it was typed.
func foreignNamed(typed string) (foreign, bool) {
	typed, _, _ = strings.Cut(typed, "=")
	name := strings.TrimLeft(typed, "-")
	if len(name) > 1 {
		name = strings.ReplaceAll(name, "_", "-")
	}
	for _, f := range foreigners {
		if slices.Contains(f.names, name) || slices.Contains(f.names, typed) {
			return f, true
		}
	}
	return foreign{}, false
}

// idle says whether gorun does anyway what the flag asks for with this value.
func (f foreign) idle(value string) bool {
	return f.as == "" && (f.instead == "" || slices.ContainsFunc(f.same, func(pattern string) bool {
		matches, err := path.Match(pattern, value)
		return matches && err == nil
	}))
}

// translate is what gorun's parser knows for a flag and the arguments after it, and how many arguments
// that takes: 0 where there is nothing of the same meaning.
func (f foreign) translate(typed string, after []string) (words []string, taken int) {
	_, value, joined := strings.Cut(typed, "=")
	taken = 1
	if !joined {
		own := after[:min(f.values, len(after))]
		taken, value = 1+len(own), strings.Join(own, " ")
	}
	switch {
	case f.idle(value):
		return nil, taken
	case f.as != "":
		return []string{"--" + f.as + "=" + value}, taken
	}
	return nil, 0
}
