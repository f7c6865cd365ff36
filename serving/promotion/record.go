// Package promotion (implementation detail) moves an alias from one model version to another, subject to a quality
// gate, and records each move.
//
// An alias is a tag in an OCI registry. It points to one manifest, and refers to the newest version in that bundle.
// A record is a DSSE envelope that is attached to that manifest as a referrer. Each record names the previous
// record.
//
//	champion ───────────────────────────────┐
//	digits:4 ◀── record 1 ◀── record 2 ──▶ digits:5
//	             promotion.champion.1.9f…   promotion.champion.2.c4…
//
// Referrers can be found only through their manifest, so each record also has its own unique tag. Listing those
// tags shows which record is the newest.
package promotion

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/serving/signature"
)

// The media types and in-toto types of a record.
const (
	artifactType  = "application/vnd.gorun.promotion.v1+json"
	envelopeType  = "application/vnd.dsse.envelope.v1+json"
	statementType = "https://in-toto.io/Statement/v1"
	predicateType = "https://github.com/gorun-ml/gorun/promotion/v1"
)

var (
	aliasForm   = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,63}$`)
	versionForm = regexp.MustCompile(`^([vV]?[0-9]|sha256[-:])`)
	digestForm  = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)
)

// CheckAlias returns an error if name is not a valid alias.
func CheckAlias(name string) error {
	switch {
	case versionForm.MatchString(name):
		return fmt.Errorf("the alias %.80q looks like a version, whose tag must never move: want a word, such as champion", name)
	case !aliasForm.MatchString(name):
		return fmt.Errorf("%.80q is not a valid alias: want a word of up to 64 letters, digits, _ and -, such as champion", name)
	}
	return nil
}

// A Model identifies one version of a bundle in a registry, as the source or target of a promotion.
type Model struct {
	Tag     string `json:"tag,omitempty"` // the tag from which it was promoted
	Digest  string `json:"digest"`        // the manifest's digest
	Version int    `json:"version"`       // the newest in the bundle
}

// String returns the version number and a short digest.
func (m Model) String() string {
	return fmt.Sprintf("version %d (%.12s)", m.Version, strings.TrimPrefix(m.Digest, "sha256:"))
}

// A Record describes one move of an alias: who made it, when and why.
type Record struct {
	Repository string    `json:"repository"` // without the registry
	Alias      string    `json:"alias"`
	Number     int       `json:"number"`           // counts from 1 for each alias
	Before     string    `json:"before,omitempty"` // digest of the previous record
	Who        string    `json:"who"`
	When       time.Time `json:"when"`
	From       *Model    `json:"from,omitempty"`
	To         Model     `json:"to"`
	Back       bool      `json:"back,omitempty"` // an untested rollback to an earlier target of the alias
	Reason     string    `json:"reason,omitempty"`
	Measured   *Measured `json:"measured,omitempty"`
}

// statement is an in-toto statement about the promoted manifest.
type statement struct {
	Type          string    `json:"_type"`
	Subject       []subject `json:"subject"`
	PredicateType string    `json:"predicateType"`
	Predicate     Record    `json:"predicate"`
}

type subject struct {
	Name   string            `json:"name"`
	Digest map[string]string `json:"digest"`
}

// seal encodes the promotion record as a DSSE envelope, signed with key unless that is nil, and also returns the
// record's digest.
func (r *Record) seal(key *ecdsa.PrivateKey) (envelope []byte, digest string, err error) {
	about := subject{r.Repository, map[string]string{"sha256": strings.TrimPrefix(r.To.Digest, "sha256:")}}
	payload, err := json.Marshal(statement{statementType, []subject{about}, predicateType, *r})
	if err != nil {
		return nil, "", err
	}
	envelope, err = signature.Enclose(payload, key)
	return envelope, digestOf(payload), err
}

// digestOf returns a record's digest. It covers only the statement, because ECDSA signatures are malleable: anyone
// can derive a different valid signature.
func digestOf(payload []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(payload)) }

// An Entry is a promotion record read from the registry, with its verification status.
type Entry struct {
	Record
	Digest  string `json:"digest"`
	State   State  `json:"state"`
	Signed  bool   `json:"signed"`
	Key     string `json:"key,omitempty"` // the key hint; unverified unless Trusted is set
	Trusted bool   `json:"trusted"`       // whether one of the trusted keys signed it
}

// parse decodes a promotion record from its DSSE envelope, and records in the Entry whether one of the trusted keys
// signed it.
func parse(envelope []byte, trusted signature.Keys) (*Entry, error) {
	e, err := signature.Disclose(envelope, trusted)
	if err != nil {
		return nil, err
	}
	var s statement
	if err := json.Unmarshal(e.Statement, &s); err != nil {
		return nil, fmt.Errorf("an invalid statement: %w", err)
	}
	r := s.Predicate
	if s.Type != statementType || s.PredicateType != predicateType || r.Number < 1 || !digestForm.MatchString(r.To.Digest) {
		return nil, errors.New("no promotion statement")
	}
	return &Entry{Record: r, Digest: digestOf(e.Statement), Signed: e.Signed, Key: e.Key, Trusted: e.Trusted}, nil
}

// distrust returns a message that explains why the promotion record is not trusted: it is unsigned, or its
// signature matches no trusted key.
func (e *Entry) distrust() string {
	if !e.Signed {
		return fmt.Sprintf("record %d is not signed", e.Number)
	}
	return fmt.Sprintf("record %d was altered, or signed by the key %.16q and not by a trusted key", e.Number, e.Key)
}
