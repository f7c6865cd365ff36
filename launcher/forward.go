package launcher

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
)

// offer publishes the job's program and input files to the agents of other hosts, if there are any.
func (l *launch) offer(agents *control.Agents) (err error) {
	if agents == nil {
		return nil
	}
	l.task, err = jobfiles.Offer(agents, jobfiles.Inputs{Program: l.Program, Binary: l.bin, Args: l.Args, Env: l.forwarded(), Dir: l.dir, Files: l.Files})
	return err
}

// forwarded returns the environment variables to pass to ranks on other hosts, in addition to gorun's own. They are
// the variables named by -x and the settings of any object store that the job uses, with their local values.
func (l *launch) forwarded() []string {
	var env []string
	names := l.Forward
	for _, arg := range append(slices.Clone(l.Args), l.Checkpoint.Dir) {
		_, value, _ := strings.Cut(arg, "=")
		if !store.IsAddress(arg) {
			arg = value
		}
		if store.IsAddress(arg) {
			names = slices.Concat(store.Variables(arg), names)
		}
	}
	for _, v := range names {
		if strings.Contains(v, "=") {
			env = append(env, v)
			continue
		}
		if i := slices.IndexFunc(l.Environ, func(kv string) bool { return strings.HasPrefix(kv, v+"=") }); i >= 0 {
			env = append(env, l.Environ[i])
		}
	}
	return env
}

// remoteCheckpoints reports whether checkpoints go to an object store.
func (l *launch) remoteCheckpoints() bool { return store.IsAddress(l.Checkpoint.Dir) }

// checkBucket validates the object store's URL and settings before anything is started. It sends no requests.
func (l *launch) checkBucket() error {
	b, err := store.Open(l.Checkpoint.Dir, envlist.Lookup(l.Environ))
	if err != nil {
		return refuse("--checkpoint: %v", err)
	}
	b.Close()
	l.Checkpoint.Dir = b.Address
	return nil
}
