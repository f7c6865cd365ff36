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

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// stored is a bundle in an object store, whose objects are the files of its folder. Stores rename
// nothing, so the list of digests says what belongs to it, and a conditional write replaces that:
//
//	.new-version-3            only one writer can make it, and so has the number
//	3/…                       nobody reads what is not listed
//	.new-DIGEST …             copies of README.md and the others that are about all versions
//	SHA256SUMS                if it is still the one that was read; from here on the version is there
//	README.md …               until these are in their places, readers take the copies
type stored struct {
	*store.Bucket
	list    []byte            // of digests; nil where there is no bundle yet
	listed  map[string]string // what that says
	version string            // of the list, in the store
}

// claim begins the name of the object by which a writer has a version's number. It stays, because
// a slow writer may not know that the number is taken.
const claim = unfinished + "version-"

// openStored reads a bundle's list, if there is one. The caller closes it.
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

// withStored has do work with a bundle.
func withStored(ctx context.Context, address string, do func(*stored) error) error {
	s, err := openStored(ctx, address)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// storeFailure is an error of a store, which ends a job as that of a disk does.
func storeFailure(address string, err error) error {
	if err == nil {
		return nil
	}
	return &checkpoint.IOError{What: "bundle " + address, Err: err}
}

// versions are the listed ones, in order.
func (s *stored) versions() (numbers []int) {
	for name := range s.listed {
		if n := VersionOf(name); n > 0 {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// survey lists the objects, and finds the highest number that a version has or had. It refuses a
// prefix that holds something else.
func (s *stored) survey(ctx context.Context) (all []store.Object, highest int, err error) {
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
		return nil, 0, fmt.Errorf("bundle %s: there are other objects and no %s: give a new prefix, or one that holds a bundle", s.Address, sums)
	}
	return all, highest, nil
}

// revise has edit work on a folder that stands for the bundle, and publishes the outcome. Where
// another writer was faster it begins anew.
func revise(address string, edit func(ctx context.Context, s *stored, dir string, highest int) error) (err error) {
	const tries = 20
	ctx := context.Background() // the store bounds each request
	for range tries {
		err = withStored(ctx, address, func(s *stored) error {
			before, highest, err := s.survey(ctx)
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

// writeStored is Write. It fetches none of the earlier versions.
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

// dropStored is Drop.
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

// publish makes the bundle what the list in dir says. The store had the objects before.
func (s *stored) publish(ctx context.Context, dir string, before []store.Object) error {
	list, err := os.ReadFile(filepath.Join(dir, sums))
	if err != nil {
		return err
	}
	listed, err := parseSums(dir, list)
	if err != nil {
		return err
	}
	var general []string // files that are about all versions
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
	// Whoever has written unlisted versions is dead, or has read an older list and will begin anew.
	for _, o := range before {
		if o.Name == SignatureFile || VersionOf(o.Name) > 0 && listed[o.Name] == "" {
			err = errors.Join(err, s.Delete(ctx, o.Name))
		}
	}
	return err
}

// replaceList returns store.ErrChanged only if another writer was faster, because its caller then
// uploads everything again.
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

// rescue keeps a version that could not be uploaded in a local folder, and names the folder in the error.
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
