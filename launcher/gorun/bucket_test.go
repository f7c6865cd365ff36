package main

import (
	"net/http"
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

// bucket N [SCHEME LOGIN] starts an object store that fails every Nth request, and points the environment to it. If
// a scheme is given, the store is also killed twice.
func bucket(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 && len(args) != 3 {
		ts.Fatalf("usage: bucket N [SCHEME LOGIN]")
	}
	every, err := strconv.Atoi(args[0])
	ts.Check(err)
	scheme, login, killed := "s3", "", len(args) == 3
	if killed {
		scheme, login = args[1], args[2]
	}
	server := storetest.Start(scheme)
	ts.Defer(server.Close)
	faults := []storetest.Fault{storetest.Busy, storetest.Lost, storetest.Broken}
	server.Disturb(func(n int, _ *http.Request) storetest.Fault {
		switch {
		case killed && (n == 6 || n == 30):
			return storetest.Killed
		case n%every != 0:
			return storetest.None
		}
		return faults[n/every%len(faults)]
	})
	for name, value := range server.Login(login) {
		ts.Setenv(name, value)
	}
}
