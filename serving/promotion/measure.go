package promotion

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/signature"
)

// pulled is a model version that was downloaded for testing, and loaded the same way as a server would load it. Its
// request queue is already closed, so it cannot run inference.
type pulled struct {
	named   *registry.Repository
	dir     string
	version *repository.Version
}

// measure tests the new version and the alias's current one, and stores the results in r.Measured. It returns an
// ErrGate if the new version misses a threshold. If servers that follow the alias would refuse the new version as
// incompatible, it returns an ErrGate without testing.
func (q *Request) measure(ctx context.Context, l ledger, r *Record) (err error) {
	files, err := q.Test.Files()
	if err != nil {
		return err
	}
	temp, err := os.MkdirTemp("", "gorun-promote-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	candidate, err := q.pull(ctx, q.Version, &r.To, filepath.Join(temp, "new"), l.trusted)
	if err != nil {
		return err
	}
	var present *pulled
	if r.From != nil { // the digest identifies it, so its signature is not checked
		if present, err = q.pull(ctx, l.alias, r.From, filepath.Join(temp, "old"), nil); err != nil {
			return err
		}
		if err := canary.Fits(present.version, candidate.version); err != nil {
			return fmt.Errorf("version %d %w: servers that follow %s would refuse it, because %w: promote it to another alias", r.To.Version, ErrGate, r.Alias, err)
		}
	}
	fresh, err := q.score(ctx, candidate)
	if err != nil {
		return err
	}
	groups, err := q.Test.Split(len(fresh.Rows))
	if err != nil {
		return err
	}
	if rows := len(fresh.Rows); rows < q.Gate.MinGroup {
		return fmt.Errorf("%s has too few rows to decide: %d, and --min-group is %d: test with more rows, or lower it", q.Test.Test, rows, q.Gate.MinGroup)
	}
	if q.Warn != nil {
		for _, u := range fresh.Unseen {
			q.Warn(fmt.Sprintf("%s, %s", q.Test.Test, u))
		}
		for _, note := range fresh.Notes {
			q.Warn(note)
		}
	}
	var old *evaluate.Scores
	if present != nil {
		if old, err = q.score(ctx, present); err != nil {
			return err
		}
		if old.StoredLabels != fresh.StoredLabels {
			return errors.New("the labels are durations, which one version predicts in seconds and the other as the file's stored integers, " +
				"so their errors can't be compared: train both on one type, or start a new bundle")
		}
	}
	if r.Measured, err = q.Gate.judge(*fresh, old, groups); err != nil {
		return err
	}
	r.Measured.Files = files
	return r.gateError()
}

// pull downloads the bundle with digest m.Digest to dir, loads the newest model version in that bundle, and stores
// the version's number in m.Version.
func (q *Request) pull(ctx context.Context, named *registry.Repository, m *Model, dir string, trusted signature.Keys) (*pulled, error) {
	if q.Doing != nil {
		q.Doing(fmt.Sprintf("testing %v", named))
	}
	if _, _, err := registry.Pull(ctx, named.At(m.Digest), dir, false, trusted); err != nil {
		return nil, err
	}
	versions, err := bundle.Versions(dir)
	if err != nil {
		return nil, err
	}
	if len(versions) == 0 {
		return nil, fmt.Errorf("%v contains no model version", named)
	}
	m.Version = versions[len(versions)-1]
	if n, err := strconv.Atoi(m.Tag); err == nil && n != m.Version && slices.Contains(versions, n) {
		return nil, fmt.Errorf("%v has the versions %v, and a tag refers to the newest: push it as :%d, or gorun bundle drop the later ones",
			named, versions, m.Version)
	}
	l := loader.Loader{Open: q.Test.Open, Workers: 1, Rows: 1, Waiting: 1}
	if l.Open == nil {
		l.Open = engine.Open
	}
	v, err := l.Load(dir, m.Version)
	if err != nil {
		return nil, fmt.Errorf("%v: %w", named, err)
	}
	v.Queue.Close()
	return &pulled{named, dir, v}, nil
}

func (q *Request) score(ctx context.Context, p *pulled) (*evaluate.Scores, error) {
	scores, err := q.Test.Score(ctx, p.dir, p.version.Number)
	if err != nil {
		return nil, fmt.Errorf("%v: %w", p.named, err)
	}
	return &scores, nil
}
