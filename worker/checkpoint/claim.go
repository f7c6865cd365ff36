package checkpoint

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// claim marks the checkpoint that a running job would restart from, which is the one that it resumed from or its
// own newest. Other jobs don't remove a claimed checkpoint.
//
// In a directory, a claim is a shared lock on the manifest, which is released when the process exits. In a bucket
// it is an empty object, which Close removes and which expires if its job was killed.
type claim struct {
	holder string // the Meta.Run of the running job; may be "" when read from a directory
	writer string // the Meta.Run of the checkpoint
	step   int
	file   string // the manifest
}

const (
	claimPrefix  = ".in-use-"
	claimExpires = 24 * time.Hour
	claimRenewal = time.Hour       // a claim is renewed at the first checkpoint after this time
	claimTimeout = 2 * time.Second // timeout for storing or removing a claim in a bucket
)

// protects reports whether claim c, a running job's marker that a checkpoint is in use, forbids the removal of the
// checkpoint with manifest m. run is the ID (Meta.Run) of the job that wants to remove it.
//
// A job's own claim never stops it. Another job's claim protects all checkpoints that were written by the job
// c.writer. If the removing job is c.writer itself, only the checkpoint of step c.step is protected.
func (c claim) protects(m manifest, run string) bool {
	return c.holder != run && c.writer == m.Run && (m.Run != run || c.step == m.Step)
}

// objectName returns the name of the empty object that records the claim in an object store. If a job claims a
// checkpoint that it wrote itself, the name has 0 in place of the step, so that one object serves for all of the
// job's checkpoints.
func (c claim) objectName() string {
	if c.holder == c.writer {
		c.step = 0
	}
	return fmt.Sprintf("%s%s-%s-%d", claimPrefix, c.holder, c.writer, c.step)
}

func parseClaim(name string) (c claim, ok bool) {
	rest, ok := strings.CutPrefix(name, claimPrefix)
	parts := strings.Split(rest, "-")
	if !ok || len(parts) != 3 {
		return claim{}, false
	}
	step, err := strconv.Atoi(parts[2])
	return claim{holder: parts[0], writer: parts[1], step: step}, err == nil
}

// claims returns the markers with which other running jobs protect this archive's checkpoints from removal (see
// claim). In a directory, they are locks on manifests. In an object store, they are the unexpired marker objects in
// loose, which lists the objects outside step directories.
func (a *Archive) claims(all []published, loose []object, now time.Time) (claims []claim) {
	for _, p := range all {
		if p.known() && a.store.locked(objectName(p.step, p.file)) {
			claims = append(claims, claim{writer: p.manifest.Run, step: p.step, file: p.file})
		}
	}
	for _, o := range loose {
		if c, ok := parseClaim(o.name); ok && now.Sub(o.modified) < claimExpires {
			claims = append(claims, c)
		}
	}
	return claims
}

func isProtected(m manifest, run string, claims []claim) bool {
	return slices.ContainsFunc(claims, func(c claim) bool { return c.protects(m, run) })
}

func (f *folder) claim(_ context.Context, c claim) {
	name := objectName(c.step, c.file)
	release := lockShared(f.path(name))
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.release != nil {
		f.release()
	}
	f.claimed, f.release = name, release
}

func (f *folder) locked(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return name != f.claimed && isLocked(f.path(name))
}

// bucketClaim tracks the object that an Archive has stored in its bucket to mark a checkpoint as in use (see
// claim).
type bucketClaim struct {
	mu     sync.Mutex
	name   string // "" for none
	stored time.Time
}

// claim marks a checkpoint as in use by storing an empty marker object in the bucket, and removes this archive's
// previous marker. It ignores errors, because the marker matters only if a second job continues the same run.
func (b bucket) claim(ctx context.Context, c claim) {
	b.claimed.mu.Lock()
	defer b.claimed.mu.Unlock()
	name, before := c.objectName(), b.claimed.name
	if name == before && time.Since(b.claimed.stored) < claimRenewal {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	if b.put(ctx, name, blob{sum: sha256.Sum256(nil)}) != nil {
		return
	}
	b.claimed.name, b.claimed.stored = name, time.Now()
	if before != "" && before != name {
		_ = b.remove(ctx, before) // on failure it expires
	}
}

// locked returns false: buckets have no locks.
func (b bucket) locked(string) bool { return false }

func (b bucket) releaseClaim() {
	b.claimed.mu.Lock()
	defer b.claimed.mu.Unlock()
	if b.claimed.name == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), claimTimeout)
	defer cancel()
	_ = b.remove(ctx, b.claimed.name) // on failure it expires
	b.claimed.name = ""
}
