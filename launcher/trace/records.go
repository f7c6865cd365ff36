package trace

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
)

// mostBytes bounds a file of a record, of which ranks write a tenth at most.
const mostBytes = 4 << 20

// Read reads the records that ranks have left in a folder.
func Read(dir string) ([]control.Flight, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var all []control.Flight
	for _, e := range entries {
		name, record := strings.CutSuffix(e.Name(), control.FlightFile)
		if !record || !strings.HasPrefix(name, "rank-") || !e.Type().IsRegular() {
			continue
		}
		var f control.Flight
		if f.Operations, err = readFile[control.FlightOperation](filepath.Join(dir, e.Name()), &f.Head); err != nil {
			return nil, err
		}
		// Older releases write no spans, nor does a rank before its first step.
		if f.Spans, err = readFile[control.FlightSpan](filepath.Join(dir, name+control.SpansFile), nil); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		all = append(all, f)
	}
	return all, nil
}

func readFile[T any](path string, head *control.FlightHead) ([]T, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read from
	all, err := readLines[T](f, head)
	if err != nil {
		return nil, fmt.Errorf("%s is no flight record (%w): remove it", path, err)
	}
	return all, nil
}

// readLines reads a head, unless that is nil, and then an object a line.
func readLines[T any](r io.Reader, head *control.FlightHead) (all []T, err error) {
	lines := json.NewDecoder(io.LimitReader(r, mostBytes))
	if head != nil {
		if err := lines.Decode(head); err != nil {
			return nil, err
		}
		if head.Member == "" || head.Rank < 0 || head.Rank >= head.Size {
			return nil, errors.New("its first line names no rank")
		}
	}
	for {
		var line T
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, err
		}
		all = append(all, line)
	}
}
