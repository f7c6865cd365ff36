package rendezvous

import (
	"fmt"
	"slices"
	"strings"
)

// maxNamed is the maximum number of members that a message lists. The rest are only counted.
const maxNamed = 3

// why describes the membership change in one sentence for the user, such as which ranks died and which processes
// replace them.
func (c *change) why() string {
	switch lost := len(c.died) + len(c.left) + len(c.released); {
	case len(c.stay) == 0 && c.from.ID == 0:
		return worldText(c.join)
	case len(c.stay) == 0 && lost == 1:
		return "the only rank was lost; restarted with " + worldText(c.join)
	case len(c.stay) == 0:
		return fmt.Sprintf("all %d ranks were lost; restarted with %s", lost, worldText(c.join))
	case lost == 0 && len(c.join) == 0:
		return c.lossText(c.stranded) + " lost connections to live ranks; reconnecting"
	case lost == 0:
		return "joined by " + c.joinText(true)
	}
	parts := c.losses()
	switch {
	case len(c.join) == 0:
		parts = append(parts, fmt.Sprintf("continuing with %s", ranks(len(c.stay))))
	default:
		parts = append(parts, "replaced by "+c.joinText(false))
	}
	return strings.Join(parts, "; ")
}

// waiting describes what the next generation is waiting for.
func (c *change) waiting(total int) string {
	wait := fmt.Sprintf("%d of %s ready: waiting for %d more", total, ranks(c.policy.Min), c.policy.Min-total)
	return strings.Join(append(c.losses(), wait), "; ")
}

func (c *change) losses() []string {
	var parts []string
	if len(c.died) > 0 {
		parts = append(parts, c.lossText(c.died)+" died")
	}
	if len(c.left) > 0 {
		parts = append(parts, c.lossText(c.left)+" left")
	}
	if len(c.released) > 0 {
		parts = append(parts, c.lossText(c.released)+fmt.Sprintf(" released, the limit is %d", c.policy.Max))
	}
	return parts
}

// lossText describes the lost members for a message, as in "rank 3 (pid 12 on a)". lost holds their ranks in the
// previous generation.
func (c *change) lossText(lost []int) string {
	names := make([]string, 0, maxNamed)
	for _, r := range lost[:min(len(lost), maxNamed)] {
		m := c.from.Members[r]
		names = append(names, fmt.Sprintf("%d (pid %d on %s)", r, m.PID, m.Host))
	}
	if len(lost) == 1 {
		return "rank " + names[0]
	}
	return "ranks " + list(names, len(lost))
}

// joinText describes the joining members for a message, as in "pid 12 on a as rank 3". It omits the host names if
// all joining and lost members are on the same host, unless the argument is true.
func (c *change) joinText(hosts bool) string {
	for _, lost := range [][]int{c.died, c.left, c.released} {
		for _, r := range lost {
			for _, m := range c.join {
				hosts = hosts || m.Host != c.from.Members[r].Host
			}
		}
	}
	names := make([]string, 0, maxNamed)
	for _, m := range c.join[:min(len(c.join), maxNamed)] {
		host := ""
		if hosts {
			host = " on " + m.Host
		}
		names = append(names, fmt.Sprintf("pid %d%s as rank %d", m.PID, host, slices.Index(c.members, m)))
	}
	return list(names, len(c.join))
}

// list joins names into an English list. If total exceeds len(names), it mentions how many were omitted.
func list(names []string, total int) string {
	switch last := len(names) - 1; {
	case total == len(names)+1:
		return strings.Join(names, ", ") + " and 1 other"
	case total > len(names):
		return fmt.Sprintf("%s and %d others", strings.Join(names, ", "), total-len(names))
	case last == 0:
		return names[0]
	default:
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
}

// worldText describes the size of a generation, as in "4 ranks on 2 hosts".
func worldText(members []Member) string {
	hosts := make(map[string]bool)
	for _, m := range members {
		hosts[m.Host] = true
	}
	if len(hosts) == 1 {
		return ranks(len(members)) + " on 1 host"
	}
	return fmt.Sprintf("%s on %d hosts", ranks(len(members)), len(hosts))
}

func ranks(n int) string {
	if n == 1 {
		return "1 rank"
	}
	return fmt.Sprintf("%d ranks", n)
}
