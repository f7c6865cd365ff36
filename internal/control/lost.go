package control

import "errors"

// AgentSaves is the line that a job agent prints on standard error if it has lost its launcher and waits for its
// ranks to save a checkpoint. The agent's parent should then allow it SavePatience to exit.
const AgentSaves = "the launcher is gone: waiting for the ranks to save a checkpoint"

// Done returns a channel that is closed when the client is closed or has given up on the launcher.
func (c *Client) Done() <-chan struct{} { return c.link.life.Done() }

// Lost reports whether the client has given up on the launcher. That is permanent.
func (c *Client) Lost() bool { return errors.Is(c.link.err(), ErrLost) }
