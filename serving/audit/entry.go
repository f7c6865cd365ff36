// Package audit (implementation detail) writes a tamper-evident audit log. The log is a file of JSON lines, each of
// which includes the checksum of the previous line.
package audit

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"
)

// An Entry records one event in the audit log.
type Entry struct {
	Event   string `json:"event"` // loaded, promoted, rollback, refused, explain, ...
	Who     string `json:"who,omitempty"`
	From    string `json:"from,omitempty"`   // the caller's address
	Action  string `json:"action,omitempty"` // the permission that the request needs
	Model   string `json:"model,omitempty"`
	Version string `json:"version,omitempty"`
	Digest  string `json:"digest,omitempty"` // digest of the bundle or file concerned
	Request string `json:"request,omitempty"`
	ID      string `json:"id,omitempty"` // the request ID
	Status  string `json:"status,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Count   int    `json:"count,omitempty"` // number of events that the entry summarizes
}

// A link is one line of the audit log: an Entry together with its position in the hash chain.
type link struct {
	Line int       `json:"line"`
	Time time.Time `json:"time"`
	Entry
	Previous string `json:"previous"` // checksum of the previous line; empty in the first line
}

const (
	// opening is the prefix of every line of the audit log.
	opening = `{"line":`
	// A line ends with the SHA-256 of all its bytes before sumField.
	sumField, closing = `,"sum":"`, `"}`
	sealBytes         = len(sumField) + 2*sha256.Size + len(closing)

	maxText = 1 << 10   // maximum bytes per field
	maxLine = 128 << 10 // enough for all fields, even if every byte is escaped
)

// seal encodes l as a line of JSON that ends with its own checksum and a newline. It also returns that checksum.
func (l link) seal() (line []byte, sum string) {
	for _, text := range []*string{&l.Event, &l.Who, &l.From, &l.Action, &l.Model, &l.Version, &l.Digest, &l.Request, &l.ID, &l.Status, &l.Reason} {
		if len(*text) > maxText {
			*text = strings.ToValidUTF8((*text)[:maxText], "") + "…"
		}
	}
	line, _ = json.Marshal(l) // marshaling strings, numbers and the current time cannot fail
	line = line[:len(line)-1]
	sum = sumOf(line)
	return append(line, sumField+sum+closing+"\n"...), sum
}

// unseal decodes an audit log line, given without its newline. The result whole reports whether the line is valid
// and matches its checksum.
func unseal(line []byte) (l link, sum string, whole bool) {
	at := len(line) - sealBytes
	if at < 0 {
		return l, "", false
	}
	sum = sumOf(line[:at])
	whole = string(line[at:]) == sumField+sum+closing && json.Unmarshal(line, &l) == nil
	return l, sum, whole
}

func sumOf(p []byte) string {
	sum := sha256.Sum256(p)
	return hex.EncodeToString(sum[:])
}
