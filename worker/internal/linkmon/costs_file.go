package linkmon

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/probe"
)

// costsMaxAge is how long cached measurements of communication costs stay valid. Networks change over time.
const costsMaxAge = 7 * 24 * time.Hour

// maxCostsFileBytes limits the size of a cache file with measured communication costs.
const maxCostsFileBytes = 16 << 20

// cachedCosts is the format of the cache file for measured communication costs, which later jobs on the same hosts
// reuse.
type cachedCosts struct {
	Format   int             `json:"format"`
	Hosts    string          `json:"hosts"` // includes the transport
	Measured time.Time       `json:"measured"`
	Links    json.RawMessage `json:"links"`
}

const costsFormat = 3

// costsPath returns the path of the file in dir that caches communication costs. key identifies the hosts and the
// transport.
func costsPath(dir, key string) string {
	sum := sha256.Sum256([]byte(key))
	return filepath.Join(dir, "links-"+hex.EncodeToString(sum[:8])+".json")
}

// loadCosts reads the communication costs that are cached in dir for key, which identifies the hosts and the
// transport. It reports false for a file that is missing, expired, corrupt or for a different key.
func loadCosts(dir, key string, now time.Time) (topology.Links, bool) {
	file, err := os.Open(costsPath(dir, key))
	if err != nil {
		return topology.Links{}, false
	}
	defer file.Close() // read-only
	text, err := io.ReadAll(io.LimitReader(file, maxCostsFileBytes))
	if err != nil {
		return topology.Links{}, false
	}
	var f cachedCosts
	if json.Unmarshal(text, &f) != nil || f.Format != costsFormat || f.Hosts != key {
		return topology.Links{}, false
	}
	if age := now.Sub(f.Measured); age > costsMaxAge || age < -time.Hour {
		return topology.Links{}, false
	}
	links, err := probe.Decode(f.Links)
	return links, err == nil
}

// A costsFile is the cache file for communication costs that are about to be measured. If the file cannot be
// created, the costs are not measured either, unless that was explicitly requested.
type costsFile struct {
	dir   string
	file  *atomicfile.File // temporary; nil if the costs are for this job only
	force bool             // overwrite costs cached by other jobs

	// earlier holds the previously cached costs, which stay in effect unless a link has changed. New costs could
	// select another all-reduce algorithm, and two runs with the same seed would then sum in a different order.
	earlier *topology.Links
}

// newCostsFile creates a temporary file in dir for communication costs that are about to be measured. It returns
// nil if that fails and force is false.
func newCostsFile(dir, key string, force bool) *costsFile {
	k := &costsFile{dir: dir, force: force}
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		k.file, err = atomicfile.Create(dir, atomicfile.Options{Perm: 0o600, Durability: atomicfile.SyncNone}) // all ranks wait for it
	}
	if err != nil && !force {
		return nil
	}
	return k
}

// linksChanged reports whether a link between two hosts has slowed down or recovered.
func linksChanged(before, now topology.Links) bool {
	for pair, link := range now.Pairs {
		if old := before.Pairs[pair]; old.GBps > slowFactor*link.GBps || link.GBps > slowFactor*old.GBps {
			return true
		}
	}
	return false
}

// discard closes and removes the temporary cache file. It does nothing on a nil costsFile.
func (k *costsFile) discard() {
	if k != nil && k.file != nil {
		k.file.Discard()
	}
}

// store writes the measured communication costs, links, to the cache and returns the costs that the job should use.
// If another job on the same hosts has cached costs in the meantime, those take precedence.
func (k *costsFile) store(key string, links topology.Links, now time.Time) topology.Links {
	if k.earlier != nil && !linksChanged(*k.earlier, links) {
		k.discard()
		return *k.earlier
	}
	if k.file == nil {
		return links
	}
	defer k.discard()
	text, err := json.MarshalIndent(cachedCosts{costsFormat, key, now, probe.Encode(links)}, "", "  ")
	if err != nil {
		panic("worker: " + err.Error()) // marshaling strings and numbers cannot fail
	}
	if _, err = k.file.Write(append(text, '\n')); err != nil {
		return links
	}
	path := costsPath(k.dir, key)
	if !k.force {
		err := k.file.CommitNew(path)
		if err == nil {
			return links
		}
		if earlier, ok := loadCosts(k.dir, key, now); ok && errors.Is(err, fs.ErrExist) {
			return earlier
		}
	}
	_ = k.file.Commit(path) // on failure, the next job measures again
	return links
}
