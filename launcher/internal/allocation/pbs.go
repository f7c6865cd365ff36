package allocation

import (
	"cmp"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

var (
	torqueGPU  = regexp.MustCompile(`(?m)^(\S+)-gpu(\d+)$`) // a line of PBS_GPUFILE
	visibleGPU = regexp.MustCompile(`(?m)^CUDA_VISIBLE_DEVICES=(.*)$`)
)

// readPBS adds the job's cores and GPUs. Torque lists the GPUs of all hosts in PBS_GPUFILE. The cgroups hook of OpenPBS
// and PBS Professional writes each host's to a file on that host, next to the node file.
func (d *Description) readPBS(s Sources) {
	list, _ := s.Read(s.get("PBS_GPUFILE")) // most jobs have none
	listed := map[string][]string{}
	for _, line := range torqueGPU.FindAllStringSubmatch(string(list), -1) {
		listed[line[1]] = append(listed[line[1]], line[2])
	}
	d.Devices = map[string]string{}
	for _, h := range d.Hosts {
		// PBS describes only the first chunk. All are taken to have as many cores per process.
		d.Cores[h.Name] = max(h.Slots, h.Slots*s.count("NCPUS")/d.Hosts[0].Slots)
		d.GPUs[h.Name] = len(listed[h.Name])
		switch nodes := s.get("PBS_NODEFILE"); {
		case d.GPUs[h.Name] > 0:
			d.Devices[h.Name] = strings.Join(listed[h.Name], ",")
		case filepath.IsAbs(nodes):
			d.Devices[h.Name] = nodes + ".env"
		}
	}
}

// VisibleDevices converts a value of [Description.Devices] to this host's CUDA_VISIBLE_DEVICES. assigned is false if
// the scheduler doesn't assign GPUs.
func VisibleDevices(devices string, read func(path string) ([]byte, error)) (visible string, assigned bool) {
	if !filepath.IsAbs(devices) {
		return devices, devices != ""
	}
	text, _ := read(devices) // it exists only at sites that use the hook
	line := visibleGPU.FindSubmatch(text)
	if line == nil {
		return "", false
	}
	return strings.NewReplacer(`\`, "", `"`, "").Replace(string(line[1])), true
}

func pbsTimeLimit(s Sources, now time.Time) (TimeLimit, error) {
	job := s.Query("qstat", "-f", s.get("PBS_JOBID"))
	if job == "" {
		return TimeLimit{}, errors.New("qstat doesn't answer")
	}
	limit := duration(job, "Resource_List.walltime")
	if limit == 0 {
		return TimeLimit{}, nil
	}
	left := duration(job, "Walltime.Remaining") // only Torque has it
	return TimeLimit{End: now.Add(cmp.Or(left, limit-duration(job, "resources_used.walltime")))}, nil
}
