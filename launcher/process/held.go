package process

import (
	"os"
	"path/filepath"
)

// Held keeps a job's executable open and reachable through a link, in case the file is rebuilt during the job. A
// rank that starts later must run the same program as the other ranks.
type Held struct {
	file *os.File // open as long as the launcher lives
	Link string   // link to the open file, named like the program
}

// Hold pins the executable at path with a link in dir. It returns nil if that fails. It also returns nil for
// scripts, which may locate their files relative to the path that they were started by.
func Hold(path, dir string) *Held {
	f, err := os.Open(path)
	if err != nil {
		return nil // the file may be executable but not readable
	}
	h := &Held{f, filepath.Join(dir, filepath.Base(path))}
	var begins [2]byte
	if _, err = f.ReadAt(begins[:], 0); err == nil && string(begins[:]) != "#!" {
		if err = os.MkdirAll(dir, 0o700); err == nil {
			err = linkTo(f, h.Link)
		}
		if err == nil {
			return h
		}
	}
	_ = f.Close() // read-only
	return nil
}

// Instead returns the path of the pinned executable if the file at path has been replaced or removed since Hold,
// and "" otherwise.
func (h *Held) Instead(path string) string {
	if h == nil {
		return ""
	}
	was, err := h.file.Stat()
	is, gone := os.Stat(path)
	if err != nil || gone == nil && os.SameFile(was, is) {
		return ""
	}
	return h.Link
}
