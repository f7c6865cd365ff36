package main

import (
	"net/http"
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/internal/store/storetest"
)

// bucket N starts an object store, which fails with every Nth request, and points the
// environment to it.
func bucket(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: bucket N")
	}
	every, err := strconv.Atoi(args[0])
	ts.Check(err)
	server := storetest.New()
	ts.Defer(server.Close)
	faults := []storetest.Fault{storetest.Busy, storetest.Lost, storetest.Broken}
	server.Disturb(func(n int, _ *http.Request) storetest.Fault {
		if n%every != 0 {
			return storetest.None
		}
		return faults[n/every%len(faults)]
	})
	for _, name := range store.Variables() {
		if value, ok := server.Lookup(name); ok {
			ts.Setenv(name, value)
		}
	}
}
