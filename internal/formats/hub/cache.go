package hub

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
)

// A cache locates one model's files in the cache directory of the Python library huggingface_hub, which has this
// layout:
//
//	models--OWNER--NAME/refs/REVISION            the commit
//	                    blobs/DIGEST             a file's content; DIGEST.gorun-HOST.incomplete during the download
//	                    snapshots/COMMIT/FILE    a link to its blob
//	                    .no_exist/COMMIT/FILE    the commit is known to lack the file
//	.locks/models--OWNER--NAME/DIGEST.lock
type cache struct {
	root  string
	model model
}

const (
	configFile    = "config.json"
	adapterConfig = "adapter_config.json"
	tokenizerFile = "tokenizer.json"
	imageConfig   = "preprocessor_config.json"
)

func (c cache) folder() string { return "models--" + strings.ReplaceAll(c.model.id, "/", "--") }

func (c cache) path(parts ...string) string {
	return filepath.Join(c.root, c.folder(), filepath.Join(parts...))
}

func (c cache) snapshot(commit string) string { return c.path("snapshots", commit) }

// tempPath returns the temporary file into which this host downloads a blob. On Lustre, GPFS and some NFS mounts,
// flock excludes only processes of the same host, so two hosts may download the blob at once. To keep them apart,
// the file name is derived from the host name and the cache root, which holds the locks.
func (c cache) tempPath(digest string) string {
	host, _ := os.Hostname() // without a name, hosts share the file, which the size check detects
	owner := sha256.Sum256([]byte(host + "\x00" + c.root))
	return c.path("blobs", fmt.Sprintf("%s.gorun-%x.incomplete", digest, owner[:6]))
}

// removeTemps removes all hosts' partial downloads of the file with the given digest. Call it once that file is
// complete.
func (c cache) removeTemps(digest string) {
	entries, _ := os.ReadDir(c.path("blobs")) // a leftover file only wastes space
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), digest+".gorun-") {
			os.Remove(c.path("blobs", e.Name()))
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// lookup returns the commit that the cache has for the model's revision, or "". The error is nil if that commit's
// configuration and weights are complete, and otherwise explains what is missing.
func (c cache) lookup() (commit string, lacks error) {
	commit = c.model.revision
	if !isHex(commit, 40) {
		text, _ := os.ReadFile(c.path("refs", commit))
		commit = strings.TrimSpace(string(text))
	}
	dir := c.snapshot(commit)
	if !isHex(commit, 40) || !exists(dir) {
		return "", errors.New("it is not in the cache")
	}
	if !exists(filepath.Join(dir, configFile)) && !exists(filepath.Join(dir, adapterConfig)) {
		return commit, fmt.Errorf("%s has no %s", dir, configFile)
	}
	set, err := weights.Open(dir)
	if err != nil {
		return commit, err
	}
	return commit, set.Close()
}

// hasInputFiles reports whether the snapshot has the model's tokenizer or image preprocessor, or the hub is known
// to have no tokenizer. Python's from_pretrained downloads a model without its tokenizer.
func (c cache) hasInputFiles(commit string) bool {
	return exists(c.path("snapshots", commit, tokenizerFile)) || exists(c.path("snapshots", commit, imageConfig)) ||
		exists(c.path(".no_exist", commit, tokenizerFile))
}

// put atomically writes text to a file in the model's cache directory. parts are the elements of the file's
// relative path.
func (c cache) put(text string, parts ...string) error {
	path := c.path(parts...)
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return atomicfile.WriteBytes(path, atomicfile.Options{}, []byte(text))
}

// link makes the downloaded file f appear under its own name in the snapshot directory of a commit. It does so by
// linking to the file's contents, which the cache stores under blobs/DIGEST.
func (c cache) link(commit string, f remote) error {
	path, blob := c.path("snapshots", commit, f.name), c.path("blobs", f.digest)
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	target, err := filepath.Rel(filepath.Dir(path), blob)
	if err != nil {
		return err
	}
	if now, _ := os.Readlink(path); now == target {
		return nil
	}
	os.Remove(path)
	// Some file systems have no symbolic links.
	if err = os.Symlink(target, path); err != nil && os.Link(blob, path) != nil && !exists(path) {
		return os.Rename(blob, path)
	}
	return nil
}

// lockTimeout is how long a process waits for a cache lock while the holder's download makes no progress.
const lockTimeout = 15 * time.Minute

// lock acquires one of the model's lock files in the cache. It keeps waiting as long as the holder's download makes
// progress.
func (c cache) lock(ctx context.Context, name string, p *transfer.Progress) (unlock func(), err error) {
	path := filepath.Join(c.root, ".locks", c.folder(), name+".lock")
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return nil, fmt.Errorf("%w: set HF_HOME to a writable directory", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began := time.Now()
	grown, had, told := began, int64(0), false
	return disk.Lock(ctx, path, func() {
		if has := c.bytes(); has != had {
			grown, had = time.Now(), has
		}
		if !told && time.Since(began) > transfer.ReportEvery {
			told = true
			p.Logf("waiting for another process to download it")
		}
		if time.Since(grown) > lockTimeout {
			cancel(fmt.Errorf("another process has held %s for %v without progress: stop that process", path, lockTimeout))
		}
	})
}

// bytes returns the total size of the model's blobs.
func (c cache) bytes() (n int64) {
	entries, _ := os.ReadDir(c.path("blobs"))
	for _, e := range entries {
		n += sizeOf(c.path("blobs", e.Name()))
	}
	return n
}

// sizeOf returns the size of a file, or 0 if it doesn't exist.
func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}
