package allocation

import (
	"slices"

	"github.com/gorun-ml/gorun/launcher/hosts"
)

// GrantedCores returns the allocation's hosts, with the number of cores that the job may compute on as their Slots.
// That number is 0 where it is unknown.
func (d Description) GrantedCores(s Sources) []hosts.Host {
	switch {
	case d.Scheduler == "SGE" && len(d.Hosts) == 0:
		return []hosts.Host{{Name: "localhost", Slots: d.Ranks}}
	case d.Scheduler == "LSF" && s.get("LSB_BIND_CPU_LIST") != "": // LSF binds the job, and a slot may have several cores
		return nil
	}
	all := slices.Clone(d.Hosts)
	for i, h := range all {
		if d.Scheduler == "Slurm" || d.Scheduler == "PBS" {
			all[i].Slots = d.Cores[h.Name]
		}
	}
	return all
}
