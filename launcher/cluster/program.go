package cluster

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

// All hosts of a job must run the same gorun binary, because the protocol between launchers, coordinators and job
// agents is specific to a version. If a host has a different binary, the client uploads its own, and the host
// caches it.

const (
	maxProgramBytes = 1 << 30          // maximum size of a binary, in bytes
	programBound    = 5 * time.Minute  // timeout for the whole upload
	programPart     = 30 * time.Second // timeout for each part of the upload
)

// A programRequest announces the upload of a gorun binary, whose bytes follow the frame.
type programRequest struct {
	Digest string `json:"digest"`
	Bytes  int64  `json:"bytes"`
}

// platform returns this binary's GOOS/GOARCH.
func platform() string { return runtime.GOOS + "/" + runtime.GOARCH }

// commandFor returns the command that starts a job agent from the same binary as the client's. If the host doesn't
// have that binary, it returns an error, and lacks reports whether the client may upload it.
func (d *Daemon) commandFor(r startRequest) (command []string, lacks bool, err error) {
	local, err := checksum.Program(d.gorun)
	if err != nil {
		return nil, false, fmt.Errorf("%w on host %s: %w", ErrChild, d.o.Name, err)
	}
	if r.Digest == local {
		return d.o.Child, false, nil
	}
	held := d.cachePath(r.Digest)
	if held != "" {
		if _, err := os.Stat(held); err == nil {
			now := time.Now()
			_ = os.Chtimes(filepath.Dir(held), now, now) // mark it as recently used, so that it stays cached
			return append([]string{held}, d.o.Child[1:]...), false, nil
		}
	}
	return nil, held != "" && r.Platform == platform(), versionError(d.o.Name, d.o.Version, local, r)
}

// cachePath returns the cache path for the binary with the given digest, or "" if the digest is invalid or caching
// is off.
func (d *Daemon) cachePath(digest string) string {
	if _, err := hex.DecodeString(digest); err != nil || len(digest) != 2*sha256.Size || d.o.Programs == "" {
		return ""
	}
	return filepath.Join(d.o.Programs, digest, "gorun")
}

// receive stores a gorun binary that a client uploads.
func (d *Daemon) receive(t *tls.Conn, p programRequest) error {
	held := d.cachePath(p.Digest)
	if held == "" || p.Bytes < 1 || p.Bytes > maxProgramBytes {
		return usage("cannot accept an uploaded binary of %d bytes", p.Bytes)
	}
	if err := os.MkdirAll(d.o.Programs, 0o700); err != nil {
		return err
	}
	folder, err := os.MkdirTemp(d.o.Programs, "*.new")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(folder) }() // no effect after a successful rename
	f, err := os.OpenFile(filepath.Join(folder, "gorun"), os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o700)
	if err != nil {
		return err
	}
	sum := sha256.New()
	for left := p.Bytes; left > 0 && err == nil; {
		_ = t.SetReadDeadline(time.Now().Add(programPart))
		var n int64
		n, err = io.CopyN(io.MultiWriter(f, sum), t, min(left, maxFrame))
		left -= n
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("gorun for host %s: %w", d.o.Name, err)
	}
	if hex.EncodeToString(sum.Sum(nil)) != p.Digest {
		return fmt.Errorf("gorun for host %s: checksum mismatch", d.o.Name)
	}
	if err := os.Rename(folder, filepath.Dir(held)); err != nil {
		if _, there := os.Stat(held); there != nil { // if it exists, another client uploaded it first
			return err
		}
	}
	return nil
}

// send uploads this gorun binary to a daemon.
func (c *Client) send(t *tls.Conn, digest string) error {
	f, err := os.Open(c.gorun)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only
	info, err := f.Stat()
	if err != nil {
		return err
	}
	_ = t.SetDeadline(time.Now().Add(programBound))
	defer func() { _ = t.SetDeadline(time.Now().Add(startBound)) }()
	if err := writeFrame(t, request{Program: &programRequest{Digest: digest, Bytes: info.Size()}}); err != nil {
		return err
	}
	if _, err := io.CopyN(t, f, info.Size()); err != nil {
		return err
	}
	a, err := readFrame[response](t)
	if err == nil && a.Refused != nil {
		err = a.Refused.err()
	}
	return err
}
