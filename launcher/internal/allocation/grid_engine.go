package allocation

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// These match the output of qstat -j, which has lines such as
//
//	hard resource_list:  h_rt=600,gpu=2
//	resource map     1:  gpu=n1=(0 1)
var (
	sgeRequests    = regexp.MustCompile(`(?m)^hard[ _]resource_list:.*`)
	sgeResourceMap = regexp.MustCompile(`(?m)^resource[ _]map +(\d+):(.*)`)
	sgeGPU         = regexp.MustCompile(`(?i:gpu)\w*=([^\s=]+)=\(([^)]*)\)`)
)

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

// sgeGPUs returns the IDs of the job's GPUs by host. Only the versions of Grid Engine with resource maps have them.
func sgeGPUs(s Sources) map[string][]string {
	listed, task := map[string][]string{}, strconv.Itoa(max(s.count("SGE_TASK_ID"), 1))
	for _, line := range sgeResourceMap.FindAllStringSubmatch(s.Query("qstat", "-j", s.get("JOB_ID")), -1) {
		if line[1] != task {
			continue
		}
		for _, gpus := range sgeGPU.FindAllStringSubmatch(line[2], -1) {
			listed[gpus[1]] = append(listed[gpus[1]], strings.Fields(gpus[2])...)
		}
	}
	return listed
}
