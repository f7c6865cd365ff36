package build

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

// sourcesFormat is a go list template that prints a package's inputs: the version of a released module, or else its
// source files.
const sourcesFormat = `{{if .Standard}}{{else if and .Module .Module.Version (not .Module.Replace)}}module {{.Module.Path}} {{.Module.Version}}
{{else}}{{range .GoFiles}}file {{$.Dir}}/{{.}}
{{end}}{{range .CgoFiles}}file {{$.Dir}}/{{.}}
{{end}}{{range .SFiles}}file {{$.Dir}}/{{.}}
{{end}}{{range .EmbedFiles}}file {{$.Dir}}/{{.}}
{{end}}{{end}}`

// Digest returns a digest that changes whenever the program does, or "" if the program can't be read. For Go
// source, it covers all imported packages. Hashing the binary would not work, because the binary changes with every
// commit and every untracked file.
func Digest(ctx context.Context, program string, args []string) string {
	parts, sum := inputsOf(ctx, program, args), sha256.New()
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
		_, _ = fmt.Fprintln(sum, part) // writing to a hash never fails
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// inputsOf lists a program's inputs in the format of sourcesFormat. It returns nil if they are unknown.
func inputsOf(ctx context.Context, program string, args []string) []string {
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
