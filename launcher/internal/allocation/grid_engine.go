package allocation

import (
	"errors"
	"regexp"
	"strings"
)

var sgeRequests = regexp.MustCompile(`(?m)^hard[ _]resource_list:.*`) // a line of qstat -j

// sgeConfig returns the path of the settings that Grid Engine writes as it starts the job.
func sgeConfig(s Sources) string { return s.get("SGE_JOB_SPOOL_DIR") + "/config" }

// sgeTimeLimit reads h_rt from the job's requests or else from its queue. A request can't exceed the queue's limit.
func sgeTimeLimit(s Sources) (TimeLimit, error) {
	job := s.Query("qstat", "-j", s.get("JOB_ID"))
	if !strings.Contains(job, "job_number:") {
		return TimeLimit{}, errors.New("qstat doesn't answer, and works only on submit and admin hosts")
	}
	limit := duration(sgeRequests.FindString(job), "h_rt")
	if limit == 0 {
		limit = duration(s.Query("qstat", "-F", "h_rt", "-q", s.get("QUEUE")+"@"+s.get("HOSTNAME")), "h_rt")
	}
	if limit == 0 {
		return TimeLimit{}, nil
	}
	started, err := s.Stat(sgeConfig(s))
	if err != nil {
		return TimeLimit{}, err
	}
	return TimeLimit{End: started.ModTime().Add(limit), Kills: true}, nil
}
