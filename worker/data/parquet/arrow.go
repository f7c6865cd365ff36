package parquet

import (
	"encoding/base64"
	"encoding/binary"
	"time"

	"github.com/parquet-go/parquet-go"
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

// arrowFields returns the fields of a file's Arrow schema by column name, or nil if there is no schema. It panics
// on a corrupt schema, as the readers of Parquet's own metadata do.
func arrowFields(f *parquet.File) map[string]arrowField {
	encoded, _ := f.Lookup("ARROW:schema")
	message, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(message) < 8 {
		return nil
	}
	if binary.LittleEndian.Uint32(message) == 0xffffffff { // the continuation marker, before the length
		message = message[4:]
	}
	root := flat{bytes: message[4:]}
	schema, _ := root.follow(0).table(2)
	fields := map[string]arrowField{}
	budget := len(message) // fields may share children, so a damaged schema could expand without end
	var walk func(field flat, name string)
	walk = func(field flat, name string) {
		budget--
		if budget < 0 {
			panic("its Arrow schema has a cycle")
		}
		switch field.number(2, 0) {
		case arrowList, arrowFixedSizeList, arrowLargeList:
			for _, element := range field.tables(5) {
				walk(element, name)
			}
		case arrowStruct:
			for _, child := range field.tables(5) {
				walk(child, name+"."+child.text(0))
			}
		default:
			fields[name] = arrowField{field.slot(4) > 0, arrowLogicalType(field)}
		}
	}
	for _, field := range schema.tables(1) {
		walk(field, field.text(0))
	}
	return fields
}

func arrowLogicalType(field flat) logicalType {
	const second, millisecond = 0, 1
	units := [...]time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}
	t, ok := field.table(3)
	if !ok {
		return logicalType{}
	}
	switch field.number(2, 0) {
	case arrowDuration:
		return logicalType{kind: duration, unit: units[t.number(0, millisecond)]}
	case arrowTime: // Parquet has a type for all units but seconds
		if t.number(0, millisecond) == second {
			return logicalType{kind: clock, unit: time.Second}
		}
	case arrowTimestamp:
		return logicalType{kind: instant, unit: units[t.number(0, second)], zone: zoneOf(t.text(1))}
	case arrowDate:
		if t.number(0, millisecond) == millisecond {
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

// flat is a FlatBuffers table.
type flat struct {
	bytes []byte
	at    int
}

func (t flat) word(at int) int { return int(int32(binary.LittleEndian.Uint32(t.bytes[at:]))) }

// follow returns the FlatBuffers object that the offset stored at position at points to.
func (t flat) follow(at int) flat { return flat{t.bytes, at + t.word(at)} }

// slot returns the position of field i, or 0 if the table lacks it.
func (t flat) slot(i int) int {
	vtable := t.bytes[t.at-t.word(t.at):]
	if 4+2*i >= int(binary.LittleEndian.Uint16(vtable)) {
		return 0
	}
	if offset := int(binary.LittleEndian.Uint16(vtable[4+2*i:])); offset > 0 {
		return t.at + offset
	}
	return 0
}

// number returns field i of the FlatBuffers table, or the second argument if the field is absent. The field must be
// an enumeration with fewer than 256 members.
func (t flat) number(i, otherwise int) int {
	if at := t.slot(i); at > 0 {
		return int(t.bytes[at])
	}
	return otherwise
}

func (t flat) table(i int) (flat, bool) {
	if at := t.slot(i); at > 0 {
		return t.follow(at), true
	}
	return flat{}, false
}

func (t flat) text(i int) string {
	s, ok := t.table(i)
	if !ok {
		return ""
	}
	return string(t.bytes[s.at+4:][:t.word(s.at)])
}

func (t flat) tables(i int) (all []flat) {
	vector, ok := t.table(i)
	for k := 0; ok && k < t.word(vector.at); k++ {
		all = append(all, t.follow(vector.at+4+4*k))
	}
	return all
}
