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

// A Labeller joins ground-truth labels with the rows in the prediction log.
type Labeller interface {
	// Label processes a request body in JSON or CSV and returns the JSON response.
	Label(ctx context.Context, model string, body []byte, csv bool) ([]byte, error)
}

// TakeLabels enables POST /v2/models/MODEL/labels and passes the ground-truth labels that arrive there to l. It
// also makes the server assign an ID to each request that has none, and return the ID in the response. It must be
// called before the first request.
func (s *Server) TakeLabels(l Labeller) { s.labeller = l }

// giveID returns the ID by which a client can later send labels for this request, generating one if necessary. It
// returns "" if the server does not accept labels.
func (s *Server) giveID(q *requestInfo) string {
	if s.labeller == nil {
		return ""
	}
	if q.id == "" {
		q.id = rand.Text()
	}
	return q.id
}

// maxIDBytes is the length of the longest request ID that is returned in the X-Request-Id header. Rows with a
// longer ID are left out of the prediction log.
const maxIDBytes = 256

// returnID returns the request's ID (see giveID), and sets it as the X-Request-Id response header if it is a valid
// header value. An ID from a request body can be any string, and clients reject a header that is too long or has
// control characters.
func (s *Server) returnID(w http.ResponseWriter, q *requestInfo) string {
	id := s.giveID(q)
	if id != "" && len(id) <= maxIDBytes && !strings.ContainsFunc(id, unicode.IsControl) {
		w.Header().Set("X-Request-Id", id)
	}
	return id
}

// idIn returns the ID in a KServe V1 request, which is a string or the literal text of a number. It returns "" if
// there is none.
func idIn(body []byte) string {
	if !bytes.Contains(body, []byte(`"id"`)) { // avoids parsing most requests twice
		return ""
	}
	if short, _, ok := v2.Cut(body, "instances"); ok {
		body = short
	}
	var request struct {
		ID json.RawMessage `json:"id"`
	}
	if json.Unmarshal(body, &request) != nil { // the error is reported when the rows are parsed
		return ""
	}
	var text string
	if json.Unmarshal(request.ID, &text) != nil && json.Unmarshal(request.ID, new(json.Number)) == nil {
		return string(request.ID)
	}
	return text
}

// withID adds an ID to a response, which must be a JSON object with at least one field.
func withID(answer []byte, id string) []byte {
	quoted, _ := json.Marshal(id) // marshaling a string cannot fail
	return append(append(append(answer[:len(answer)-1], `,"id":`...), quoted...), '}')
}

// label handles POST /v2/models/M/labels.
func (s *Server) label(w http.ResponseWriter, r *http.Request) error {
	if s.labeller == nil {
		return withStatus(http.StatusNotFound, errors.New("there is no prediction log to join labels with: start the server with --keep-rows DIR"))
	}
	v, err := s.models.Lookup(r.PathValue("model"), "")
	if err != nil {
		return err
	}
	body, give, err := s.bodies.read(r)
	if err != nil {
		return readError(err)
	}
	defer give()
	if body, err = inUTF8(r.Header, body); err != nil {
		return err
	}
	asked, _ := formats(r.Header)
	receipt, err := s.labeller.Label(r.Context(), v.Model, body, asked == inCSV)
	if err != nil {
		return err
	}
	send(w, r, inJSON, receipt)
	return nil
}
