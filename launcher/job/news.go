package job

import (
	"cmp"
	"errors"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
)

// EventOf converts an agent's message to an event. It returns nil if the message doesn't concern the state machine.
func EventOf(n control.AgentNews) Event {
	switch {
	case n.Started != nil:
		return Started{n.Started.Member, n.Started.PID}
	case n.Fetching != nil:
		return fetching(*n.Fetching)
	case n.Launched != nil:
		return Launched(*n.Launched)
	case n.NotStarted != nil:
		return NotStarted{n.NotStarted.Member, errors.New(n.NotStarted.Error)}
	case n.Exited != nil:
		return Exited{n.Exited.Member, Ending{
			Status: n.Exited.Status, Signal: syscall.Signal(n.Exited.Signal),
			Starved: n.Exited.Starved, Limit: n.Exited.Limit, LostPeer: n.Exited.LostPeer,
		}}
	case n.Frozen != nil:
		return Frozen(*n.Frozen)
	case n.Drained != nil:
		return Drained{n.Drained.Member, Tail{Lines: n.Drained.Lines, Panic: n.Drained.Panic, Raised: n.Drained.Raised}}
	case n.Hello != nil && n.Hello.Slots > 0:
		return HostUp{n.Hello.Host, n.Host, n.Hello.Slots, *n.Hello}
	case n.Leaves:
		return DrainAsked{Host: n.Host, By: cmp.Or(n.Notice, "its agent was asked to stop"), Leaves: true}
	case n.Signalled != 0:
		return StopAsked{Signal: syscall.Signal(n.Signalled), Relayed: true}
	}
	return nil
}

// NewsOf converts an event that originates in an agent to the message that the agent sends. It is the inverse of
// EventOf, and returns nil for other events.
func NewsOf(e Event) *control.AgentNews {
	switch e := e.(type) {
	case Started:
		return &control.AgentNews{Started: &control.AgentStarted{Member: e.Member, PID: e.PID}}
	case fetching:
		return &control.AgentNews{Fetching: (*control.AgentFetching)(&e)}
	case Launched:
		return &control.AgentNews{Launched: (*control.AgentLaunched)(&e)}
	case NotStarted:
		return &control.AgentNews{NotStarted: &control.AgentNotStarted{Member: e.Member, Error: e.Err.Error()}}
	case Exited:
		return &control.AgentNews{Exited: &control.AgentExited{
			Member: e.Member, Status: e.End.Status, Signal: int(e.End.Signal),
			Starved: e.End.Starved, Limit: e.End.Limit, LostPeer: e.End.LostPeer,
		}}
	case Frozen:
		return &control.AgentNews{Frozen: &control.AgentFrozen{Member: e.Member, PID: e.PID}}
	case Drained:
		return &control.AgentNews{Drained: &control.AgentDrained{Member: e.Member, Lines: e.Tail.Lines, Panic: e.Tail.Panic, Raised: e.Tail.Raised}}
	case DrainAsked:
		return &control.AgentNews{Leaves: true, Notice: e.By}
	case StopAsked:
		return &control.AgentNews{Signalled: int(e.Signal)}
	}
	return nil
}
