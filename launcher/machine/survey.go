package machine

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// MostSkew is the largest clock skew between two hosts that is not reported as a problem.
const MostSkew = 5 * time.Second

// A Survey holds the health of several hosts.
type Survey []HostHealth

// HostHealth is the result for one host in a Survey.
type HostHealth struct {
	Name     string   `json:"name"`
	Health   *Health  `json:"health,omitempty"` // nil if the host could not be examined
	Skew     float64  `json:"skew_seconds"`     // how far the host's clock is ahead of the local clock
	Problems []string `json:"problems"`
}

// An Examination is a function that checks a host's health. It runs gorun there with args and returns the output.
type Examination func(ctx context.Context, host string, args []string) ([]byte, error)

// ExamineHosts examines all hosts concurrently. It listens on bind while it does so, and each host checks that it
// can connect back.
func ExamineHosts(ctx context.Context, names []string, bind string, ask Examination) (Survey, error) {
	l, err := net.Listen("tcp", net.JoinHostPort(bind, "0"))
	if err != nil {
		return nil, &words.Refusal{Status: control.StatusNoHost, Text: err.Error()}
	}
	defer func() { _ = l.Close() }() // the connections carry no data
	_, mtu := interfaceOf(bind)
	all := make(Survey, len(names))
	var asked sync.WaitGroup
	for i, name := range names {
		asked.Go(func() {
			sent := time.Now()
			out, err := ask(ctx, name, []string{"doctor", "--json", "--dial", l.Addr().String()})
			all[i] = judge(name, out, err, mtu, sent, time.Now())
		})
	}
	asked.Wait()
	return all, nil
}

// judge lists the problems of the named remote host, given out and err, the result of running gorun doctor there.
// The problems include clock skew, and an MTU that differs from mtu, the local one. The request was sent at the
// time asked, and the response arrived at the time came.
func judge(name string, out []byte, err error, mtu int, asked, came time.Time) HostHealth {
	h := HostHealth{Name: name, Problems: []string{}}
	problem := func(format string, args ...any) { h.Problems = append(h.Problems, fmt.Sprintf(format, args...)) }
	var health Health
	if err == nil {
		if bad := json.Unmarshal(out, &health); bad != nil {
			err = fmt.Errorf("unexpected output from gorun doctor: %.60q", out)
		}
	}
	if err != nil {
		problem("%s", words.Line(strings.TrimPrefix(err.Error(), name+": ")))
		return h
	}
	h.Health = &health
	for _, p := range health.Problems {
		if !strings.HasPrefix(p, "no go command") { // programs are built on the launcher's host
			problem("%s", p)
		}
	}
	// The host read its clock between the two times.
	before, after := float64(asked.UnixMicro())/1e6, float64(came.UnixMicro())/1e6
	switch {
	case health.Now < before:
		h.Skew = health.Now - before
	case health.Now > after:
		h.Skew = health.Now - after
	}
	if off := time.Duration(h.Skew * float64(time.Second)); off.Abs() > MostSkew {
		problem("its clock is %v off", off.Round(time.Second))
	}
	switch w := health.Way; {
	case w == nil:
	case w.Error != "":
		problem("it can't connect to this host: %s: check for a firewall; gorun needs all ports above 1024", w.Error)
	case mtu > 0 && w.MTU > 0 && w.MTU != mtu:
		problem("%s has an MTU of %d, but this host's interface has %d: large frames may be lost", w.Interface, w.MTU, mtu)
	}
	return h
}

// OK reports whether no host has any problems.
func (s Survey) OK() bool {
	for _, h := range s {
		if len(h.Problems) > 0 {
			return false
		}
	}
	return true
}

// Write writes s as a table or, if asJSON is set, as JSON.
func (s Survey) Write(w io.Writer, asJSON bool) error {
	if asJSON {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(s)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(t, "host\taddress\tcores\tmemory\tshm\tGPUs\tclock\t") // Flush returns the error
	for _, h := range s {
		row := "–\t–\t–\t–\t–\t–"
		if x := h.Health; x != nil {
			from := "unknown"
			if x.Way != nil {
				from = x.Way.From
			}
			row = fmt.Sprintf("%s\t%d\t%s\t%s\t%d\t%+.1f s", from, x.UsableCores, size(x.FreeMemoryBytes), size(x.FreeSharedBytes), len(x.GPUs), h.Skew)
		}
		state := "ok"
		if len(h.Problems) > 0 {
			state = strings.Join(h.Problems, "; ")
		}
		_, _ = fmt.Fprintf(t, "%s\t%s\t%s\n", h.Name, row, state)
	}
	return t.Flush()
}
