package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A load is a set of clients that send requests until they are stopped.
type load struct {
	clients []*client
	running sync.WaitGroup
	end     context.CancelFunc
}

// A client sends requests on one connection. Its mutex is contended only by the rare calls to reset and result.
type client struct {
	target target
	mu     sync.Mutex
	took   []time.Duration
	failed int
	why    error // the first failure
}

// result holds the measurements of a load.
type result struct {
	Server   string  `json:"server"`
	Clients  int     `json:"clients"`
	Seconds  float64 `json:"seconds"`
	Requests int     `json:"requests"`
	Failed   int     `json:"failed"`
	Why      string  `json:"why,omitempty"`
	Rate     float64 `json:"requests_per_s"`
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
	Reloads  int     `json:"reloads,omitempty"`
}

func (r result) String() string {
	return fmt.Sprintf("%s %d clients: %d requests in %.1f s, %d failed %s; %.0f per second, p50 %.2f ms, p99 %.2f ms",
		r.Server, r.Clients, r.Requests, r.Seconds, r.Failed, r.Why, r.Rate, r.P50, r.P99)
}

func startLoad(ctx context.Context, t target, clients int) *load {
	ctx, end := context.WithCancel(ctx)
	l := &load{end: end}
	for range clients {
		c := &client{target: t}
		l.clients = append(l.clients, c)
		l.running.Go(func() { c.work(ctx) })
	}
	return l
}

// work sends requests in a loop and reconnects after a failure. If the server closes the connection and reports
// that it is not ready, the client stops, as a load balancer would.
func (c *client) work(ctx context.Context) {
	var conn *connection
	for ctx.Err() == nil {
		begin := time.Now()
		var err error
		last := false
		if conn == nil {
			conn, err = c.target.connect()
		}
		if err == nil {
			_, last, err = conn.send()
		}
		took := time.Since(begin)
		if (err != nil || last) && conn != nil {
			conn.Close()
			conn = nil
		}
		c.mu.Lock()
		if err == nil {
			c.took = append(c.took, took)
		} else {
			c.failed++
			if c.why == nil {
				c.why = err
			}
		}
		c.mu.Unlock()
		if last {
			if status, err := c.target.status("/v2/health/ready"); err == nil && status == http.StatusServiceUnavailable {
				break
			}
		}
	}
	if conn != nil {
		conn.Close()
	}
}

// during lets the clients run for the given time. It returns an error if no request succeeded.
func (l *load) during(long time.Duration) error {
	<-time.After(long)
	r := l.result(long)
	if r.Requests == 0 {
		return fmt.Errorf("no request succeeded in %v: %s", long, r.Why)
	}
	return nil
}

func (l *load) reset() {
	for _, c := range l.clients {
		c.mu.Lock()
		c.took, c.failed, c.why = c.took[:0], 0, nil
		c.mu.Unlock()
	}
}

// result returns the measurements since the last reset.
func (l *load) result(span time.Duration) result {
	r := result{Clients: len(l.clients), Seconds: span.Seconds()}
	var all []time.Duration
	for _, c := range l.clients {
		c.mu.Lock()
		all = append(all, c.took...)
		r.Failed += c.failed
		if c.why != nil && r.Why == "" {
			r.Why = c.why.Error()
		}
		c.mu.Unlock()
	}
	r.Requests = len(all)
	r.Rate = float64(len(all)) / span.Seconds()
	slices.Sort(all)
	r.P50, r.P99 = percentile(all, 50), percentile(all, 99)
	return r
}

// stop stops the clients and waits for them.
func (l *load) stop() {
	l.end()
	l.running.Wait()
}

// percentile returns the p-th percentile of sorted, in milliseconds.
func percentile(sorted []time.Duration, p int) float64 {
	if len(sorted) == 0 {
		return 0
	}
	i := (len(sorted)*p+99)/100 - 1
	return float64(sorted[max(i, 0)]) / float64(time.Millisecond)
}
