package tcp

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A sparseJob has enough ranks for a tree of three levels.
type sparseJob struct {
	fabrics []*Fabric
	peers   []transport.Peer
	meshes  []*Mesh
}

func newSparseJob(t *testing.T) *sparseJob {
	j := &sparseJob{meshes: make([]*Mesh, 40)}
	for rank := range j.meshes {
		f := listen(t, testConfig())
		j.fabrics, j.peers = append(j.fabrics, f), append(j.peers, transport.Peer{Rank: rank, Host: "h", Addr: f.Addr()})
	}
	return j
}

// each calls f for all ranks concurrently, and returns their errors.
func (j *sparseJob) each(f func(rank int) error) []error {
	errs := make([]error, len(j.meshes))
	var all sync.WaitGroup
	for rank := range errs {
		all.Go(func() { errs[rank] = f(rank) })
	}
	all.Wait()
	return errs
}

func (j *sparseJob) join(t *testing.T, gen uint64) *sparseJob {
	t.Helper()
	if err := errors.Join(j.each(func(rank int) error {
		m, err := j.fabrics[rank].Mesh(t.Context(), gen, rank, j.peers)
		j.meshes[rank], _ = m.(*Mesh)
		return err
	})...); err != nil {
		t.Fatal(err)
	}
	return j
}

// shift sends each rank's number to the rank that is the given distance ahead of it.
func (j *sparseJob) shift(distance int) error {
	n := len(j.meshes)
	return errors.Join(j.each(func(rank int) error {
		from, got := (rank+n-distance)%n, []byte{0}
		out, err := j.meshes[rank].Conn((rank+distance)%n, 0)
		if err != nil {
			return err
		}
		in, err := j.meshes[rank].Conn(from, 0)
		if err != nil {
			return err
		}
		if err = errors.Join(out.Send(transport.Tag{}, []byte{byte(rank)}), in.Recv(transport.Tag{}, got, nil)); err == nil && int(got[0]) != from {
			err = fmt.Errorf("rank %d received %d, want %d", rank, got[0], from)
		}
		return err
	})...)
}

func (j *sparseJob) pairs() (n int) {
	for _, m := range j.meshes {
		m.mu.Lock()
		n += len(m.controls)
		m.mu.Unlock()
	}
	return n / 2
}

func TestASparseMeshConnectsOnlyWhatIsUsed(t *testing.T) {
	j := newSparseJob(t)
	for gen := uint64(1); gen <= 5; gen++ {
		if got := j.join(t, gen).pairs(); got != 39 {
			t.Fatalf("generation %d starts with %d connected pairs, want the tree's 39", gen, got)
		}
		// At a distance of 20, both ranks of a pair dial at the same time. One such pair is in the tree.
		if err := j.shift(20); err != nil {
			t.Fatal(err)
		}
		if got := j.pairs(); got != 39+19 {
			t.Fatalf("generation %d has %d connected pairs after an exchange, want %d", gen, got, 39+19)
		}
		if err := errors.Join(j.shift(1), j.shift(7)); err != nil {
			t.Fatal(err)
		}
		j.each(func(rank int) error { return j.meshes[rank].Close(errors.New("next")) })
	}
}

func TestALossReachesAllRanksOfASparseMesh(t *testing.T) {
	for _, lost := range []int{0, 2, 39} { // the root, an inner rank and a leaf
		j := newSparseJob(t).join(t, 1)
		j.fabrics[lost].Kill()
		for rank, m := range j.meshes {
			<-m.Done()
			named := -1
			if e, ok := errors.AsType[*transport.AbortError](m.Err()); ok {
				named = e.Rank
			} else if e, ok := errors.AsType[*transport.PeerError](m.Err()); ok {
				named = e.Rank
			}
			if rank != lost && (named != lost || !errors.Is(m.Err(), transport.ErrLost)) {
				t.Errorf("rank %d fails with %q, want the loss of rank %d", rank, m.Err(), lost)
			}
		}
	}
}

func TestNoRankOfASparseMeshStartsWithoutAllOthers(t *testing.T) {
	j := newSparseJob(t)
	parent, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	others, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	j.each(func(rank int) error {
		switch rank {
		case 39:
		case 9:
			defer giveUp()
			if _, err := j.fabrics[rank].Mesh(parent, 1, rank, j.peers); err == nil || !strings.Contains(err.Error(), j.peers[39].Addr) {
				t.Errorf("the parent of the missing rank 39 gets %v, want an error that names it", err)
			}
		default:
			if _, err := j.fabrics[rank].Mesh(others, 1, rank, j.peers); err == nil {
				t.Errorf("rank %d has joined without rank 39", rank)
			}
		}
		return nil
	})
}

func TestAnUnconnectedRankThatHasLeftFailsOnlyItsCallers(t *testing.T) {
	j := newSparseJob(t).join(t, 1)
	j.meshes[39].Close(nil)
	if _, err := j.meshes[20].Conn(39, 0); !errors.Is(err, transport.ErrLost) || j.meshes[20].Err() != nil {
		t.Errorf("Conn returns %v and the mesh has %v, want a loss and an open mesh", err, j.meshes[20].Err())
	}
}
