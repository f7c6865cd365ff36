// Package kept (implementation detail) implements the prediction log. It stores the rows that a server has answered,
// and joins them with ground-truth labels that arrive later.
//
//	DIR/MODEL/rows/      id, time, version, answer, outputs and inputs of each row
//	DIR/MODEL/labelled/  inputs and label, only: a table to train on
//	DIR/MODEL/labels/    id, time, version, answer and label of the same rows, in files of the same names
//
// All files are Parquet files that are written atomically and never modified. A request only copies its rows into a
// bounded queue. A single goroutine does all other work, so the disk can never delay or fail a request.
package kept

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
	"github.com/gorun-ml/gorun/serving/repository"
)

// Options control which rows are logged and for how long.
type Options struct {
	Share float64       // fraction of requests to log, in (0, 1]
	For   time.Duration // retention period
	Bytes int64         // total size limit; the oldest files are removed first
	Say   func(line string)
}

const (
	queueRequests = 8192
	queueBytes    = 64 << 20
	fileBytes     = 8 << 20 // pending tensor bytes that trigger a write
	writeEvery    = time.Minute
	idBytes       = 256
	cellBytes     = 32 // size of a serving.Cell, excluding its text
)

// A Keeper writes the prediction log to a directory. It implements repository.Watcher and prometheus.Collector.
type Keeper struct {
	*metrics
	options Options
	queue   chan request
	queued  atomic.Int64 // bytes
	joins   chan func()
	ended   chan struct{}

	// These fields are owned by Run.
	folder  *folder
	batches map[batchKey]*batch
	pending int64 // total bytes in batches
	failing bool  // the last write failed, and the failure was reported
}

// A request is a copy of the inputs and outputs of one inference request, waiting to be written to the prediction
// log.
type request struct {
	version *repository.Version
	id      string
	time    time.Time
	in, out []serving.Tensor
	unseen  []serving.Cell // by row
	bytes   int64
}

func (r request) rows() int { return r.in[0].Rows() }

// Open returns a Keeper for dir. It creates the directory if necessary and checks that it is writable.
func Open(dir string, o Options) (*Keeper, error) {
	f, err := openFolder(dir, o.Say)
	if err != nil {
		return nil, err
	}
	return &Keeper{
		metrics: newMetrics(), options: o, folder: f, batches: make(map[batchKey]*batch),
		queue: make(chan request, queueRequests), joins: make(chan func()), ended: make(chan struct{}),
	}, nil
}

// Saw queues the rows of an answered request for the prediction log, or counts them as dropped. It never blocks.
func (k *Keeper) Saw(a repository.Answer) {
	if a.Err != nil || a.Shadow || len(a.In) == 0 || rand.Float64() >= k.options.Share {
		return
	}
	r := request{version: a.Version, id: a.ID, time: time.Now(), in: a.In, out: a.Out, unseen: a.Unseen}
	if isText(a) {
		r.in = a.Asked
	}
	apart := r.rows() > 0 && perrow.Check(a.Version.Queue, r.out, r.rows()) == nil
	for _, t := range slices.Concat(r.in, r.out) {
		r.bytes += int64(len(t.Data))
		apart = apart && t.Rows() == r.rows()
	}
	for _, c := range r.unseen {
		r.bytes += int64(cellBytes + len(c.Text))
	}
	r.bytes += int64(r.rows() * (rowBytes + len(r.id)))
	switch {
	case !apart:
		k.drop(r, "shape")
	case r.id == "" || len(r.id) > idBytes:
		k.drop(r, "id")
	case k.queued.Add(r.bytes) > queueBytes || !k.offer(r):
		k.queued.Add(-r.bytes)
		k.drop(r, "queue")
	}
}

func (k *Keeper) offer(r request) bool {
	r.in, r.out, r.unseen = clone(r.in), clone(r.out), slices.Clone(r.unseen)
	select {
	case k.queue <- r:
		return true
	default:
		return false
	}
}

func clone(tensors []serving.Tensor) []serving.Tensor {
	tensors = slices.Clone(tensors)
	for i, t := range tensors {
		tensors[i].Shape, tensors[i].Data = slices.Clone(t.Shape), slices.Clone(t.Data)
	}
	return tensors
}

// isText reports whether the client sent text that the server converted to numeric input. Training needs the
// original text.
func isText(a repository.Answer) bool {
	return len(a.Asked) == 1 && a.Asked[0].Type == serving.BYTES && a.In[0].Type != serving.BYTES &&
		len(a.Version.About().Columns) == 0
}

func (k *Keeper) drop(r request, reason string) {
	k.dropped.WithLabelValues(r.version.Model, reason).Add(float64(max(r.rows(), 1)))
}

// Run writes rows, joins labels and removes old files until ctx is done. It flushes the queue before returning.
func (k *Keeper) Run(ctx context.Context) {
	defer close(k.ended)
	tick := time.NewTicker(min(writeEvery, max(k.options.For/2, time.Second)))
	defer tick.Stop()
	k.folder.scan()
	k.trim(0)
	for {
		select {
		case r := <-k.queue:
			k.add(r)
		case join := <-k.joins:
			join()
		case <-tick.C:
			k.flush()
			k.folder.scan()
			k.trim(0)
		case <-ctx.Done():
			k.flush()
			return
		}
	}
}

func (k *Keeper) add(r request) {
	k.queued.Add(-r.bytes)
	key := keyOf(r)
	if k.batches[key] == nil {
		k.batches[key] = new(batch)
	}
	k.batches[key].requests = append(k.batches[key].requests, r)
	k.pending += r.bytes
	if k.pending >= min(fileBytes, k.options.Bytes/8) {
		k.write()
	}
}

// flush writes all queued and buffered rows to the prediction log's files.
func (k *Keeper) flush() {
	for range len(k.queue) {
		k.add(<-k.queue)
	}
	k.write()
}

func (k *Keeper) write() {
	for _, b := range k.batches {
		first, rows := b.requests[0], float64(b.rows())
		err := k.store(b)
		switch {
		case err == nil:
			k.rows.WithLabelValues(first.version.Model, first.version.Name()).Add(rows)
			if k.failing {
				k.options.Say("the prediction log is being written again")
			}
		case !k.failing:
			k.options.Say(fmt.Sprintf("cannot write the prediction log: %v; requests are still served", err))
			fallthrough
		default:
			k.dropped.WithLabelValues(first.version.Model, "disk").Add(rows)
		}
		k.failing = err != nil
	}
	clear(k.batches)
	k.pending = 0
}

func (k *Keeper) store(b *batch) error {
	content, ids, err := b.encode()
	if err != nil {
		return err
	}
	size := charge(int64(len(content)), len(ids))
	if size > k.options.Bytes {
		return errors.New("a single request exceeds the log's size limit")
	}
	k.trim(size)
	defer k.trim(0)
	first := b.requests[0]
	return k.folder.addRows(first.version.Model, first.time, content, ids)
}

// trim removes expired files from the prediction log, and then old files until the given number of additional bytes
// fits within the size limit.
func (k *Keeper) trim(room int64) {
	k.bytes.Set(float64(k.folder.trim(time.Now().Add(-k.options.For), k.options.Bytes-room)))
}
