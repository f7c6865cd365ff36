package control

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// A message holds at most MaxMessage bytes. For a longer response, the hub keeps the data and replies with its
// location. The client then fetches the data in pieces, the same way that agents fetch files. Requests are always
// short, because the strings in them are truncated.

const (
	// longHeader is the response header that holds the subject to fetch the data from, and the data's digest.
	longHeader = "Gorun-Long"
	// longFor is how long a response is retained after the last request for one of its pieces.
	longFor = 30 * time.Second
	// maxAnswer is the maximum response size. It is enough for a job with a million ranks.
	maxAnswer = 256 << 20
)

// content is a file or byte slice that can be fetched in pieces.
type content struct {
	path string // "" for in-memory data
	data []byte
}

// piece returns the response to a fileRequest. It consists of a byte that says whether this is
// the last piece, followed by at most fileBytes bytes of the content.
func (c content) piece(q fileRequest) ([]byte, error) {
	offset, size := max(q.Offset, 0), fileBytes
	if q.Bytes > 0 {
		size = min(q.Bytes, fileBytes)
	}
	answer := make([]byte, 1, 1+size)
	answer[0] = fileData
	if c.path == "" {
		from := c.data[min(offset, int64(len(c.data))):]
		if len(from) <= size {
			answer[0] = fileLast
		}
		return append(answer, from[:min(len(from), size)]...), nil
	}
	f, err := os.Open(c.path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read-only
	n, err := f.ReadAt(answer[1:1+size], offset)
	if errors.Is(err, io.EOF) {
		answer[0], err = fileLast, nil
	}
	return answer[:1+n], err
}

// fetch downloads the content with the given digest to w, and verifies the digest. ask sends one fileRequest.
func fetch(digest string, w io.Writer, ask func(body []byte) ([]byte, error)) error {
	sum, pacer := sha256.New(), transfer.NewPacer(fileBytes)
	for offset, last := int64(0), false; !last; {
		body, err := encode(fileRequest{Digest: digest, Offset: offset, Bytes: pacer.Bytes()})
		if err != nil {
			return err
		}
		asked := time.Now()
		data, err := ask(body)
		pacer.Observe(time.Since(asked))
		switch {
		case err != nil:
		case len(data) == 0:
			err = errors.New("malformed response")
		case data[0] == fileError:
			err = errors.New(string(data[1:]))
		case data[0] != fileData && data[0] != fileLast:
			err = errors.New("malformed response")
		}
		if err != nil {
			return fmt.Errorf("fetching %.12s from the launcher: %w", digest, err)
		}
		sum.Write(data[1:])
		if _, err := w.Write(data[1:]); err != nil {
			return err
		}
		offset, last = offset+int64(len(data)-1), data[0] == fileLast
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != digest {
		return fmt.Errorf("a file from the launcher has digest %.12s, want %.12s: the file has changed; restart the job", got, digest)
	}
	return nil
}

// longAnswers holds oversized responses until they are fetched.
type longAnswers struct {
	subject string // subject on which pieces are requested

	mu   sync.Mutex
	held map[string]longAnswer // keyed by digest, so that identical responses are stored once
}

type longAnswer struct {
	content
	asked time.Time
}

// hold stores a response that is too large for one message, until it expires (see longFor). It returns a short
// message that tells the client where to fetch it.
func (l *longAnswers) hold(data []byte, now time.Time) *nats.Msg {
	sum := sha256.Sum256(data)
	digest := hex.EncodeToString(sum[:])
	l.mu.Lock()
	defer l.mu.Unlock()
	for other, a := range l.held {
		if now.Sub(a.asked) > longFor {
			delete(l.held, other)
		}
	}
	l.held[digest] = longAnswer{content{data: data}, now}
	return &nats.Msg{Header: nats.Header{longHeader: {l.subject + " " + digest}}}
}

// piece handles a client's request for the next chunk of an oversized response.
func (l *longAnswers) piece(m *nats.Msg) {
	q, err := decode[fileRequest](m.Data)
	l.mu.Lock()
	a, held := l.held[q.Digest]
	if held {
		a.asked = time.Now()
		l.held[q.Digest] = a
	}
	l.mu.Unlock()
	if err == nil && !held {
		err = errors.New("the response has expired")
	}
	answerPiece(m, a.content, q, err)
}

// answerPiece responds to a fileRequest with a piece of c, or with err if it is not nil.
func answerPiece(m *nats.Msg, c content, q fileRequest, err error) {
	var data []byte
	if err == nil {
		data, err = c.piece(q)
	}
	if err != nil {
		data = append([]byte{fileError}, cut(err.Error())...)
	}
	if m.Reply != "" {
		_ = m.Respond(data) // the client retries if this is lost
	}
}

// fullResponse returns the payload of response m. If the payload was too large for one message, m holds only its
// location, and fullResponse fetches it in pieces. The callback once requests one piece, and must apply a timeout.
func fullResponse(m *nats.Msg, once func(subject string, body []byte) (*nats.Msg, error)) ([]byte, error) {
	subject, digest, long := strings.Cut(m.Header.Get(longHeader), " ")
	if !long {
		return m.Data, nil
	}
	var all limitedBuffer
	err := fetch(digest, &all, func(body []byte) ([]byte, error) {
		m, err := once(subject, body)
		if err != nil {
			return nil, err
		}
		return m.Data, nil
	})
	return all.data, err
}

// limitedBuffer accumulates a response of up to maxAnswer bytes.
type limitedBuffer struct{ data []byte }

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if len(l.data)+len(p) > maxAnswer {
		return 0, fmt.Errorf("response exceeds the limit of %d bytes", maxAnswer)
	}
	l.data = append(l.data, p...)
	return len(p), nil
}
