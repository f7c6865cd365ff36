package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// Objects can't grow, so a file is sent whole each time: after uploadEvery, and so much later where
// it is large that uploadRate bytes a second are not exceeded.
const (
	uploadEvery = 30 * time.Second
	uploadRate  = 1 << 20
)

// upload is a folder that stands for objects of a store: --metrics or --output with an address.
type upload struct {
	flag   string
	bucket *store.Bucket
	dir    string
	sent   map[string]sent // by name
}

// sent is what the store has of a file.
type sent struct {
	bytes int64
	at    time.Time
}

// due says whether a file that has grown to a size is sent again while the job runs.
func (s sent) due(bytes int64, now time.Time) bool {
	return now.Sub(s.at) >= time.Duration(bytes/uploadRate)*time.Second
}

// uploads sends the files of a job to their stores, while it runs and at its end.
type uploads struct {
	all  []*upload
	stop context.CancelFunc // nil until they are followed
	busy *sync.WaitGroup
}

// resolve turns file:// into paths, and refuses addresses that gorun can't write to.
func (o *Options) resolve() error {
	for _, f := range []struct {
		flag string
		path *string
	}{{"--verdict", &o.Verdict}, {"--output", &o.Output}, {"--metrics", &o.Metrics}} {
		place, err := mirror.Resolve(*f.path)
		if err == nil && store.IsAddress(place) {
			err = o.checkObjects(place, f.path != &o.Output)
		}
		if err != nil {
			*f.path = "" // there is nowhere to write it to
			return refuse("%s %v", f.flag, err)
		}
		*f.path = place
	}
	return nil
}

// checkObjects refuses an address that can't be reached with what is known of it. It sends nothing.
func (o *Options) checkObjects(address string, one bool) error {
	if _, name := mirror.Split(address); one && name == "" {
		return fmt.Errorf("%s: is a folder, want a file", address)
	}
	b, err := store.Open(address, lookIn(o.Environ))
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	b.Close()
	return nil
}

// stage has the job write files in the place of objects. They begin as what the store has where
// the job resumes; else the store's are emptied, as files would be.
func (l *launch) stage(ctx context.Context) error {
	if store.IsAddress(l.Metrics) {
		prefix, name := mirror.Split(l.Metrics)
		u, err := l.newUpload("--metrics", prefix)
		if err == nil {
			l.Metrics = filepath.Join(u.dir, name)
			err = u.begin(ctx, name, l.Checkpoint.Resume)
		}
		if err != nil {
			return refuse("--metrics %s/%s: %v", prefix, name, err)
		}
	}
	if address := l.Output; store.IsAddress(address) {
		u, err := l.newUpload("--output", address)
		if err == nil {
			l.Output = u.dir
			err = u.beginLogs(ctx, l.Checkpoint.Resume)
		}
		if err != nil {
			return refuse("--output %s: %v", address, err)
		}
	}
	return nil
}

func (l *launch) newUpload(flag, prefix string) (*upload, error) {
	b, err := store.Open(prefix, lookIn(l.Environ))
	if err != nil {
		return nil, err
	}
	u := &upload{flag: flag, bucket: b, sent: make(map[string]sent)}
	if u.dir, err = os.MkdirTemp("", "gorun-upload-"); err != nil {
		b.Close()
		return nil, err
	}
	l.uploads.all = append(l.uploads.all, u)
	return u, nil
}

// begin takes over an object, or makes it an empty one. Either shows now whether the store can be used.
func (u *upload) begin(ctx context.Context, name string, goOn bool) error {
	file := filepath.Join(u.dir, name)
	if goOn {
		err := u.bucket.Download(ctx, name, file)
		if info, unseen := os.Stat(file); err == nil && unseen == nil {
			u.sent[name] = sent{bytes: info.Size()}
			return nil
		}
		if err = errors.Join(err, os.RemoveAll(file)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return u.bucket.Put(ctx, name, mirror.Body(nil))
}

// beginLogs takes over the files of an earlier job's ranks, or removes them.
func (u *upload) beginLogs(ctx context.Context, goOn bool) error {
	objects, err := u.bucket.List(ctx)
	for _, o := range objects {
		switch ours, _ := path.Match("rank-*.log", o.Name); {
		case err != nil || !ours:
		case goOn:
			err = u.begin(ctx, o.Name, true)
		default:
			err = u.bucket.Delete(ctx, o.Name)
		}
	}
	return err
}

// send uploads the files that have grown: all of them, or those that are due.
func (u *upload) send(ctx context.Context, all bool) error {
	files, err := os.ReadDir(u.dir)
	for _, f := range files {
		info, gone := f.Info()
		if before := u.sent[f.Name()]; gone != nil || info.Size() == before.bytes || !all && !before.due(info.Size(), time.Now()) {
			continue
		}
		if err = u.sendFile(ctx, f.Name(), info.Size()); err != nil {
			break // the others would wait as long
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %s: %w", u.flag, u.bucket.Address, err)
	}
	return nil
}

// sendFile uploads the first bytes of a file, by a copy, because it may grow meanwhile.
func (u *upload) sendFile(ctx context.Context, name string, bytes int64) error {
	f, err := os.Open(filepath.Join(u.dir, name))
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	draft, err := disk.Draft(u.dir, func(w io.Writer) error {
		_, err := io.CopyN(w, f, bytes)
		return err
	})
	if err != nil {
		return err
	}
	defer os.Remove(draft)
	if err = u.bucket.Upload(ctx, name, draft); err == nil {
		u.sent[name] = sent{bytes, time.Now()}
	}
	return err
}

// follow sends what has grown, every so often, until end is called. It warns once of each store that fails.
func (us *uploads) follow(every time.Duration, warn func(string)) {
	var ctx context.Context
	ctx, us.stop = context.WithCancel(context.Background())
	us.busy = new(sync.WaitGroup)
	for _, u := range us.all {
		us.busy.Go(func() {
			for warned := false; ; {
				select {
				case <-ctx.Done():
					return
				case <-time.After(every):
				}
				if err := u.send(ctx, false); err != nil && !warned && ctx.Err() == nil {
					warned = true
					warn(err.Error() + ": it is tried again")
				}
			}
		})
	}
}

// end sends the rest. What can't be sent stays on this host, and the errors say where.
func (us *uploads) end() (failed []error) {
	if us.stop != nil {
		us.stop()
		us.busy.Wait()
	}
	for _, u := range us.all {
		if err := u.send(context.Background(), true); err != nil {
			failed = append(failed, fmt.Errorf("%w: it is kept in %s", err, u.dir))
		} else {
			_ = os.RemoveAll(u.dir) // a temporary folder
		}
		u.bucket.Close()
	}
	return failed
}

// writeVerdict leaves the verdict in a file or in an object, whole or not at all.
func (l *launch) writeVerdict(v job.Verdict) error {
	place, err := mirror.Resolve(l.Verdict)
	if err != nil {
		return fmt.Errorf("verdict: %w", err)
	}
	if !store.IsAddress(place) {
		return journal.WriteVerdict(v, place)
	}
	prefix, name := mirror.Split(place)
	text, err := json.Marshal(v)
	if err != nil || name == "" {
		return fmt.Errorf("verdict: %s: %w", place, cmp.Or(err, errors.New("is a folder, want a file")))
	}
	b, err := store.Open(prefix, lookIn(l.Environ))
	if err == nil {
		defer b.Close()
		err = b.Put(context.Background(), name, mirror.Body(append(text, '\n')))
	}
	if err != nil {
		return fmt.Errorf("verdict: %s: %w", place, err)
	}
	return nil
}
