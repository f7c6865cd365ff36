package jobfiles

import (
	"encoding/gob"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/launcher/private"
)

// Names of the files and subdirectories in the temporary directory that a gorun process creates for a job.
const (
	lockFile     = ".held"     // locked while the process lives
	suppliedFile = ".supplied" // lists the files that gorun put into ranksFolder
	copiesFolder = ".programs" // copies of programs, on a host without a cache directory
	ranksFolder  = "work"      // where ranks run, on a host that lacks the launcher's working directory
)

// NewDir creates a temporary directory for a job's files on this host. It first cleans up the directories that
// killed gorun processes left behind. The returned function deletes the new directory, except for files that ranks
// have saved in it.
func NewDir(job string) (path string, remove func(), err error) {
	removeAbandoned(os.TempDir())
	if path, err = os.MkdirTemp("", "gorun-"+job+"-"); err != nil { // 0700
		return "", nil, err
	}
	held, err := atomicfile.Create(path, atomicfile.Options{Perm: 0o600, Durability: atomicfile.SyncNone, KeepOpen: true})
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(path))
	}
	// Lock the file before naming it, or another process could take the directory for abandoned.
	if err = private.Lock(held.File); err == nil {
		err = held.Commit(filepath.Join(path, lockFile))
	}
	if err != nil {
		return "", nil, errors.Join(err, held.Close(), os.RemoveAll(path))
	}
	return path, func() {
		cleanFolder(path)
		_ = held.Close()
	}, nil
}

// removeAbandoned cleans up the job directories in dir that were left behind by gorun processes that have exited.
func removeAbandoned(dir string) {
	left, _ := filepath.Glob(filepath.Join(dir, "gorun-*", lockFile)) // the pattern is valid
	for _, name := range left {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			continue // another user's, or gone
		}
		if private.Lock(f) == nil {
			cleanFolder(filepath.Dir(name))
		}
		_ = f.Close() // nothing was written
	}
}

// cleanFolder removes a job's temporary directory. If ranks have saved files in it, it removes only the files that
// gorun put there. That includes the lock file, so later cleanups skip the directory and the saved files survive.
func cleanFolder(folder string) {
	if _, err := os.Lstat(filepath.Join(folder, ranksFolder)); errors.Is(err, fs.ErrNotExist) || !hasSavedFiles(folder) {
		_ = os.RemoveAll(folder) // leftovers are in the system's temporary directory
		return
	}
	for name, original := range readSupplied(folder) {
		path := filepath.Join(folder, name)
		if info, err := os.Lstat(path); err == nil && original.matches(info) {
			_ = os.Remove(path) // a leftover only costs space
		}
	}
	for _, name := range ownFiles {
		_ = os.RemoveAll(filepath.Join(folder, name))
	}
}

// ownFiles lists the entries that gorun creates for its own use in a job's temporary directory, as opposed to those
// that ranks write.
var ownFiles = []string{copiesFolder, suppliedFile, lockFile}

// supplied holds the digest, size and modification time of an input file that gorun copied into the ranks' working
// directory. They reveal whether a rank has changed the file since.
type supplied struct {
	Digest   string
	Bytes    int64
	Modified int64 // Unix nanoseconds
}

// matches reports whether the file is unchanged.
func (s supplied) matches(info fs.FileInfo) bool {
	return info.Size() == s.Bytes && info.ModTime().UnixNano() == s.Modified
}

// writeSupplied stores the list of input files that gorun copied into folder, keyed by relative path. The list is
// on disk so that another process can clean up if this one is killed.
func writeSupplied(folder string, files map[string]supplied) error {
	return atomicfile.Write(filepath.Join(folder, suppliedFile), atomicfile.Options{}, func(w io.Writer) error { return gob.NewEncoder(w).Encode(files) })
}

// readSupplied returns the list of input files that gorun copied into folder, as stored by writeSupplied. It
// returns nil if the list is unreadable, in which case all files in folder are assumed to be the ranks' output.
func readSupplied(folder string) (files map[string]supplied) {
	f, err := os.Open(filepath.Join(folder, suppliedFile))
	if err != nil {
		return nil
	}
	defer f.Close() // read-only
	if gob.NewDecoder(f).Decode(&files) != nil {
		return nil
	}
	return files
}

// walkSavedFiles calls visit for each file and link in folder that a rank has created or changed. The name passed
// to visit is relative to folder. If the file is an input that gorun copied there, original is its digest from
// before the change.
func walkSavedFiles(folder string, visit func(name string, info fs.FileInfo, original string) error) error {
	given := readSupplied(folder)
	return filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(folder, path) // path is below folder
		ignored := slices.Contains(ownFiles, name) || entry.Name() == "__pycache__"
		if ignored && entry.IsDir() {
			return fs.SkipDir
		}
		if ignored || entry.Type()&^fs.ModeSymlink != 0 {
			return nil
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a running rank has just removed it
		}
		if err != nil {
			return err
		}
		original, known := given[name]
		if known && original.matches(info) {
			return nil
		}
		return visit(name, info, original.Digest)
	})
}

// hasSavedFiles reports whether ranks have saved files in folder. It returns true if folder can't be read.
func hasSavedFiles(folder string) bool {
	return walkSavedFiles(folder, func(string, fs.FileInfo, string) error { return fs.ErrExist }) != nil
}

// DirAdvice returns advice for an error in creating the job's temporary files, or "".
func DirAdvice(err error) string {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return ": free some space, or set TMPDIR to another directory"
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return ": set TMPDIR to a writable directory"
	}
	return ""
}
