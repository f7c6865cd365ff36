package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"
)

// In a roll call every task of a step sends one line, its presence, to the task that listens. Once all
// have, each gets one line back: its seat, or why there is none.

type presence struct {
	Task    int    `json:"task"`
	Command string `json:"command"`
	Addr    string `json:"addr"` // where it would serve as rank 0
}

type rollReply struct {
	Seat  Seat   `json:"seat"`
	Error string `json:"error,omitempty"`
}

// seats groups tasks by command. The ranks of a job are in the order of its tasks.
func seats(tasks []presence) []Seat {
	jobs := map[string][]int{}
	for i, t := range tasks {
		jobs[t.Command] = append(jobs[t.Command], i)
	}
	all := make([]Seat, len(tasks))
	for _, members := range jobs {
		for rank, i := range members {
			all[i] = Seat{Rank: rank, Size: len(members), Jobs: len(jobs), Addr: tasks[members[0]].Addr}
		}
	}
	return all
}

// answerRollCall reports a task as present and waits for its seat. It goes on waiting briefly after ctx
// has ended, because the listening task gives up at about the same time, and knows who is missing.
func answerRollCall(ctx context.Context, raw net.Conn, p presence) (Seat, error) {
	defer context.AfterFunc(ctx, func() { _ = raw.SetReadDeadline(time.Now().Add(answerWithin)) })()
	c := newLineConn(raw)
	var line []byte
	err := c.write(p)
	if err == nil {
		line, err = c.read()
	}
	if err != nil && ctx.Err() != nil {
		return Seat{}, fmt.Errorf("%w from some of the other tasks", context.Cause(ctx))
	}
	if err != nil {
		return Seat{}, fmt.Errorf("the first task, at %s, has ended before all tasks had started (%w)", raw.RemoteAddr(), err)
	}
	r, err := decode[rollReply](line)
	if err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	return r.Seat, err
}

// rollCall is the listening task's list of who is present.
type rollCall struct {
	end context.CancelCauseFunc

	mu      sync.Mutex
	tasks   []presence
	conns   []*lineConn // by task; nil for those that are missing
	extra   []*lineConn // of tasks that can't be in the step
	refusal error       // why those can't
	present int
}

// holdRollCall takes over a listener, and serves a roll call of count tasks until all are present or ctx
// ends. The function that it returns ends the roll call if need be, and waits until all have their answers.
func holdRollCall(ctx context.Context, l net.Listener, count int) (finish func()) {
	r := &rollCall{tasks: make([]presence, count), conns: make([]*lineConn, count)}
	ctx, r.end = context.WithCancelCause(ctx)
	// The port is free before anybody has an answer, so that the step's next program can't reach this roll call.
	context.AfterFunc(ctx, func() { _ = l.Close() })
	var serving sync.WaitGroup
	serving.Go(func() {
		var reading sync.WaitGroup
		for {
			c, err := l.Accept()
			if err != nil {
				r.end(err)
				break
			}
			reading.Go(func() { r.note(ctx, newLineConn(c)) })
		}
		_ = l.Close() // waits for the other call
		reading.Wait()
		r.answer(context.Cause(ctx))
	})
	return func() {
		r.end(errors.New("the first task has given up: no answer"))
		serving.Wait()
	}
}

// note reads a task's presence.
func (r *rollCall) note(ctx context.Context, c *lineConn) {
	defer context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Now()) })()
	line, err := c.read()
	var p presence
	if err == nil {
		p, err = decode[presence](line)
	}
	if err != nil {
		_ = c.Close() // its task counts as missing
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.Task < 0 || p.Task >= len(r.conns) || r.conns[p.Task] != nil {
		r.extra = append(r.extra, c)
		r.refusal = fmt.Errorf("task %d runs several training programs at once", p.Task)
		r.end(r.refusal)
		return
	}
	r.tasks[p.Task], r.conns[p.Task] = p, c
	r.present++
	if r.present == len(r.conns) {
		r.end(nil)
	}
}

// answer tells all who are present how the roll call has ended, and hangs up.
func (r *rollCall) answer(cause error) {
	replies := make([]rollReply, len(r.conns)+len(r.extra))
	if r.present == len(r.conns) && r.refusal == nil {
		for i, s := range seats(r.tasks) {
			replies[i].Seat = s
		}
	} else {
		why := r.failure(cause)
		for i := range replies {
			replies[i].Error = why
		}
	}
	for i, c := range append(r.conns, r.extra...) {
		if c != nil {
			_ = c.write(replies[i]) // a task that has ended is missed by its job
			_ = c.Close()
		}
	}
}

// failure says why a roll call has failed.
func (r *rollCall) failure(cause error) string {
	const named = 8
	var missing []string
	for i, c := range r.conns {
		if c == nil {
			missing = append(missing, strconv.Itoa(i))
		}
	}
	switch {
	case r.refusal != nil:
		return r.refusal.Error()
	case len(missing) == 1:
		return fmt.Sprintf("%v from task %s", cause, missing[0])
	case len(missing) > named:
		return fmt.Sprintf("%v from tasks %s and %d more", cause, strings.Join(missing[:named], ", "), len(missing)-named)
	}
	return fmt.Sprintf("%v from tasks %s", cause, strings.Join(missing, ", "))
}
