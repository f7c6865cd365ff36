package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// How a rank holds a role.
const (
	heldAsCopy  = 1
	heldInModel = 2
)

// survey tells all ranks how each holds each role. It is collective.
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

// spread sends each role to the ranks that the roster has for it and that lack it. It is collective.
func (r *roles) spread(c *collective.Comm, st *State) error {
	has, err := r.survey(c, st)
	if err != nil {
		return err
	}
	for role, passive := range r.roster.passive {
		takers := slices.DeleteFunc(r.roster.twins(role), func(rank int) bool { return has.of(rank)[role] == heldInModel })
		if passive != nobody && r.roster.posts[passive].role != role && has.of(passive)[role] == 0 {
			takers = append(takers, passive)
		}
		if err := r.send(c, st, role, has.source(role), takers); err != nil {
			return err
		}
	}
	// A copy may be the only one until all ranks have come as far.
	if err := c.Barrier(); err != nil {
		return err
	}
	for role := range r.copies {
		if role == r.role || r.roster.passive[role] != c.Rank() {
			r.copies[role] = nil
		}
	}
	return nil
}

// send gives a role's state to some ranks: to their model if that has taken the role, else to a copy.
// Other ranks need not call it.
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
		if to, err = r.shelve(st, role); err != nil {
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

// broadcastAmong gives the tensors of the first of some ranks to the others.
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

// handOver lets departing ranks send the roles that only they hold. A rank that has a twin among those
// that stay takes such a role in place of its own. Where none has, one of them keeps a copy for a newcomer.
func (r *roles) handOver(c *collective.Comm, staying []int) error {
	st := r.state
	has, err := r.survey(c, st)
	if err != nil {
		return err
	}
	twins, left := make([]int, r.count()), slices.Clone(staying)
	for _, rank := range staying {
		twins[r.roster.posts[rank].role]++
	}
	for role := range r.count() {
		if slices.ContainsFunc(staying, func(rank int) bool { return has.of(rank)[role] != 0 }) {
			continue
		}
		taker := staying[role%len(staying)]
		if at := slices.IndexFunc(left, func(rank int) bool { return twins[r.roster.posts[rank].role] > 1 }); at >= 0 {
			taker, left = left[at], slices.Delete(slices.Clone(left), at, at+1)
			twins[r.roster.posts[taker].role]--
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
