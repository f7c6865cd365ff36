package server

import (
	_ "embed" // the page
	"net/http"
)

// page is the web page that shows models, traffic and latency, and lets the user try an input. It is a single
// self-contained file. It uses only the server's public API, with a token if the server requires one.
//
//go:embed page.html
var page []byte

func showPage(w http.ResponseWriter, _ *http.Request) error {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; "+
		"connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'")
	w.Write(page)
	return nil
}
