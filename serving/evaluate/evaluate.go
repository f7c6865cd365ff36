// Package evaluate (implementation detail) scores a version of a bundle on each row of a test set.
package evaluate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/testset"
	"github.com/gorun-ml/gorun/serving/predict"
)

// maxGroups limits the number of distinct values in a column by which the test rows are grouped, to catch ID
// columns given by mistake.
const maxGroups = 1000

// A Set is a test set: rows, their labels, and the groups that they belong to.
type Set struct {
	Test        string        // file of rows
	Columns     []string      // the columns of Test to pass to the model
	Labels      string        // file of labels; "" means Test
	LabelColumn string        // the label column; "" means the only column, or a tabular model's target
	Groups      []string      // each a column of Test, or a file with one column
	Open        engine.Opener // nil for gorun's own engine
}

// A Group is a subset of the rows of a test set.
type Group struct {
	Name string // COLUMN=VALUE, or "" for all rows
	Rows []int
}

// Score runs one version of the verified bundle dir on the test set, and returns its score on each row.
func (s *Set) Score(ctx context.Context, dir string, version int) (Scores, error) {
	m, err := bundle.Load(dir, version)
	if err != nil {
		return Scores{}, err
	}
	prepared, err := bundle.Prepared(dir, version)
	if err != nil {
		return Scores{}, err
	}
	file, err := m.Marshal()
	if err != nil {
		return Scores{}, err
	}
	open := s.Open
	if open == nil {
		open = engine.Open
	}
	run, err := open(file)
	if err != nil {
		return Scores{}, err
	}
	if prepared != nil && prepared.Table != nil && prepared.Table.Target == "" {
		return Scores{}, errors.New("it was trained without a target, so its predictions cannot be scored: only classifiers and regressions can be tested")
	}
	prepared = cmp.Or(prepared, &bundle.Preprocessing{})
	set := &testset.Set{Test: s.Test, Columns: s.Columns, Labels: s.Labels, LabelColumn: s.LabelColumn, Prepared: prepared, Probabilities: true}
	p, err := set.Predict(ctx, run)
	if err != nil {
		return Scores{}, err
	}
	if p.Decoder == nil {
		return scoreRegression(set, p)
	}
	return scoreClassifier(set, p)
}

// Split returns the groups of test rows to report metrics for: first all rows, then one group per distinct value of
// each column in s.Groups. rows is the size of the test set.
func (s *Set) Split(rows int) ([]Group, error) {
	groups := []Group{{Rows: make([]int, rows)}}
	for row := range rows {
		groups[0].Rows[row] = row
	}
	for _, by := range s.Groups {
		path, column, name := s.Test, by, by
		if tablefile.Named(by) {
			path, column, name = by, "", strings.TrimSuffix(filepath.Base(by), filepath.Ext(by))
		}
		cells, err := predict.Column(path, column)
		if err != nil {
			return nil, fmt.Errorf("--group: %w", err)
		}
		if len(cells) != rows {
			return nil, fmt.Errorf("--group: %s has %d rows, and %s has %d: want one group per row", path, len(cells), s.Test, rows)
		}
		first, places := len(groups), make(map[string]int)
		for row, cell := range cells {
			cell = strings.TrimSpace(cell)
			if places[cell] == 0 {
				if len(places) == maxGroups {
					return nil, fmt.Errorf("--group %s makes more than %d groups: name a column of categories", by, maxGroups)
				}
				places[cell] = len(groups)
				groups = append(groups, Group{Name: fmt.Sprintf("%.80s=%.80s", name, cell)})
			}
			g := &groups[places[cell]]
			g.Rows = append(g.Rows, row)
		}
		slices.SortStableFunc(groups[first:], func(a, b Group) int { return strings.Compare(a.Name, b.Name) })
	}
	return groups, nil
}

// File identifies one file of a test set by its role, name and digest.
type File struct {
	Role   string `json:"role"` // test, labels or groups
	Name   string `json:"name"` // base name
	Digest string `json:"digest"`
}

// Files returns the files of the test set, with their digests.
func (s *Set) Files() ([]File, error) {
	files := []File{{Role: "test", Name: s.Test}}
	if s.Labels != "" {
		files = append(files, File{Role: "labels", Name: s.Labels})
	}
	for _, by := range s.Groups {
		if tablefile.Named(by) {
			files = append(files, File{Role: "groups", Name: by})
		}
	}
	for i, f := range files {
		sum, err := digestOf(f.Name)
		if err != nil {
			return nil, err
		}
		files[i].Name, files[i].Digest = filepath.Base(f.Name), "sha256:"+sum
	}
	return files, nil
}

// digestOf returns the SHA-256 of a file. For a directory or a pattern, it hashes the digests and partition keys of
// the files.
func digestOf(path string) (string, error) {
	files, _, err := tablefile.List(path)
	if err != nil {
		return "", err
	}
	all := sha256.New()
	for _, f := range files {
		sum, err := bundle.FileDigest(f.Path)
		if file, _ := tablefile.CutSheet(path); err != nil || f.Name == file {
			return sum, err
		}
		fmt.Fprintf(all, "%s", sum)
		for _, key := range f.Partition {
			if !key.Outer {
				fmt.Fprintf(all, " %q=%q", key.Name, key.Value)
			}
		}
		fmt.Fprintln(all)
	}
	return hex.EncodeToString(all.Sum(nil)), nil
}
