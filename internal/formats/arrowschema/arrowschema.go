// Package arrowschema reads the Arrow schema that a Parquet file stores under the key ARROW:schema, an IPC message in
// FlatBuffers (Schema.fbs). Its functions panic on a corrupt schema, as the readers of Parquet's own metadata do.
package arrowschema

import (
	"encoding/base64"
	"encoding/binary"
)

// Fields returns the top-level fields of an encoded schema, if there is one. Fields may share children, so a damaged
// schema could expand without end: a walk must stop after budget fields.
func Fields(encoded string) (fields []Table, budget int) {
	message, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(message) < 8 {
		return nil, 0
	}
	if binary.LittleEndian.Uint32(message) == 0xffffffff { // the continuation marker, before the length
		message = message[4:]
	}
	schema, _ := Table{bytes: message[4:]}.follow(0).Table(2)
	return schema.Tables(1), len(message)
}

// Tensors returns the JSON metadata of the arrow.fixed_shape_tensor columns, by the index of their leaf.
func Tensors(encoded string) map[int]string {
	fields, budget := Fields(encoded)
	tensors, leaf := make(map[int]string), 0
	var walk func(fields []Table)
	walk = func(fields []Table) {
		for _, field := range fields {
			budget--
			if budget < 0 {
				panic("its Arrow schema has a cycle")
			}
			metadata := make(map[string]string)
			for _, pair := range field.Tables(6) {
				metadata[pair.Text(0)] = pair.Text(1)
			}
			if metadata["ARROW:extension:name"] == "arrow.fixed_shape_tensor" {
				tensors[leaf] = metadata["ARROW:extension:metadata"]
			}
			children := field.Tables(5)
			if len(children) == 0 {
				leaf++
			}
			walk(children)
		}
	}
	walk(fields)
	return tensors
}

// A Table is a FlatBuffers table.
type Table struct {
	bytes []byte
	at    int
}

func (t Table) word(at int) int { return int(int32(binary.LittleEndian.Uint32(t.bytes[at:]))) }

// follow returns the FlatBuffers object that the offset stored at position at points to.
func (t Table) follow(at int) Table { return Table{t.bytes, at + t.word(at)} }

// slot returns the position of field i, or 0 if the table lacks it.
func (t Table) slot(i int) int {
	vtable := t.bytes[t.at-t.word(t.at):]
	if 4+2*i >= int(binary.LittleEndian.Uint16(vtable)) {
		return 0
	}
	if offset := int(binary.LittleEndian.Uint16(vtable[4+2*i:])); offset > 0 {
		return t.at + offset
	}
	return 0
}

// Number returns field i of the FlatBuffers table, or the second argument if the field is absent. The field must be
// an enumeration with fewer than 256 members.
func (t Table) Number(i, otherwise int) int {
	if at := t.slot(i); at > 0 {
		return int(t.bytes[at])
	}
	return otherwise
}

// Table returns field i, which is a table, and whether it is present.
func (t Table) Table(i int) (Table, bool) {
	if at := t.slot(i); at > 0 {
		return t.follow(at), true
	}
	return Table{}, false
}

// Text returns field i, which is a string.
func (t Table) Text(i int) string {
	s, ok := t.Table(i)
	if !ok {
		return ""
	}
	return string(t.bytes[s.at+4:][:t.word(s.at)])
}

// Tables returns field i, which is a vector of tables.
func (t Table) Tables(i int) (all []Table) {
	vector, ok := t.Table(i)
	for k := 0; ok && k < t.word(vector.at); k++ {
		all = append(all, t.follow(vector.at+4+4*k))
	}
	return all
}

// Has reports whether field i is present.
func (t Table) Has(i int) bool { return t.slot(i) > 0 }
