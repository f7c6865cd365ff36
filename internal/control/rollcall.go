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

// A presence is the message that each task of a Slurm job step sends to the listening task when the tasks
// rendezvous (the roll call). Once all tasks have sent theirs, each receives a rollReply with its rank assignment
// or an error.

type presence struct {
	Task    int    `json:"task"`
	Command string `json:"command"`
	Addr    string `json:"addr"` // address that the task would serve on as rank 0
}

type rollReply struct {
	Seat  Seat   `json:"seat"`
	Error string `json:"error,omitempty"`
}

// seats returns the rank assignment of each task of a job step. Tasks with the same command form one job, in which
// ranks are assigned in task order.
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

// answerRollCall registers this task of a scheduler's job step with the task that hosts the rendezvous, and waits
// for its rank assignment. It keeps waiting briefly after ctx is done. The hosting task times out at about the same
// time, and its reply names the missing tasks.
func answerRollCall(ctx context.Context, raw net.Conn, p presence) (Seat, error) {
	defer context.AfterFunc(ctx, func() { _ = raw.SetReadDeadline(time.Now().Add(responseTimeout)) })()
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
		return Seat{}, fmt.Errorf("the first task, at %s, exited before all tasks had started (%w)", raw.RemoteAddr(), err)
	}
	r, err := decode[rollReply](line)
	if err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	return r.Seat, err
}

// rollCall is the state of the rendezvous of a job step's tasks. The listening task uses it to record which tasks
// have connected.
type rollCall struct {
	end context.CancelCauseFunc

	mu      sync.Mutex
	tasks   []presence
	conns   []*lineConn // indexed by task; nil for missing tasks
	extra   []*lineConn // connections with a duplicate or out-of-range task index
	refusal error       // why the extra connections were rejected
	present int
}

// holdRollCall serves the rendezvous of a job step's tasks on l, until all count tasks have connected or ctx is
// done. It takes ownership of l. The returned function ends the rendezvous if it is still running, and waits until
// all responses have been sent.
func holdRollCall(ctx context.Context, l net.Listener, count int) (finish func()) {
	r := &rollCall{tasks: make([]presence, count), conns: make([]*lineConn, count)}
	ctx, r.end = context.WithCancelCause(ctx)
	// Release the port before responding, so that the step's next program cannot connect to this roll call.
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
		_ = l.Close() // waits for the concurrent Close to finish
		reading.Wait()
		r.answer(context.Cause(ctx))
	})
	return func() {
		r.end(errors.New("the first task has given up: no answer"))
		serving.Wait()
	}
}

// note reads the message with which a task registers on connection c, and records the task. It ends the rendezvous
// once all tasks have registered, or if the task's index is invalid or already taken.
func (r *rollCall) note(ctx context.Context, c *lineConn) {
	defer context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Now()) })()
	line, err := c.read()
	var p presence
	if err == nil {
		p, err = decode[presence](line)
	}
	if err != nil {
		_ = c.Close() // the task counts as missing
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

// answer sends each connected task its rank assignment, or the error if the rendezvous failed, and closes the
// connections.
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
			_ = c.write(replies[i]) // if the task has exited, its job will notice
			_ = c.Close()
		}
	}
}

// failure returns the error message for a failed rendezvous of a job step's tasks. It names the missing tasks, or
// the reason why a task was rejected.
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
