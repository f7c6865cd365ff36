package topology

import "fmt"

// A World describes the placement of ranks on hosts. Hosts[r] is the host of rank r. Hosts are numbered from 0 in
// order of first appearance.
type World struct {
	Hosts []int

	index *index
}

// index caches a world's grouping and ordering of ranks, for callers that build a plan for every rank.
type index struct {
	byHost         [][]int
	order, natural []int
	at             []int // position of each rank in order
}

// indexed returns w with its index built.
func (w World) indexed() World {
	if w.index != nil {
		return w
	}
	x := &index{byHost: w.ByHost(), order: w.order(), natural: naturals(w.Size()), at: make([]int, w.Size())}
	for at, rank := range x.order {
		x.at[rank] = at
	}
	return World{w.Hosts, x}
}

// naturals returns 0, 1, … n−1.
func naturals(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}

// Uniform returns a world of np ranks, spread evenly over the hosts in consecutive blocks. If np is not a multiple
// of hosts, the first hosts get one extra rank. If there are more hosts than ranks, each rank gets its own host.
func Uniform(np, hosts int) World {
	hosts = max(1, min(hosts, np))
	w := World{Hosts: make([]int, np)}
	for h := range hosts {
		// The first hosts get the remainder.
		for r := h*(np/hosts) + min(h, np%hosts); r < (h+1)*(np/hosts)+min(h+1, np%hosts); r++ {
			w.Hosts[r] = h
		}
	}
	return w
}

// Size returns the number of ranks.
func (w World) Size() int { return len(w.Hosts) }

// ByHost returns the ranks of each host in ascending order. Hosts are listed in order of first appearance, and host
// numbers without ranks are skipped.
func (w World) ByHost() [][]int {
	if w.index != nil {
		return w.index.byHost
	}
	highest := -1
	for _, host := range w.Hosts {
		highest = max(highest, host)
	}
	at, ranks := make([]int, highest+1), make([]int, highest+1) // per host: its 1-based position and its number of ranks
	hosts := 0
	for _, host := range w.Hosts {
		ranks[host]++
		if at[host] == 0 {
			hosts++
			at[host] = hosts
		}
	}
	all, byHost := make([]int, w.Size()), make([][]int, hosts)
	for rank, host := range w.Hosts {
		of := &byHost[at[host]-1]
		if *of == nil {
			*of, all = all[:0:ranks[host]], all[ranks[host]:]
		}
		*of = append(*of, rank)
	}
	return byHost
}

// order returns all ranks grouped by host, so that a walk over them enters each host only once.
func (w World) order() []int {
	if w.index != nil {
		return w.index.order
	}
	order := make([]int, 0, w.Size())
	for _, ranks := range w.ByHost() {
		order = append(order, ranks...)
	}
	return order
}

// orderFrom is like order, but rotated so that root comes first, followed by the other ranks of its host.
func (w World) orderFrom(root int) []int {
	order := w.order()
	at := 0
	for order[at] != root {
		at++
	}
	turned := append(order[at:len(order):len(order)], order[:at]...)
	// The rotation moved the ranks that precede root on its host to the end. Move them forward.
	sorted := make([]int, 0, len(turned))
	for _, mine := range []bool{true, false} {
		for _, rank := range turned {
			if (w.Hosts[rank] == w.Hosts[root]) == mine {
				sorted = append(sorted, rank)
			}
		}
	}
	return sorted
}

// String returns a summary, such as "12 ranks on 3 hosts".
func (w World) String() string {
	return fmt.Sprintf("%s on %s", count(w.Size(), "rank"), count(len(w.ByHost()), "host"))
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
