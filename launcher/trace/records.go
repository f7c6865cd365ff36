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

// maxBytes limits how much of a flight record file is read. Ranks write at most a tenth of this.
const maxBytes = 4 << 20

// Read reads the flight records that ranks wrote to dir. A flight record is a rank's log of its recent operations.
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
		// The spans file is missing for older releases, and for a rank that has not completed a step.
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
	defer func() { _ = f.Close() }() // opened read-only
	all, err := readLines[T](f, head)
	if err != nil {
		return nil, fmt.Errorf("%s is not a flight record (%w): remove it", path, err)
	}
	return all, nil
}

// readLines decodes a header into head, unless head is nil, followed by one JSON object per line.
func readLines[T any](r io.Reader, head *control.FlightHead) (all []T, err error) {
	lines := json.NewDecoder(io.LimitReader(r, maxBytes))
	if head != nil {
		if err := lines.Decode(head); err != nil {
			return nil, err
		}
		if head.Member == "" || head.Rank < 0 || head.Rank >= head.Size {
			return nil, errors.New("its first line does not identify a rank")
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
