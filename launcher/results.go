package launcher

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/access"
	"github.com/gorun-ml/gorun/launcher/internal/sharing"
	"github.com/gorun-ml/gorun/launcher/words"
)

// startProbe prepares a test of whether agents on the cluster's hosts can access the checkpoint directory. It
// stores the test in l.probe, which is passed to the agents that are started next. The caller must call done once
// those agents have reported their results.
func (l *launch) startProbe() (done func()) {
	if l.Reach.Agents == "" || l.Checkpoint.Dir == "" || l.remoteCheckpoints() {
		return func() {}
	}
	p := sharing.NewProbe(l.Checkpoint.Dir, l.Checkpoint.Resume)
	l.probe = p
	return func() {
		p.Close()
		l.probe = nil
	}
}

// shareCheckpoints gives agents that run as another user access to the checkpoint directory, based on the access
// that they reported in their hello messages. It returns an error if that is impossible.
func (l *launch) shareCheckpoints(hello map[string]control.AgentHello) error {
	for _, host := range slices.Sorted(maps.Keys(hello)) {
		a := hello[host].Access
		if l.probe == nil || a.User == "" {
			continue
		}
		if problem := l.probe.Share(a); problem != "" {
			return refuse("--checkpoint %s: ranks on host %s run as user %s, %s", l.probe.Dir, host, a.User, problem)
		}
		l.Checkpoint.Owner = a.Owner
	}
	return nil
}

// A resultFile is a file with a detached job's results (--verdict or --metrics), and the flag that names it. The
// leading coordinator replica writes the file.
type resultFile struct{ flag, path string }

func (o *Options) resultFiles() []resultFile {
	return slices.DeleteFunc([]resultFile{{"--verdict", o.Verdict}, {"--metrics", o.Metrics}}, func(f resultFile) bool { return f.path == "" })
}

// checkReadable returns an error if a detached job's owner could not read its verdict or metrics.
func (o *Options) checkReadable() error {
	for _, f := range o.resultFiles() {
		if _, err := os.Stat(f.path); errors.Is(err, fs.ErrPermission) {
			return refuse("%s %s: you can't read that directory: choose one that you share with the agents' user", f.flag, f.path)
		}
	}
	return nil
}

// tryResults checks that the coordinator replica on host can write the job's --verdict and --metrics files, and
// lets the user who started the job read them.
func (s *coordinatorSpec) tryResults(host string) error {
	for _, f := range s.Options.resultFiles() {
		if err := sharing.PrepareFile(f.path, f.path == s.Options.Verdict, s.UID); err != nil {
			user := access.Name(os.Geteuid())
			return fmt.Errorf("%s %s: host %s can't write it as user %s (%v): "+
				"choose a path that %s can write to on all hosts, such as one in a new --checkpoint directory",
				f.flag, f.path, host, user, words.Reason(err), user)
		}
	}
	return nil
}
