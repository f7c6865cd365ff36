package allocation

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"time"
)

// lsfTimeLeft matches the hours and minutes until the run limit. Any letter but L marks an estimate, which LSF
// doesn't enforce.
var lsfTimeLeft = regexp.MustCompile(`(?m)^\s*(\d+):(\d+) L\b`)

// lsfJob returns the name by which bjobs knows this job, or this element of an array.
func lsfJob(s Sources) string {
	if s.count("LSB_JOBINDEX") > 0 {
		return s.get("LSB_JOBID") + "[" + s.get("LSB_JOBINDEX") + "]"
	}
	return s.get("LSB_JOBID")
}

func lsfTimeLimit(s Sources, now time.Time) (TimeLimit, error) {
	answer := s.Query("bjobs", "-noheader", "-o", "time_left", lsfJob(s))
	if answer == "" {
		return TimeLimit{}, errors.New("bjobs doesn't answer")
	}
	match := lsfTimeLeft.FindStringSubmatch(answer)
	if match == nil {
		return TimeLimit{}, nil
	}
	left, err := time.ParseDuration(match[1] + "h" + match[2] + "m")
	if err != nil {
		return TimeLimit{}, err
	}
	return TimeLimit{End: now.Add(left)}, nil
}

// lsfGPU matches a row of the table GPU_ALLOCATION: a host unless it is that of the previous row, a task, and a GPU's
// ID. For a MIG instance, the ID includes the placement, so that it isn't taken for the whole GPU.
var lsfGPU = regexp.MustCompile(`^ ?(\S*) +\d+ +(\d+(?: +\d+/\d+)?)\s`)

// lsfGPUs returns the IDs of the job's GPUs by host. LSF truncates long host names.
func lsfGPUs(s Sources) map[string][]string {
	_, table, _ := strings.Cut(s.Query("bjobs", "-l", "-gpu", lsfJob(s)), "GPU_ALLOCATION:")
	table, _, _ = strings.Cut(table, "\n\n")
	listed, host := map[string][]string{}, ""
	for line := range strings.Lines(table) {
		if row := lsfGPU.FindStringSubmatch(line); row != nil {
			host = cmp.Or(row[1], host)
			listed[host] = append(listed[host], row[2])
		}
	}
	return listed
}
