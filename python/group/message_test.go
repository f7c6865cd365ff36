package group

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/kernels"
)

// deliver posts messages in their order, and waits for all of them.
func deliver(g *Group, messages ...Message) (err error) {
	for i, m := range messages {
		m.ID = int64(i + 1)
		if err := g.Post(m); err != nil {
			return err
		}
	}
	for range messages {
		r, _ := g.Finished()
		err = errors.Join(err, r.Err)
	}
	return err
}

// Each rank sends four messages to the next, which asks for them in another order.
func TestMessages(t *testing.T) {
	for _, transport := range []string{"", "tcp"} {
		ranks(t, 3, Config{Transport: transport, Patience: time.Minute}, func(rank int, g *Group) {
			data := func(from, i int) []int32 { return slices.Repeat([]int32{int32(10*from + i)}, 50000*i) }
			before := (rank + 2) % 3
			var messages []Message
			var got [4][]int32
			for i := range got {
				messages = append(messages, Message{Send: true, Peer: (rank + 1) % 3, Tag: int64(i % 2), Data: kernels.Of(data(rank, i))})
			}
			for _, i := range []int{1, 3, 0, 2} {
				got[i] = data(-1, i)
				messages = append(messages, Message{Peer: []int{before, Anyone}[i/2], Tag: int64(i % 2), Data: kernels.Of(got[i])})
			}
			if err := deliver(g, messages...); err != nil {
				t.Errorf("rank %d over %q: %v", rank, transport, err)
			}
			for i := range got {
				if !slices.Equal(got[i], data(before, i)) {
					t.Errorf("rank %d over %q: message %d differs from what rank %d has sent", rank, transport, i, before)
				}
			}
		})
	}
}

func TestMessagesFail(t *testing.T) {
	leave := func(*Group) {}
	for _, c := range []struct {
		own   Message
		other func(*Group)
		want  string
	}{
		{Message{Peer: 0}, leave, "want another"},
		{Message{Peer: 2}, leave, "want another"},
		{Message{Peer: Anyone, Send: true}, leave, "want another"},
		{Message{Peer: 1}, leave, "has left"},
		{Message{Peer: Anyone}, leave, "has left"},
		{Message{Peer: 1, Send: true}, leave, "has left"},
		{Message{Peer: 1}, func(g *Group) { g.Abort(errors.New("enough")) }, "enough"},
		{Message{Peer: 1, Send: true, Data: kernels.Of([]int32{1})}, func(g *Group) {
			_ = deliver(g, Message{Data: kernels.Of([]float32{1})}) // rank 0 hears the same
		}, "rank 0 sends 4 bytes of int32, rank 1 expects 4 bytes of float32"},
	} {
		var connected sync.WaitGroup
		connected.Add(2)
		ranks(t, 2, Config{Patience: time.Minute}, func(rank int, g *Group) {
			if err := deliver(g, Message{Peer: 1 - rank, Send: rank == 0}); err != nil {
				t.Errorf("rank %d: %v", rank, err)
			}
			connected.Done()
			connected.Wait()
			if rank == 1 {
				c.other(g)
			} else if err := deliver(g, c.own); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: %v, want to read %q", c.own, err, c.want)
			}
		})
	}
}

func FuzzNote(f *testing.F) {
	seed := notice{accepts: true, id: 1, tag: -2, bytes: 3, of: kernels.Int32}.encode()
	f.Add(seed[:])
	f.Fuzz(func(t *testing.T, data []byte) {
		var frame [noticeBytes]byte
		copy(frame[:], data)
		n := decodeNotice(1, frame)
		if again := decodeNotice(1, n.encode()); again != n {
			t.Errorf("%+v comes back as %+v", n, again)
		}
	})
}
