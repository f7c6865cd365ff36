package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/rogpeppe/go-internal/testscript"
)

// preempts FILE starts a metadata server as Google's, which gives notice once the file exists, and
// points the environment to it.
func preempts(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: preempts FILE")
	}
	file := ts.MkAbs(args[0])
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		answer := "FALSE"
		if _, err := os.Stat(file); err == nil {
			answer = "TRUE"
		}
		_, _ = io.WriteString(w, answer) // the job shows whether it has come
	}))
	ts.Defer(server.Close)
	ts.Setenv("GCE_METADATA_HOST", server.Listener.Addr().String())
}
