package platform

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"
	"time"
)

// The tasks of a Slurm job step rendezvous on a port in this range, which is derived from the step's name. The
// range is above Linux's ephemeral ports and above the range that Slurm's manual suggests for srun.
const (
	firstStepPort = 63100
	stepPortCount = 2400
	stepPortTries = 4 // number of candidate ports per step
)

// stepWithin is the default time that tasks wait for each other. It is short because srun starts all tasks
// together.
const stepWithin = time.Minute

// A Step describes a Slurm job step with several tasks, as seen from one of the tasks.
type Step struct {
	Name        string        // JOB.STEP
	Task, Tasks int           // 0 <= Task < Tasks; Tasks is 0 outside such a step
	Host        string        // host where the tasks rendezvous
	Ports       []int         // candidate ports; the first free one is used
	Listens     bool          // whether this task listens on Host
	Within      time.Duration // how long tasks wait for each other
	KeyFile     string        // "" for none
	Components  int           // number of components of a heterogeneous job, if the step omits some of its nodes; otherwise 0
}

// FindStep returns the Slurm step in which this process is one of several tasks, or the zero Step if there is none.
// Batch scripts and interactive shells are not tasks, even if they inherited a step's variables.
func FindStep(here Here) (Step, error) {
	h := node{here, variablesOf(here.Environ)}
	job, step := h.env["SLURM_JOB_ID"], cmp.Or(h.env["SLURM_STEP_ID"], h.env["SLURM_STEPID"])
	tasks := maxCount(h.env["SLURM_STEP_NUM_TASKS"])
	if job == "" || step == "" || tasks < 2 || h.inBatchScript() || h.inShell() {
		return Step{}, nil
	}
	s := Step{Name: job + "." + step, Tasks: tasks, KeyFile: h.env["GORUN_KEY_FILE"], Components: h.unusedComponents()}
	if err := h.describeStep(&s); err != nil {
		return Step{}, fmt.Errorf("srun has started %d tasks in step %s, but %w", tasks, s.Name, err)
	}
	return s, nil
}

// firstSpecialStep is the lowest of the step IDs that Slurm reserves, as for the shell of salloc.
const firstSpecialStep = 0xfffffff0

// InStep reports whether this process belongs to a task that srun has started, as opposed to a batch script or the
// shell of salloc.
func InStep(here Here) bool {
	h := node{here, variablesOf(here.Environ)}
	id, err := strconv.ParseUint(cmp.Or(h.env["SLURM_STEP_ID"], h.env["SLURM_STEPID"]), 10, 32)
	return err == nil && id < firstSpecialStep && !h.inBatchScript()
}

func (h node) describeStep(s *Step) (err error) {
	if s.Task, err = strconv.Atoi(h.env["SLURM_PROCID"]); err != nil || s.Task < 0 || s.Task >= s.Tasks {
		return fmt.Errorf("SLURM_PROCID is %q: want 0 to %d, or GORUN_NODES=1 to train independently", h.env["SLURM_PROCID"], s.Tasks-1)
	}
	if s.Within, err = time.ParseDuration(cmp.Or(h.env["GORUN_START_TIMEOUT"], stepWithin.String())); err != nil || s.Within <= 0 {
		return fmt.Errorf("GORUN_START_TIMEOUT is %q: want a duration above 0, such as 5m", h.env["GORUN_START_TIMEOUT"])
	}
	list := h.env["SLURM_STEP_NODELIST"]
	first := firstNode(list)
	at := Nodes{Port: DefaultPort}
	if at.setFirst("", first) != nil {
		return fmt.Errorf("SLURM_STEP_NODELIST is %q: want the step's nodes, or GORUN_NODES=1 to train independently", list)
	}
	// Slurm sorts the list, so its first node is not necessarily node 0 or the host of task 0.
	s.Host, s.Ports = first, stepPorts(s.Name)
	switch name := h.env["SLURMD_NODENAME"]; {
	case first == list:
		s.Host, s.Listens = "127.0.0.1", s.Task == 0
	case name == "":
		s.Listens = s.Task == 0
	default:
		s.Listens = name == first && h.env["SLURM_LOCALID"] == "0"
	}
	if told := h.env["GORUN_FIRST_NODE"]; told != "" {
		if err := at.setFirst("GORUN_FIRST_NODE", told); err != nil {
			return err
		}
		s.Host = at.First
		if strings.HasSuffix(told, ":"+strconv.Itoa(at.Port)) {
			s.Ports = []int{at.Port}
		}
	}
	return nil
}

