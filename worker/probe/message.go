package probe

import (
	"slices"
	"sync"
	"time"
)

// Repetition counts and limits for timing messages between ranks.
const (
	pings   = 24              // round trips of small messages
	repeats = 4               // repetitions of large messages and of concurrent measurements
	stream  = 48              // small messages in a one-way burst
	least   = stream * 100e-9 // minimum duration of a burst, in seconds
	small   = 8 << 10
)

// pingPong times round trips to peer for the message sizes sizes[kind][lo:hi], and stores the results in p.times.
// The rank with leads set sends first.
func (p *prober) pingPong(kind, lo, hi, peer int, leads bool) error {
	for i, bytes := range sizes[kind][lo:hi] {
		n := pings
		if bytes > small {
			n = repeats
		}
		if kind >= remote { // remote links are slower, and there are several pairs
			n /= 2
		}
		var err error
		if p.times[kind][lo+i], err = p.ping(peer, leads, bytes, n); err != nil {
			return err
		}
	}
	return nil
}

// ping times n round trips of the given size to peer. On the rank that sends first (leads), it returns half the
// typical round-trip time in seconds. On the other rank, it returns 0.
func (p *prober) ping(peer int, leads bool, bytes, n int) (float64, error) {
	c, err := p.mesh.Conn(peer, lane)
	if err != nil {
		return 0, err
	}
	t, took := tag(stepPing, bytes), make([]float64, n)
	for i := range took {
		start := time.Now()
		if leads {
			err = p.exchange(c, nil, t, p.send[:bytes], nil)
		}
		if err == nil {
			err = p.exchange(nil, c, t, nil, p.recv[:bytes])
		}
		if err == nil && !leads {
			err = p.exchange(c, nil, t, p.send[:bytes], nil)
		}
		if err != nil {
			return 0, err
		}
		took[i] = time.Since(start).Seconds() / 2
	}
	if !leads {
		return 0, nil // this side's times include waiting for the leader to start
	}
	return lowerQuartile(took), nil
}

// stream returns the interval between small messages in a one-way burst. It subtracts the round trip of the last
// message and its reply, which is significant between distant hosts.
func (p *prober) stream(peer int, leads bool) (float64, error) {
	c, err := p.mesh.Conn(peer, lane)
	if err != nil {
		return 0, err
	}
	way, err := p.ping(peer, leads, tinyBytes, repeats)
	if err != nil {
		return 0, err
	}
	t, took := tag(stepPing, tinyBytes), make([]float64, repeats)
	for i := range took {
		start := time.Now()
		for range stream {
			if leads {
				err = p.exchange(c, nil, t, p.send[:tinyBytes], nil)
			} else {
				err = p.exchange(nil, c, t, nil, p.recv[:tinyBytes])
			}
			if err != nil {
				return 0, err
			}
		}
		if leads {
			err = p.exchange(nil, c, t, nil, p.recv[:tinyBytes])
		} else {
			err = p.exchange(c, nil, t, p.send[:tinyBytes], nil)
		}
		if err != nil {
			return 0, err
		}
		took[i] = time.Since(start).Seconds()
	}
	if !leads {
		return 0, nil
	}
	return max(slices.Min(took)-2*way, least) / stream, nil
}

// sendRecv returns the time to send a message to one rank while receiving a message from another. Each message is
// split evenly across the given number of lanes.
func (p *prober) sendRecv(to, from, bytes, lanes int) (float64, error) {
	took, part := make([]float64, 1+repeats/2), bytes/lanes
	for i := range took {
		start := time.Now()
		errs := make([]error, lanes)
		var others sync.WaitGroup
		for n := 1; n < lanes; n++ {
			others.Go(func() { errs[n] = p.exchangeLane(n, to, from, n*part, part) })
		}
		errs[0] = p.exchangeLane(lane, to, from, 0, part)
		others.Wait()
		for _, err := range errs {
			if err != nil {
				return 0, err
			}
		}
		took[i] = time.Since(start).Seconds()
	}
	return lowerQuartile(took[1:]), nil // the first run includes connecting and waiting for late ranks
}

// exchangeLane sends bytes of the test message, starting at offset at, to one rank while receiving as many from
// another, on the given lane.
func (p *prober) exchangeLane(lane, to, from, at, bytes int) error {
	out, err := p.mesh.Conn(to, lane)
	if err != nil {
		return err
	}
	in, err := p.mesh.Conn(from, lane)
	if err != nil {
		return err
	}
	return p.exchange(out, in, tag(stepPing, bytes), p.send[at:at+bytes], p.recv[at:at+bytes])
}

// lowerQuartile returns the lower quartile of x, which estimates the undisturbed time. It sorts x.
func lowerQuartile(x []float64) float64 {
	slices.Sort(x)
	return x[len(x)/4]
}
