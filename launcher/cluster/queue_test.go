package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/launcher/queue"
)

// Any host of the cluster reports which jobs currently hold slots and which are queued.
func TestTheQueueIsKnownEverywhere(t *testing.T) {
	a := start(t, options("h1", "127.0.0.1"))
	b := start(t, options("h2", "127.0.0.2", a.Addr()))
	eventually(t, limit, "both know each other", func() bool { return a.knows() == 2 && b.knows() == 2 })
	job, err := find(t, a.Addr()).Start(t.Context(), "h2", 3, []byte(`{"job":"7f3a","user":"ann"}`))
	if err != nil {
		t.Fatal(err)
	}
	place, err := find(t, a.Addr()).Enqueue(t.Context(), queue.Ticket{ID: "1", User: "bob", Job: "9b1c", Slots: 6, Waited: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	if place.Host != "h1" {
		t.Errorf("the place is on %s, want h1, which was asked", place.Host)
	}
	ask := func() Queue {
		q := find(t, b.Addr()).Queue(t.Context())
		if len(q.Missing) > 0 {
			t.Fatal(q.Missing)
		}
		return q
	}
	q := ask()
	if len(q.Holds) != 1 || q.Holds[0].User != "ann" || q.Holds[0].Job != "7f3a" || q.Holds[0].Host != "h2" || q.Holds[0].Slots != 3 {
		t.Errorf("slots are held by %+v, want 3 of h2 by job 7f3a of ann", q.Holds)
	}
	turns, open := q.Line()
	if len(turns) != 1 || turns[0].Host != "h1" || turns[0].Waited < time.Hour || len(open) != 0 ||
		turns[0].String() != "waits for 6 slots: 5 of 8 are free" {
		t.Errorf("%+v, open %v", turns, open)
	}

	var shown strings.Builder
	if err := errors.Join(WriteHosts(&shown, q.Told(), false), WriteWaiting(&shown, turns)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`held by\nh1 .* rack=3  -\n`, `\nh2 .* rack=3  ann: job 7f3a, 3 slots for \S+ s\n`, `\njob 9b1c · bob · 1 h 0 min · waits for 6 slots: 5 of 8 are free\n$`} {
		if !regexp.MustCompile(want).MatchString(shown.String()) {
			t.Errorf("%s\ndoesn't have %s", shown.String(), want)
		}
	}

	if err := job.Close(); err != nil {
		t.Error(err)
	}
	if turns, open := ask().Line(); len(turns) != 1 || !turns[0].Now || len(open) != 1 || open[0].Free != 2 {
		t.Errorf("after the job: %+v, open %v", turns, open)
	}
	if uses := ask().Uses; len(uses) != 1 || uses[0].User != "ann" || uses[0].Host != "h2" || uses[0].Time <= 0 {
		t.Errorf("what ann had is %+v", uses)
	}
	place.Leave()
	eventually(t, limit, "the place is free", func() bool { return len(ask().Tickets) == 0 })

	// A queue entry is lost with its host, and the job can enqueue again on another host.
	if place, err = find(t, a.Addr()).Enqueue(t.Context(), queue.Ticket{ID: "1", Slots: 6}); err != nil {
		t.Fatal(err)
	}
	client := find(t, a.Addr())
	a.stop()
	<-a.over
	wants(t, place.Renew(queue.Ticket{ID: "1", Slots: 6}), ErrLost, "h1")
	place.Leave()
	if place, err = client.Enqueue(t.Context(), queue.Ticket{ID: "1", Slots: 6}); err != nil || place.Host != "h2" {
		t.Errorf("place %+v (%v), want one on h2", place, err)
	}
	place.Leave()
}

func TestTicketsAreBounded(t *testing.T) {
	var l ledger
	for _, ticket := range []queue.Ticket{
		{Slots: 1}, {ID: "1"}, {ID: "1", Slots: 1, Waited: -1}, {ID: "1", Slots: 1, On: strings.Fields(strings.Repeat("rack=3 ", 100))},
	} {
		wants(t, l.wait(0, ticket, true), ErrUsage, "want at most 512 bytes and at least 1 slot")
	}
	for i := range maxTickets {
		if err := l.wait(i, queue.Ticket{ID: fmt.Sprint(i), Slots: 1, User: strings.Repeat("é", 100)}, true); err != nil {
			t.Fatal(err)
		}
	}
	wants(t, l.wait(-1, queue.Ticket{ID: "one more", Slots: 1}, true), ErrUsage, "500 jobs are already queued on this host")
	if err := l.wait(7, queue.Ticket{ID: "7", Slots: 2}, true); err != nil {
		t.Errorf("one that waits says so again: %v", err)
	}
	if user := l.accounts().Tickets[0].User; len(user) > maxName || strings.Contains(user, "é") {
		t.Errorf("user %q, want %d printable characters at most", user, maxName)
	}
}

// A stop takes effect only if the job's launcher receives it. A job that leaves the queue first has already
// started.
func TestAStopOfAJobThatWaits(t *testing.T) {
	var l ledger
	ticket, stop := queue.Ticket{ID: "1", Slots: 1}, stopRequest{"1", "ann@h1"}
	for _, renews := range []bool{true, false} {
		if err := l.wait(0, ticket, true); err != nil {
			t.Fatal(err)
		}
		s, err := l.stop(stop)
		if err != nil {
			t.Fatal(err)
		}
		if renews {
			wants(t, l.wait(0, ticket, true), ErrStopped, "ann@h1")
		}
		l.withdraw(0)
		<-s.over
		if s.heard != renews {
			t.Errorf("heard: %v, want %v", s.heard, renews)
		}
	}
	if err := l.wait(0, ticket, false); err != nil {
		t.Fatal(err)
	}
	_, err := l.stop(stop)
	wants(t, err, ErrVersion, "older")
}
