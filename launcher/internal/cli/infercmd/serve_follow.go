package infercmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/follow"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/server"
)

// rolloutFlags holds the registry tags that gorun serve follows, and the canary rules for their new versions.
type rolloutFlags struct {
	rules                  canary.Rules
	failures, disagreement float64 // percent
	state                  string
	plain                  bool
	followers              []*follow.Follower
}

func (t *rolloutFlags) flags(f *pflag.FlagSet) {
	d := canary.Defaults()
	f.IntVar(&t.rules.First, "canary", 0, "roll out a tag's new version to `PERCENT` of requests, then to half; roll it back if it is worse")
	f.Float64Var(&t.rules.Shadow, "shadow", 0, "also mirror `PERCENT` of the other requests to the canary, to measure disagreement")
	f.IntVar(&t.rules.Answers, "canary-answers", d.Answers, "require `N` responses from a canary before increasing its traffic")
	cmdline.DurationVar(f, &t.rules.Time, "canary-time", d.Time, "wait at least `TIME` before increasing a canary's traffic")
	f.Float64Var(&t.failures, "canary-failures", 100*d.Failures, "allow a canary to fail `PERCENT` of requests more than the current version")
	f.Float64Var(&t.rules.Slower, "canary-slower", d.Slower, "allow most of a canary's responses to take `FACTOR` times as long as the current version's")
	f.Float64Var(&t.disagreement, "canary-disagreement", 100*d.Disagreement, "allow a canary to disagree on `PERCENT` of mirrored rows")
	f.Float64Var(&t.rules.Distance, "canary-distance", d.Distance, "count numeric outputs without labels as disagreeing beyond this relative `DISTANCE`")
	f.StringVar(&t.state, "state", "", "store pulled bundles and rollback records in `DIR` (default ~/.local/state/gorun/serve)")
	f.BoolVar(&t.plain, "plain-http", false, "use HTTP without TLS (default: only for registries on this machine)")
}

// isTag reports whether arg is HOST/NAME:TAG rather than a directory, an object store URL or a Hub name.
func isTag(arg string) bool {
	host, name, _ := strings.Cut(arg, "/")
	if store.IsAddress(arg) || !modelarg.InRegistry(arg) || !strings.Contains(name, ":") {
		return false
	}
	_, err := os.Stat(host)
	return errors.Is(err, fs.ErrNotExist)
}

// check returns a usage error for canary flags that are out of range or would have no effect. tags is whether any
// argument of gorun serve is a registry tag.
func (t *rolloutFlags) check(f *pflag.FlagSet, tags bool) (err error) {
	r := &t.rules
	r.Failures, r.Disagreement = t.failures/100, t.disagreement/100
	f.Visit(func(flag *pflag.Flag) {
		switch name := flag.Name; {
		case !tags && (name == "canary" || name == "state"):
			err = launcher.Usage("serve: --" + name + " requires a registry tag, HOST/NAME:TAG; for versions in a directory, use --split")
		case err == nil && r.First == 0 && (name == "shadow" || strings.HasPrefix(name, "canary-")):
			err = launcher.Usage("serve: --" + name + " needs --canary PERCENT")
		}
	})
	for _, bound := range []struct {
		flag, want string
		holds      bool
	}{
		{"canary", "a percentage from 1 to 99", r.First >= 0 && r.First < 100},
		{"shadow", "a percentage from 0 to 100", r.Shadow >= 0 && r.Shadow <= 100},
		{"canary-answers", "10 or more", r.Answers >= 10},
		{"canary-time", "0 or more", r.Time >= 0},
		{"canary-failures", "a percentage from 0 to 100", r.Failures >= 0 && r.Failures <= 1},
		{"canary-slower", "a factor of 1 or more", r.Slower >= 1},
		{"canary-disagreement", "a percentage from 0 to 100", r.Disagreement >= 0 && r.Disagreement <= 1},
		{"canary-distance", "0 or more", r.Distance >= 0 && !math.IsInf(r.Distance, 0)},
	} {
		if !bound.holds {
			return launcher.Usage(fmt.Sprintf("serve: --%s %s: want %s", bound.flag, f.Lookup(bound.flag).Value, bound.want))
		}
	}
	return err
}

