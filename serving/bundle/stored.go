package bundle

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// stored is a bundle in an object store, with one object per file. Object stores cannot rename, so SHA256SUMS
// defines which objects belong to the bundle, and a conditional write of that file commits an update. A writer
// creates:
//
//	.new-version-3   reserves the version number; only one writer can create it
//	3/…              ignored by readers until it is listed
//	.new-DIGEST …    temporary copies of the bundle-wide files, such as README.md
//	SHA256SUMS       replaced only if unchanged since it was read; this commits the version
//	README.md …      readers use the temporary copies until these are written
type stored struct {
	*store.Bucket
	list    []byte            // contents of SHA256SUMS; nil if the bundle does not exist yet
	listed  map[string]string // digests from list, by file name
	version string            // the store's version of the SHA256SUMS object
}

// claim is the name prefix of the marker objects that reserve version numbers in an object store. A marker is never
// deleted, because a slow concurrent writer could otherwise reserve the same number again.
const claim = unfinished + "version-"

// openStored opens a bundle in an object store and reads its SHA256SUMS, if there is one. The caller must close the
// result.
func openStored(ctx context.Context, address string) (*stored, error) {
	b, err := store.Open(address, mirror.Here().Lookup)
	if err != nil {
		return nil, err
	}
	s := &stored{Bucket: b}
	if _, s.version, err = b.Stat(ctx, sums); errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		s.list, err = mirror.Read(ctx, b, sums)
	}
	if err = storeFailure(address, err); err == nil {
		s.listed, err = parseSums(address, s.list)
	}
	if err != nil {
		b.Close()
		return nil, err
	}
	return s, nil
}

