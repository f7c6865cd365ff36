package main

import (
	"net/http"
	"os"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// insist PATH BODY FILE sends requests to the server on $MASTER_PORT until FILE exists. No request may fail.
func insist(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: insist PATH BODY FILE")
	}
	look(ts, args[2], lookFor, func() bool {
		response, err := http.Post("http://127.0.0.1:"+ts.Getenv("MASTER_PORT")+args[0], "application/json", strings.NewReader(args[1]))
		ts.Check(err)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			ts.Fatalf("%s", response.Status)
		}
		_, err = os.Stat(ts.MkAbs(args[2]))
		return err == nil
	})
}
