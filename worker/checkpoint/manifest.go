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
	formatAlike  = 2                   // of a state that all ranks hold alike
	format       = 3                   // the newest, of a divided state: its files have cuts
	modelName    = "model.safetensors" // of format 1, which has one file
	manifestName = "manifest.json"
	maxManifest  = 8 << 20 // some 40,000 files
)

// manifest is what manifest.json says. Format 1 had neither run nor ranks, and one file.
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
	Created    time.Time         `json:"created"` // by rank 0's clock: for retention by age, and see order
}

// fileSum is what a file must be, byte for byte.
type fileSum struct {
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
}

func (m manifest) meta() Meta {
	out := Meta{Job: m.Job, Run: m.Run, Generation: m.Generation, Ranks: m.Ranks, Step: m.Step, Epoch: m.Epoch, Seed: m.Seed, Model: m.Model, Extra: maps.Clone(m.Extra), Divided: m.Format > formatAlike}
	delete(out.Extra, orderKey)
	delete(out.Extra, lineageKey)
	if m.lineage() != m.Run {
		out.Lineage = m.lineage()
	}
	return out
}

// note sets a key of Extra, without changing the map that m was made with.
func (m *manifest) note(key, value string) {
	extra := map[string]string{}
	maps.Copy(extra, m.Extra)
	extra[key] = value
	m.Extra = extra
}

// bytes is the size of all files.
func (m manifest) bytes() (sum int64) {
	for _, f := range m.Files {
		sum += f.Bytes
	}
	return sum
}

// check says whether the files are such as a checkpoint has.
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

// A manifest vouches for the files, and its last member vouches for the manifest: the
// SHA-256 of every byte in front of it. That holds for all formats to come, so a newer
// format is told from a flipped bit.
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
	// Looked at before the seal, so that both reasons are named where someone edited it.
	malformed := json.Unmarshal(raw, &probe)
	newer := malformed == nil && probe.Format > format
	body := raw[:max(0, len(raw)-sealBytes)]
	sealed := string(raw[len(body):]) == seal(body)
	switch {
	case newer && sealed:
		var m manifest
		_ = json.Unmarshal(raw, &m) // whose it is, as far as that is written as it is here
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
