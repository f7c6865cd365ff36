package stranger

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	besiegers    = 4                     // clients per port that send garbage
	silent       = 100                   // idle connections per port
	dialInterval = 20 * time.Millisecond // interval between a client's connections
)

// Besiege floods the given ports of other processes with unauthenticated connections until ctx is done. It closes
// all of them before it returns, and returns the number of connections made. random seeds the garbage.
func Besiege(ctx context.Context, random *rand.Rand, tcp, udp []string) (made int) {
	var n atomic.Int64
	var all sync.WaitGroup
	for _, addr := range tcp {
		all.Go(func() { n.Add(int64(holdIdle(ctx, addr))) })
		for range besiegers {
			source := fork(random)
			all.Go(func() { n.Add(int64(sendGarbage(ctx, source, "tcp", addr))) })
		}
	}
	for _, addr := range udp {
		for range besiegers {
			source := fork(random)
			all.Go(func() { n.Add(int64(sendGarbage(ctx, source, "udp", addr))) })
		}
	}
	all.Wait()
	return int(n.Load())
}

// fork returns a new source that is seeded from random.
func fork(random *rand.Rand) *rand.ChaCha8 {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], random.Uint64())
	return rand.NewChaCha8(key)
}

// holdIdle keeps opening TCP connections to addr that send nothing, closing the oldest at the limit, until ctx is
// done. It returns the number of connections made.
func holdIdle(ctx context.Context, addr string) (made int) {
	var there []net.Conn
	defer func() {
		for _, c := range there {
			_ = c.Close() // nothing was sent
		}
	}()
	tick := time.NewTicker(dialInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		if len(there) == silent {
			_ = there[0].Close() // nothing was sent
			there = there[1:]
		}
		if c, err := net.DialTimeout("tcp", addr, time.Second); err == nil {
			there = append(there, c)
			made++
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	return made
}

// sendGarbage repeatedly connects and sends random bytes, most often after a plausible protocol prefix.
func sendGarbage(ctx context.Context, source *rand.ChaCha8, network, addr string) (made int) {
	beginnings := [][]byte{nil, {22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}, []byte("gorun/1\n"), []byte("CONNECT {"), {244, 4}, []byte(`{"id":1,"op":"hello"`)}
	noise := make([]byte, 32<<10)
	tick := time.NewTicker(dialInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		if c, err := net.DialTimeout(network, addr, time.Second); err == nil {
			_, _ = source.Read(noise) // never fails
			size := rand.New(source).IntN(len(noise))
			_ = c.SetDeadline(time.Now().Add(time.Second))
			// The server may already have closed the connection.
			_, _ = c.Write(append(append([]byte{}, beginnings[made%len(beginnings)]...), noise[:size]...))
			if network == "tcp" {
				_ = c.SetReadDeadline(time.Now().Add(dialInterval))
				_, _ = io.Copy(io.Discard, c)
			}
			_ = c.Close() // nothing more to send
			made++
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	return made
}
