package hosts

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"unicode"
)

// An Allocation describes the resources that a scheduler has assigned to a job.
type Allocation struct {
	Scheduler string // Slurm, PBS, LSF or SGE
	JobID     string
	JobName   string
	Hosts     []Host
	Ranks     int    // number of ranks that the scheduler specifies; 0 if it doesn't
	Self      string // this node's name; "" if unknown

	// Task is this process's index among the copies of this command that the scheduler has started, and Tasks is
	// their number. Tasks is 0 unless there are several. Step is the scheduler's name for the group, such as a
	// Slurm job step.
	Task, Tasks int
	Step        string

	// Components gives each host's component of a heterogeneous Slurm job. It is nil for other jobs.
	Components map[string]int
}

// Source describes where the host list came from, for users who didn't expect one.
func (a Allocation) Source() string {
	variable := map[string]string{
		"Slurm": "SLURM_JOB_NODELIST", "PBS": "PBS_NODEFILE", "LSF": "LSB_DJOB_HOSTFILE or LSB_MCPU_HOSTS", "SGE": "PE_HOSTFILE",
	}[a.Scheduler]
	return fmt.Sprintf("%s job %s (%s)", a.Scheduler, a.JobID, variable)
}

// FromScheduler reads a scheduler's allocation from environment variables and from the node file that they name. If
// no scheduler started this process, found is false.
func FromScheduler(lookup func(string) (string, bool), read func(string) ([]byte, error)) (a Allocation, found bool, err error) {
	v := variables{lookup}
	for _, s := range []struct {
		name string
		sign string // variable whose presence identifies the scheduler
		id   string
		from func(variables, func(string) ([]byte, error)) (Allocation, error)
	}{
		{"Slurm", "SLURM_JOB_ID", "SLURM_JOB_ID", fromSlurm},
		{"PBS", "PBS_NODEFILE", "PBS_JOBID", fromPBS},
		{"LSF", "LSB_JOBID", "LSB_JOBID", fromLSF},
		{"SGE", "PE_HOSTFILE", "JOB_ID", fromSGE},
	} {
		if v.get(s.sign) == "" {
			continue
		}
		if a, err = s.from(v, read); err != nil {
			return Allocation{}, true, fmt.Errorf("%s: %w; name the hosts with -H or --hostfile instead", s.name, err)
		}
		a.Scheduler, a.JobID = s.name, label(v.get(s.id))
		return a, true, nil
	}
	return Allocation{}, false, nil
}

// variables is an environment in which an empty value counts as unset.
type variables struct {
	lookup func(string) (string, bool)
}

func (v variables) get(name string) string {
	value, _ := v.lookup(name)
	return value
}

// fromPBS reads PBS_NODEFILE, which has one line per slot.
func fromPBS(v variables, read func(string) ([]byte, error)) (Allocation, error) {
	hosts, err := readNodes("PBS_NODEFILE", v.get("PBS_NODEFILE"), read, oneSlot)
	return Allocation{JobName: label(v.get("PBS_JOBNAME")), Hosts: hosts.hosts, Ranks: hosts.slots()}, err
}

// fromLSF reads LSB_DJOB_HOSTFILE, which has one line per slot, or LSB_MCPU_HOSTS, as in "h1 4 h2 4".
func fromLSF(v variables, read func(string) ([]byte, error)) (Allocation, error) {
	var hosts slotCount
	var err error
	if path := v.get("LSB_DJOB_HOSTFILE"); path != "" {
		hosts, err = readNodes("LSB_DJOB_HOSTFILE", path, read, oneSlot)
	} else {
		hosts, err = parsePairs("LSB_MCPU_HOSTS", v.get("LSB_MCPU_HOSTS"))
	}
	return Allocation{JobName: label(v.get("LSB_JOBNAME")), Hosts: hosts.hosts, Ranks: hosts.slots()}, err
}

// fromSGE reads PE_HOSTFILE, which has a line for each host and queue: h1 4 all.q@h1 UNDEFINED.
func fromSGE(v variables, read func(string) ([]byte, error)) (Allocation, error) {
	hosts, err := readNodes("PE_HOSTFILE", v.get("PE_HOSTFILE"), read, func(words []string) (string, error) {
		if len(words) < 2 {
			return "", errors.New("want a name, slots, a queue and processors")
		}
		return words[1], nil
	})
	return Allocation{JobName: label(v.get("JOB_NAME")), Hosts: hosts.hosts, Ranks: hosts.slots()}, err
}

func oneSlot(words []string) (string, error) {
	if len(words) != 1 {
		return "", errors.New("want one name per line")
	}
	return "1", nil
}

// readNodes sums the slots in a scheduler's node file. Each line starts with a host name, and slots extracts the
// line's slot count.
func readNodes(which, path string, read func(string) ([]byte, error), slots func(words []string) (string, error)) (slotCount, error) {
	var hosts slotCount
	text, err := read(path)
	if err != nil {
		var at *fs.PathError // unwrap it, because it repeats the path
		if errors.As(err, &at) {
			err = at.Err
		}
		return hosts, fmt.Errorf("%s=%s: %w", which, show(path), err)
	}
	for n, line := range lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		count, err := slots(words)
		if err == nil {
			err = hosts.mention(words[0], count)
		}
		if err != nil {
			return hosts, fmt.Errorf("%s=%s: line %d: %s: %w", which, show(path), n, show(strings.TrimSpace(line)), err)
		}
	}
	if len(hosts.hosts) == 0 {
		return hosts, fmt.Errorf("%s=%s: no hosts in the file", which, show(path))
	}
	return hosts, nil
}

func parsePairs(which, text string) (slotCount, error) {
	var hosts slotCount
	words := strings.Fields(text)
	if len(words) == 0 {
		return hosts, fmt.Errorf("%s is not set", which)
	}
	for i := 0; i < len(words); i += 2 {
		count := ""
		if i+1 < len(words) {
			count = words[i+1]
		}
		if err := hosts.mention(words[i], count); err != nil {
			return hosts, fmt.Errorf("%s=%s: %s: %w", which, show(text), show(strings.TrimSpace(words[i]+" "+count)), err)
		}
	}
	return hosts, nil
}

// mention adds slots to a host, which a scheduler may list several times.
func (t *slotCount) mention(name, count string) error {
	host, err := parseHost(name)
	if err != nil {
		return err
	}
	slots, err := parseSlots(count)
	if err != nil {
		return fmt.Errorf("slots %s: %w", show(count), err)
	}
	return t.add(host, slots)
}

func parseRanks(s string) (int, error) {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil || n == 0 || n > maxRanks {
		return 0, fmt.Errorf("want an integer from 1 to %d", maxRanks)
	}
	return int(n), nil
}

// label truncates and sanitizes text from a scheduler so that it is safe to print.
func label(s string) string {
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, strings.ToValidUTF8(s[:min(len(s), 256)], ""))
	return strings.TrimSpace(s)
}
