package launcher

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

// stagingFolder returns the directory that holds files from other hosts until the job ends. It is not hidden,
// because it has the only copy if gorun is killed before then.
func (l *launch) stagingFolder() string { return filepath.Join(l.dir, "gorun-"+l.job+"-files") }

// A placer moves the files that ranks saved on other hosts from the staging directory into the launcher's working
// directory. It never destroys an existing file, because a local run of the program might have appended to that
// file or refused to overwrite it.
type placer struct {
	dir        string // the working directory
	job        string
	began      time.Time
	addVersion func(bundle, from string, version int) (int, error) // may be nil
	note, warn func(string)
}

// placeFiles moves the files received from other hosts into the working directory. It starts with the files from
// firstHost, the host of rank 0.
func (l *launch) placeFiles(folders *remoteFolders, firstHost string) {
	p := placer{dir: l.dir, job: l.job, began: l.began, addVersion: l.AddVersion, note: l.out.Note, warn: l.out.Warn}
	for _, first := range []bool{true, false} {
		for _, f := range folders.all {
			if f.State == control.FolderSent && (f.Host == firstHost) == first {
				p.placeAll(f, first)
			}
		}
	}
	if len(folders.all) > 0 {
		removeEmptyFolders(l.stagingFolder())
	}
}

// placeAll moves the files received from one agent into the working directory. first reports whether the agent's
// host ran rank 0.
func (p placer) placeAll(f *remoteFolder, first bool) {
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
		p.warn(fmt.Sprintf("warning: %s from host %s is in %s: %v", name, f.Host, path, err))
		return next
	})
	if err != nil {
		p.warn(fmt.Sprintf("warning: some files from host %s are still in %s: %v", f.Host, f.staging, err))
	}
	if len(placed) == 0 {
		return
	}
	what := placed[0]
	if len(placed) > 1 {
		what += " and " + words.Plural(len(placed)-1, "more file")
	}
	p.note(fmt.Sprintf("copied %s from host %s to %s", what, f.Host, p.dir))
}

// placeFile moves a received file to its destination. If a different file is already there, one of the two is
// renamed.
func (p placer) placeFile(f *remoteFolder, name string, first bool) error {
	from, to := filepath.Join(f.staging, name), filepath.Join(p.dir, name)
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
	case !first && existing.ModTime().After(p.began.Add(-time.Second)): // another rank's; file times may lag
		f.moved[name] = unusedName(to + ".from-" + fileSafe(f.Host))
		if err := moveFile(from, f.moved[name]); err != nil {
			return err
		}
		p.warn(fmt.Sprintf("warning: ranks on several hosts saved %s: the file from host %s is %s", name, f.Host, f.moved[name]))
		return nil
	}
	backup := unusedName(to + ".before-" + p.job)
	if err := os.Rename(to, backup); err != nil {
		return err
	}
	p.warn(fmt.Sprintf("warning: %s is replaced by the file from host %s: the previous one is now %s", name, f.Host, backup))
	return moveFile(from, to)
}

// isSecondBundle reports whether the ranks created a new bundle at a path that holds a different bundle on this
// host. Mixing their files would corrupt both.
func (p placer) isSecondBundle(f *remoteFolder, name string) bool {
	sums := filepath.Join(name, bundleSums)
	here := contentOf(filepath.Join(p.dir, sums))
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
func (p placer) addVersions(f *remoteFolder, name string) error {
	if p.addVersion == nil {
		return errors.New("a bundle of that name exists here, and this gorun binary can't add versions to it")
	}
	from, to := filepath.Join(f.staging, name), filepath.Join(p.dir, name)
	for _, version := range bundleVersions(from) {
		number, err := p.addVersion(to, from, version)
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
	if err := atomicfile.Write(to, atomicfile.Options{}, func(w io.Writer) error { _, err := io.Copy(w, f); return err }); err != nil {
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
