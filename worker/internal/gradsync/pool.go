package gradsync

import (
	"errors"
	"slices"
	"sync"
	"unsafe"
)

// A Pool keeps the memory of a finished session's gradient buckets for the next session, which usually needs
// the same sizes. New memory costs one page fault per page, in every rank that shares it, and that is a large part
// of recovery time. Reused memory is not zeroed.
//
// Only the training goroutine may use the pool.
type Pool struct {
	source    Allocator
	kept      [][]byte       // freed buffers
	reserving sync.WaitGroup // guards the next two fields
	reserved  []byte         // preallocated block from which buckets are taken
	left      []byte         // unused tail of reserved
	lent      [][]byte
}

// bucketStride is the alignment of buckets within a Pool's preallocated memory, so that no two share a page.
const bucketStride = 4096

// NewPool returns an empty pool that takes its memory from source.
func NewPool(source Allocator) *Pool { return &Pool{source: source} }

// Reserve allocates gradient memory and touches its pages in the background. It is called while a process joins a
// job, before the bucket layout is known. Closing stop keeps it from touching further pages.
func (pool *Pool) Reserve(bytes int, stop <-chan struct{}) {
	pool.reserving.Go(func() {
		// If memory is short, the error is reported when a bucket is allocated.
		pool.reserved, _ = pool.source.Alloc(bytes)
		pool.left = pool.reserved
		Prefault([][]byte{pool.reserved}, stop)
	})
}

// Alloc returns a pooled buffer of the given size, or new memory.
func (pool *Pool) Alloc(bytes int) (p []byte, err error) {
	pool.reserving.Wait()
	if at := slices.IndexFunc(pool.kept, func(p []byte) bool { return len(p) == bytes }); at >= 0 {
		p = pool.kept[at]
		pool.kept = slices.Delete(pool.kept, at, at+1)
	} else if err := pool.Trim(); err != nil { // the layout changed, so no pooled buffer will fit
		return nil, err
	} else if stride := (bytes + bucketStride - 1) &^ (bucketStride - 1); stride <= len(pool.left) {
		p, pool.left = pool.left[:bytes:bytes], pool.left[stride:]
	} else if p, err = pool.source.Alloc(bytes); err != nil {
		return nil, err
	}
	pool.lent = append(pool.lent, p)
	return p, nil
}

// Free returns p to the pool.
func (pool *Pool) Free(p []byte) error {
	pool.lent = slices.DeleteFunc(pool.lent, func(q []byte) bool { return unsafe.SliceData(q) == unsafe.SliceData(p) })
	pool.kept = append(pool.kept, p)
	return nil
}

// Trim releases the pooled buffers.
func (pool *Pool) Trim() error {
	var errs []error
	for _, p := range pool.kept {
		if pool.within(p) < 0 {
			errs = append(errs, pool.source.Free(p))
		}
	}
	pool.kept, pool.left = nil, pool.reserved
	for _, p := range pool.lent {
		if at := pool.within(p); at >= 0 { // free space starts after the last buffer in use
			end := min((at+len(p)+bucketStride-1)&^(bucketStride-1), len(pool.reserved))
			pool.left = pool.reserved[max(end, len(pool.reserved)-len(pool.left)):]
		}
	}
	return errors.Join(errs...)
}

// within returns the offset of p in the memory that Reserve preallocated, or -1 if p is outside it.
func (pool *Pool) within(p []byte) int {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(p))) - uintptr(unsafe.Pointer(unsafe.SliceData(pool.reserved)))
	if at >= uintptr(len(pool.reserved)) {
		return -1
	}
	return int(at)
}

// Close releases all memory.
func (pool *Pool) Close() error {
	pool.reserving.Wait()
	err := pool.Trim()
	if pool.reserved != nil {
		err = errors.Join(err, pool.source.Free(pool.reserved))
	}
	return err
}
