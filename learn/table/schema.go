package table

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/ml/tabletask"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/internal/text/near"
)

// schema lists the columns to read and their types.
type schema struct {
	Fields         []field // the features of a dense table, then the target and the weight, if there are any
	Target, Weight bool
	Group          string // name of the column with the ranking groups
	Skip           bool   `json:",omitempty"` // rows without a target are left out

	Sparse      bool
	Base, Width int // for libsvm: the first column index, and the number of columns once it is known

	fitting int64 // for libsvm: the number of columns that fit in memory, or 0 if that is not checked
}

// field describes one input column that is parsed (a feature, the target or the weight), and the state of its type
// inference.
type field struct {
	Name       string
	Kind       Kind          `json:",omitempty"`
	Text       bool          `json:",omitempty"` // it has categories or classes
	Categories []string      `json:",omitempty"` // once they are known
	Spelling   text.Spelling `json:",omitzero"`
	Verbatim   bool          `json:",omitempty"` // a typed file declares it text, so 007, 1.0 and NA keep their spelling

	settled bool             // Kind and Text are final
	named   bool             // the user named it, so it is never dropped
	codes   map[string]int32 // index of each name in Categories
	known   *text.Categories // looks up categories that are spelled differently

	inherited  bool          // the type is copied from another table
	trained    text.Spelling // the spelling in that table, or in the files' metadata
	declared   *text.Format  // the format that the files' column types or metadata declare, or nil
	assumption string        // what was assumed to choose Spelling, for a note
	trial      trial
	padded     bool // its categories are codes such as 007
	numbered   bool // a typed file has numbers in it, so that other files' leading zeros mean nothing
}

func (f *field) format() text.Format {
	return text.Format{Kind: text.Kind(f.Kind), Spelling: f.Spelling}
}

// features returns the number of fields that are features.
func (sc *schema) features() int {
	n := len(sc.Fields)
	if sc.Weight {
		n--
	}
	if sc.Target {
		n--
	}
	return n
}

// know marks f as categorical and fixes its final list of categories.
func (f *field) know(categories []string) {
	f.Kind, f.Text, f.Categories, f.settled, f.codes = Number, true, categories, true, make(map[string]int32, len(categories))
	f.Spelling, f.known = text.Spelling{}, text.NewCategories(categories)
	for i, name := range categories {
		f.codes[name] = int32(i)
	}
}

// fieldLike returns a field that is parsed like column c of another table.
func fieldLike(c Column) field {
	f := field{Name: c.Name, Kind: c.Kind, Spelling: c.Spelling, trained: c.Spelling, inherited: true, settled: true}
	if c.Categories != nil {
		f.know(c.Categories)
	}
	return f
}

func (o *Options) targetField(name string, kind Kind) field {
	switch {
	case o.Like != nil:
		f := fieldLike(*o.Like.target)
		f.Name = name
		return f
	case o.Task == Classes:
		return field{Name: name, Text: true, settled: true}
	}
	return field{Name: name, Kind: kind}
}

// index maps the column names of an input file to their positions.
type index struct {
	names  []string
	places map[string]int
}

func indexOf(names []string) (index, error) {
	x := index{names, make(map[string]int, len(names))}
	for at, name := range names {
		if _, twice := x.places[name]; twice && name != "" {
			return x, fmt.Errorf("two columns are called %q: give each a unique name", name)
		}
		x.places[name] = at
	}
	return x, nil
}

// find returns the index of the named column, or the indices of all elements of a list column. If there is no such
// column, the error suggests a similar name. The argument wanted is a clause for that error, which says why the
// column is expected.
func (x index) find(name, wanted string) ([]int, error) {
	if at, ok := x.places[name]; ok {
		return []int{at}, nil
	}
	if at := text.Find(x.names, name); at >= 0 {
		return []int{at}, nil
	}
	var list []int
	for {
		at, ok := x.places[name+"["+strconv.Itoa(len(list))+"]"]
		if !ok {
			break
		}
		list = append(list, at)
	}
	if list != nil {
		return list, nil
	}
	if likely := near.Nearest(name, x.names, 1+len(name)/4); likely != "" {
		return nil, fmt.Errorf("has no column %q, %s: did you mean %q?", name, wanted, likely)
	}
	return nil, fmt.Errorf("has no column %q, %s: its columns are %s", name, wanted, some(x.names))
}

