package tablefile

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/internal/text/bom"
)

// A Format is a file format for tables.
type Format string

// The supported file formats. CSV includes files with other separators, such as TSV.
const (
	CSV     Format = "CSV"
	JSONL   Format = "JSON Lines"
	Libsvm  Format = "libsvm"
	Parquet Format = "Parquet"
	NPY     Format = "NPY"
	XLSX    Format = "xlsx"
)

// Text reports whether f is a line-oriented text format: CSV, JSON Lines or libsvm.
func (f Format) Text() bool { return f == CSV || f == JSONL || f == Libsvm }

var extensions = map[string]Format{
	".csv": CSV, ".tsv": CSV, ".tab": CSV, ".jsonl": JSONL, ".ndjson": JSONL, ".svm": Libsvm, ".libsvm": Libsvm, ".svmlight": Libsvm,
	".parquet": Parquet, ".pq": Parquet, ".npy": NPY, ".xlsx": XLSX, ".xlsm": XLSX,
}

// Named reports whether path has the extension of a supported table format, such as .csv, with or without .gz.
func Named(path string) bool { return extensions[extension(path)] != "" }

func extension(path string) string {
	return filepath.Ext(strings.TrimSuffix(strings.ToLower(path), ".gz"))
}

// headBytes is the number of bytes used to detect a file's format.
const headBytes = 128 << 10

const (
	gzipMagic = "\x1f\x8b"
	zipMagic  = "PK\x03\x04"
)

// unreadable lists unsupported formats that users often try, with their magic bytes.
var unreadable = []struct{ magic, message string }{
	{"PARE\x15", "is an encrypted Parquet file: save it without encryption"},
	{"ARROW1", "is a Feather (Arrow IPC) file: save it as Parquet"},
	{"FEA1", "is a Feather file: save it as Parquet"},
	{"\xd0\xcf\x11\xe0", "is an .xls workbook, or one with a password: save it as .xlsx without a password"},
	{zipMagic, "is a zip archive: unpack it"},
	{gzipMagic, "is compressed with gzip twice: unpack it"},
	{"\x28\xb5\x2f\xfd", "is compressed with zstd: unpack it, or use gzip"},
	{"\xfd7zXZ", "is compressed with xz: unpack it, or use gzip"},
	{"BZh91AY", "is compressed with bzip2: unpack it, or use gzip"},
	{"SQLite format 3\x00", "is an SQLite database: export the table as CSV or Parquet"},
}

// detect returns the format of a file from its first bytes or, if they are inconclusive, from its name.
func detect(head []byte, name string) (Format, error) {
	has := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	for _, u := range unreadable {
		if has(u.magic) {
			return "", errors.New(u.message)
		}
	}
	named := extensions[extension(name)]
	switch {
	case len(head) == 0:
		return CSV, nil
	case has("PARE") && (named == Parquet || binary(head)):
		return "", errors.New(unreadable[0].message)
	case has("PAR1") && (has("PAR1\x15") || binary(head)), named == Parquet:
		return Parquet, nil
	case has("\x93NUMPY"), named == NPY:
		return NPY, nil
	case len(head) > 262 && string(head[257:262]) == "ustar" && binary(head):
		return "", errors.New("is a tar archive: unpack it")
	}
	encoding, mark, _ := bom.Of(head)
	switch head = head[mark:]; encoding {
	case bom.UTF32: // which text.Survey refuses by name
		return CSV, nil
	case bom.UTF16LE, bom.UTF16BE:
		head, _ = encoding.Append(nil, head, false)
	}
	if bom.OldLines(head) {
		head = bytes.ReplaceAll(head, []byte("\r"), []byte("\n"))
	}
	first, _, _ := bytes.Cut(bytes.TrimSpace(head), []byte("\n"))
	switch {
	case binary(head):
		return "", errors.New("is a binary file of an unknown format: want CSV, JSON Lines, libsvm, Parquet, xlsx or NPY")
	case named == JSONL, named == Libsvm:
		return named, nil
	case objectStart.Match(first), extension(name) == ".json", named != CSV && len(first) > 0 && first[0] == '[' && json.Valid(text.NullForNaN(first)):
		return JSONL, nil
	case named == CSV && labelledLibsvm.Match(head), named != CSV && anyLibsvm.Match(head):
		return Libsvm, nil
	}
	return CSV, nil
}

// libsvmPreamble is a regular expression for the lines that format detection skips at the start of a libsvm file:
// comments, and lines without features.
const libsvmPreamble = `^(?:[ \t]*(?:[-+\d.eE]*[ \t]*|#.*)\r?\n)*[ \t]*`

var (
	objectStart = regexp.MustCompile(`^\{\s*(?:"(?:[^"\\]|\\.)*"\s*:|\})`)
	anyLibsvm   = regexp.MustCompile(libsvmPreamble + `(?:[-+]?[\d.,]+(?:[eE][-+]?\d+)?[ \t]+)?(?:qid:\S+|\d+:(?:[-+\d.eE]+|(?i:nan)))(?:\s|$)`)

	// labelledLibsvm is a stricter form of anyLibsvm that requires a label. It is used for files with a CSV
	// extension, where a time such as 12:30 would otherwise pass for an index:value pair.
	labelledLibsvm = regexp.MustCompile(libsvmPreamble + `[-+]?[\d.]+(?:[eE][-+]?\d+)? +(?:qid:\S+|\d+:[-+\d.eE]+)(?: |\r?\n|$)`)
)

// binary reports whether head, the start of a file, has too many control characters to be text, even damaged text.
func binary(head []byte) bool {
	head = bytes.TrimRight(head[:min(len(head), 1024)], "\x00")
	controls := 0
	for _, b := range head {
		if b < '\t' || b > '\r' && b < 0x1a {
			controls++
		}
	}
	return controls > max(2, len(head)/50)
}

// zipFormat returns XLSX for a workbook, and an error for any other zip archive.
func zipFormat(path string) (Format, error) {
	z, err := zip.OpenReader(path)
	if err != nil {
		return "", errors.New("is a zip archive or a workbook that is cut off or damaged: copy it again")
	}
	defer z.Close()
	has := func(prefix, suffix string) bool {
		return slices.ContainsFunc(z.File, func(f *zip.File) bool { return strings.HasPrefix(f.Name, prefix) && strings.HasSuffix(f.Name, suffix) })
	}
	switch {
	case has("xl/workbook", ".xml"):
		return XLSX, nil
	case has("xl/workbook", ".bin"), has("content.xml", ""):
		return "", errors.New("is an .xlsb or OpenDocument file: save it as .xlsx")
	}
	return "", errors.New("is a zip archive: unpack it")
}
