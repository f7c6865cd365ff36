package allocation

import (
	"regexp"
	"slices"
	"strings"
)

var (
	assignsGPUs = regexp.MustCompile(`^(CUDA_VISIBLE_DEVICES|SGE_HGR_\w*(?i:gpu)\w*)=.`)
	deviceList  = regexp.MustCompile(`^((\d+|(GPU|MIG)-[\w-]+)(,|$))+$`) // a value of CUDA_VISIBLE_DEVICES
)

// HasGPUs reports whether the environment shows that LSF or Grid Engine has assigned GPUs on this host.
func (s Sources) HasGPUs() bool { return slices.ContainsFunc(s.Environ, assignsGPUs.MatchString) }

// assignGPUs records the GPU IDs that a scheduler lists by host. It skips IDs that CUDA would not understand.
func (d *Description) assignGPUs(listed map[string][]string) {
	d.Devices = map[string]string{}
	for name, ids := range listed {
		ids = slices.Compact(slices.Sorted(slices.Values(ids))) // tasks may share a GPU
		host, devices := d.fullName(name), strings.Join(ids, ",")
		if host != "" && deviceList.MatchString(devices) {
			d.GPUs[host], d.Devices[host] = len(ids), devices
		}
	}
}

// fullName returns the host that a possibly truncated name stands for, or "" if there is not exactly one.
func (d Description) fullName(name string) string {
	var longer []string
	for _, h := range d.Hosts {
		if h.Name == name {
			return name
		}
		if strings.HasPrefix(h.Name, name) {
			longer = append(longer, h.Name)
		}
	}
	if len(longer) != 1 {
		return ""
	}
	return longer[0]
}

// UnknownGPUs returns the hosts on which a login can't be limited to the job's GPUs. It omits the first host, where
// the job's script runs.
func (d Description) UnknownGPUs() (names []string) {
	for i, h := range d.Hosts {
		if i > 0 && d.Devices[h.Name] == "" {
			names = append(names, h.Name)
		}
	}
	return names
}
