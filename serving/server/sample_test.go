package server

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/serving"
)

// A sample is a table whose cells are float32, float64, int64 or string values, or nested slices of them.
type sample struct {
	names []string
	rows  [][]any
}

// scalars returns the elements of the cells in order, and the shape of the last cell.
func scalars(cells ...any) (list []any, shape []int) {
	for _, cell := range cells {
		v := reflect.ValueOf(cell)
		if v.Kind() != reflect.Slice {
			list, shape = append(list, cell), nil
			continue
		}
		for i := range v.Len() {
			inner, axes := scalars(v.Index(i).Interface())
			list, shape = append(list, inner...), append([]int{v.Len()}, axes...)
		}
	}
	return list, shape
}

// raw returns the elements of the cells as tensor data.
func raw(cells ...any) (data []byte) {
	list, _ := scalars(cells...)
	for _, v := range list {
		if text, ok := v.(string); ok {
			data = serving.AppendString(data, text)
		} else {
			data, _ = binary.Append(data, binary.LittleEndian, v)
		}
	}
	return data
}

func marshaled(v any) string {
	out, _ := json.Marshal(v)
	return string(out)
}

// lines returns the header and the rows, with a column for each element of a list, after an index as pandas writes it.
func (s sample) lines() [][]any {
	lines := [][]any{{""}}
	for c, name := range s.names {
		list, shape := scalars(s.rows[0][c])
		for i := range list {
			if shape == nil {
				lines[0] = append(lines[0], name)
			} else {
				lines[0] = append(lines[0], fmt.Sprintf("%s[%d]", name, i))
			}
		}
	}
	for i, row := range s.rows {
		list, _ := scalars(row...)
		lines = append(lines, append([]any{i}, list...))
	}
	return lines
}

func (s sample) csv() (text string) {
	for _, line := range s.lines() {
		text += strings.Trim(marshaled(line), "[]") + "\n"
	}
	return text
}

func (s sample) records() (list []json.RawMessage) {
	for _, row := range s.rows {
		var members []string
		for c, name := range s.names {
			members = append(members, marshaled(name)+":"+marshaled(row[c]))
		}
		list = append(list, json.RawMessage("{"+strings.Join(members, ",")+"}"))
	}
	return list
}

func (s sample) jsonl() (text string) {
	for _, record := range s.records() {
		text += string(record) + "\n"
	}
	return text
}

func (s sample) xlsx() string {
	sheet := ""
	for i, line := range s.lines() {
		sheet += fmt.Sprintf(`<row r="%d">`, i+1)
		for c, v := range line[1:] {
			format := `<c r="%c%d"><v>%v</v></c>`
			if _, ok := v.(string); ok {
				format = `<c r="%c%d" t="inlineStr"><is><t>%v</t></is></c>`
			}
			sheet += fmt.Sprintf(format, 'A'+c, i+1, v)
		}
		sheet += "</row>"
	}
	const relations = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
	link := func(kind, to string) string {
		return fmt.Sprintf(`<Relationships><Relationship Id="a" Type="%s/%s" Target="%s"/></Relationships>`, relations, kind, to)
	}
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, content := range map[string]string{
		"[Content_Types].xml":        "<Types/>",
		"_rels/.rels":                link("officeDocument", "xl/workbook.xml"),
		"xl/_rels/workbook.xml.rels": link("worksheet", "worksheets/sheet1.xml"),
		"xl/workbook.xml":            `<workbook xmlns:r="` + relations + `"><sheets><sheet name="a" sheetId="1" r:id="a"/></sheets></workbook>`,
		"xl/worksheets/sheet1.xml":   "<worksheet><sheetData>" + sheet + "</sheetData></worksheet>",
	} {
		w, _ := z.Create(name)
		w.Write([]byte(content))
	}
	z.Close()
	return b.String()
}

func (s sample) parquet() string {
	fields := []reflect.StructField{{Name: "Index", Type: reflect.TypeFor[int64](), Tag: `parquet:"__index_level_0__"`}}
	for c, name := range s.names {
		if _, shape := scalars(s.rows[0][c]); shape != nil {
			name += ",list"
		}
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", c), Type: reflect.TypeOf(s.rows[0][c]), Tag: reflect.StructTag(`parquet:"` + name + `"`)})
	}
	var b bytes.Buffer
	w, record := parquet.NewWriter(&b), reflect.New(reflect.StructOf(fields))
	for _, row := range s.rows {
		for c, cell := range row {
			record.Elem().Field(1 + c).Set(reflect.ValueOf(cell))
		}
		w.Write(record.Interface())
	}
	w.Close()
	return b.String()
}

// npy returns "" unless all cells hold numbers.
func (s sample) npy() string {
	list, shape := scalars(s.rows[0]...)
	if len(s.names) > 1 {
		shape = []int{len(list)}
	}
	if slices.ContainsFunc(list, func(v any) bool { _, text := v.(string); return text }) {
		return ""
	}
	kind := map[string]string{"float32": "<f4", "float64": "<f8", "int64": "<i8"}[fmt.Sprintf("%T", list[0])]
	head := fmt.Sprintf("{'descr': '%s', 'fortran_order': False, 'shape': (%d,%s)}\n", kind, len(s.rows), strings.Trim(marshaled(shape), "[]"))
	return "\x93NUMPY\x01\x00" + string(raw(uint16(len(head)))) + head + string(raw(s.rows))
}
