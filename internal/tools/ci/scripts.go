package main

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	comment    = regexp.MustCompile(`(?m)^\s*#.*`)
	filePath   = regexp.MustCompile(`[\w.-]*(/[\w.-]+)+`)
	makeTarget = regexp.MustCompile(`\bmake (?:-s )?([a-z-]+)`)
)

// listScripts returns the files below scripts.
func listScripts(repository fs.FS) (scripts []string, err error) {
	err = fs.WalkDir(repository, "scripts", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "__pycache__":
			return fs.SkipDir
		case !entry.IsDir():
			scripts = append(scripts, name)
		}
		return nil
	})
	return scripts, err
}

// scriptsOf returns the scripts that a suite's commands name, directly or through make targets and other scripts.
func scriptsOf(repository fs.FS, s suite) (map[string]bool, error) {
	scripts, err := listScripts(repository)
	if err != nil {
		return nil, err
	}
	makefile, err := fs.ReadFile(repository, "Makefile")
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, step := range s.steps {
		text := step.command
		for _, target := range makeTarget.FindAllStringSubmatch(text, -1) {
			text += "\n" + recipe(string(makefile), target[1])
		}
		if err := addScripts(repository, scripts, used, ".", text); err != nil {
			return nil, err
		}
	}
	return used, nil
}

// addScripts adds the scripts that text names to used, and then the scripts that those name. A path is relative to
// the repository, or follows a variable that holds dir.
func addScripts(repository fs.FS, scripts []string, used map[string]bool, dir, text string) error {
	named := map[string]bool{}
	for _, name := range filePath.FindAllString(comment.ReplaceAllString(text, ""), -1) {
		_, relative, _ := strings.Cut(name, "/")
		for _, name := range []string{name, relative, path.Join(dir, relative)} {
			if slices.Contains(scripts, name) {
				named[name] = true
			}
		}
	}
	for script := range named {
		if used[script] {
			continue
		}
		used[script] = true
		text, err := fs.ReadFile(repository, script)
		if err != nil {
			return err
		}
		if err := addScripts(repository, scripts, used, path.Dir(script), string(text)); err != nil {
			return err
		}
	}
	return nil
}

// recipe returns the commands of a make target.
func recipe(makefile, target string) string {
	rule := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(target) + `:.*\n(\t.*\n)+`)
	return rule.FindString(makefile)
}
