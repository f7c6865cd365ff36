package uploads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// Limits on how often a growing file is uploaded to an object store. Each upload sends the whole file, so uploads
// become less frequent as the file grows.
const (
	Interval   = 30 * time.Second // time between uploads of a small file
	uploadRate = 1 << 20          // limit on a file's average upload rate, in bytes per second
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
	defer f.Close() // read-only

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
