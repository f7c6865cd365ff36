package hosts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const maxRanks = 1 << 20 // per job

// A Policy determines which slots are used when there are more slots than ranks.
type Policy uint8

const (
	Pack   Policy = iota // fill each host before using the next
	Spread               // distribute ranks evenly, up to each host's slots
	Fewest               // use as few hosts as possible, ignoring their order
)

// Place assigns np ranks to hosts, and returns each rank's index in hosts. Under every policy, the ranks on a host
// are consecutive, because most of a rank's traffic goes to its neighbors.
//
// If there are fewer slots than ranks and oversubscribe is true, all hosts are oversubscribed in the same
// proportion.
func Place(hosts []Host, np int, p Policy, oversubscribe bool) ([]int, error) {
	slots := 0
	for _, h := range hosts {
		if h.Slots < 1 || h.Slots > maxSlots {
			return nil, fmt.Errorf("%s has %d slots, want 1 to %d", h.Name, h.Slots, maxSlots)
		}
		slots += min(h.Slots, maxRanks-min(slots, maxRanks)) // slots beyond maxRanks are never used
	}
	switch {
	case len(hosts) == 0:
		return nil, errors.New("no hosts to place ranks on")
	case len(hosts) > maxHosts:
		return nil, fmt.Errorf("%d hosts, want at most %d", len(hosts), maxHosts)
	case np < 1 || np > maxRanks:
		return nil, fmt.Errorf("-np %d: want 1 to %d ranks", np, maxRanks)
	case np > slots && !oversubscribe:
		return nil, fmt.Errorf("need %s, have %d (%s): lower -np, list more hosts or pass --oversubscribe", number(np, "slot"), slots, summary(hosts))
	}
	var shares []int
	switch {
	case np > slots:
		shares = proportional(hosts, np, slots)
	case p == Spread:
		shares = level(hosts, np)
	case p == Fewest:
		shares = fewest(hosts, np)
	default:
		shares = fill(hosts, np)
	}
	places := make([]int, 0, np)
	for i, n := range shares {
		for range n {
			places = append(places, i)
		}
	}
	return places, nil
}

// Merge combines entries with the same name and sums their slots, keeping the order of first appearance. If any
// entry for a host has Slots 0 (one slot per core), so does the result.
func Merge(all []Host) []Host {
	var merged []Host
	at := make(map[string]int, len(all))
	for _, h := range all {
		i, found := at[h.Name]
		switch {
		case !found:
			at[h.Name] = len(merged)
			merged = append(merged, h)
		case h.Slots == 0 || merged[i].Slots == 0:
			merged[i].Slots = 0
		default:
			merged[i].Slots = min(merged[i].Slots+h.Slots, maxSlots)
		}
	}
	return merged
}

// fill returns the number of ranks for each host under the Pack policy. It fills the hosts in order until all np
// ranks are placed.
func fill(hosts []Host, np int) []int {
	shares := make([]int, len(hosts))
	for i, h := range hosts {
		shares[i] = min(h.Slots, np)
		np -= shares[i]
	}
	return shares
}

// fewest returns the number of ranks for each host under the Fewest policy. It fills the largest hosts until the
// remaining ranks fit on one host, and puts those on the first such host.
func fewest(hosts []Host, np int) []int {
	shares := make([]int, len(hosts))
	for np > 0 {
		best, most := 0, 0
		for i, h := range hosts {
			if n := min(h.Slots, np); shares[i] == 0 && n > most {
				best, most = i, n
			}
		}
		shares[best] = most
		np -= most
	}
	return shares
}

// level returns the number of ranks for each host under the Spread policy, by water-filling. Every host gets the
// same number, or all its slots if it has fewer. The remaining ranks go to the first hosts that have room, one
// each.
func level(hosts []Host, np int) []int {
	shares := make([]int, len(hosts))
	pour := func(depth int) (sum int) {
		for i, h := range hosts {
			shares[i] = min(h.Slots, depth)
			sum += shares[i]
		}
		return sum
	}
	// Find the highest level that np ranks can fill.
	low, high := 0, maxSlots
	for low < high {
		if middle := (low + high + 1) / 2; pour(middle) <= np {
			low = middle
		} else {
			high = middle - 1
		}
	}
	rest := np - pour(low)
	for i, h := range hosts {
		if rest > 0 && h.Slots > low {
			shares[i]++
			rest--
		}
	}
	return shares
}

// proportional assigns ranks in proportion to slots, rounding by the largest remainder method.
func proportional(hosts []Host, np, slots int) []int {
	shares := make([]int, len(hosts))
	order := make([]int, len(hosts))
	rest := np
	remainder := func(i int) uint64 { return uint64(np) * uint64(hosts[i].Slots) % uint64(slots) }
	for i, h := range hosts {
		shares[i] = int(uint64(np) * uint64(h.Slots) / uint64(slots))
		rest -= shares[i]
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(remainder(b), remainder(a)) })
	for _, i := range order[:rest] {
		shares[i]++
	}
	return shares
}

// summary formats hosts and their slots, and truncates a long list.
func summary(hosts []Host) string {
	const most = 8
	var words []string
	for _, h := range hosts[:min(len(hosts), most)] {
		words = append(words, h.String())
	}
	if more := len(hosts) - most; more > 0 {
		words = append(words, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(words, " ")
}

func number(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
