package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"time"
)

const (
	formatReplicated = 2                   // for a state that is replicated on all ranks
	format           = 3                   // the newest format, for a sharded state
	modelName        = "model.safetensors" // the only file of format 1
	manifestName     = "manifest.json"
	maxManifest      = 8 << 20 // some 40,000 files
)

// manifest is the contents of manifest.json. In format version 1, Run and Ranks are absent and Files has a single
// entry.
type manifest struct {
	Format     int               `json:"format"`
	Job        string            `json:"job"`
	Run        string            `json:"run,omitempty"`
	Generation uint64            `json:"generation"`
	Ranks      int               `json:"ranks,omitempty"`
	Step       int               `json:"step"`
	Epoch      int               `json:"epoch"`
	Seed       uint64            `json:"seed"`
	Model      string            `json:"model"`
	Extra      map[string]string `json:"extra,omitempty"`
	Files      []fileSum         `json:"files"`
	Created    time.Time         `json:"created"` // by rank 0's clock; used for retention by age, and by order
}

// fileSum records a file's expected size and checksum.
type fileSum struct {
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
}

func (m manifest) meta() Meta {
	out := Meta{
		Job: m.Job, Run: m.Run, Generation: m.Generation, Ranks: m.Ranks, Step: m.Step, Epoch: m.Epoch,
		Seed: m.Seed, Model: m.Model, Extra: maps.Clone(m.Extra), Divided: m.Format > formatReplicated,
	}
	delete(out.Extra, orderKey)
	delete(out.Extra, lineageKey)
	if m.lineage() != m.Run {
		out.Lineage = m.lineage()
	}
	return out
}

// note sets a key in m.Extra. It copies the map first, because the map may be shared with the caller's Meta.
func (m *manifest) note(key, value string) {
	extra := map[string]string{}
	maps.Copy(extra, m.Extra)
	extra[key] = value
	m.Extra = extra
}

// bytes returns the total size of the files.
func (m manifest) bytes() (sum int64) {
	for _, f := range m.Files {
		sum += f.Bytes
	}
	return sum
}

// check validates the manifest's fields and its list of files.
func (m manifest) check() error {
	if m.Format < 1 || m.Step < 0 || m.Ranks < 0 || len(m.Files) == 0 || m.Format == 1 && len(m.Files) > 1 {
		return fmt.Errorf("does not describe a checkpoint: %w", ErrDamaged)
	}
	for i, f := range m.Files {
		p, ok := parsePart(f.Name)
		ok = ok && p.number == i+1 && p.of == len(m.Files)
		if m.Format == 1 {
			ok = f.Name == modelName
		}
		if !ok || f.Bytes < 0 || f.Bytes > math.MaxInt64/int64(len(m.Files)) {
			return fmt.Errorf("its file %d is %q of %d bytes: %w", i+1, f.Name, f.Bytes, ErrDamaged)
		}
	}
	return nil
}

// sealKey introduces a manifest's seal: its last JSON member, which is the SHA-256 of all manifest bytes before
// that member. All future formats must keep this seal, so that a newer format can be distinguished from corruption.
const sealKey = ",\n  \"sha256\": \""

const sealBytes = len(sealKey) + 2*sha256.Size + len("\"\n}\n")

func encodeManifest(m manifest) ([]byte, error) {
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, err
	}
	body := bytes.TrimSuffix(text, []byte("\n}"))
	return append(body, seal(body)...), nil
}

func seal(body []byte) string {
	sum := sha256.Sum256(body)
	return sealKey + hex.EncodeToString(sum[:]) + "\"\n}\n"
}

func decodeManifest(raw []byte) (manifest, error) {
	var probe struct {
		Format int `json:"format"`
	}
	// Decode the format before checking the seal, so that the error gives both causes for a hand-edited manifest.
	malformed := json.Unmarshal(raw, &probe)
	newer := malformed == nil && probe.Format > format
	body := raw[:max(0, len(raw)-sealBytes)]
	sealed := string(raw[len(body):]) == seal(body)
	switch {
	case newer && sealed:
		var m manifest
		_ = json.Unmarshal(raw, &m) // best effort, to identify the run
		return m, fmt.Errorf("format %d, this gorun reads %d: %w", probe.Format, format, ErrNewer)
	case newer:
		return manifest{}, fmt.Errorf("format %d, this gorun reads %d (%w), and its SHA-256 differs: %w", probe.Format, format, ErrNewer, ErrDamaged)
	case !sealed:
		return manifest{}, fmt.Errorf("its SHA-256 differs: %w", ErrDamaged)
	case malformed != nil: // it may end before the seal does
		return manifest{}, fmt.Errorf("%w: %w", malformed, ErrDamaged)
	}
	var m struct {
		manifest
		SHA256 string `json:"sha256"`
	}
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&m); err != nil {
		return manifest{}, fmt.Errorf("%w: %w", err, ErrDamaged)
	}
	if err := m.check(); err != nil {
		return manifest{}, err
	}
	return m.manifest, nil
}
