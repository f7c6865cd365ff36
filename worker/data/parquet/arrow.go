package parquet

import (
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/internal/formats/arrowschema"
)

// arrowField holds the information that the Arrow schema adds to a column's Parquet type. pyarrow, polars and
// arrow-rs store that schema in the file's metadata, as an IPC message in FlatBuffers (Schema.fbs).
type arrowField struct {
	dictionary bool // a pandas category
	logicalType
}

// Type IDs from the union Type in Arrow's Schema.fbs. Only those that this package uses are listed.
const (
	arrowDate          = 8
	arrowTime          = 9
	arrowTimestamp     = 10
	arrowList          = 12
	arrowStruct        = 13
	arrowFixedSizeList = 16
	arrowDuration      = 18
	arrowLargeList     = 21
)

// arrowFields returns the fields of a file's Arrow schema by column name, or none if there is no schema. It panics
// on a corrupt schema, as the readers of Parquet's own metadata do.
func arrowFields(f *parquet.File) map[string]arrowField {
	encoded, _ := f.Lookup("ARROW:schema")
	schema, budget := arrowschema.Fields(encoded)
	fields := map[string]arrowField{}
	var walk func(field arrowschema.Table, name string)
	walk = func(field arrowschema.Table, name string) {
		budget--
		if budget < 0 {
			panic("its Arrow schema has a cycle")
		}
		switch field.Number(2, 0) {
		case arrowList, arrowFixedSizeList, arrowLargeList:
			for _, element := range field.Tables(5) {
				walk(element, name)
			}
		case arrowStruct:
			for _, child := range field.Tables(5) {
				walk(child, name+"."+child.Text(0))
			}
		default:
			fields[name] = arrowField{field.Has(4), arrowLogicalType(field)}
		}
	}
	for _, field := range schema {
		walk(field, field.Text(0))
	}
	return fields
}

func arrowLogicalType(field arrowschema.Table) logicalType {
	const second, millisecond = 0, 1
	units := [...]time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}
	t, ok := field.Table(3)
	if !ok {
		return logicalType{}
	}
	switch field.Number(2, 0) {
	case arrowDuration:
		return logicalType{kind: duration, unit: units[t.Number(0, millisecond)]}
	case arrowTime: // Parquet has a type for all units but seconds
		if t.Number(0, millisecond) == second {
			return logicalType{kind: clock, unit: time.Second}
		}
	case arrowTimestamp:
		return logicalType{kind: instant, unit: units[t.Number(0, second)], zone: zoneOf(t.Text(1))}
	case arrowDate:
		if t.Number(0, millisecond) == millisecond {
			return logicalType{kind: date, perDay: 86400e3}
		}
	}
	return logicalType{}
}

// zoneOf returns the time zone for an IANA name or an offset such as +01:00. It returns nil, which means UTC, for
// an unknown name.
func zoneOf(name string) *time.Location {
	if t, err := time.Parse("-07:00", name); err == nil {
		_, offset := t.Zone()
		return time.FixedZone(name, offset)
	}
	if zone, err := time.LoadLocation(name); err == nil && zone != time.UTC {
		return zone
	}
	return nil
}

// Declared returns the type of each leaf column according to the Arrow schema in the file's metadata. Only that
// schema records durations, time zones and some dates and times. [Cursor.Leaves] and [Cursor.Select] ignore it,
// with one exception: after this call, Select reads a dictionary column (a pandas category) as text. Declared
// reports such a column as HoldsTexts regardless of its value type.
func (c *Cursor) Declared() (holds []Holds, err error) {
	err = recovered(func() error {
		fields, declared := arrowFields(c.footer), make([]column, len(c.columns))
		for i := range c.columns {
			a := fields[c.columns[i].name]
			c.columns[i].category = a.dictionary && c.Leaves[i].List == 0
			declared[i] = c.columns[i].refined(a)
			holds = append(holds, declared[i].holds())
			if declared[i].category {
				holds[i] = HoldsTexts
			}
		}
		c.declared = declared
		return nil
	})
	return holds, err
}

// SelectDeclared is like Select, but interprets the stored integers as the types that the Arrow schema declares.
func (c *Cursor) SelectDeclared(leaf int, texts bool) (int, error) {
	if c.declared == nil {
		if _, err := c.Declared(); err != nil {
			return 0, err
		}
	}
	selected, err := c.Select(leaf, texts)
	if err == nil {
		c.streams[selected].column = c.declared[leaf]
	}
	return selected, err
}

// refined returns c with the information from the Arrow schema added. A Parquet logical type takes precedence,
// because it determines how the values are stored.
func (c column) refined(a arrowField) column {
	stored := c.leaf.Type().Kind()
	if c.kind == plain && (stored == parquet.Int32 || stored == parquet.Int64) {
		c.kind, c.unit, c.perDay = a.kind, a.unit, a.perDay
	}
	c.zone = a.zone
	return c
}
