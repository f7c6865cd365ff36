package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
)

// listed returns the rows of a JSON request, which holds either KServe instances or an MLflow data frame.
func listed(body []byte) ([]json.RawMessage, error) {
	var request struct {
		Instances json.RawMessage `json:"instances"`
		Records   json.RawMessage `json:"dataframe_records"`
		Split     json.RawMessage `json:"dataframe_split"`
	}
	if err := json.Unmarshal(body, &request); err != nil && !errors.As(err, new(*json.UnmarshalTypeError)) {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	var given []json.RawMessage
	for _, field := range []json.RawMessage{request.Instances, request.Records, request.Split} {
		if field != nil {
			given = append(given, field)
		}
	}
	var instances []json.RawMessage
	switch {
	case len(given) > 1:
		return nil, errors.New(`want only one of "instances", "dataframe_records" and "dataframe_split"`)
	case request.Split != nil:
		return splitFrame(request.Split)
	case len(given) == 1 && json.Unmarshal(given[0], &instances) == nil && len(instances) > 0:
		return instances, nil
	case request.Records != nil:
		return nil, errors.New(`want {"dataframe_records": [{"column": value, ...}, ...]} with at least one row`)
	}
	return nil, errors.New(`want {"instances": [row, ...]} with at least one row`)
}

// Limits on the output of splitFrame, which repeats a pandas data frame's column names in every row. The output may
// have frameBytes bytes, or frameGrowth times the size of the input if that is more.
const frameBytes, frameGrowth = 64 << 20, 16

// splitFrame converts a data frame in pandas' "split" orientation to one object per row. The rows stay arrays if
// the frame has no column names, or only pandas' default names 0, 1, ….
func splitFrame(frame []byte) ([]json.RawMessage, error) {
	var f struct{ Columns, Data []json.RawMessage }
	if json.Unmarshal(frame, &f) != nil || len(f.Data) == 0 {
		return nil, errors.New(`want {"dataframe_split": {"columns": [name, ...], "data": [[value, ...], ...]}} with at least one row`)
	}
	named, size, seen := false, 0, make(map[string]bool)
	for c, column := range f.Columns {
		named = named || string(column) != strconv.Itoa(c)
		var name string
		if json.Unmarshal(column, &name) != nil {
			name = string(column)
		}
		if seen[name] {
			return nil, fmt.Errorf("dataframe_split has the column %.40q twice: remove one", name)
		}
		f.Columns[c], _ = json.Marshal(name) // marshaling a string cannot fail
		seen[name], size = true, size+len(f.Columns[c])
	}
	if !named {
		return f.Data, nil
	}
	if most := max(frameBytes, frameGrowth*int64(len(frame))) / int64(size); int64(len(f.Data)) > most {
		return nil, fmt.Errorf("a dataframe_split with these columns can have at most %d rows: send fewer", most)
	}
	for i, row := range f.Data {
		var values []json.RawMessage
		if json.Unmarshal(row, &values) != nil || len(values) != len(f.Columns) {
			return nil, fmt.Errorf("row %d of dataframe_split is %.40s: want an array of %d values, one for each column", i+1, row, len(f.Columns))
		}
		var object []byte
		for c, value := range values {
			object = append(append(append(append(object, ','), f.Columns[c]...), ':'), value...)
		}
		object[0] = '{'
		f.Data[i] = append(object, '}')
	}
	return f.Data, nil
}
