package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/gorun-ml/gorun/internal/text"
)

// readFormats reads the column formats, such as units and date orders, from a Parquet file's metadata. A model
// server writes this metadata when it logs requests. The log holds parsed values, so only the formats show how
// clients wrote the original text.
func (f *file) readFormats() (err error) {
	if f.formats, err = f.head.Declared(); err != nil || len(f.formats) == 0 {
		return err
	}
	for at, name := range f.names {
		format := f.formats[name]
		if !slices.Contains(slots[:], format.Kind) || format.Kind == text.Words ||
			!slices.Contains([]string{"", ".", ","}, format.Decimal) ||
			format.Order != "" && !slices.Contains(text.Orders, format.Order) ||
			short(format.Unit) != format.Unit || strings.ContainsFunc(format.Unit, unicode.IsControl) {
			return fmt.Errorf("its metadata %s has an unknown format for column %q: save the file without it", text.FormatsKey, name)
		}
		// Other programs copy the metadata even if they convert a column.
		if stored := f.kinds[at]; stored != Kind(format.Kind) && (stored != Number || format.Kind != text.Clock) {
			delete(f.formats, name)
		}
	}
	return nil
}

// declarations returns the kind and spelling of each column, by name, as declared by the files that store column
// types, such as Parquet. If spellings differ, the last file wins. In a prediction log, that is the newest file.
func (src *source) declarations() map[string]text.Format {
	all := map[string]text.Format{}
	for _, f := range src.files {
		for at, kind := range f.kinds {
			name := f.names[at]
			d, own := all[name], f.formats[name]
			if f.head.Empty || kind == written || kind == Number && own == (text.Format{}) {
				continue
			}
			d.Kind, d.Unit = cmp.Or(d.Kind, own.Kind, text.Kind(kind)), cmp.Or(own.Unit, d.Unit)
			if own.Decimal != "" {
				d.Decimal, d.Grouped = own.Decimal, own.Grouped
			}
			if own.Order != "" {
				d.Order, d.Dots = own.Order, own.Dots
			}
			all[name] = d
		}
	}
	return all
}

// formatted reports whether any file's metadata gives a number or date format for the named column. If so, the
// column is parsed in that format even in files that store it as strings. A server's request log stores strings if
// the model that it served treated the column as categorical.
func (src *source) formatted(name string) bool {
	return slices.ContainsFunc(src.files, func(f *file) bool { return f.formats[name] != text.Format{} })
}

// declare sets the initial type and the number or date format of each feature and of the target. formats holds what
// the input files declare, by column name. Fields whose type is already final are skipped.
func (sc *schema) declare(formats map[string]text.Format) {
	for k := range sc.Fields {
		f := &sc.Fields[k]
		if d, ok := formats[f.Name]; ok && !f.settled {
			f.Kind, f.Spelling, f.trained, f.declared = Kind(d.Kind), d.Spelling, d.Spelling, &d
		}
	}
}

// stored checks the current row's value of field k, which was read from a binary file (Parquet or NPY) and so has
// no unit. If the column holds percentages, a nonzero value is an error, because 0.45 could mean either 45% or
// 0.45%.
func (sc *scanner) stored(k int) error {
	if err := sc.Fields[k].format().Stored(sc.row[k]); err != nil {
		return &cellError{sc.at, sc.Fields[k].Name, err}
	}
	return nil
}

// agrees checks the format that was inferred for field k against the formats in the files' metadata. A different
// unit is an error, because the values are not comparable. A different decimal mark or date order only affects how
// requests are parsed, so it produces a note for the user.
func (v *validator) agrees(k int) error {
	f := &v.Fields[k]
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	noted := v.o.Like != nil
	for _, file := range v.files {
		switch own := file.formats[f.Name]; {
		case differ(own.Unit, f.Spelling.Unit):
			return file.fail(fmt.Errorf("column %q is in %s here, and in %s in other files: "+
				"convert all values to one unit, or leave some files out", f.Name, own.Unit, f.Spelling.Unit))
		case text.Percentage(own.Unit) && f.Spelling.Unit == "" && f.inherited:
			return file.fail(fmt.Errorf("column %q is in %s here, but training's numbers have no unit: convert the values to what training had", f.Name, own.Unit))
		case !noted && (differ(own.Order, f.Spelling.Order) || own.Decimal == "," && f.Spelling.Decimal != "," || differ(own.Decimal, f.Spelling.Decimal)):
			v.note("column %q: the new model reads %v, but the model that logged %s read %v: check what clients send", f.Name, f.format(), file.name, own)
			noted = true
		}
	}
	return nil
}
