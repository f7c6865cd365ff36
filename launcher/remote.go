package launcher

import (
	"maps"
	"slices"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/process"
)

// A spawner starts and signals each of a job's worker processes on the host that it belongs on, through the local
// process.Agent or a remote job agent. It implements the starter interface.
type spawner struct {
	host   string // the local host
	own    *process.Agent
	agents *control.Agents   // nil if there are no other hosts
	at     map[string]string // agent name by member ID; only the engine's goroutine uses this map and the next
	known  map[string]string // agent by host, for hosts that joined later
	past   []control.Event   // the job's history, sent to agents when it ends
}

// agent returns the name of a host's agent.
func (f *spawner) agent(host string) string {
	if a, joined := f.known[host]; joined {
		return a
	}
	return host
}

func (f *spawner) use(host, agent string) {
	if f.known == nil {
		f.known = map[string]string{}
	}
	f.known[host] = agent
}

func (f *spawner) start(o process.Spec) (pid int, err error) {
	f.at[o.Member] = f.agent(o.Host)
	if o.Host == f.host {
		return f.own.Start(o)
	}
	f.agents.Order(f.agent(o.Host), control.AgentOrder{Start: &control.StartOrder{
		Member: o.Member, Rank: o.Rank, Task: o.Task, Env: []byte(strings.Join(o.Env, "\x00")), Warm: o.Warm,
	}})
	return 0, nil // the agent reports the PID
}

func (f *spawner) isLocal(member string) bool { return f.at[member] == f.host }

func (f *spawner) signal(member string, s syscall.Signal) {
	if host := f.at[member]; host != f.host {
		f.agents.Order(host, control.AgentOrder{Signal: &control.SignalOrder{Member: member, Signal: int(s)}})
		return
	}
	f.own.Signal(member, s)
}

func (f *spawner) label(member string, rank int) {
	if host := f.at[member]; host != f.host {
		f.agents.Order(host, control.AgentOrder{Label: &control.LabelOrder{Member: member, Rank: rank}})
		return
	}
	f.own.Label(member, rank)
}

func (f *spawner) endWarm() {
	for _, agent := range slices.Compact(slices.Sorted(maps.Values(f.at))) {
		if agent == f.host {
			f.own.EndWarm()
		} else {
			f.agents.Order(agent, control.AgentOrder{EndWarm: true})
		}
	}
}

func (f *spawner) end(host string) {
	if host != f.host && f.agents != nil {
		f.dismiss(f.agent(host))
	}
}

func (f *spawner) endAll() {
	for _, agent := range slices.Sorted(maps.Values(f.known)) {
		f.dismiss(agent)
	}
}

func (f *spawner) dismiss(agent string) {
	f.agents.Order(agent, control.AgentOrder{End: true, Past: f.past})
}
