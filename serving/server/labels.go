package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"unicode"

	"github.com/gorun-ml/gorun/serving/v2"
)

// Labeller joins labels with the rows that were answered earlier.
type Labeller interface {
	// Label takes the body of a request, which is JSON or CSV, and returns the answer in JSON.
	Label(ctx context.Context, model string, body []byte, csv bool) ([]byte, error)
}

// TakeLabels has labels go to l, and gives an id to each request that has none, which its answer
// returns. It must be called before the first request.
func (s *Server) TakeLabels(l Labeller) { s.labeller = l }

// giveID gives a request an id if labels may arrive for it, and returns that. Else it returns "".
func (s *Server) giveID(q *inquiry) string {
	if s.labeller == nil {
		return ""
	}
	if q.id == "" {
		q.id = rand.Text()
	}
	return q.id
}

// mostID is the bytes of an id that a header returns. Rows with a longer one are not kept.
const mostID = 256

// returnID is giveID for a request over HTTP, whose answer names the id in a header. An id from a body may
// be any text, and clients drop an answer whose header is too long or has control characters.
func (s *Server) returnID(w http.ResponseWriter, q *inquiry) string {
	id := s.giveID(q)
	if id != "" && len(id) <= mostID && !strings.ContainsFunc(id, unicode.IsControl) {
		w.Header().Set("X-Request-Id", id)
	}
	return id
}

// idIn is the id in a request of the first protocol: a text, or a number as it is written. Else it is "".
func idIn(body []byte) string {
	if !bytes.Contains(body, []byte(`"id"`)) { // most requests are spared a second reading
		return ""
	}
	if short, _, ok := v2.Cut(body, "instances"); ok {
		body = short
	}
	var request struct {
		ID json.RawMessage `json:"id"`
	}
	if json.Unmarshal(body, &request) != nil { // reading the rows says what is wrong
		return ""
	}
	var text string
	if json.Unmarshal(request.ID, &text) != nil && json.Unmarshal(request.ID, new(json.Number)) == nil {
		return string(request.ID)
	}
	return text
}

// withID adds an id to an answer, which is an object of JSON with a field at least.
func withID(answer []byte, id string) []byte {
	quoted, _ := json.Marshal(id) // strings always have a form
	return append(append(append(answer[:len(answer)-1], `,"id":`...), quoted...), '}')
}

// label answers POST /v2/models/M/labels.
func (s *Server) label(w http.ResponseWriter, r *http.Request) {
	if s.labeller == nil {
		fail(w, http.StatusNotFound, errors.New("no rows are kept for labels to join: start the server with --keep-rows DIR"))
		return
	}
	v, err := s.models.Lookup(r.PathValue("model"), "")
	if err != nil {
		fail(w, status(err), err)
		return
	}
	body, give, err := s.bodies.read(r)
	if err != nil {
		fail(w, s.unread(err), err)
		return
	}
	defer give()
	if body, err = inUTF8(r.Header, body); err != nil {
		fail(w, http.StatusUnsupportedMediaType, err)
		return
	}
	asked, _ := formats(r.Header)
	receipt, err := s.labeller.Label(r.Context(), v.Model, body, asked.media == inCSV.media)
	if err != nil {
		fail(w, status(err), err)
		return
	}
	send(w, r, inJSON.media, receipt)
}
