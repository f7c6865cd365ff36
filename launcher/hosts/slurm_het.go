package hosts

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// addComponents extends an allocation to all components of a heterogeneous Slurm job. That is needed because
// Slurm's regular variables normally describe only the first component. If they already name nodes of another
// component, because a job step was started there, the allocation's hosts are left unchanged.
func (a *Allocation) addComponents(v variables) error {
	size := cmp.Or(v.get("SLURM_HET_SIZE"), v.get("SLURM_PACK_SIZE"))
	if size == "" {
		return nil
	}
	count, err := parseRanks(size)
	if err != nil {
		return fmt.Errorf("SLURM_HET_SIZE=%s: %w", show(size), err)
	}
	// A job that was submitted from a heterogeneous job inherits its variables.
	id, own := v.get("SLURM_JOB_ID"), false
	for n := range min(count, maxHosts) {
		own = own || v.component(n).get("SLURM_JOB_ID") == id
	}
	if !own && v.component(0).get("SLURM_JOB_ID") != "" {
		return nil
	}
	var all slotCount
	ranks, counted := 0, false
	a.Components = map[string]int{}
	for n := range count {
		c, err := slurmNodes(v.component(n))
		if err != nil {
			return fmt.Errorf("component %d of the heterogeneous job: %w", n, err)
		}
		for _, h := range c.Hosts {
			if all.find(h.Name) == nil { // a node in several components runs one agent, with the first component's resources
				a.Components[h.Name] = n
			}
			if err := all.add(h.Name, h.Slots); err != nil {
				return err
			}
			if c.Ranks == 0 {
				ranks += h.Slots
			}
		}
		ranks, counted = ranks+c.Ranks, counted || c.Ranks > 0
	}
	if slices.ContainsFunc(a.Hosts, func(h Host) bool { return a.Components[h.Name] > 0 }) {
		return nil
	}
	a.Hosts, a.Ranks = all.hosts, 0
	if counted {
		a.Ranks = ranks
	}
	return nil
}

// component returns the variables of component n, without their suffix. Slurm versions before 20.02 use a different
// suffix.
func (v variables) component(n int) variables {
	return variables{func(name string) (string, bool) {
		value := cmp.Or(v.get(name+"_HET_GROUP_"+strconv.Itoa(n)), v.get(name+"_PACK_GROUP_"+strconv.Itoa(n)))
		return value, value != ""
	}}
}
