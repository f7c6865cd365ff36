package jobfiles

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/words"
)

// bundleSums is the file that identifies a directory as a bundle.
const bundleSums = "SHA256SUMS"

// A Destination is the directory on the launcher's host into which the files that ranks saved on other hosts are
// moved. An existing file there is never destroyed, because the program, had it run locally, might have appended to
// that file or refused to overwrite it.
type Destination struct {
	Dir   string    // the launcher's working directory
	Job   string    // the job's name
	Began time.Time // when the job started; newer files are taken to be from its ranks
	// AddVersion copies a version of the bundle at from into bundle, and returns its new number. It may be nil.
	AddVersion func(bundle, from string, version int) (int, error)
	Note, Warn func(string) // print a line for the user
}

// stagingDir returns the directory that holds files from other hosts until the job ends. It is not hidden,
// because it has the only copy if gorun is killed before then.
func (p Destination) stagingDir() string { return filepath.Join(p.Dir, "gorun-"+p.Job+"-files") }

// Place moves the received files into their destination. It starts with the files from firstHost, the host of rank
// 0. It must be called after Await.
func (r *Receiver) Place(firstHost string) {
	for _, first := range []bool{true, false} {
		for _, f := range r.all {
			if f.State == control.FolderSent && (f.Host == firstHost) == first {
				r.to.placeAll(f, first)
			}
		}
	}
	if len(r.all) > 0 {
		removeEmptyFolders(r.to.stagingDir())
	}
}

// placeAll moves the files received from one agent into the working directory. first reports whether the agent's
// host ran rank 0.
func (p Destination) placeAll(f *remoteFolder, first bool) {
	f.moved = map[string]string{}
	var placed []string
	err := filepath.WalkDir(f.staging, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(f.staging, path) // path is below it
		var next error
		switch {
		case !entry.IsDir():
			err = p.placeFile(f, name, first)
		case p.isSecondBundle(f, name):
			err, next = p.addVersions(f, name), fs.SkipDir
		default:
			return nil
		}
		if err == nil {
			placed = append(placed, name)
			return next
		}
		f.moved[name] = path
		p.Warn(fmt.Sprintf("warning: %s from host %s is in %s: %v", name, f.Host, path, err))
		return next
	})
	if err != nil {
		p.Warn(fmt.Sprintf("warning: some files from host %s are still in %s: %v", f.Host, f.staging, err))
	}
	if len(placed) == 0 {
		return
	}
	what := placed[0]
	if len(placed) > 1 {
		what += " and " + words.Plural(len(placed)-1, "more file")
	}
	p.Note(fmt.Sprintf("copied %s from host %s to %s", what, f.Host, p.Dir))
}

// placeFile moves a received file to its destination. If a different file is already there, one of the two is
// renamed.
func (p Destination) placeFile(f *remoteFolder, name string, first bool) error {
	from, to := filepath.Join(f.staging, name), filepath.Join(p.Dir, name)
	if err := os.MkdirAll(filepath.Dir(to), 0o777); err != nil {
		return err
	}
	existing, err := os.Lstat(to)
	if errors.Is(err, fs.ErrNotExist) {
		return moveFile(from, to)
	}
	if err != nil {
		return err
	}
	if existing.IsDir() {
		return errors.New("a directory of that name exists here")
	}
	switch here := contentOf(to); {
	case here != "" && here == contentOf(from):
		return os.Remove(from)
	case here != "" && here == f.originals[name]: // the ranks changed this very file
		return moveFile(from, to)
	case !first && existing.ModTime().After(p.Began.Add(-time.Second)): // another rank's; file times may lag
		f.moved[name] = unusedName(to + ".from-" + fileSafe(f.Host))
		if err := moveFile(from, f.moved[name]); err != nil {
			return err
		}
		p.Warn(fmt.Sprintf("warning: ranks on several hosts saved %s: the file from host %s is %s", name, f.Host, f.moved[name]))
		return nil
	}
	backup := unusedName(to + ".before-" + p.Job)
	if err := os.Rename(to, backup); err != nil {
		return err
	}
	p.Warn(fmt.Sprintf("warning: %s is replaced by the file from host %s: the previous one is now %s", name, f.Host, backup))
	return moveFile(from, to)
}

// isSecondBundle reports whether the ranks created a new bundle at a path that holds a different bundle on this
// host. Mixing their files would corrupt both.
func (p Destination) isSecondBundle(f *remoteFolder, name string) bool {
	sums := filepath.Join(name, bundleSums)
	here := contentOf(filepath.Join(p.Dir, sums))
	return here != "" && here != f.originals[sums] && len(bundleVersions(filepath.Join(f.staging, name))) > 0
}

// bundleVersions returns the numbers of the versions that have a model in dir, in order.
func bundleVersions(dir string) (versions []int) {
	entries, _ := os.ReadDir(dir) // an unreadable directory is not a bundle
	for _, e := range entries {
		version, notNumber := strconv.Atoi(e.Name())
		if _, err := os.Stat(filepath.Join(dir, e.Name(), "model.onnx")); err == nil && notNumber == nil {
			versions = append(versions, version)
		}
	}
	slices.Sort(versions)
	return versions
}

// addVersions adds the model versions of a bundle received from another host to the local bundle of the same name,
// as ranks on this host would have.
func (p Destination) addVersions(f *remoteFolder, name string) error {
	if p.AddVersion == nil {
		return errors.New("a bundle of that name exists here, and this gorun binary can't add versions to it")
	}
	from, to := filepath.Join(f.staging, name), filepath.Join(p.Dir, name)
	for _, version := range bundleVersions(from) {
		number, err := p.AddVersion(to, from, version)
		if err != nil {
			return err
		}
		f.moved[filepath.Join(name, strconv.Itoa(version))] = filepath.Join(to, strconv.Itoa(number))
	}
	return os.RemoveAll(from)
}

// contentOf returns a file's digest or a link's target, or "" if it can't be read.
func contentOf(path string) string {
	if target, err := os.Readlink(path); err == nil {
		return "link to " + target
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	digest, _ := checksum.File(path)
	return digest
}

// unusedName returns path, with a number appended if a file has that name.
func unusedName(path string) string {
	name := path
	for n := 2; ; n++ {
		if _, err := os.Lstat(name); err != nil {
			return name
		}
		name = path + "-" + strconv.Itoa(n)
	}
}

// moveFile renames a file, or copies it if the destination is on another file system.
func moveFile(from, to string) error {
	err := os.Rename(from, to)
	info, missing := os.Lstat(from)
	if !errors.Is(err, syscall.EXDEV) || missing != nil || !info.Mode().IsRegular() {
		return err
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	write := func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	}
	if err := atomicfile.Write(to, atomicfile.Options{}, write); err != nil {
		return err
	}
	return cmp.Or(os.Chmod(to, info.Mode().Perm()), os.Remove(from))
}

// removeEmptyFolders removes dir and its subdirectories, except those that contain a file.
func removeEmptyFolders(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			removeEmptyFolders(filepath.Join(dir, e.Name()))
		}
	}
	_ = syscall.Rmdir(dir) // fails unless it is empty
}
