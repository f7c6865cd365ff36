package tensorboard

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A storage is the destination of a run's TensorBoard event files: a local directory or an object store.
type storage interface {
	// write appends complete records. After an error it is called again with the same records, possibly followed by
	// more.
	write(ctx context.Context, records []byte) error
	close() error
}

// filePrefix starts the name of every event file, and is followed by a timestamp. Readers process a run's files in
// name order.
const filePrefix = "events.out.tfevents."

// after returns the timestamp for the name of a new event file. It is the current Unix time, raised if necessary so
// that the file sorts after the existing files in names, even if another coordinator replica's clock was ahead.
func after(names []string, now time.Time) int64 {
	next := now.Unix()
	for _, name := range names {
		digits, _, _ := strings.Cut(strings.TrimPrefix(name, filePrefix), ".")
		if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
			next = max(next, n+1)
		}
	}
	return next
}

func fileName(number int64) string { return fmt.Sprintf("%s%010d.gorun", filePrefix, number) }

// firstRecord returns the version record that begins every file.
func firstRecord() []byte {
	return appendEvent(nil, float64(time.Now().UnixMicro())/1e6, 0, fileVersion, message("brain.Event:2"))
}

// directory is a storage that appends to a single local file.
type directory struct {
	path string
	file *os.File // nil until the first write
	size int64    // bytes of complete records in the file
}

func (f *directory) write(_ context.Context, records []byte) error {
	var err error
	if f.file == nil {
		err = f.create()
	}
	if f.size == 0 {
		records = slices.Concat(firstRecord(), records)
	}
	if err == nil {
		_, err = f.file.WriteAt(records, f.size) // overwrites a partial write left by a full disk
	}
	if err != nil {
		return fmt.Errorf("cannot write to %s: %w", f.path, words.Reason(err))
	}
	f.size += int64(len(records))
	return nil
}

func (f *directory) create() error {
	if err := os.MkdirAll(f.path, 0o777); err != nil {
		return err
	}
	entries, err := os.ReadDir(f.path)
	if err != nil {
		return err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	f.file, err = os.OpenFile(filepath.Join(f.path, fileName(after(names, time.Now()))), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	return err
}

func (f *directory) close() error {
	if f.file == nil {
		return nil
	}
	if err := f.file.Close(); err != nil {
		return fmt.Errorf("cannot write to %s: %w", f.path, words.Reason(err))
	}
	return nil
}

// bucket is a storage that uploads a new file for each write, because objects cannot be appended to.
type bucket struct {
	*store.Bucket
	next int64 // the number of the next file; 0 before the first
}

func (b *bucket) write(ctx context.Context, records []byte) error {
	if b.next == 0 {
		objects, err := b.List(ctx)
		if err != nil {
			return err
		}
		var names []string
		for _, o := range objects {
			names = append(names, o.Name)
		}
		b.next = after(names, time.Now())
	}
	file := slices.Concat(firstRecord(), records)
	// If the response is lost, the retry overwrites the object, because it uses the same name.
	if err := b.Put(ctx, fileName(b.next), store.Body{Pieces: [][]byte{file}, Bytes: int64(len(file)), SHA256: sha256.Sum256(file)}); err != nil {
		return err
	}
	b.next++
	return nil
}

func (b *bucket) close() error {
	b.Close()
	return nil
}
