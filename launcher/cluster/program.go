package cluster

import (
	"cmp"
	"context"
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

	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
)

// All hosts of a job must run the same gorun binary, because the protocol between launchers, coordinators and job
// agents is specific to a version. If a host has a different binary, the client uploads its own, and the host
// caches it.

const maxProgramBytes = 1 << 30 // maximum size of a binary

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
func (d *Daemon) receive(ctx context.Context, t *tls.Conn, p programRequest) error {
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
	_ = t.SetReadDeadline(time.Time{})
	ctx, watchdog := transfer.NewWatchdog(ctx, transfer.StallTimeout, transfer.ErrStalled)
	defer watchdog.Stop()
	defer context.AfterFunc(ctx, func() { _ = t.SetReadDeadline(time.Unix(1, 0)) })()
	if _, err = io.CopyN(io.MultiWriter(f, sum, watchdog), t, p.Bytes); err != nil {
		err = cmp.Or(context.Cause(ctx), err)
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

// send uploads this gorun binary to the daemon of host, and resets watchdog as it makes progress.
func (c *Client) send(ctx context.Context, t *tls.Conn, host, digest string, watchdog *transfer.Watchdog) error {
	f, err := os.Open(c.gorun)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := writeFrame(t, request{Program: &programRequest{Digest: digest, Bytes: info.Size()}}); err != nil {
		return err
	}
	if _, err := io.CopyN(io.MultiWriter(t, watchdog, logs.BeginUpload(ctx, host, info.Size())), f, info.Size()); err != nil {
		return err
	}
	a, err := readFrame[response](t)
	watchdog.Reset()
	if err == nil && a.Refused != nil {
		err = a.Refused.err()
	}
	return err
}
