package control

import "sync"

// commands delivers the launcher's commands on a channel. It buffers at most one command and merges new commands
// into it.
type commands struct {
	ch chan Command

	mu  sync.Mutex
	seq uint64
}

func newCommands() *commands { return &commands{ch: make(chan Command, 1)} }

// received delivers a launcher command that was broadcast, or refetched after a reconnect. It ignores a command
// that it has seen before.
func (c *commands) received(o order) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.Seq <= c.seq {
		return
	}
	c.seq = o.Seq
	c.offer(o.Command)
}

// initial handles the last command that the launcher issued before this client connected. It delivers a stop, which
// also applies to ranks that join later. It drops a checkpoint request, which applies only to the ranks that were
// present.
func (c *commands) initial(o order) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.Seq <= c.seq {
		return
	}
	c.seq = o.Seq
	if o.Command.Stop {
		c.offer(o.Command)
	}
}

// offer puts cmd on the channel, merged with any command that has not been received yet. Only the holder of mu
// sends, so the channel has room once it has been emptied.
func (c *commands) offer(cmd Command) {
	select {
	case open := <-c.ch:
		cmd.Stop = cmd.Stop || open.Stop
		cmd.Checkpoint = cmd.Checkpoint || open.Checkpoint
		cmd.Stacks = cmd.Stacks || open.Stacks
		if cmd.Why == "" {
			cmd.Why = open.Why
		}
	default:
	}
	c.ch <- cmd
}
