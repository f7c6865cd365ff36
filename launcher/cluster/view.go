package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	maxLost     = 64        // maximum lost hosts that are remembered for rejoining
	forgetAfter = time.Hour // how long a lost host is remembered
)

// view is a daemon's list of the cluster's other hosts, built from gossip.
type view struct {
	hosts map[string]HostInfo
	lost  map[string]time.Time // time of loss, by address
}

func newView() *view {
	return &view{hosts: map[string]HostInfo{}, lost: map[string]time.Time{}}
}

// see updates the host list from a gossip membership change. It returns a line to log, or "" if there is nothing to
// report.
func (v *view) see(s membership.Sighting) string {
	if err := checkName(s.Host); err != nil {
		return ""
	}
	old, known := v.hosts[s.Host]
	switch s.State {
	case rendezvous.Registered:
		o, err := decodeOffer(s.Meta)
		if err != nil {
			delete(v.hosts, s.Host)
			return fmt.Sprintf("host %s at %s is ignored, because this gorun cannot parse its description (%v)", s.Host, s.Addr, err)
		}
		v.hosts[s.Host] = o.info(s.Host, s.Addr)
		delete(v.lost, s.Addr)
		if !known || old.Addr != s.Addr {
			return fmt.Sprintf("host %s has joined at %s: %s", s.Host, s.Addr, words.Plural(o.Slots, "slot"))
		}
	case rendezvous.Leaving:
		delete(v.hosts, s.Host)
		if known {
			return fmt.Sprintf("host %s has left", s.Host)
		}
	case rendezvous.Dead:
		delete(v.hosts, s.Host)
		if known {
			v.lose(s.Addr, s.Since)
			return fmt.Sprintf("host %s at %s is lost: it doesn't answer", s.Host, s.Addr)
		}
	}
	return ""
}

// lose remembers the address of a lost host, because the host or the network may recover.
func (v *view) lose(addr string, now time.Time) {
	for a, since := range v.lost {
		if now.Sub(since) > forgetAfter {
			delete(v.lost, a)
		}
	}
	if len(v.lost) < maxLost {
		v.lost[addr] = now
	}
}

// at reports whether a known host has the address addr.
func (v *view) at(addr string) bool {
	for _, h := range v.hosts {
		if h.Addr == addr {
			return true
		}
	}
	return false
}

// list returns all hosts, sorted by name.
func (v *view) list() []HostInfo {
	all := make([]HostInfo, 0, len(v.hosts)+1)
	for _, h := range v.hosts {
		all = append(all, h)
	}
	slices.SortFunc(all, byName)
	return all
}

func byName(a, b HostInfo) int { return cmp.Compare(a.Name, b.Name) }
