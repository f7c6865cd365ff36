package ram

import (
	"errors"
	"testing"
	"testing/synctest"
)

const mib = 1 << 20

// limitedPool returns a pool on a system that has the given memory, and counts a block once it has been written.
func limitedPool(bytes int64) *pool {
	var p *pool
	p = newPool(func() (int64, string) {
		used := p.lent - p.fresh
		for _, b := range p.idle {
			used += int64(len(b.memory))
		}
		return bytes - used, "the test"
	})
	return p
}

func mustBorrow(t *testing.T, p *pool, bytes int64, preferred *Block) *Block {
	t.Helper()
	b, err := p.borrow(bytes, preferred)
	if err != nil {
		t.Fatal(err)
	}
	b.Floats()[bytes/4-1] = 1
	return b
}

func TestPoolKeepsOneBlockPerBorrower(t *testing.T) {
	p := limitedPool(100 * mib)
	for _, size := range []int64{2, 5, 3, 9, 4, 8} {
		mustBorrow(t, p, size*mib, nil).Return()
	}
	if len(p.idle) != 1 || len(p.idle[0].memory) != 9*mib {
		t.Errorf("%d idle blocks, the first of %d bytes; want one of 9 MiB", len(p.idle), len(p.idle[0].memory))
	}
}

func TestPoolReturnsThePreferredBlock(t *testing.T) {
	p := limitedPool(100 * mib)
	a, b := mustBorrow(t, p, mib, nil), mustBorrow(t, p, mib, nil)
	a.Return()
	b.Return()
	if mustBorrow(t, p, mib, b) != b {
		t.Error("got another block")
	}
}

func TestPoolWaitsForMemoryThatIsLent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := limitedPool(10 * mib)
		first, second := mustBorrow(t, p, 6*mib, nil), make(chan error, 1)
		go func() {
			_, err := p.borrow(7*mib, nil)
			second <- err
		}()
		if synctest.Wait(); len(second) > 0 {
			t.Fatalf("borrowing 7 MiB beside 6 of 10 returned %v, want it to wait", <-second)
		}
		first.Return()
		if err := <-second; err != nil {
			t.Error(err)
		}
	})
}

func TestPoolRefusesWithoutWaitingWhatCanNeverFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := limitedPool(10 * mib)
		mustBorrow(t, p, 2*mib, nil)
		_, err := p.borrow(11*mib, nil)
		if want := "needs 11 MiB of memory, but the test leaves 8 MiB"; !errors.As(err, new(*ShortageError)) || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	})
}

func TestCheckReleasesIdleBlocks(t *testing.T) {
	p := limitedPool(10 * mib)
	mustBorrow(t, p, 8*mib, nil).Return()
	if err := p.check(9 * mib); err != nil || len(p.idle) > 0 {
		t.Errorf("%d idle blocks: %v", len(p.idle), err)
	}
}
