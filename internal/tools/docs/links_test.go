package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	repository = os.DirFS("../../..")

	fencedCode  = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	inlineCode  = regexp.MustCompile("`[^`\n]*`")
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN_ -]`)
	pageInCode  = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
	scriptPath  = regexp.MustCompile(`\bscripts(/[\w-]+(\.\w+)?)+`)
)

// filesWith returns the text of the files that have one of the extensions, by path.
func filesWith(t *testing.T, root fs.FS, extensions ...string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "out", "testdata"}, d.Name()):
			return fs.SkipDir
		case d.Type().IsRegular() && slices.Contains(extensions, path.Ext(name)):
			text, err := fs.ReadFile(root, name)
			files[name] = string(text)
			return err
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files: %v", len(files), err)
	}
	return files
}

// localLinks returns the targets of a page's links within the repository, as paths from its root.
func localLinks(name, text string) []string {
	var targets []string
	prose := inlineCode.ReplaceAllString(fencedCode.ReplaceAllString(text, ""), "")
	for _, m := range link.FindAllStringSubmatch(prose, -1) {
		switch {
		case strings.HasPrefix(m[1], "#"):
			targets = append(targets, name+m[1])
		case !strings.Contains(m[1], "://"):
			targets = append(targets, path.Join(path.Dir(name), m[1]))
		}
	}
	return targets
}

// anchors returns the anchors that GitHub gives to a page's headings.
func anchors(text string) []string {
	var all []string
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1) {
		title := punctuation.ReplaceAllString(link.ReplaceAllString(m[1], ""), "")
		anchor := strings.ReplaceAll(strings.ToLower(title), " ", "-")
		seen[anchor]++
		if n := seen[anchor]; n > 1 {
			anchor += fmt.Sprint("-", n-1)
		}
		all = append(all, anchor)
	}
	return all
}

func resolves(root fs.FS, target string) bool {
	name, anchor, _ := strings.Cut(target, "#")
	if anchor == "" {
		_, err := fs.Stat(root, name)
		return err == nil
	}
	text, err := fs.ReadFile(root, name)
	return err == nil && slices.Contains(anchors(string(text)), anchor)
}

func brokenLinks(t *testing.T, root fs.FS) []string {
	var broken []string
	for name, text := range filesWith(t, root, ".md") {
		for _, target := range localLinks(name, text) {
			if !resolves(root, target) {
				broken = append(broken, name+" -> "+target)
			}
		}
	}
	slices.Sort(broken)
	return broken
}

func TestLinks(t *testing.T) {
	for _, broken := range brokenLinks(t, repository) {
		t.Errorf("broken link: %s", broken)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	root := fstest.MapFS{
		"a.md": {Data: []byte("# Top\n[1](#top) [2](d/b.md#the---np-flag) [3](d/b.md#again-1) [4](https://example.org) `f[T](x)`\n" +
			"[5](gone.md) [6](d/b.md#comment)\n")},
		"d/b.md": {Data: []byte("## The `--np` flag\n## Again\n## Again\n```\n# comment\nf[T](x)\n```\n[7](../a.md) [8](#top)\n")},
	}
	want := []string{"a.md -> d/b.md#comment", "a.md -> gone.md", "d/b.md -> d/b.md#top"}
	if got := brokenLinks(t, root); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Comments, messages and scripts refer to pages by their path from the root.
func TestPagesThatCodeNames(t *testing.T) {
	for name, text := range filesWith(t, repository, ".go", ".py", ".sh", ".yaml", ".yml", "") {
		for _, target := range pageInCode.FindAllString(text, -1) {
			if !resolves(repository, target) {
				t.Errorf("%s names %s, which doesn't exist", name, target)
			}
		}
	}
}

func TestScriptsThatAreNamed(t *testing.T) {
	for name, text := range filesWith(t, repository, ".go", ".py", ".sh", ".md", ".yaml", ".yml", "") {
		for _, script := range scriptPath.FindAllString(text, -1) {
			if _, err := fs.Stat(repository, script); err != nil {
				t.Errorf("%s names %s, which doesn't exist", name, script)
			}
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	pages := filesWith(t, repository, ".md")
	for _, index := range []string{"docs/README.md", "benchmarks/results/README.md"} {
		listed := localLinks(index, pages[index])
		for name := range pages {
			if strings.HasPrefix(name, path.Dir(index)+"/") && name != index && !slices.Contains(listed, name) {
				t.Errorf("%s doesn't link to %s", index, name)
			}
		}
	}
}

func TestEveryResultIsCited(t *testing.T) {
	var cited []string
	for name, text := range filesWith(t, repository, ".md") {
		cited = append(cited, localLinks(name, text)...)
	}
	for name := range filesWith(t, repository, ".csv", ".json", ".jsonl", ".svg", ".txt") {
		if strings.HasPrefix(name, "benchmarks/results/") && !slices.Contains(cited, name) {
			t.Errorf("no page links to %s: cite it or delete it", name)
		}
	}
}

// A blank line inside a table turns the remaining rows into plain text.
func TestTablesHaveHeaders(t *testing.T) {
	for name, text := range filesWith(t, repository, ".md") {
		lines := strings.Split(text, "\n")
		for i, line := range lines {
			first := strings.HasPrefix(line, "| ") && (i == 0 || !strings.HasPrefix(lines[i-1], "|"))
			if first && (i+1 == len(lines) || strings.Trim(lines[i+1], "|:- ") != "" || lines[i+1] == "") {
				t.Errorf("%s:%d: table row without a header", name, i+1)
			}
		}
	}
}
