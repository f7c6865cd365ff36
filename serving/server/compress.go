package server

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

var errEncoding = errors.New("unsupported Content-Encoding: send the body as gzip, as deflate, or uncompressed")

// decompress returns a reader that decodes body according to its Content-Encoding.
func decompress(encoding string, body io.Reader) (io.Reader, error) {
	var r io.Reader
	var err error
	switch strings.ToLower(strings.TrimSpace(encoding)) {
	case "", "identity":
		return body, nil
	case "gzip", "x-gzip":
		r, err = gzip.NewReader(body)
	case "deflate": // in HTTP, this means the zlib format (RFC 9110)
		r, err = zlib.NewReader(body)
	default:
		return nil, errEncoding
	}
	if err != nil {
		return nil, encodingError(encoding, err)
	}
	return r, nil
}

// encodingError rewrites a gzip or zlib header or checksum error to say that the request body does not match its
// Content-Encoding. It returns other errors, such as read errors, unchanged.
func encodingError(encoding string, err error) error {
	corrupt := errors.Is(err, gzip.ErrHeader) || errors.Is(err, gzip.ErrChecksum) ||
		errors.Is(err, zlib.ErrHeader) || errors.Is(err, zlib.ErrChecksum)
	if errors.As(err, new(*http.MaxBytesError)) || !corrupt {
		return err
	}
	return fmt.Errorf("the body is not %s: %w", encoding, err)
}

// minCompressBytes is the response size from which compression saves more time than it costs.
const minCompressBytes = 1 << 10

// send writes out as the response body, compressed if the client accepts that.
func send(w http.ResponseWriter, r *http.Request, media string, out []byte) {
	h := w.Header()
	h.Set("Content-Type", media)
	h.Add("Vary", "Accept-Encoding")
	if encoding := accepted(r.Header.Get("Accept-Encoding")); encoding != "" && len(out) >= minCompressBytes {
		var packed bytes.Buffer
		var to io.WriteCloser
		if encoding == "gzip" {
			to, _ = gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
		} else {
			to, _ = zlib.NewWriterLevel(&packed, zlib.BestSpeed)
		}
		to.Write(out) // writing to memory cannot fail
		to.Close()
		out = packed.Bytes()
		h.Set("Content-Encoding", encoding)
	}
	h.Set("Content-Length", strconv.Itoa(len(out)))
	w.Write(out) // a failure only means that the client has disconnected
}

// accepted chooses the response encoding from an Accept-Encoding header. It returns "" for no compression.
func accepted(header string) string {
	best := ""
	for part := range strings.SplitSeq(header, ",") {
		encoding, weight, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(part, " ", "")), ";q=")
		if v, err := strconv.ParseFloat(weight, 64); err == nil && v == 0 {
			continue
		}
		if encoding == "gzip" || encoding == "deflate" && best == "" {
			best = encoding
		}
	}
	return best
}
