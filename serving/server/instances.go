package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving/v2"
)

// rowKeys are the members in which a JSON request may hold its rows: KServe's, MLflow's and Azure ML's.
var rowKeys = []string{"instances", "dataframe_records", "dataframe_split", "inputs", "input_data"}

// listed returns the rows of a JSON request. frame reports whether they come from a data frame, whose columns have an
// order. Rows that are arrays of numbers may not be valid JSON.
func listed(body []byte) (rows []json.RawMessage, frame bool, err error) {
	for _, key := range []string{"instances", "inputs"} { // keep encoding/json from scanning every number
		if !bytes.Contains(body, []byte(`"`+key+`"`)) {
			continue
		}
		if short, arrays, ok := v2.Cut(body, key); ok && len(arrays) == 1 {
			rows, ok = v2.Elements(arrays[0])
			if index, _, _ := decodeRows(short); ok && len(index) == 1 && string(index[0]) == "0" && bytes.Count(short, []byte("[0]")) == 1 {
				return rows, false, nil
			}
		}
		break
	}
	return decodeRows(body)
}

// decodeRows is the general case of listed.
func decodeRows(body []byte) (rows []json.RawMessage, frame bool, err error) {
	var request map[string]json.RawMessage
	if err := json.Unmarshal(body, &request); err != nil && !errors.As(err, new(*json.UnmarshalTypeError)) {
		return nil, false, fmt.Errorf("not JSON: %w", err)
	}
	key, value := "", json.RawMessage("null")
	for name, member := range request {
		if name = strings.ToLower(name); !slices.Contains(rowKeys, name) {
			continue
		} else if key != "" {
			return nil, false, fmt.Errorf("want only one of %q", rowKeys)
		}
		key, value = name, member
	}
	var members map[string]json.RawMessage
	if value[0] == '{' {
		_ = json.Unmarshal(value, &members) // it is a valid object
	}
	tensors := key == "inputs" || key == "input_data"
	switch {
	case key == "dataframe_split" || key == "input_data" && members["data"] != nil:
		rows, err = splitFrame(key, value)
		return rows, true, err
	case tensors && len(members) > 0:
		rows, err = transpose(key, members)
		return rows, false, err
	case tensors && value[0] == '"':
		return []json.RawMessage{value}, false, nil
	case json.Unmarshal(value, &rows) == nil && len(rows) > 0:
		return rows, key == "dataframe_records", nil
	case key == "dataframe_records":
		return nil, false, errors.New(`want {"dataframe_records": [{"column": value, ...}, ...]} with at least one row`)
	}
	return nil, false, fmt.Errorf(`want {%q: [row, ...]} with at least one row`, cmp.Or(key, "instances"))
}

// transpose converts columns, each an array with one value per row or a single value, to one object per row. key is
// the member of the request that holds them.
func transpose(key string, columns map[string]json.RawMessage) ([]json.RawMessage, error) {
	names, size := slices.Sorted(maps.Keys(columns)), 0
	values := make([][]json.RawMessage, len(names))
	for c, name := range names {
		if column := columns[name]; column[0] != '[' || json.Unmarshal(column, &values[c]) != nil {
			values[c] = []json.RawMessage{column}
		}
		if size += len(columns[name]); len(values[c]) != len(values[0]) || len(values[c]) == 0 {
			return nil, fmt.Errorf("%s has %d rows of %.40q: want at least one, and the same number for each name", key, len(values[c]), name)
		}
	}
	return objects(key, names, len(values[0]), size, func(i int) (row []json.RawMessage, _ error) {
		for _, column := range values {
			row = append(row, column[i])
		}
		return row, nil
	})
}

// Limits on the output of objects, which repeats a data frame's column names in every row. The output may
// have frameBytes bytes, or frameGrowth times the size of the input if that is more.
const frameBytes, frameGrowth = 64 << 20, 16

// objects returns n rows as JSON objects with the given names. size is their size in the request.
func objects(key string, names []string, n, size int, values func(row int) ([]json.RawMessage, error)) ([]json.RawMessage, error) {
	quoted, nameBytes := make([][]byte, len(names)), 0
	for c, name := range names {
		quoted[c], _ = json.Marshal(name) // marshaling a string cannot fail
		nameBytes += len(quoted[c])
	}
	if most := max(frameBytes, frameGrowth*int64(size)) / int64(nameBytes); int64(n) > most {
		return nil, fmt.Errorf("%s with these columns can have at most %d rows: send fewer", key, most)
	}
	rows := make([]json.RawMessage, n)
	for i := range rows {
		row, err := values(i)
		if err != nil {
			return nil, err
		}
		var object []byte
		for c, value := range row {
			object = append(append(append(append(object, ','), quoted[c]...), ':'), value...)
		}
		object[0] = '{'
		rows[i] = append(object, '}')
	}
	return rows, nil
}

// splitFrame converts a data frame in pandas' "split" orientation to one object per row. The rows stay arrays if
// the frame has no column names, or only pandas' default names 0, 1, ….
func splitFrame(key string, frame []byte) ([]json.RawMessage, error) {
	var f struct{ Columns, Data []json.RawMessage }
	if json.Unmarshal(frame, &f) != nil || len(f.Data) == 0 {
		return nil, fmt.Errorf(`want {%q: {"columns": [name, ...], "data": [[value, ...], ...]}} with at least one row`, key)
	}
	named, names, seen := false, make([]string, len(f.Columns)), make(map[string]bool)
	for c, column := range f.Columns {
		named = named || string(column) != strconv.Itoa(c)
		if json.Unmarshal(column, &names[c]) != nil {
			names[c] = string(column)
		}
		if seen[names[c]] {
			return nil, fmt.Errorf("%s has the column %.40q twice: remove one", key, names[c])
		}
		seen[names[c]] = true
	}
	if !named {
		return f.Data, nil
	}
	return objects(key, names, len(f.Data), len(frame), func(i int) (values []json.RawMessage, _ error) {
		if json.Unmarshal(f.Data[i], &values) != nil || len(values) != len(names) {
			return nil, fmt.Errorf("row %d of %s is %.40s: want an array of %d values, one for each column", i+1, key, f.Data[i], len(names))
		}
		return values, nil
	})
}
