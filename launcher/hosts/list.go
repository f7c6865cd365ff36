// Package hosts (implementation detail) determines which hosts a job may use and how many ranks each one runs. It
// parses host lists, hostfiles and scheduler allocations, and places ranks on hosts. It does no I/O itself: callers
// supply the environment and the files.
package hosts

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Limits on the size of a host list. They are checked before memory is allocated.
const (
	maxHosts = 1 << 16
	maxSlots = 1 << 16 // per host
)

// A Host is a host name and the number of ranks that the host may run.
type Host struct {
	// Name is a host name, an IPv4 address or an IPv6 address without brackets, optionally preceded by "user@". It
	// is safe to use as a command argument.
	Name string
	// Slots is 0 if unspecified, which means one slot per CPU core.
	Slots int
}

// String formats h in the syntax that ParseList accepts.
func (h Host) String() string {
	user, host, found := strings.Cut(h.Name, "@")
	if !found {
		user, host = "", h.Name
	} else {
		user += "@"
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	if h.Slots == 0 {
		return user + host + ":auto"
	}
	return user + host + ":" + strconv.Itoa(h.Slots)
}

// ParseList parses the value of -H. It accepts names with slot counts, as in Horovod and MPICH (h1:4,h2:4), or
// repeated names that count as one slot each, as in Open MPI (h1,h1,h2). h1:auto and h1:* mean one slot per CPU
// core. Hosts are returned in order of first appearance.
func ParseList(s string) ([]Host, error) {
	hosts, err := parseList(s)
	if err != nil {
		return nil, fmt.Errorf("host list: %w", err)
	}
	return hosts, nil
}

func parseList(s string) ([]Host, error) {
	if strings.TrimSpace(s) == "" {
		return nil, errors.New("it is empty: want names, such as h1:4,h2:4")
	}
	var hosts slotCount
	counted := make(map[string]bool)
	for entry := range strings.SplitSeq(s, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			return nil, fmt.Errorf("%s: a name is missing next to a comma", show(s))
		}
		name, slots, explicit, err := parseEntry(entry)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", show(entry), err)
		}
		if !explicit {
			slots = 1
		}
		id := identity(name)
		if before := hosts.find(name); before != nil {
			switch {
			case !strings.EqualFold(before.Name, name):
				return nil, fmt.Errorf("%s: the host is listed twice, the first time as %s: list it once", show(entry), before.Name)
			case (explicit || counted[id]) && !differInCase(before.Name, name):
				return nil, fmt.Errorf("%s: %s is listed twice: list it once, with all its slots", show(s), before.Name)
			}
		}
		counted[id] = explicit
		if err := hosts.add(name, slots); err != nil {
			return nil, err
		}
	}
	return hosts.hosts, nil
}

// parseEntry parses a name with an optional slot count: h1, h1:4, h1:auto, user@[::1]:4.
func parseEntry(s string) (name string, slots int, explicit bool, err error) {
	host, count := s, ""
	if end := strings.LastIndexByte(s, ']'); end >= 0 {
		host, count = s[:end+1], s[end+1:]
		if explicit = count != ""; explicit {
			var colon bool
			if count, colon = strings.CutPrefix(count, ":"); !colon {
				return "", 0, false, errors.New("want nothing, or a colon and slots, after the bracket")
			}
		}
	} else {
		host, count, explicit = strings.Cut(s, ":")
		if strings.Contains(count, ":") {
			return "", 0, false, errors.New("an IPv6 address must be in brackets, such as [fe80::1]:4")
		}
	}
	if name, err = parseName(host); err != nil {
		if before, after, equals := strings.Cut(s, "="); equals && !explicit {
			_, badName := parseName(before)
			if _, badSlots := parseSlots(after); badName == nil && badSlots == nil {
				err = fmt.Errorf("the slot count follows a colon: use %s:%s", before, after)
			}
		}
		return "", 0, false, err
	}
	if !explicit || count == "auto" || count == "*" {
		return name, 0, explicit, nil
	}
	if slots, err = parseSlots(count); err != nil {
		return "", 0, false, fmt.Errorf("slots %s: %w", show(count), err)
	}
	return name, slots, true, nil
}

func parseSlots(s string) (int, error) {
	if s == "" || strings.Trim(s, "0123456789") != "" {
		return 0, errors.New("want a positive integer")
	}
	switch n, err := strconv.ParseUint(s, 10, 64); {
	case err != nil || n > maxSlots:
		return 0, fmt.Errorf("want at most %d", maxSlots)
	case n == 0:
		return 0, errors.New("want a positive integer")
	default:
		return int(n), nil
	}
}

// slotCount sums the slots of hosts that may be listed several times.
type slotCount struct {
	hosts []Host
	at    map[string]int // identity → index in hosts
}

func (t *slotCount) find(name string) *Host {
	if i, found := t.at[identity(name)]; found {
		return &t.hosts[i]
	}
	return nil
}

func (t *slotCount) add(name string, slots int) error {
	if t.at == nil {
		t.at = make(map[string]int)
	}
	h := t.find(name)
	if h == nil {
		if len(t.hosts) == maxHosts {
			return fmt.Errorf("more than %d hosts", maxHosts)
		}
		t.at[identity(name)] = len(t.hosts)
		t.hosts = append(t.hosts, Host{Name: name, Slots: slots})
		return nil
	}
	if h.Slots == 0 || slots == 0 { // "one slot per core" doesn't add up
		h.Slots = 0
		return nil
	}
	h.Slots += slots
	if h.Slots > maxSlots {
		return fmt.Errorf("%s has more than %d slots", name, maxSlots)
	}
	return nil
}

func (t *slotCount) slots() int {
	sum := 0
	for _, h := range t.hosts {
		sum += h.Slots
	}
	return sum
}
