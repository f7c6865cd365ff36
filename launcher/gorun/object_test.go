package main

import (
	"context"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// object {put|get} ADDRESS FILE copies a file to the script's store, or from it.
func object(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 3 {
		ts.Fatalf("usage: object {put|get} ADDRESS FILE")
	}
	prefix, name := mirror.Split(args[1])
	b, err := store.Open(prefix, func(name string) (string, bool) { return ts.Getenv(name), ts.Getenv(name) != "" })
	ts.Check(err)
	defer b.Close()
	move := b.Download
	if args[0] == "put" {
		move = b.Upload
	}
	if err := move(context.Background(), name, ts.MkAbs(args[2])); (err != nil) != neg {
		ts.Fatalf("object %s %s: %v", args[0], args[1], err)
	}
}
