// Package uploads writes a job's metrics, logs and verdict to object stores. Files that grow are written locally and
// uploaded periodically, because objects can't be appended to.
package uploads

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// Lookup looks up an object store's settings, like os.LookupEnv.
type Lookup = func(name string) (string, bool)

// A Set holds the local files of a job that are mirrored to object stores. The zero value is an empty set. Call End
// to finish the uploads and release the set's resources.
type Set struct {
	all  []*upload
	stop context.CancelFunc // nil until Follow is called
	busy *sync.WaitGroup
}

// AddFile returns the path of a local file that is mirrored to the object at address. If resume is set, the file
// starts with the object's content, and otherwise the object is truncated. flag names the file in later errors.
func (s *Set) AddFile(ctx context.Context, flag, address string, resume bool, lookup Lookup) (string, error) {
	prefix, name := mirror.Split(address)
	u, err := s.add(flag, prefix, lookup)
	if err == nil {
		err = u.begin(ctx, name, resume)
	}
	if err != nil {
		return "", fmt.Errorf("%s %s/%s: %w", flag, prefix, name, err)
	}
	return filepath.Join(u.dir, name), nil
}

// AddLogs is like AddFile for a directory of rank logs. Unless resume is set, it deletes an earlier job's logs.
func (s *Set) AddLogs(ctx context.Context, flag, address string, resume bool, lookup Lookup) (string, error) {
	u, err := s.add(flag, address, lookup)
	if err == nil {
		err = u.beginLogs(ctx, resume)
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", flag, address, err)
	}
	return u.dir, nil
}

func (s *Set) add(flag, prefix string, lookup Lookup) (*upload, error) {
	b, err := store.Open(prefix, lookup)
	if err != nil {
		return nil, err
	}
	u := &upload{flag: flag, bucket: b, sent: make(map[string]sent)}
	if u.dir, err = os.MkdirTemp("", "gorun-upload-"); err != nil {
		b.Close()
		return nil, err
	}
	s.all = append(s.all, u)
	return u, nil
}

// Follow periodically uploads the files that have grown, until End is called. It warns once for each store that
// fails.
func (s *Set) Follow(every time.Duration, warn func(string)) {
	var ctx context.Context
	ctx, s.stop = context.WithCancel(context.Background())
	s.busy = new(sync.WaitGroup)
	for _, u := range s.all {
		s.busy.Go(func() {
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

// End uploads the remaining data. Files that can't be uploaded stay on this host, and the errors name their
// directory.
func (s *Set) End() (failed []error) {
	if s.stop != nil {
		s.stop()
		s.busy.Wait()
	}
	for _, u := range s.all {
		if err := u.send(context.Background(), true); err != nil {
			failed = append(failed, fmt.Errorf("%w: a local copy is kept in %s", err, u.dir))
		} else {
			_ = os.RemoveAll(u.dir) // a temporary directory
		}
		u.bucket.Close()
	}
	return failed
}
