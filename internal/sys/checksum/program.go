package checksum

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// A program is the cached checksum of an executable.
type program struct {
	mu    sync.Mutex
	state string // state of the file when sum was computed
	sum   string
}

var programs sync.Map // of *program, by path

// Program is like File, but caches the checksum in memory and on disk, and rereads the file only after it changes.
//
// If the name of the file's directory is a SHA-256, the file is assumed to be stored under its own checksum.
// Program then returns that name without reading the file.
func Program(path string) (string, error) {
	if name := filepath.Base(filepath.Dir(path)); len(name) == 2*sha256.Size {
		if _, err := hex.DecodeString(name); err == nil {
			_, err = os.Stat(path)
			return name, err
		}
	}
	known, _ := programs.LoadOrStore(path, &program{})
	return known.(*program).ask(path, time.Now())
}

func (p *program) ask(path string, now time.Time) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	state, changed, err := stateOf(path)
	if err != nil {
		return "", err
	}
	if state == p.state {
		return p.sum, nil
	}
	note := cacheFileOf(path)
	sum := note.read(state)
	if sum == "" {
		if sum, err = File(path); err != nil {
			return "", err
		}
		if now.Sub(changed) > timeResolution {
			note.write(state, sum)
		}
	}
	p.state, p.sum = state, sum
	return sum, nil
}

// timeResolution is the coarsest timestamp resolution of any file system. If a file changed less than this long
// ago, its checksum is not cached on disk, because another change might not alter its timestamp.
const timeResolution = 2 * time.Second

// stateOf returns a fingerprint of a file's metadata, and the time of its last change.
func stateOf(path string) (state string, changed time.Time, err error) {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return "", time.Time{}, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	changed = time.Unix(s.Ctim.Unix())
	return fmt.Sprint(s.Dev, s.Ino, s.Size, s.Mtim.Nano(), changed.UnixNano()), changed, nil
}

// A cacheFile is the path of the file that stores a program's checksum for later processes, or "" for none.
type cacheFile string

func cacheFileOf(program string) cacheFile {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	if program, err = filepath.Abs(program); err != nil {
		return ""
	}
	name := sha256.Sum256([]byte(program))
	return cacheFile(filepath.Join(cache, "gorun", "sums", hex.EncodeToString(name[:8])))
}

// read returns the cached checksum for the given file state, or "".
func (n cacheFile) read(state string) string {
	text, err := os.ReadFile(string(n))
	if err != nil {
		return ""
	}
	sum, found := strings.CutPrefix(string(text), state+" ")
	if !found || len(sum) != 2*sha256.Size {
		return ""
	}
	return sum
}

// write stores a program's checksum in the cache file, along with the file state that it is valid for. On failure,
// the next process rereads the program.
func (n cacheFile) write(state, sum string) {
	if n == "" || os.MkdirAll(filepath.Dir(string(n)), 0o700) != nil {
		return
	}
	_ = atomicfile.WriteBytes(string(n), atomicfile.Options{Perm: 0o600, Durability: atomicfile.SyncNone}, []byte(state+" "+sum))
}
