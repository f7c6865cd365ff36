package ram

import (
	"runtime/debug"
	"slices"
	"sync"
	"unsafe"
)

// A Block is working memory that is borrowed from the process's pool.
type Block struct {
	pool   *pool
	memory []byte
	fresh  bool // not yet written, so the system doesn't count it as used
}

// A pool lends working memory, so that a process needs as much as its concurrent computations do, however many
// models and input shapes it has seen.
type pool struct {
	usable func() (bytes int64, limit string)

	turn sync.Mutex // held while borrowing, so that small requests don't starve one that waits for memory

	mu       sync.Mutex
	returned sync.Cond
	idle     []*Block
	lent     int64 // bytes that are borrowed
	fresh    int64 // the part of lent that is in fresh blocks
}

var working = newPool(Usable)

func newPool(usable func() (int64, string)) *pool {
	p := &pool{usable: usable}
	p.returned.L = &p.mu
	return p
}

const (
	minBlock = 1 << 20   // untouched pages cost nothing, so small blocks all have this size
	maxIdle  = 256 << 20 // a larger block goes back to the system after use
)

// Borrow returns a block of at least the given size. It returns preferred, a block that the caller has used before, if
// that is idle and large enough. If memory is short, Borrow waits for other blocks to be returned. If even that would
// not be enough, it returns a *ShortageError at once. A goroutine must hold only one block at a time.
func Borrow(bytes int64, preferred *Block) (*Block, error) { return working.borrow(bytes, preferred) }

func (p *pool) borrow(bytes int64, preferred *Block) (*Block, error) {
	p.turn.Lock()
	defer p.turn.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if b := p.takeIdle(bytes, preferred); b != nil {
			return b, nil
		}
		if n := len(p.idle); n > 0 { // replace one, so that there are never more blocks than concurrent borrowers
			Unmap(p.idle[n-1].memory)
			p.idle = slices.Delete(p.idle, n-1, n)
		}
		short := p.makeRoom(bytes)
		if short == nil || bytes <= minBlock {
			return p.allocate(bytes)
		}
		if p.lent == 0 || int64(short.Free)+p.lent < bytes {
			return nil, short
		}
		p.returned.Wait()
	}
}

// takeIdle lends an idle block of at least the given size, or returns nil if there is none.
func (p *pool) takeIdle(bytes int64, preferred *Block) *Block {
	fits := func(b *Block) bool { return int64(len(b.memory)) >= bytes }
	at := slices.Index(p.idle, preferred)
	if at < 0 || !fits(preferred) {
		at = slices.IndexFunc(p.idle, fits)
	}
	if at < 0 {
		return nil
	}
	b := p.idle[at]
	p.idle = slices.Delete(p.idle, at, at+1)
	p.lent += int64(len(b.memory))
	return b
}

// allocate lends a new block.
func (p *pool) allocate(bytes int64) (*Block, error) {
	memory, err := mapHugePages(int(max(bytes, minBlock)))
	if err != nil {
		return nil, err
	}
	p.lent += int64(len(memory))
	p.fresh += int64(len(memory))
	return &Block{pool: p, memory: memory, fresh: true}, nil
}

// makeRoom returns nil if this many bytes can be allocated. Before it reports a shortage, it releases the idle blocks
// and the heap's garbage.
func (p *pool) makeRoom(bytes int64) *ShortageError {
	if free, _ := p.usable(); bytes <= free-p.fresh {
		return nil
	}
	for _, b := range p.idle {
		Unmap(b.memory)
	}
	p.idle = nil
	debug.FreeOSMemory()
	free, limit := p.usable()
	if bytes <= free-p.fresh {
		return nil
	}
	return &ShortageError{Need: Bytes(bytes), Free: Bytes(max(free-p.fresh, 0)), Limit: limit}
}

func (p *pool) check(bytes int64) error {
	if free, _ := p.usable(); bytes <= free/2 { // clearly enough, so don't hold up the borrowers
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if short := p.makeRoom(bytes); short != nil {
		return short
	}
	return nil
}

// Floats returns the block's memory, which is aligned to a page and holds arbitrary values. It is valid until Return.
func (b *Block) Floats() []float32 {
	return unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(b.memory))), len(b.memory)/4)
}

// Return gives the block back to the pool. If Borrow returns the same block again, its memory has the same address.
func (b *Block) Return() {
	p := b.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lent -= int64(len(b.memory))
	if b.fresh {
		p.fresh -= int64(len(b.memory))
		b.fresh = false
	}
	if len(b.memory) > maxIdle {
		Unmap(b.memory)
	} else {
		p.idle = append(p.idle, b)
	}
	p.returned.Broadcast()
}
