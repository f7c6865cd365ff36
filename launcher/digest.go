package launcher

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/checksum"
)

// sourcesFormat has go list print what a package is made of: a released module's version, or else files.
const sourcesFormat = `{{if .Standard}}{{else if and .Module .Module.Version (not .Module.Replace)}}module {{.Module.Path}} {{.Module.Version}}
{{else}}{{range .GoFiles}}file {{$.Dir}}/{{.}}
{{end}}{{range .CgoFiles}}file {{$.Dir}}/{{.}}
{{end}}{{range .SFiles}}file {{$.Dir}}/{{.}}
{{end}}{{range .EmbedFiles}}file {{$.Dir}}/{{.}}
{{end}}{{end}}`

// ProgramDigest changes when a program does; it is "" for one that can't be read. Go source counts with
// all that it imports. Its binary would not do, because that changes with each commit and each untracked file.
func ProgramDigest(ctx context.Context, program string, args []string) string {
	parts, sum := partsOf(ctx, program, args), sha256.New()
	if len(parts) == 0 {
		return ""
	}
	for _, part := range parts {
		if file, ok := strings.CutPrefix(part, "file "); ok {
			var err error
			if part, err = checksum.File(file); err != nil {
				return ""
			}
		}
		_, _ = fmt.Fprintln(sum, part) // into memory
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// partsOf lists what a program is made of, as sourcesFormat does; nil where that is unknown.
func partsOf(ctx context.Context, program string, args []string) []string {
	if IsPython(program) {
		command := append([]string{program}, args...)
		if at := slices.IndexFunc(command, func(word string) bool { return filepath.Ext(word) == ".py" }); at >= 0 {
			return []string{"file " + command[at]}
		}
	}
	t, err := resolve(ctx, program)
	if err != nil {
		return nil
	}
	if t.executable != "" {
		return []string{"file " + t.executable}
	}
	listed, err := goCommand(ctx, t.dir, nil, "list", "-deps", "-buildvcs=false", "-f", sourcesFormat, "--", t.source()).Output()
	if err != nil {
		return nil
	}
	return strings.FieldsFunc(string(listed), func(r rune) bool { return r == '\n' })
}
