package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/internal/text"
)

// isPlain reports whether ranks can parse byte ranges of the file directly, without a converted copy. The file must
// not be compressed or a workbook, and a text file must be UTF-8 with line feeds.
func (f *file) isPlain(spans []span, o *Options) (bool, error) {
	r, err := f.open(o)
	if err != nil || r.Packed || !r.Format.Text() {
		return !r.Packed, err
	}
	head, err := f.read(nil, 0, headBytes)
	if err != nil {
		return false, err
	}
	form, err := text.Survey(bytes.NewReader(wholeRunes(head)), o.Encoding)
	return err == nil && form.Encoding == "" && !form.CR && !slices.ContainsFunc(spans, func(s span) bool { return s[spanInvalid] != 0 }), nil
}

// wholeRunes trims an incomplete UTF-8 character from the end of b.
func wholeRunes(b []byte) []byte {
	for i := len(b) - 1; i >= 0 && i > len(b)-utf8.UTFMax; i-- {
		if utf8.RuneStart(b[i]) && !utf8.FullRune(b[i:]) {
			return b[:i]
		}
	}
	return b
}

// makePlain points f at a decompressed UTF-8 copy in the cache, which one rank per host writes. sum is the digest
// of f's content.
func (f *file) makePlain(c *cache, sum string, m *manifest, o *Options) error {
	like := ""
	if m.Percent {
		if f.percent = o.percent; o.Like != nil {
			like = o.Like.id
		}
	}
	path := filepath.Join(c.dir, "plain-"+digest(sum, m.Encoding, f.listed.Sheet, o.Names, m.Percent, like))
	unlock, err := disk.Lock(context.Background(), path+".lock", nil)
	if err != nil {
		return c.failed(err)
	}
	defer unlock()
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = f.convert(path, m.Encoding, o); err == nil {
			info, err = os.Stat(path)
		}
	}
	if p, ok := errors.AsType[*fs.PathError](err); ok && p.Path != f.path {
		return c.failed(err)
	}
	if err != nil {
		return f.fail(err)
	}
	f.path, f.size = path, info.Size()
	if notes, err := os.ReadFile(path + notesSuffix); err == nil {
		f.notes = strings.Split(string(notes), "\n")
	}
	return nil
}

// notesSuffix names the file beside a plain copy that holds the notes from its conversion, one per line. The rank
// that prints them may not be the one that wrote the copy.
const notesSuffix = ".notes"

// convert writes a decompressed UTF-8 copy of the file to path. The copy is created atomically.
func (f *file) convert(path, encoding string, o *Options) error {
	r, err := f.open(o)
	if err != nil {
		return err
	}
	from := f.path
	var unpacked *atomicfile.File
	if r.Packed {
		content, err := r.Content()
		if err != nil {
			return err
		}
		defer content.Close()
		if unpacked, err = save(filepath.Dir(path), content); err != nil {
			return err
		}
		defer unpacked.Discard()
		from = unpacked.Name()
		if notes := r.Notes(nil); notes != nil {
			if err := os.WriteFile(path+notesSuffix, []byte(strings.Join(notes, "\n")), 0o600); err != nil {
				return err
			}
		}
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	var form text.Form
	if r.Stored.Text() {
		if form, err = text.Survey(in, encoding); err != nil {
			return err
		}
	}
	if r.Packed && form == (text.Form{}) {
		return unpacked.Commit(path)
	}
	plain, err := form.Open(in, text.Place{})
	if err != nil {
		return err
	}
	decoded, err := save(filepath.Dir(path), plain)
	if err != nil {
		return err
	}
	defer decoded.Discard()
	return decoded.Commit(path)
}

// save copies the contents of the reader to a new temporary file in dir. The returned file is closed but still has
// its temporary name, so the caller must commit or discard it.
func save(dir string, from io.Reader) (*atomicfile.File, error) {
	to, err := atomicfile.Create(dir, cacheFileOptions())
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(struct{ io.Writer }{to}, from) // so that an error of reading doesn't name this file
	if err = cmp.Or(err, to.Seal()); err != nil {
		to.Discard()
		return nil, err
	}
	return to, nil
}
