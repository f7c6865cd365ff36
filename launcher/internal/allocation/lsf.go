package allocation

import (
	"errors"
	"regexp"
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