// stepPorts returns the candidate ports on which the tasks of a Slurm job step rendezvous. They are derived from a
// hash of the step's name.
func stepPorts(name string) []int {
	sum := fnv.New32a()
	_, _ = sum.Write([]byte(name)) // never fails
	ports := make([]int, stepPortTries)
	for i := range ports {
		ports[i] = firstStepPort + (int(sum.Sum32()%stepPortCount)+i*stepPortCount/stepPortTries)%stepPortCount
	}
	return ports
}

// firstNode returns the first name in a Slurm node list: n07 for n[07-09,12],m1.
func firstNode(list string) string {
	var name strings.Builder
	inside, skip := false, false
	for _, r := range list {
		switch {
		case r == '[' || r == ']':
			inside, skip = r == '[', false
		case r == ',' && !inside:
			return name.String()
		case inside && (r == ',' || r == '-'):
			skip = true
		case !skip:
			name.WriteRune(r)
		}
	}
	return name.String()
}

// unusedComponents detects a step that runs on only some of the nodes of a heterogeneous Slurm job. That happens
// because srun uses only the job's first component by default. It returns the job's total number of components in
// that case, and 0 otherwise.
func (h node) unusedComponents() int {
	components, nodes := min(maxCount(h.env["SLURM_HET_SIZE"]), maxNodes), 0
	for i := range components {
		nodes += maxCount(h.env["SLURM_JOB_NUM_NODES_HET_GROUP_"+strconv.Itoa(i)])
	}
	if maxCount(h.env["SLURM_JOB_NUM_NODES"]) >= nodes {
		return 0
	}
	return components
}

// inBatchScript reports whether this process belongs to a Slurm batch script rather than to a job step. The
// environment can't tell, because a script submitted from inside a step inherits all of that step's variables. It
// therefore checks the process title of slurmstepd, the daemon that started the script.
func (h node) inBatchScript() bool {
	parent := h.stat(h.env["SLURM_TASK_PID"], statParent)
	if parent == "" {
		return false
	}
	title, _ := h.Read("/proc/" + parent + "/cmdline") // if unreadable, trust the variables
	return strings.Contains(string(title), ".batch]")
}

// inShell reports whether this process was started from the interactive shell of srun --pty, which only task 0 has.
// The tasks of a nested srun in that shell also inherit SLURM_PTY_PORT, so it checks for a controlling terminal,
// which they lack.
func (h node) inShell() bool {
	if h.env["SLURM_PTY_PORT"] == "" {
		return false
	}
	terminal := h.stat("self", statTerminal)
	return terminal != "" && terminal != "0" && h.stat("self", statPID) != h.env["SLURM_TASK_PID"]
}

// Fields of /proc/PID/stat, numbered as in proc(5).
const (
	statPID      = 1
	statParent   = 4
	statTerminal = 7
)

// stat returns a field of a process's status, or "" if it can't be read.
func (h node) stat(pid string, field int) string {
	if pid == "" {
		return ""
	}
	text, _ := h.Read("/proc/" + pid + "/stat") // an error yields no fields
	id, rest, _ := strings.Cut(string(text), " ")
	fields := append([]string{id, ""}, strings.Fields(rest[strings.LastIndex(rest, ")")+1:])...) // field 2 may contain spaces
	if field > len(fields) {
		return ""
	}
	return fields[field-1]
}

// Trusted returns the warning to print when the job has no key file. Such a job trusts the cluster's other users.
func (s Step) Trusted() string {
	return "no key (GORUN_KEY_FILE): the cluster's users are trusted: anyone who reaches the tasks' ports during startup can join the job and read its data"
}
