package cluster

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// A Key is the secret that the hosts of a cluster share.
type Key [32]byte

// String returns a placeholder, so that the key never appears in logs.
func (Key) String() string { return "a cluster key" }

// derive derives a key for one purpose with HKDF (RFC 5869). The cluster key is uniformly random, so no salt is
// needed, and no derived key reveals anything about another.
func (k Key) derive(purpose string) []byte {
	key, err := hkdf.Key(sha256.New, k[:], nil, purpose, 32)
	if err != nil {
		panic("cluster: HKDF of 32 bytes: " + err.Error())
	}
	return key
}

// ID returns a name for the cluster that reveals nothing about its key.
func (k Key) ID() string { return hex.EncodeToString(k.derive("gorun cluster id")[:8]) }

// StoreKey returns the key that encrypts the state of detached jobs on the hosts' disks.
func (k Key) StoreKey() []byte { return k.derive("gorun stored jobs") }

// KeyFile returns the default path of the user's cluster key, or "" if it cannot be determined.
func KeyFile(lookup func(string) (string, bool)) string {
	if dir, ok := lookup("XDG_CONFIG_HOME"); ok && filepath.IsAbs(dir) {
		return filepath.Join(dir, "gorun", "cluster.key")
	}
	home, _ := lookup("HOME")
	if home == "" {
		return "" // don't fall back to the working directory
	}
	return filepath.Join(home, ".config", "gorun", "cluster.key")
}

// ReadKey reads a key file. It fails if other users can read or replace the file.
func ReadKey(path string) (Key, error) {
	k, err := readKey(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Key{}, fmt.Errorf("%w: %s doesn't exist: start gorun agent here to create it, "+
			"or run this on a host that has it, with this host as HOST: %s", ErrKey, path, copyCommand(path))
	}
	return k, err
}

func readKey(path string) (k Key, err error) {
	if path == "" {
		return Key{}, fmt.Errorf("%w: HOME is not set, so there is no default location: set it, or name a file with --key", ErrKey)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // don't block on a FIFO
	if err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrKey, err)
	}
	defer func() { _ = f.Close() }() // read-only
	for _, check := range []struct {
		path   string
		stat   func() (fs.FileInfo, error)
		denied fs.FileMode
		what   string
		mode   string
	}{
		{path, f.Stat, 0o077, "others may read", "600"},
		{filepath.Dir(path), func() (fs.FileInfo, error) { return os.Stat(filepath.Dir(path)) }, 0o022, "others may write to", "700"},
	} {
		info, err := check.stat()
		if err != nil {
			return Key{}, fmt.Errorf("%w: %w", ErrKey, err)
		}
		owner := os.Geteuid()
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			owner = int(st.Uid)
		}
		if owner != os.Geteuid() && owner != 0 {
			return Key{}, fmt.Errorf("%w: %s belongs to user %d: create your own key, or name another file with --key", ErrKey, check.path, owner)
		}
		if m := info.Mode().Perm(); m&check.denied&^allowedGroupMode(owner, os.Geteuid()) != 0 && info.Mode()&fs.ModeSticky == 0 {
			return Key{}, fmt.Errorf("%w: %s has mode %03o, so %s it: chmod %s %s, and make a new key if others have used it",
				ErrKey, check.path, m, check.what, check.mode, check.path)
		}
	}
	data, err := io.ReadAll(io.LimitReader(f, int64(len(k))+1))
	if err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrKey, err)
	}
	if len(data) != len(k) {
		return Key{}, fmt.Errorf("%w: %s is not %d bytes long: "+
			"copy it again by running this on a host that has it, with this host as HOST: %s", ErrKey, path, len(k), copyCommand(path))
	}
	copy(k[:], data)
	return k, nil
}

// allowedGroupMode returns the group permissions that are tolerated on a file. A root-owned file may be
// group-readable for a non-root user, because Kubernetes mounts secrets that way.
func allowedGroupMode(owner, user int) fs.FileMode {
	if owner == 0 && user != 0 {
		return 0o040
	}
	return 0
}

// EnsureKey reads the key, creating it first if it doesn't exist. For a new key, made is a one-line message that
// explains how to copy it to the other hosts.
func EnsureKey(path string) (k Key, made string, err error) {
	if k, err = readKey(path); !errors.Is(err, fs.ErrNotExist) {
		return k, "", err
	}
	if err = makeKey(path); err != nil && !errors.Is(err, fs.ErrExist) { // ErrExist: another process created it first
		return Key{}, "", fmt.Errorf("%w: %w", ErrKey, err)
	}
	if err == nil {
		made = fmt.Sprintf("made a key for this cluster, %s; to copy it to another host: %s", path, copyCommand(path))
	}
	k, err = readKey(path)
	return k, made, err
}

// copyCommand returns the shell command that copies the key to another host.
func copyCommand(path string) string {
	return fmt.Sprintf("ssh HOST 'umask 077; mkdir -p %s; cat >%s' <%s", filepath.Dir(path), path, path)
}

// makeKey creates a key file atomically. It never replaces an existing file.
func makeKey(path string) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := atomicfile.Create(dir, atomicfile.Options{Perm: 0o600})
	if err != nil {
		return err
	}
	defer f.Discard()
	var k Key
	_, _ = rand.Read(k[:]) // never fails
	if _, err := f.Write(k[:]); err != nil {
		return err
	}
	return f.CommitNew(path)
}
