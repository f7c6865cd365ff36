package allocation

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A TimeLimit says when PBS, LSF or Grid Engine ends a job.
type TimeLimit struct {
	End   time.Time // zero if the job has no limit
	Kills bool      // whether the job gets SIGKILL at End, with no signal before
}

// TimeLimit asks PBS, LSF or Grid Engine for the job's time limit. The answer changes if the job is extended.
func (d Description) TimeLimit(s Sources, now time.Time) (TimeLimit, error) {
	switch d.Scheduler {
	case "PBS":
		return pbsTimeLimit(s, now)
	case "LSF":
		return lsfTimeLimit(s, now)
	case "SGE":
		return sgeTimeLimit(s)
	}
	return TimeLimit{}, nil
}

// KillDelay asks PBS, LSF or Grid Engine for the time from the last signal that a deleted job can catch to SIGKILL.
// It returns 0 if the scheduler names none.
func (d Description) KillDelay(s Sources) time.Duration {
	switch d.Scheduler {
	case "PBS":
		if queue := s.get("PBS_QUEUE"); queue != "" {
			return duration(s.Query("qstat", "-Q", "-f", queue), "kill_delay")
		}
	case "LSF":
		return duration(s.Query("bparams", "-a"), "JOB_TERMINATE_INTERVAL")
	case "SGE":
		config, _ := s.Read(sgeConfig(s)) // on error, the delay stays unknown
		return duration(string(config), "notify")
	}
	return 0
}

// duration returns the value of the first NAME=TIME or NAME = TIME in text, where TIME is
// [[[DAYS:]HOURS:]MINUTES:]SECONDS. It returns 0 if there is none, or if TIME is too large to be a real limit.
func duration(text, name string) (total time.Duration) {
	const longest = 10 * 365 * 24 * time.Hour
	match := regexp.MustCompile(`(?:^|[\s,:])` + regexp.QuoteMeta(name) + ` ?= ?(\d*(?::\d*){0,3})`).FindStringSubmatch(text)
	if match == nil {
		return 0
	}
	units := []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second}
	parts := strings.Split(match[1], ":")
	for i, unit := range units[len(units)-len(parts):] {
		n, _ := strconv.Atoi(parts[i]) // an empty part is 0, and an overflow is the largest int
		if time.Duration(n) > longest/unit {
			return 0
		}
		total += time.Duration(n) * unit
	}
	return total
}
