package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/rogpeppe/go-internal/testscript"
)

// refuser VARIABLE FILE starts a server that responds with 503 and logs each request to FILE. It sets VARIABLE to
// the server's URL.
func refuser(ts *testscript.TestScript, _ bool, args []string) {
	notes, err := os.OpenFile(ts.MkAbs(args[1]), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	ts.Check(err)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(notes, r.Method, r.URL.Path)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	ts.Defer(func() {
		server.Close()
		notes.Close()
	})
	ts.Setenv(args[0], server.URL)
}
