package worker

import (
	"errors"
	"slices"
	"sync"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
)

// A bucketPool keeps the memory of a finished session's gradient buckets for the next session, which usually needs
// the same sizes. New memory costs one page fault per page, in every rank that shares it, and that is a large part
// of recovery time. Reused memory is not zeroed.
//
// Only the training goroutine may use the pool.
type bucketPool struct {
	allocator
	kept      [][]byte       // freed buffers
	reserving sync.WaitGroup // guards the next two fields
	reserved  []byte         // preallocated block from which buckets are taken
	left      []byte         // unused tail of reserved
	lent      [][]byte
}

// bucketStride is the alignment of buckets within a bucketPool's preallocated memory, so that no two share a page.
const bucketStride = 4096

// reserve allocates gradient memory and touches its pages in the background. It is called while a process joins a
// job, before the bucket layout is known. Closing the channel stops it from touching further pages.
func (s *bucketPool) reserve(bytes int, over <-chan struct{}) {
	s.reserving.Go(func() {
		// If memory is short, the error is reported when a bucket is allocated.
		s.reserved, _ = s.allocator.Alloc(bytes)
		s.left = s.reserved
		prefault([][]byte{s.reserved}, over)
	})
}

// bucketBytes returns an upper bound on the total size of the gradient buckets for st's model, however the
// gradients are grouped.
func bucketBytes(st *State) int {
	bytes, typ := bucketStride, kernels.Float32
	if st.Wire != 0 {
		typ = st.Wire
	}
	sparse := sparseParams(st.Model)
	for i, t := range st.Model.Params() {
		if !slices.Contains(sparse, i) {
			bytes += typ.Bytes(t.Data.Len()) + bucketStride
		}
	}
	return bytes
}

// Alloc returns a pooled buffer of the given size, or new memory.
func (s *bucketPool) Alloc(bytes int) (p []byte, err error) {
	s.reserving.Wait()
	if at := slices.IndexFunc(s.kept, func(p []byte) bool { return len(p) == bytes }); at >= 0 {
		p = s.kept[at]
		s.kept = slices.Delete(s.kept, at, at+1)
	} else if err := s.clear(); err != nil { // the layout changed, so no pooled buffer will fit
		return nil, err
	} else if stride := (bytes + bucketStride - 1) &^ (bucketStride - 1); stride <= len(s.left) {
		p, s.left = s.left[:bytes:bytes], s.left[stride:]
	} else if p, err = s.allocator.Alloc(bytes); err != nil {
		return nil, err
	}
	s.lent = append(s.lent, p)
	return p, nil
}

// Free returns p to the pool.
func (s *bucketPool) Free(p []byte) error {
	s.lent = slices.DeleteFunc(s.lent, func(q []byte) bool { return unsafe.SliceData(q) == unsafe.SliceData(p) })
	s.kept = append(s.kept, p)
	return nil
}

// clear releases the pooled buffers.
func (s *bucketPool) clear() error {
	var errs []error
	for _, p := range s.kept {
		if s.within(p) < 0 {
			errs = append(errs, s.allocator.Free(p))
		}
	}
	s.kept, s.left = nil, s.reserved
	for _, p := range s.lent {
		if at := s.within(p); at >= 0 { // free space starts after the last buffer in use
			end := min((at+len(p)+bucketStride-1)&^(bucketStride-1), len(s.reserved))
			s.left = s.reserved[max(end, len(s.reserved)-len(s.left)):]
		}
	}
	return errors.Join(errs...)
}

// within returns the offset of p in the pool's preallocated memory, s.reserved, or -1 if p is outside it.
func (s *bucketPool) within(p []byte) int {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(p))) - uintptr(unsafe.Pointer(unsafe.SliceData(s.reserved)))
	if at >= uintptr(len(s.reserved)) {
		return -1
	}
	return int(at)
}

// close releases all memory.
func (s *bucketPool) close() error {
	s.reserving.Wait()
	err := s.clear()
	if s.reserved != nil {
		err = errors.Join(err, s.allocator.Free(s.reserved))
	}
	return err
}
