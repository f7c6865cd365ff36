// Package audit keeps who did what in a file of JSON lines, each chained to the one before by its digest.
package audit

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"
)

// Entry is one thing that has happened.
type Entry struct {
	Event   string `json:"event"` // loaded, promoted, rollback, refused, explain, ...
	Who     string `json:"who,omitempty"`
	From    string `json:"from,omitempty"`   // the caller's address
	Action  string `json:"action,omitempty"` // that the request needs
	Model   string `json:"model,omitempty"`
	Version string `json:"version,omitempty"`
	Digest  string `json:"digest,omitempty"` // of the bundle or file that it is about
	Request string `json:"request,omitempty"`
	ID      string `json:"id,omitempty"` // of the request
	Status  string `json:"status,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Count   int    `json:"count,omitempty"` // of the events that it stands for
}

// link is an entry with its place in the chain.
type link struct {
	Line int       `json:"line"`
	Time time.Time `json:"time"`
	Entry
	Previous string `json:"previous"` // the sum of the line before; empty in the first
}

const (
	// opening is how every line begins.
	opening = `{"line":`
	// A line ends with the SHA-256 of all its bytes before sumField.
	sumField, closing = `,"sum":"`, `"}`
	sealBytes         = len(sumField) + 2*sha256.Size + len(closing)

	mostText = 1 << 10   // bytes of a field
	mostLine = 128 << 10 // holds all fields, even if each of their bytes is escaped
)

// seal returns the line, with its end, and its sum.
func (l link) seal() (line []byte, sum string) {
	for _, text := range []*string{&l.Event, &l.Who, &l.From, &l.Action, &l.Model, &l.Version, &l.Digest, &l.Request, &l.ID, &l.Status, &l.Reason} {
		if len(*text) > mostText {
			*text = strings.ToValidUTF8((*text)[:mostText], "") + "…"
		}
	}
	line, _ = json.Marshal(l) // strings, numbers and the present time always have a form
	line = line[:len(line)-1]
	sum = sumOf(line)
	return append(line, sumField+sum+closing+"\n"...), sum
}

// unseal reads a line without its end. It is not whole unless it has the sum that it states.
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