// one is like find, for a column that must have a single value per row. It returns an error for a list column.
func (x index) one(name, wanted string) (int, error) {
	places, err := x.find(name, wanted)
	if err != nil {
		return 0, err
	}
	if len(places) > 1 {
		return 0, fmt.Errorf("column %q, %s, has lists: want one value per row", name, wanted)
	}
	return places[0], nil
}

// all looks up the columns that a command-line flag names. It returns a mask over all columns, and the indices of
// the named columns in the flag's order.
func (x index) all(names []string, flag string) (marked []bool, places []int, err error) {
	marked = make([]bool, len(x.names))
	for _, name := range names {
		found, err := x.find(name, "which "+flag+" names")
		if err != nil {
			return nil, nil, err
		}
		for _, at := range found {
			if !marked[at] {
				marked[at], places = true, append(places, at)
			}
		}
	}
	return marked, places, nil
}

// rowNumbers are the names that pandas and R give to the index column.
var rowNumbers = []string{"", "Unnamed: 0", "__index_level_0__"}

// schemaOf returns the table's schema, by choosing the features, target, weight and group from the columns of f as
// the options specify. It also returns notes to show to the user.
func (src *source) schemaOf(f *file) (sc *schema, notes []string, err error) {
	o := src.o
	if f.format == formatLibsvm {
		sc, err = libsvmSchema(f, o)
		return sc, nil, err
	}
	x, err := indexOf(f.names)
	if err != nil {
		return nil, nil, err
	}
	kind := func(at int) Kind {
		if f.kinds == nil || f.kinds[at] == written {
			return Number
		}
		return f.kinds[at]
	}
	declaredText := func(at int) bool { return f.kinds != nil && f.kinds[at] == written && !src.formatted(f.names[at]) }
	target := o.Target
	if o.Like != nil && o.Like.target != nil {
		target = cmp.Or(target, o.Like.target.Name)
	}
	sc = &schema{Target: target != "" && o.Task != NoTarget && (o.Like == nil || o.Like.target != nil), Weight: o.Weight != ""}
	roles := map[int]string{}
	var last []field
	for _, role := range [][2]string{{"--target", target}, {"--weight", o.Weight}, {"--group", o.Group}} {
		flag, name := role[0], role[1]
		if name == "" {
			continue
		}
		at, err := x.one(name, "which "+flag+" names")
		if err != nil {
			return nil, nil, err
		}
		if other, taken := roles[at]; taken {
			return nil, nil, fmt.Errorf("%s and %s name the same column, %q: give each its own", other, flag, name)
		}
		switch roles[at] = flag; {
		case flag == "--group":
			sc.Group = f.names[at]
		case flag == "--weight":
			last = append(last, field{Name: f.names[at], settled: true})
		case sc.Target && declaredText(at) && o.Like == nil && o.Task != Numbers && (o.Group == "" || o.Task == tabletask.GuessWithoutRanking):
			last = append(last, field{Name: f.names[at], Text: true, Verbatim: true, settled: true})
		case sc.Target:
			last = append(last, o.targetField(f.names[at], kind(at)))
		}
	}
	if o.Like != nil {
		if o.Like.sparse {
			return nil, nil, fmt.Errorf("is %s, and the table that it validates is sparse: give both the same format", f.format)
		}
		for _, c := range o.Like.columns {
			sc.Fields = append(sc.Fields, fieldLike(c))
		}
		sc.Fields = append(sc.Fields, last...)
		return sc, nil, nil
	}

	named, chosen, err := x.all(o.Columns, "--columns")
	ignored, _, ignoring := x.all(o.Ignore, "--ignore")
	categorical, _, categorising := x.all(o.Categories, "--categories")
	if err := cmp.Or(err, ignoring, categorising); err != nil {
		return nil, nil, err
	}
	for at := 0; len(o.Columns) == 0 && at < len(f.names); at++ {
		chosen = append(chosen, at)
	}
	for _, at := range chosen {
		switch name := f.names[at]; {
		case roles[at] == "--target" && categorical[at] && sc.Target:
			last[0] = field{Name: name, Text: true, Verbatim: declaredText(at), settled: true, named: true}
		case roles[at] != "" || ignored[at]:
		case !named[at] && slices.Contains(rowNumbers, name):
			notes = append(notes, fmt.Sprintf("column %d is left out, because it has no name of its own (%q)", at+1, name))
		case categorical[at] || declaredText(at):
			wanted := categorical[at] || named[at] || name == o.Naming
			sc.Fields = append(sc.Fields, field{Name: name, Text: true, Verbatim: declaredText(at), settled: true, named: wanted})
		default:
			sc.Fields = append(sc.Fields, field{Name: name, Kind: kind(at), named: named[at] || name == o.Naming})
		}
	}
	if len(sc.Fields) == 0 {
		return nil, nil, errNoFeatures
	}
	sc.Fields = append(sc.Fields, last...)
	sc.declare(src.declarations())
	for k, field := range sc.Fields {
		if at, ok := x.places[field.Name]; ok && !field.Text && f.durations(at) {
			sc.Fields[k].Spelling.Unit, sc.Fields[k].trained.Unit = tablefile.Seconds, tablefile.Seconds
		}
	}
	return sc, notes, nil
}

