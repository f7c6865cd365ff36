package signature

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// The type URIs of the statement and its predicate.
const (
	statementType = "https://in-toto.io/Statement/v1"
	predicateType = "https://model_signing/signature/v1.0"
)

// statement is an in-toto statement with the model signing predicate.
type statement struct {
	Type          string    `json:"_type"`
	Subject       []subject `json:"subject"`
	PredicateType string    `json:"predicateType"`
	Predicate     predicate `json:"predicate"`
}

type subject struct {
	Name   string            `json:"name"`
	Digest map[string]string `json:"digest"`
}

type predicate struct {
	Resources     []resource    `json:"resources"`
	Serialization serialization `json:"serialization"`
}

type resource struct {
	Name      string `json:"name"`
	Algorithm string `json:"algorithm"`
	Digest    string `json:"digest"`
}

// serialization is the part of a model signing predicate that describes how the model's files were hashed into its
// list of resources.
type serialization struct {
	Method        string   `json:"method"`
	HashType      string   `json:"hash_type"`
	AllowSymlinks bool     `json:"allow_symlinks"`
	IgnorePaths   []string `json:"ignore_paths"`
}

// describe returns the in-toto statement to sign for the named model. contents maps file names to digests.
func describe(name string, contents map[string]string) statement {
	s := statement{Type: statementType, PredicateType: predicateType}
	for _, file := range slices.Sorted(maps.Keys(contents)) {
		s.Predicate.Resources = append(s.Predicate.Resources, resource{file, "sha256", contents[file]})
	}
	s.Predicate.Serialization = serialization{"files", "sha256", false, []string{"model.sig"}}
	s.Subject = []subject{{name, map[string]string{"sha256": s.root()}}}
	return s
}

// root returns the statement's subject digest: the SHA-256 of the concatenated digests of all its files.
func (s statement) root() string {
	h := sha256.New()
	for _, r := range s.Predicate.Resources {
		sum, _ := hex.DecodeString(r.Digest) // an invalid digest matches no file
		h.Write(sum)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// parse returns the file digests in a statement, by name. It disregards the statement's ignore_paths, so every file
// must be signed.
func parse(payload []byte) (map[string]string, error) {
	var s statement
	if err := json.Unmarshal(payload, &s); err != nil {
		return nil, fmt.Errorf("statement: %w", err)
	}
	if s.Type != statementType || s.PredicateType != predicateType {
		return nil, fmt.Errorf("statement of %q with %q: want %s with %s", s.Type, s.PredicateType, statementType, predicateType)
	}
	if m := s.Predicate.Serialization; m.Method != "files" {
		return nil, fmt.Errorf("unsupported serialization method %q: want files", m.Method)
	}
	if len(s.Subject) != 1 || s.Subject[0].Digest["sha256"] != s.root() {
		return nil, fmt.Errorf("the subject digest does not match the listed files")
	}
	signed := make(map[string]string)
	for _, r := range s.Predicate.Resources {
		if r.Algorithm != "sha256" || r.Digest == "" || signed[r.Name] != "" {
			return nil, fmt.Errorf("%q, %s: want each file once, with its sha256", r.Name, r.Algorithm)
		}
		signed[r.Name] = r.Digest
	}
	return signed, nil
}
