//go:build gpu && linux && amd64

package cuda

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"testing"
)

// startOwner runs the test in a second process, which calls share and waits to be killed. It returns the key that
// share returned there.
func startOwner(b *bench, share func() Key) (key Key, kill func()) {
	if os.Getenv(peer) != "" {
		key = share()
		os.Stdout.Write(key[:])
		io.Copy(io.Discard, os.Stdin)
		b.SkipNow()
	}
	owner := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^"+b.Name()+"$")
	owner.Env, owner.Stderr = append(os.Environ(), peer+"=1"), os.Stderr
	_, err := owner.StdinPipe()
	b.must(err)
	out, err := owner.StdoutPipe()
	b.must(err)
	b.must(owner.Start())
	_, err = io.ReadFull(out, key[:])
	b.must(err)
	return key, func() {
		b.must(owner.Process.Kill())
		owner.Wait()
	}
}

func TestSharedMemoryOutlivesItsOwner(t *testing.T) {
	const n = 1004
	b := start(t)
	threes := b.put(slices.Repeat([]float32{3}, n))
	key, kill := startOwner(b, func() Key {
		m, key, err := b.AllocShared(4 * n)
		b.must(err)
		b.must(b.stream.Copy(m.Pointer, threes, n))
		b.must(b.stream.Synchronize())
		return key
	})
	m, err := b.OpenShared(key)
	b.must(err)
	kill()
	for rank := range 2 {
		b.must(SumPeers(b.stream, []Pointer{threes, m.Pointer}, rank, n))
	}
	b.near("sums", b.get(m.Pointer, n), slices.Repeat([]float64{6}, n), 0)
	b.must(m.Close())
	if _, err := b.OpenShared(key); err == nil {
		t.Error("the key is valid after its owner's death")
	}
}

func TestFakeDriverPoisonsContextWhenIPCOwnerDies(t *testing.T) {
	b := start(t, "delay=0")
	key, kill := startOwner(b, func() Key {
		key, err := b.Key(b.room(4))
		b.must(err)
		return key
	})
	p, err := b.OpenPeer(key)
	b.must(err)
	kill()
	for range 2 {
		if err := b.Synchronize(); !errors.Is(err, ErrLaunch) {
			t.Errorf("error %v, want an illegal access", err)
		}
	}
	b.order("") // clears the error
	b.must(b.ClosePeer(p))
}