// withStored opens a bundle in an object store, passes it to the function do, and closes it.
func withStored(ctx context.Context, address string, do func(*stored) error) error {
	s, err := openStored(ctx, address)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// storeFailure wraps an object store error so that it fails a job in the same way as a disk error.
func storeFailure(address string, err error) error {
	if err == nil {
		return nil
	}
	return &checkpoint.IOError{What: "bundle " + address, Err: err}
}

// versions returns the version numbers listed in SHA256SUMS, in ascending order.
func (s *stored) versions() (numbers []int) {
	for name := range s.listed {
		if n := VersionOf(name); n > 0 {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// scan lists all objects under the bundle's prefix and finds the highest version number ever used. It returns an
// error if the prefix holds something other than a bundle.
func (s *stored) scan(ctx context.Context) (all []store.Object, highest int, err error) {
	if all, err = s.List(ctx); err != nil {
		return nil, 0, storeFailure(s.Address, err)
	}
	ours, others := false, false
	for _, o := range all {
		text, claimed := strings.CutPrefix(o.Name, claim)
		if n, err := strconv.Atoi(text); claimed && err == nil {
			highest = max(highest, n)
		}
		highest = max(highest, VersionOf(o.Name))
		ours, others = ours || claimed || o.Name == sums, others || !strings.HasSuffix(o.Name, "/") && o.Name != probe
	}
	if others && !ours {
		return nil, 0, fmt.Errorf("bundle %s: the prefix has other objects and no %s: use a new prefix or one that holds a bundle", s.Address, sums)
	}
	return all, highest, nil
}

// revise modifies a bundle in an object store. It calls edit with an empty temporary directory in which to build
// the new state, and publishes the result. It retries if another writer commits first.
func revise(address string, edit func(ctx context.Context, s *stored, dir string, highest int) error) (err error) {
	const tries = 20
	ctx := context.Background() // the store applies its own request timeouts
	for range tries {
		err = withStored(ctx, address, func(s *stored) error {
			before, highest, err := s.scan(ctx)
			if err != nil {
				return err
			}
			temp, err := os.MkdirTemp("", "gorun-bundle-")
			if err != nil {
				return storeFailure(address, err)
			}
			defer os.RemoveAll(temp)
			dir := filepath.Join(temp, Name(address))
			if err := os.Mkdir(dir, 0o700); err != nil {
				return storeFailure(address, err)
			}
			if err := edit(ctx, s, dir, highest); err != nil {
				return err
			}
			return storeFailure(address, s.publish(ctx, dir, before))
		})
		if !errors.Is(err, store.ErrChanged) {
			break
		}
	}
	return err
}

// writeStored implements Write for object stores. It does not download earlier versions.
func writeStored(address string, v Version) (number int, err error) {
	err = revise(address, func(ctx context.Context, s *stored, dir string, highest int) error {
		var err error
		if s.list != nil {
			err = os.WriteFile(filepath.Join(dir, sums), s.list, 0o644)
		}
		if err == nil && s.listed[inventory] != "" {
			err = s.download(ctx, inventory, filepath.Join(dir, inventory))
		}
		if err != nil {
			return storeFailure(address, err)
		}
		if number, err = writeAfter(dir, v, highest, func() {}); err != nil {
			return err
		}
		return storeFailure(address, s.Replace(ctx, claim+strconv.Itoa(number), "", mirror.Body([]byte(rand.Text()))))
	})
	if err != nil {
		return 0, rescue(address, v, err)
	}
	return number, nil
}

// dropStored implements Drop for object stores.
func dropStored(address string, number int) error {
	return revise(address, func(ctx context.Context, s *stored, dir string, _ int) error {
		if err := s.copyTo(ctx, dir); err != nil {
			return err
		}
		if err := drop(dir, number, func() {}); err != nil {
			return errors.New(strings.ReplaceAll(err.Error(), dir, address))
		}
		return nil
	})
}

// publish updates the bundle in the object store to match the SHA256SUMS in the local directory dir, uploading the
// files that have changed. before lists the objects that existed before the edit. Of those, publish deletes the
// signature and the versions that are no longer listed.
func (s *stored) publish(ctx context.Context, dir string, before []store.Object) error {
	list, err := os.ReadFile(filepath.Join(dir, sums))
	if err != nil {
		return err
	}
	listed, err := parseSums(dir, list)
	if err != nil {
		return err
	}
	var general []string // bundle-wide files
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		object := name
		if listed[name] == s.listed[name] {
			continue
		} else if VersionOf(name) == 0 {
			object, general = unfinished+listed[name], append(general, name)
		}
		if err := s.Upload(ctx, object, filepath.Join(dir, filepath.FromSlash(name))); err != nil {
			return err
		}
	}
	if err := s.replaceList(ctx, list); err != nil {
		return err
	}
	for _, name := range general {
		err = errors.Join(err, s.Upload(ctx, name, filepath.Join(dir, name)))
	}
	// Unlisted versions can be deleted: their writer either died or read an older SHA256SUMS and will retry.
	for _, o := range before {
		if o.Name == SignatureFile || VersionOf(o.Name) > 0 && listed[o.Name] == "" {
			err = errors.Join(err, s.Delete(ctx, o.Name))
		}
	}
	return err
}

// replaceList commits an update by overwriting SHA256SUMS with list, provided that the object is unchanged since it
// was read. The caller responds to store.ErrChanged by uploading everything again. replaceList therefore returns
// that error only if another writer really committed first, and not if the store merely rejects conditional writes.
func (s *stored) replaceList(ctx context.Context, list []byte) error {
	refused := s.Replace(ctx, sums, s.version, mirror.Body(list))
	if !errors.Is(refused, store.ErrChanged) {
		return refused
	}
	_, version, err := s.Stat(ctx, sums)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case version == s.version:
		return fmt.Errorf("%s is unchanged, but the store rejects a conditional write of it: %w: use a new prefix for each version", sums, store.ErrRefused)
	}
	return refused
}

// rescue saves a version that could not be uploaded in a local directory. It returns the upload error, cause, with
// that directory's name added.
func rescue(address string, v Version, cause error) error {
	dir, err := mirror.Unsent()
	if err == nil {
		dir = filepath.Join(dir, Name(address))
		_, err = writeAfter(dir, v, 0, func() {})
	}
	if err != nil {
		return cause
	}
	return fmt.Errorf("%w; the model is saved in %s", cause, dir)
}
