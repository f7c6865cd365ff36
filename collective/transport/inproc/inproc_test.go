package inproc

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A rank that waits for a frame blocks durably, so the synctest clock can advance.
func TestWaitsInBubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := NewNetwork()
		var peers []transport.Peer
		for rank := range 2 {
			peers = append(peers, transport.Peer{Rank: rank, Host: "h", Addr: fmt.Sprint(rank)})
		}
		var ranks sync.WaitGroup
		for rank := range 2 {
			f := network.Fabric(fmt.Sprint(rank))
			ranks.Go(func() {
				m, err := f.Mesh(t.Context(), 1, rank, peers)
				if err != nil {
					t.Error(err)
					return
				}
				c, err := m.Conn(1-rank, 0)
				if err != nil {
					t.Error(err)
					return
				}
				large := bytes.Repeat([]byte{7}, transport.EagerBytes+1)
				if rank == 0 {
					err = c.Send(transport.Tag{}, large)
				} else {
					got := make([]byte, len(large))
					err = c.Recv(transport.Tag{}, got, nil)
					if !bytes.Equal(got, large) {
						t.Error("another frame arrived than was sent")
					}
					synctest.Wait()
				}
				if err != nil {
					t.Error(err)
				}
				m.Close(nil)
			})
		}
		ranks.Wait()
	})
}

// Closing an old mesh does not affect a newer mesh that has taken over its address.
func TestLateEnd(t *testing.T) {
	network := NewNetwork()
	peers := []transport.Peer{{Rank: 0, Host: "h", Addr: "0"}, {Rank: 1, Host: "h", Addr: "1"}}
	join := func() (meshes [2]transport.Mesh) {
		var ranks sync.WaitGroup
		for rank := range meshes {
			f := network.Fabric(fmt.Sprint(rank))
			ranks.Go(func() {
				var err error
				if meshes[rank], err = f.Mesh(t.Context(), 1, rank, peers); err != nil {
					t.Error(err)
				}
			})
		}
		ranks.Wait()
		return meshes
	}
	before, now := join(), join()
	before[0].Close(errors.New("the end of an earlier world"))
	for rank, m := range now {
		if err := m.(*Mesh).Err(); err != nil {
			t.Errorf("rank %d ends with %v, want that it lives", rank, err)
		}
	}
}
