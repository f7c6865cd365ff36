package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/rogpeppe/go-internal/testscript"
)

// preempts FILE starts a fake Google Cloud metadata server and points the environment to it. The server reports a
// preemption once FILE exists.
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
		_, _ = io.WriteString(w, answer) // a failed write shows up in the script
	}))
	ts.Defer(server.Close)
	ts.Setenv("GCE_METADATA_HOST", server.Listener.Addr().String())
}
