package main

import (
	"bytes"
	"encoding/binary"
	"os"
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/protobuf/encoding/protowire"
)

// charted PATTERN FILE checks that the TensorBoard files have a loss for every step, up to the number in FILE.
func charted(ts *testscript.TestScript, _ bool, args []string) {
	last, err := strconv.Atoi(string(bytes.TrimSpace([]byte(ts.ReadFile(args[1])))))
	ts.Check(err)
	seen := map[uint64]bool{}
	for _, file := range matches(ts, args[0]) {
		data, err := os.ReadFile(file)
		ts.Check(err)
		for len(data) >= 16 { // length, checksum, event, checksum
			end := 12 + int(binary.LittleEndian.Uint64(data))
			if end+4 > len(data) {
				break // its writer was killed
			}
			if event := data[12:end]; bytes.Contains(event, []byte("loss")) {
				seen[stepOf(event)] = true
			}
			data = data[end+4:]
		}
	}
	for step := 1; step <= last; step++ {
		if !seen[uint64(step)] {
			ts.Fatalf("step %d of %d is missing; %d are there", step, last, len(seen))
		}
	}
}

// stepOf returns the step of an event, which is protobuf field 2.
func stepOf(event []byte) (step uint64) {
	for {
		field, _, n := protowire.ConsumeField(event)
		if n < 0 {
			return 0
		}
		if field == 2 {
			step, _ = protowire.ConsumeVarint(event[1:])
			return step
		}
		event = event[n:]
	}
}
