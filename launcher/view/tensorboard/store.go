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

	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher/words"
)

// storage keeps the event files of a run.
type storage interface {
	// write adds whole records. After an error it is called again with the same, and maybe more behind them.
	write(ctx context.Context, records []byte) error
	close() error
}

// Readers go through a run's files in the order of their names, which begin so and go on with a time.
const filePrefix = "events.out.tfevents."

// after is a number for a file that comes after all of names, even if another keeper's clock was ahead.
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

// firstRecord begins every file.
func firstRecord() []byte {
	return appendEvent(nil, float64(time.Now().UnixMicro())/1e6, 0, fileVersion, message("brain.Event:2"))
}

// folder appends to one file.
type folder struct {
	path string
	file *os.File // nil before the first records
	size int64    // of the whole records in it
}

func (f *folder) write(_ context.Context, records []byte) error {
	var err error
	if f.file == nil {
		err = f.create()
	}
	if f.size == 0 {
		records = slices.Concat(firstRecord(), records)
	}
	if err == nil {
		_, err = f.file.WriteAt(records, f.size) // over what a full disk has left of them
	}
	if err != nil {
		return fmt.Errorf("can't write to %s: %w", f.path, words.Reason(err))
	}
	f.size += int64(len(records))
	return nil
}

func (f *folder) create() error {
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

func (f *folder) close() error {
	if f.file == nil {
		return nil
	}
	if err := f.file.Close(); err != nil {
		return fmt.Errorf("can't write to %s: %w", f.path, words.Reason(err))
	}
	return nil
}

// bucket puts a new file each time, because objects can't grow.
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
	// An attempt whose answer was lost is replaced by the next, which has the same name.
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
