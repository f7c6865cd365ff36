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

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// Objects can't be appended to, so a file is uploaded whole each time. That happens every uploadEvery, or less
// often if needed to stay below uploadRate bytes per second.
const (
	uploadEvery = 30 * time.Second
	uploadRate  = 1 << 20
)

// An upload is a local directory that is mirrored to an object store. It is used when --metrics or --output is a
// URL.
type upload struct {
	flag   string
	bucket *store.Bucket
	dir    string
	sent   map[string]sent // by name
}

// sent records the last upload of a file.
type sent struct {
	bytes int64
	at    time.Time
}

// due reports whether the rate limit allows another upload of a file of the given size.
func (s sent) due(bytes int64, now time.Time) bool {
	return now.Sub(s.at) >= time.Duration(bytes/uploadRate)*time.Second
}

// uploads sends a job's files to their object stores, periodically and at the end of the job.
type uploads struct {
	all  []*upload
	stop context.CancelFunc // nil until follow is called
	busy *sync.WaitGroup
}

// resolve converts file:// URLs to paths, and rejects URLs that gorun can't write to.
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
			*f.path = "" // don't try to write there
			return refuse("%s %v", f.flag, err)
		}
		*f.path = place
	}
	return nil
}

// checkObjects validates an object store URL and its settings. If the parameter one is true, the URL must name a
// single object rather than a prefix. It sends no requests.
func (o *Options) checkObjects(address string, one bool) error {
	if _, name := mirror.Split(address); one && name == "" {
		return fmt.Errorf("%s: is a directory, want a file", address)
	}
	b, err := store.Open(address, lookIn(o.Environ))
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	b.Close()
	return nil
}

// stage redirects --metrics and --output to local files if they are object store URLs. The files are uploaded
// later. A resumed job first downloads the existing objects. A new job discards their contents, as it would for
// local files.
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

// begin prepares the named object at the start of a job. It downloads the object if resume is set, and otherwise
// truncates it. Either way, an unusable store is detected early.
func (u *upload) begin(ctx context.Context, name string, resume bool) error {
	file := filepath.Join(u.dir, name)
	if resume {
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

// beginLogs downloads an earlier job's rank logs if resume is set, and otherwise deletes them.
func (u *upload) beginLogs(ctx context.Context, resume bool) error {
	objects, err := u.bucket.List(ctx)
	for _, o := range objects {
		switch ours, _ := path.Match("rank-*.log", o.Name); {
		case err != nil || !ours:
		case resume:
			err = u.begin(ctx, o.Name, true)
		default:
			err = u.bucket.Delete(ctx, o.Name)
		}
	}
	return err
}

// send uploads the local files whose size has changed since their last upload. Unless the parameter all is true, it
// skips files that the rate limit holds back.
func (u *upload) send(ctx context.Context, all bool) error {
	files, err := os.ReadDir(u.dir)
	for _, f := range files {
		info, gone := f.Info()
		if before := u.sent[f.Name()]; gone != nil || info.Size() == before.bytes || !all && !before.due(info.Size(), time.Now()) {
			continue
		}
		if err = u.sendFile(ctx, f.Name(), info.Size()); err != nil {
			break // the other files would time out too
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %s: %w", u.flag, u.bucket.Address, err)
	}
	return nil
}

// sendFile uploads a file up to the length given in bytes. It uploads from a temporary copy, because the file may
// grow during the upload.
func (u *upload) sendFile(ctx context.Context, name string, bytes int64) error {
	f, err := os.Open(filepath.Join(u.dir, name))
	if err != nil {
		return err
	}
	defer f.Close()                                                                          // read-only
	snapshot, err := atomicfile.Create(filepath.Dir(u.dir), atomicfile.Options{Perm: 0o600}) // never committed
	if err != nil {
		return err
	}
	defer snapshot.Discard()
	if _, err := io.CopyN(snapshot, f, bytes); err != nil {
		return err
	}
	if err = u.bucket.Upload(ctx, name, snapshot.Name()); err == nil {
		u.sent[name] = sent{bytes, time.Now()}
	}
	return err
}

// follow periodically uploads the files that have grown, until end is called. It warns once for each store that
// fails.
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
					warn(err.Error() + ": will retry")
				}
			}
		})
	}
}

// end uploads the remaining data. Files that can't be uploaded stay on this host, and the errors name their
// directory.
func (us *uploads) end() (failed []error) {
	if us.stop != nil {
		us.stop()
		us.busy.Wait()
	}
	for _, u := range us.all {
		if err := u.send(context.Background(), true); err != nil {
			failed = append(failed, fmt.Errorf("%w: a local copy is kept in %s", err, u.dir))
		} else {
			_ = os.RemoveAll(u.dir) // a temporary directory
		}
		u.bucket.Close()
	}
	return failed
}

// writeVerdict atomically writes the verdict to a file or an object.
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
		return fmt.Errorf("verdict: %s: %w", place, cmp.Or(err, errors.New("is a directory, want a file")))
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
