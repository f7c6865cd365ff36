// Package embedding implements lookups in embedding tables that are sharded by row. It fetches the rows that a
// forward pass needs, and sends their gradients back to the ranks that hold them.
//
// Each table is divided into one contiguous range of rows per rank, called a slot, regardless of the rank's
// pipeline stage or tensor-parallel shard. A rank may also hold a backup of another rank's slot.
package embedding

import (
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A Model is a network that looks up rows of row-sharded embedding tables. See worker.HasEmbeddingTables for
// Numbers and Supply.
type Model interface {
	Rows() int
	Numbers() ([][]float32, error)
	Supply(ready func(table int, grad []float32)) [][]float32
}

// Config holds the arguments of [New]: this rank's model, its stored embedding rows and its connection to the other
// ranks.
type Config struct {
	Store *shardstore.Store
	Rank  int
	Slots [][]int          // see mesh.Assignment
	Lane  *collective.Lane // of all ranks; nothing else may use it
	Model Model            // nil on a spare, which only serves rows
	// Silent is set on a rank whose gradients must not be counted, because another rank of its tensor-parallel group
	// computes the same ones.
	Silent   bool
	Activity *steptime.Activity
}

// Tables gives one rank access to all rows of the row-sharded embedding tables, wherever they are stored. It is
// valid for one generation, during which the set of ranks is fixed.
type Tables struct {
	Config
	tables     []mesh.Table
	keys       [][]mesh.Key          // by local slot and table
	shards     [][]*shardstore.Shard // likewise; nil if the slot has no rows of the table
	evaluation *lookup
}

// New returns the [Tables] for rank c.Rank. c.Store must already hold the ranges of embedding rows that c.Slots
// assigns to that rank.
func New(c Config) *Tables {
	t := &Tables{Config: c, tables: c.Store.Layout.Tables}
	for _, slot := range c.Slots[c.Rank] {
		var keys []mesh.Key
		var shards []*shardstore.Shard
		for table := range t.tables {
			k := c.Store.Layout.RowKey(table, slot, len(c.Slots))
			keys, shards = append(keys, k), append(shards, c.Store.Find(k))
		}
		t.keys, t.shards = append(t.keys, keys), append(t.shards, shards)
	}
	t.evaluation = t.newLookup(1)
	return t
}

// Fetch supplies the model with the rows that its current inputs look up, for a pass without gradients. If needed is
// false, the rank only answers the requests of other ranks. It is collective.
func (t *Tables) Fetch(v shardstore.Version, needed bool) error {
	l := t.evaluation
	l.forget()
	if needed {
		if err := l.note(0, 1); err != nil {
			return err
		}
	}
	t.Activity.Set(steptime.Waits)
	defer t.Activity.Set(steptime.Works)
	if err := l.ask(); err != nil {
		return err
	}
	err := l.fetch(rowLate, v)
	if needed && err == nil {
		l.supply(0, nil)
	}
	return err
}

// Steps fetches the rows of sharded embedding tables for consecutive training steps. If samples are prefetched, so
// are rows, concurrently with the forward and backward pass:
//
//	step t       fetch late rows of t | forward and backward pass       | send gradients | sync ranks | update
//	background                        | request t+1, fetch early rows   |
//
// A row that step t+1 needs is "late" if step t looks it up on any rank, because step t may change it. Late rows
// are fetched only when step t+1 begins, so no row is ever stale. All other rows are "early".
type Steps struct {
	*Tables
	// Ahead provides the samples of upcoming steps. If it is nil, no rows are prefetched.
	Ahead *input.Prefetch
	// Inline makes the prefetching of rows wait until the pass has ended. Set it if no core is free.
	Inline bool
	// NonFinite is a table that has a gradient with NaN or infinity in this step, or -1.
	NonFinite int

	feed         *input.Feed
	microBatches int
	now, next    *lookup
	nextStep     int   // the step that next is for, from 1; 0 for none
	refused      error // why this rank requested no rows for that step
	prefetching  sync.WaitGroup
	failed       error // error from prefetching

	batch    *input.Batch // of this step
	micro    int          // the micro-batch whose gradients are arriving
	ready    func(table int, grad []float32)
	prefetch func()
}

// NewSteps returns a [Steps], which fetches embedding rows for training steps with the given number of
// micro-batches. feed must write samples to the inputs of t.Model.
func (t *Tables) NewSteps(feed *input.Feed, microBatches int) *Steps {
	s := &Steps{Tables: t, feed: feed, microBatches: microBatches, now: t.newLookup(len(t.keys)), next: t.newLookup(len(t.keys))}
	s.ready = s.gradient
	s.prefetch = func() {
		defer s.prefetching.Done()
		s.failed = s.lookAhead()
	}
	return s
}

// Begin fetches the rows that a step's samples look up and that were not prefetched, and starts prefetching those
// of the next step. It is collective.
func (s *Steps) Begin(number int, batch *input.Batch, timer *steptime.Timer) (err error) {
	asked := s.nextStep == number+1
	s.batch, s.nextStep, s.NonFinite = batch, 0, -1
	if asked {
		s.now, s.next, err = s.next, s.now, s.refused
	} else {
		err = s.note(s.now, batch)
	}
	if err != nil {
		return err
	}
	timer.Record(steptime.Input)
	s.Activity.Set(steptime.Waits)
	if !asked {
		err = s.now.ask()
	}
	if err == nil {
		err = s.now.fetch(rowLate, shardstore.Trained)
	}
	s.Activity.Set(steptime.Works)
	timer.Record(steptime.Comm)
	if err != nil {
		return fmt.Errorf("looking up rows of divided tables: %w", err)
	}
	s.now.clearGradients()
	if s.Ahead != nil && number+1 < s.Ahead.End() && len(s.Slots) > 1 {
		s.prepare(number + 1)
	}
	return nil
}

// prepare records the rows that an upcoming step needs, and starts looking them up if a core is free. Errors in that
// step's samples are reported when it begins.
func (s *Steps) prepare(number int) {
	batch, err := s.Ahead.Peek(number)
	if err == nil {
		err = s.note(s.next, batch)
	}
	s.nextStep, s.refused = number+1, err
	if err != nil {
		s.next.forget()
	}
	if !s.Inline {
		s.prefetching.Add(1)
		go s.prefetch()
	}
}

// lookAhead fetches the rows that the next step needs and the current step does not change. It is collective.
func (s *Steps) lookAhead() error {
	if err := s.next.ask(); err != nil {
		return err
	}
	if err := s.next.advise(s.now); err != nil {
		return err
	}
	return s.next.fetch(rowEarly, shardstore.Trained)
}

// note records in l the rows that all micro-batches of a step look up.
func (s *Steps) note(l *lookup, batch *input.Batch) error {
	if s.Model == nil {
		l.forget()
		return nil
	}
	for micro := range s.microBatches {
		s.take(batch, micro)
		if err := l.note(micro, s.microBatches); err != nil {
			return err
		}
	}
	return nil
}

func (s *Steps) take(batch *input.Batch, micro int) {
	rows := s.Model.Rows()
	s.feed.Take(batch, min(micro*rows, batch.Len()), min((micro+1)*rows, batch.Len()))
}

// Fill writes a micro-batch into the model: its samples, and the rows that they look up.
func (s *Steps) Fill(micro int) {
	s.take(s.batch, micro)
	s.now.supply(micro, s.ready)
	s.micro = micro
}

// Reverse sets the micro-batch that the next backward pass belongs to. Call it if that is not the micro-batch of
// the last call to Fill, as in a pipeline.
func (s *Steps) Reverse(micro int) { s.micro = micro }

func (s *Steps) gradient(table int, grad []float32) {
	if s.NonFinite < 0 && !kernels.Finite(grad) {
		s.NonFinite = table
	}
	if !s.Silent {
		s.now.add(s.micro, table, grad)
	}
}

// Join waits for the goroutine that prefetches rows.
func (s *Steps) Join() { s.prefetching.Wait() }

// Finish sends the step's embedding gradients to the ranks that hold each row, its owner and any backup, which sum
// them. It is collective.
func (s *Steps) Finish() error {
	s.Join()
	if s.nextStep != 0 && s.Inline {
		s.failed = s.lookAhead()
	}
	if s.failed != nil {
		return fmt.Errorf("looking up rows of divided tables: %w", s.failed)
	}
	if err := s.now.deliver(); err != nil {
		return fmt.Errorf("gradients of divided tables: %w", err)
	}
	return nil
}
