package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// The ways in which a rank can hold the state of a role (mesh coordinate): as a backup, or in its own model.
const (
	heldAsCopy  = 1
	heldInModel = 2
)

// survey all-gathers whether each rank holds each role's state in its model, as a backup, or not at all. It is
// collective.
func (r *roles) survey(c *collective.Comm, st *State) (holders, error) {
	own := make([]byte, r.count())
	for role, second := range r.copies {
		if second != nil {
			own[role] = heldAsCopy
		}
	}
	if st.ready {
		own[r.role] = heldInModel
	}
	h := holders{make([]byte, len(own)*c.Size()), len(own)}
	return h, c.AllGather(kernels.Of(h.has), kernels.Of(own))
}

// spread sends the state of each role (mesh coordinate) to the ranks that are assigned to it or back it up, and
// that lack it. It is collective.
func (r *roles) spread(c *collective.Comm, st *State) error {
	has, err := r.survey(c, st)
	if err != nil {
		return err
	}
	for role, passive := range r.assignment.passive {
		takers := slices.DeleteFunc(r.assignment.peers(role), func(rank int) bool { return has.of(rank)[role] == heldInModel })
		if passive != nobody && r.assignment.byRank[passive].role != role && has.of(passive)[role] == 0 {
			takers = append(takers, passive)
		}
		if err := r.send(c, st, role, has.source(role), takers); err != nil {
			return err
		}
	}
	// A backup may be the only copy until all ranks reach this point.
	if err := c.Barrier(); err != nil {
		return err
	}
	for role := range r.copies {
		if role == r.role || r.assignment.passive[role] != c.Rank() {
			r.copies[role] = nil
		}
	}
	return nil
}

// send transfers the state of a role (mesh coordinate) from rank source to the ranks in takers. They store it in
// their model if it has that role, and otherwise in a backup. Other ranks need not call it.
func (r *roles) send(c *collective.Comm, st *State, role, source int, takers []int) (err error) {
	takes := slices.Contains(takers, c.Rank())
	if len(takers) == 0 || !takes && c.Rank() != source {
		return nil
	}
	to := r.copies[role]
	switch {
	case role == r.role:
		if to != nil && !st.ready && c.Rank() == source {
			for i, t := range st.without(st.common()) {
				copy(t.Data.Bytes, to.all[i].Data.Bytes)
			}
		}
		to = st
	case takes:
		if to, err = r.newBackup(st, role); err != nil {
			return err
		}
	}
	others := slices.DeleteFunc(slices.Clone(takers), func(rank int) bool { return rank == source })
	if err := broadcastAmong(c, append([]int{source}, others...), to.without(st.common())); err != nil {
		return fmt.Errorf("the state of %v: %w", r.numbered(role), err)
	}
	to.ready = true
	if to != st {
		r.copies[role] = to
	}
	return nil
}

// broadcastAmong broadcasts tensors from ranks[0] to the other ranks in the list.
func broadcastAmong(c *collective.Comm, ranks []int, tensors []Tensor) (err error) {
	group, err := c.Sub(ranks)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, group.Close()) }()
	for _, t := range tensors {
		if err := group.Broadcast(t.Data, 0); err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	return nil
}

// handOver runs before a resize. It transfers the state of each role (mesh coordinate) that only departing ranks
// hold to a remaining rank. If several remaining ranks have the same role, one of them switches to the departing
// role. Otherwise a remaining rank keeps the state as a backup, for a rank that joins later.
func (r *roles) handOver(c *collective.Comm, staying []int) error {
	st := r.state
	has, err := r.survey(c, st)
	if err != nil {
		return err
	}
	copies, left := make([]int, r.count()), slices.Clone(staying)
	for _, rank := range staying {
		copies[r.assignment.byRank[rank].role]++
	}
	for role := range r.count() {
		if slices.ContainsFunc(staying, func(rank int) bool { return has.of(rank)[role] != 0 }) {
			continue
		}
		taker := staying[role%len(staying)]
		if at := slices.IndexFunc(left, func(rank int) bool { return copies[r.assignment.byRank[rank].role] > 1 }); at >= 0 {
			taker, left = left[at], slices.Delete(slices.Clone(left), at, at+1)
			copies[r.assignment.byRank[taker].role]--
			if taker == c.Rank() {
				if err := r.take(st, role); err != nil {
					return err
				}
			}
		}
		if err := r.send(c, st, role, has.source(role), []int{taker}); err != nil {
			return err
		}
	}
	return nil
}
