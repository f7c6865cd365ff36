package main

import "testing"

func TestGeneratedFilesAreCurrent(t *testing.T) {
	files, err := generate()
	if err == nil {
		err = files.Stale("../../../worker/internal/fused")
	}
	if err != nil {
		t.Error(err)
	}
}