// takeTags creates a follower, which tracks a registry tag and serves its bundle, for each HOST/NAME:TAG in args. It
// returns the remaining arguments.
func (t *rolloutFlags) takeTags(cmd *cobra.Command, args []string) (others []string, err error) {
	others = slices.DeleteFunc(slices.Clone(args), isTag)
	if err := t.check(cmd.Flags(), len(others) < len(args)); err != nil {
		return nil, err
	}
	for _, arg := range args {
		if !isTag(arg) {
			continue
		}
		tag, err := registry.Open(arg, modelarg.PlainHTTP(cmd, t.plain))
		if err == nil && t.state == "" {
			t.state, err = defaultStateDir()
		}
		if err != nil {
			return nil, cli.Refuse("serve", err)
		}
		f := &follow.Follower{Tag: tag, Rules: t.rules, State: t.state}
		if t.has(f.Model()) || slices.ContainsFunc(others, func(dir string) bool { return bundle.Name(dir) == f.Model() }) {
			return nil, launcher.Usage(fmt.Sprintf("serve: %s and another argument are both named %s; serve them from separate servers", arg, f.Model()))
		}
		t.followers = append(t.followers, f)
	}
	return others, nil
}

// defaultStateDir returns the default for --state, inside gorun's state directory. It falls back to a temporary
// directory, because the user in a container often has no home.
func defaultStateDir() (string, error) {
	if dir := journal.StateFolder(os.LookupEnv); dir != "" {
		if dir = filepath.Join(dir, "serve"); os.MkdirAll(dir, 0o700) == nil {
			return dir, nil
		}
	}
	dir := filepath.Join(os.TempDir(), "gorun-serve-"+strconv.Itoa(os.Getuid()))
	return dir, disk.Private(dir)
}

func (t *rolloutFlags) has(model string) bool {
	return slices.ContainsFunc(t.followers, func(f *follow.Follower) bool { return f.Model() == model })
}

// loadTags loads the model version that each followed registry tag points to, and returns the errors of the
// tags that failed. others is the number of models that are served from other sources.
func (o *serveFlags) loadTags(ctx context.Context, s *server.Server, l *loader.Loader, others int) (failed []error, err error) {
	alone := others == 0 && len(o.rollouts.followers) == 1
	statuses := make(map[string]func() canary.Status)
	for _, f := range o.rollouts.followers {
		f.Loader, f.Tell, statuses[f.Model()] = l, o.reportRollout, f.Status
		switch err := f.Start(ctx); {
		case errors.Is(err, follow.ErrState):
			return nil, cli.Refuse("serve", err)
		case alone && errors.As(err, new(*registry.TransferError)):
			return nil, &launcher.Refusal{Status: control.StatusCheckpoint, Text: "serve: " + err.Error()}
		case err != nil:
			failed = append(failed, err)
		}
	}
	if len(statuses) > 0 {
		s.Rollouts(statuses)
	}
	return failed, nil
}

// pollTags starts one goroutine per followed registry tag, which polls the tag until ctx is done.
func (o *serveFlags) pollTags(ctx context.Context, background *sync.WaitGroup) {
	for _, f := range o.rollouts.followers {
		background.Go(func() { f.Run(ctx, o.refresh) })
	}
}

// reportRollout logs an event in the rollout of a new model version. It also sends a notification if the version was
// promoted, rolled back or refused.
func (o *serveFlags) reportRollout(e follow.Event) {
	if e.Kind == follow.Rollback || e.Kind == follow.Refused {
		o.logger.Warn().Msg(e.Text)
	} else {
		o.logInfo(e.Text)
	}
	if e.Kind == follow.Promoted || e.Kind == follow.Rollback || e.Kind == follow.Refused {
		o.notifier.send(e.Kind, e.Model, e.Version, e.Text, struct {
			Digest string           `json:"digest,omitempty"`
			Trial  *canary.Progress `json:"trial,omitempty"`
		}{e.Digest, e.Progress})
	}
}
