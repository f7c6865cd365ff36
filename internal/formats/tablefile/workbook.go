package tablefile

import (
	"archive/zip"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/encoding/htmlindex"

	"github.com/gorun-ml/gorun/internal/text"
)

// A workbook is an open xlsx file: a zip archive of XML parts (ECMA-376). Sheets and shared strings are read as
// streams, because a parsed XML tree takes hundreds of bytes per cell.
type workbook struct {
	archive  *zip.Reader
	budget   *budget
	names    []string // of the sheets
	parts    []string // the part of each sheet
	hidden   []bool   // whether each sheet is hidden
	from1904 bool
	stale    bool // it asks to be recalculated when it is opened
	styles   []style
	texts    []string // the shared strings, followed by the strings of the cells that were read
	shared   int      // number of shared strings
}

func damagedWorkbook(cause any) error {
	return fmt.Errorf("is a damaged workbook (%v): save it again", cause)
}

// openWorkbook reads everything but the sheets.
func openWorkbook(z *zip.Reader) (w *workbook, err error) {
	w = &workbook{archive: z}
	if w.budget, err = newBudget(z); err != nil {
		return nil, err
	}
	at := slices.IndexFunc(z.File, func(f *zip.File) bool {
		return strings.HasPrefix(f.Name, "xl/workbook") && strings.HasSuffix(f.Name, ".xml")
	})
	if at < 0 {
		return nil, damagedWorkbook("it has no list of sheets")
	}
	var book struct {
		Properties struct {
			Date1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Calculation struct {
			OnLoad bool `xml:"fullCalcOnLoad,attr"`
		} `xml:"calcPr"`
		Sheets []struct {
			State string `xml:"state,attr"`
			Name  string `xml:"name,attr"`
			ID    string `xml:"id,attr"`
		} `xml:"sheets>sheet"`
	}
	var links struct {
		All []struct {
			ID     string `xml:"Id,attr"`
			Type   string `xml:",attr"`
			Target string `xml:",attr"`
		} `xml:"Relationship"`
	}
	main := z.File[at].Name
	if err := cmp.Or(w.decode(main, &book), w.decode("xl/_rels/"+path.Base(main)+".rels", &links)); err != nil {
		return nil, err
	}
	parts := map[string]string{"/styles": "xl/styles.xml", "/sharedStrings": "xl/sharedStrings.xml"} // by ID and by type
	for _, link := range links.All {
		part, absolute := strings.CutPrefix(strings.ReplaceAll(link.Target, `\`, "/"), "/")
		if !absolute {
			part = path.Join("xl", part)
		}
		parts[link.ID], parts["/"+path.Base(link.Type)] = part, part
	}
	w.from1904, w.stale = book.Properties.Date1904, book.Calculation.OnLoad
	for _, s := range book.Sheets {
		w.names, w.parts = append(w.names, s.Name), append(w.parts, parts[s.ID])
		w.hidden = append(w.hidden, s.State == "hidden" || s.State == "veryHidden")
	}
	if part := parts["/styles"]; w.find(part) != nil {
		err = w.readStyles(part)
	}
	if part := parts["/sharedStrings"]; err == nil && w.find(part) != nil {
		err = w.readShared(part)
	}
	return w, err
}

// find returns the file of a part, or nil. Part names are not case-sensitive.
func (w *workbook) find(part string) *zip.File {
	for _, f := range w.archive.File {
		if strings.EqualFold(strings.ReplaceAll(f.Name, `\`, "/"), part) {
			return f
		}
	}
	return nil
}

// parse calls do with a decoder for a part's XML.
func (w *workbook) parse(part string, do func(*xml.Decoder) error) error {
	f := w.find(part)
	if f == nil {
		return damagedWorkbook(fmt.Sprintf("the part %q is missing", part))
	}
	in, err := f.Open()
	if err != nil {
		return damagedWorkbook(err)
	}
	defer in.Close()
	d := xml.NewDecoder(in)
	d.CharsetReader = func(name string, in io.Reader) (io.Reader, error) {
		charset, err := htmlindex.Get(name)
		if err != nil {
			return nil, err
		}
		return charset.NewDecoder().Reader(in), nil
	}
	if err = do(d); err == nil || errors.Is(err, errTooLarge) {
		return err
	}
	return damagedWorkbook(err)
}

func (w *workbook) decode(part string, into any) error {
	return w.parse(part, func(d *xml.Decoder) error { return d.Decode(into) })
}

// errEnough ends a walk early, without an error.
var errEnough = errors.New("enough elements")

// walk calls start for each element of a part, and end with the text before the element's end tag. It skips
// phonetic guides, which are not part of a cell's text. The arguments are valid only during the call.
func (w *workbook) walk(part string, start func(name string, attributes []xml.Attr) error, end func(name string, content []byte) error) error {
	return w.parse(part, func(d *xml.Decoder) error {
		var content []byte
		for depth, phonetic := 0, false; ; {
			token, err := d.RawToken()
			switch t := token.(type) {
			case xml.StartElement:
				depth, content, phonetic = depth+1, content[:0], phonetic || t.Name.Local == "rPh"
				err = start(t.Name.Local, t.Attr)
			case xml.CharData:
				content = append(content, t...)
			case xml.EndElement:
				if depth--; !phonetic {
					err = end(t.Name.Local, content)
				}
				phonetic = phonetic && t.Name.Local != "rPh"
			}
			if errors.Is(err, errEnough) || errors.Is(err, io.EOF) && depth == 0 {
				return nil
			}
			if err != nil {
				return err
			}
		}
	})
}

func (w *workbook) readShared(part string) error {
	var runs []byte
	return w.walk(part, func(string, []xml.Attr) error { return nil }, func(name string, content []byte) error {
		switch name {
		case "t":
			runs = append(runs, content...)
		case "si":
			w.texts, w.shared, runs = append(w.texts, unescapeCell(string(runs))), w.shared+1, runs[:0]
		}
		return nil
	})
}

// escaped matches Excel's notation for a character that XML cannot hold, such as _x000D_.
var escaped = regexp.MustCompile(`_x[[:xdigit:]]{4}_`)

func unescapeCell(s string) string {
	if !strings.Contains(s, "_x") {
		return s
	}
	return escaped.ReplaceAllStringFunc(s, func(code string) string {
		r, _ := strconv.ParseUint(code[2:6], 16, 16) // the pattern matched
		return string(rune(r))
	})
}

// choose returns the part of the sheet that f names, or of the only sheet with values; "" if none has any. Hidden
// sheets count only if no visible sheet has values. Otherwise those with values are returned as skipped.
func (w *workbook) choose(f File) (part string, skipped []string, err error) {
	if f.Sheet != "" {
		if k := text.Find(w.names, f.Sheet); k >= 0 {
			return w.parts[k], nil, nil
		}
		return "", nil, fmt.Errorf("has no sheet %q, only %q", f.Sheet, w.names)
	}
	var filled []string
	for k, name := range w.names {
		if w.parts[k] == "" { // a macro module
			continue
		}
		s, err := w.readSheet(w.parts[k], true)
		if err != nil {
			return "", nil, err
		}
		switch {
		case !slices.ContainsFunc(s.rows, row.hasValue):
		case w.hidden[k]:
			skipped = append(skipped, name)
		default:
			filled = append(filled, name)
		}
	}
	if filled == nil {
		filled, skipped = skipped, nil
	}
	switch len(filled) {
	case 0:
		return "", nil, nil
	case 1:
		return w.parts[slices.Index(w.names, filled[0])], skipped, nil
	}
	return "", nil, fmt.Errorf("has %d sheets with values, %q: name one, as in %q", len(filled), filled, f.Name+"#"+filled[0])
}
