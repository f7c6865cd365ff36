package main

import (
	"bufio"
	"io"
	"net/http"
	"regexp"

	"github.com/rogpeppe/go-internal/testscript"
)

// shows PATH PATTERN [TOKEN] polls the server on $MASTER_PORT until its response matches. For the path live, it
// matches the first update of the stream.
func shows(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 || len(args) > 3 {
		ts.Fatalf("usage: shows PATH PATTERN [TOKEN]")
	}
	want, last, matches := regexp.MustCompile(args[1]), []byte(nil), false
	defer func() {
		if !matches {
			ts.Logf("the last answer: %s", last)
		}
	}()
	look(ts, args[1], lookFor, func() bool {
		r, err := http.NewRequest("GET", "http://127.0.0.1:"+ts.Getenv("MASTER_PORT")+"/"+args[0], nil)
		ts.Check(err)
		if len(args) == 3 {
			r.Header.Set("Authorization", "Bearer "+args[2])
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return false // it may not listen yet
		}
		defer response.Body.Close()
		if args[0] == "live" {
			last, _ = bufio.NewReader(response.Body).ReadBytes('\n')
		} else {
			last, _ = io.ReadAll(response.Body)
		}
		matches = want.Match(last)
		return matches
	})
}