var errNoFeatures = errors.New("has no column left to learn from")

// places returns the column index in file f of each of the schema's fields, and that of the ranking group column.
// The argument wanted is a clause for the error about a missing column, which says why the column is expected.
func (sc *schema) places(f *file, wanted string) (places []int, group int, err error) {
	x, err := indexOf(f.names)
	if err != nil {
		return nil, 0, err
	}
	for _, field := range sc.Fields {
		at, err := x.one(field.Name, wanted)
		if err != nil {
			return nil, 0, err
		}
		if f.kinds != nil && !field.Text && f.kinds[at] != written && !f.kinds[at].converts(field.Kind) && f.format == formatParquet && at < f.head.Own() {
			return nil, 0, fmt.Errorf("column %q holds %s here, and %s in the other files: give it one type", field.Name, f.kinds[at].plural(), field.Kind.plural())
		}
		if !field.Text && f.durations(at) && field.Spelling.Unit != tablefile.Seconds && field.Kind != Clock && !(sc.Weight && len(places) == len(sc.Fields)-1) {
			return nil, 0, fmt.Errorf("column %q holds durations here, but not in the other files: give it one type", field.Name)
		}
		places = append(places, at)
	}
	if sc.Group != "" {
		group, err = x.one(sc.Group, wanted)
	}
	return places, group, err
}

func (k Kind) plural() string { return text.Kind(k).Plural() }

// parses reports whether field f must be filled by converting a Parquet column of kind k to strings and parsing
// them. Otherwise the values are copied as numbers. A numeric column is also copied into a time-of-day field,
// because times of day are stored as seconds.
func (f *field) parses(k Kind) bool { return f.Text || k != f.Kind && (k != Number || f.Kind != Clock) }

// converts reports whether a Parquet column of kind k may be read into a field of the given kind, such as times
// into a date field. Integers are allowed as dates, because they may be written like 20240131.
func (k Kind) converts(to Kind) bool {
	return k == to || (to == Date || to == Time) && k != Boolean || k == Number && to == Clock
}

// some returns the first 12 names as a quoted list for a message, followed by a count of the rest.
func some(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), 12)] {
		quoted = append(quoted, strconv.Quote(short(name)))
	}
	if more := len(names) - len(quoted); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(quoted, ", "), more)
	}
	return strings.Join(quoted, ", ")
}

// short truncates s to fit in a one-line message. The result does not share memory with s.
func short(s string) string {
	if len(s) > 40 {
		return strings.ToValidUTF8(s[:40], "") + " …"
	}
	return strings.Clone(strings.ToValidUTF8(s, "?"))
}
