package sweep

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/launcher/private"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
)

// stateName is the name of a sweep's state file, which has a header line followed by one event per line.
const stateName = "sweep.jsonl"

const stateFormat = 1

// header is the first line of the state file.
type header struct {
	Format int    `json:"format"`
	Run    string `json:"run"` // separates checkpoints from those of an earlier sweep in the same location
	Plan   Plan   `json:"plan"`
	Digest string `json:"digest,omitempty"` // digest of the program when the sweep started
}

// state is a sweep's state file. It is locked while it is open.
type state struct {
	header
	file *os.File
}

// openState opens the state file in dir and replays its events into the empty study s. If the file is from a sweep
// that has no results yet, and that sweep failed or had a different plan, openState starts afresh instead. The user
// has presumably fixed something since.
func openState(dir string, s *study, digest string) (_ *state, err error) {
	path := filepath.Join(dir, stateName)
	entries, _ := os.ReadDir(dir) // the calls below report any error
	if len(entries) > 0 && !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == stateName }) {
		return nil, errors.New("contains other files; choose a new or empty directory with --dir")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("%w; choose another directory with --dir", words.Reason(err))
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another directory with --dir", words.Reason(err))
	}
	defer func() {
		if err != nil {
			_ = f.Close() // the first error takes precedence
		}
	}()
	if err := private.Lock(f); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.New("another sweep is running there; wait for it to finish, or choose another directory with --dir")
	} else if err != nil {
		return nil, fmt.Errorf("can't be locked: %w; choose another directory with --dir", err)
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	h, events, whole, err := parseState(text)
	if err != nil {
		return nil, err
	}
	has := func(kind string) bool {
		return slices.ContainsFunc(events, func(e event) bool { return e.Event == kind })
	}
	st, same := &state{h, f}, h.Plan.masked().id() == s.masked().id()
	switch {
	case !has(reached) && (!same || has(failed) || !has(created)):
		return st, st.begin(dir, s.masked(), digest)
	case !same:
		return nil, fmt.Errorf("contains a different sweep, of %s; choose another directory with --dir",
			words.Quote(append([]string{h.Plan.Program}, view.Masked(h.Plan.Args)...)))
	}
	for i, e := range events {
		if err := s.apply(e); err != nil {
			return nil, damaged(i+2, err)
		}
	}
	return st, f.Truncate(int64(whole))
}

// parseState parses a state file, and returns the total length of its complete lines as whole. It ignores an
// incomplete last line, which a crash can leave.
func parseState(text []byte) (h header, events []event, whole int, err error) {
	whole = bytes.LastIndexByte(text, '\n') + 1
	for i, line := range slices.Collect(bytes.Lines(text[:whole])) {
		var into any = &h
		if i > 0 {
			events = append(events, event{})
			into = &events[i-1]
		}
		if err := json.Unmarshal(line, into); err != nil {
			return h, nil, 0, damaged(i+1, err)
		}
		if h.Format != stateFormat {
			return h, nil, 0, fmt.Errorf("%s has format %d, and this gorun reads %d: use the gorun that wrote it, or another --dir",
				stateName, h.Format, stateFormat)
		}
	}
	return h, events, whole, nil
}

func damaged(line int, err error) error {
	return fmt.Errorf("line %d of %s is damaged: %w; remove that line and all later ones", line, stateName, err)
}

// begin starts a new sweep in dir. It removes any earlier sweep's trial directories and checkpoints, and resets the
// state file to a new header.
func (st *state) begin(dir string, p Plan, digest string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), trialPrefix) || e.Name() == checkpointsName {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err = errors.Join(err, st.file.Truncate(0)); err != nil {
		return err
	}
	st.header = header{stateFormat, strings.ToLower(rand.Text()[:8]), p, digest}
	return st.append(st.header)
}

// append adds v to the state file as a line of JSON, and syncs the file to disk.
func (st *state) append(v any) error {
	line, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if _, err := st.file.Write(append(line, '\n')); err != nil {
		return err
	}
	return st.file.Sync()
}
