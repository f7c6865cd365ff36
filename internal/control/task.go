package control

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// A Task specifies the program, arguments and files for all remote ranks of a job. Because it can be large, agents
// fetch it once, like a file. It is encoded with gob rather than JSON, because names, arguments and environment
// variables may contain arbitrary bytes.
type Task struct {
	// Path is the program's path on the launcher's host. A host that has an identical file at that path runs it
	// directly. Other hosts run a copy with the same name. A path without a directory is always copied.
	Path   string
	Digest string
	// Name, if set, is looked up in each host's PATH instead of copying the program. It is "" if the user specified
	// the program by path.
	Name string
	// Held pins the program's contents. Ranks that start later must run the same executable, even if the file at
	// Path has changed.
	Held bool

	Args []string
	// Script is the index of the argument that names the script, if the program is an interpreter, and otherwise
	// -1. As with Path, a host uses its own file if that is identical, and otherwise a copy.
	Script       int
	ScriptDigest string

	Env   []string // added to the agent's environment
	Dir   string   // working directory, if it exists on the host
	Files []File   // files to stage; if there are any, the job gets a private working directory
}

// A File describes a regular file, a directory or a symbolic link for the ranks' working directory. Agents fetch
// the contents of regular files from the launcher.
type File struct {
	Name   string // relative to the ranks' working directory
	Digest string // "" for a directory or link
	Mode   uint32
	Link   string // target of a symbolic link
}

// Digests returns the digests of all files that the task needs.
func (t *Task) Digests() []string {
	var all []string
	if t.Name == "" {
		all = append(all, t.Digest)
	}
	if t.ScriptDigest != "" {
		all = append(all, t.ScriptDigest)
	}
	for _, f := range t.Files {
		if f.Digest != "" {
			all = append(all, f.Digest)
		}
	}
	return all
}

// ReadTask decodes a task that OfferTask encoded.
func ReadTask(r io.Reader) (*Task, error) {
	t := new(Task)
	if err := gob.NewDecoder(r).Decode(t); err != nil {
		return nil, fmt.Errorf("control: decoding the task: %w", err)
	}
	return t, nil
}

// OfferTask makes t available for agents to fetch, and returns the digest that identifies it.
func (a *Agents) OfferTask(t *Task) (digest string, err error) {
	var text bytes.Buffer
	if err := gob.NewEncoder(&text).Encode(t); err != nil {
		return "", fmt.Errorf("control: encoding the task: %w", err)
	}
	return a.OfferBytes(text.Bytes()), nil
}

// OfferBytes makes data available for agents to fetch, and returns the digest that identifies it. The caller must
// not modify data afterwards.
func (a *Agents) OfferBytes(data []byte) (digest string) {
	sum := sha256.Sum256(data)
	digest = hex.EncodeToString(sum[:])
	a.mu.Lock()
	defer a.mu.Unlock()
	a.files[digest] = content{data: data}
	return digest
}

// pieceTimeout is how long Fetch waits before it requests a piece again on the same connection. On a slow link the
// piece may be queued behind others, and a second copy would lengthen that queue.
const pieceTimeout = 15 * time.Second

// Fetch downloads a file that the launcher has offered to w, and verifies its digest. It fails if the download stalls.
func (c *Client) Fetch(ctx context.Context, digest string, w io.Writer) error {
	ctx, watchdog := transfer.WatchHost(ctx, c.env.HostTimeout)
	defer watchdog.Stop()
	return fetch(digest, io.MultiWriter(w, watchdog), func(body []byte) ([]byte, error) { return c.ask(ctx, subjectFile, body, pieceTimeout) })
}
