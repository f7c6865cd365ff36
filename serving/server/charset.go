package server

import (
	"fmt"
	"mime"
	"net/http"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/text"
)

// inUTF8 decodes a CSV body from the charset that its Content-Type names. A body that is valid UTF-8 stays as
// it is, because some clients name ISO-8859-1 by default, whatever they send.
func inUTF8(h http.Header, body []byte) ([]byte, error) {
	media, parameters, _ := mime.ParseMediaType(h.Get("Content-Type"))
	charset := parameters["charset"]
	if media != inCSV || charset == "" || utf8.Valid(body) {
		return body, nil
	}
	decoded, err := text.DecodeAs(body, charset)
	if err != nil {
		return nil, withStatus(http.StatusUnsupportedMediaType, fmt.Errorf("the request's charset: %w", err))
	}
	return decoded, nil
}
