package main

import (
	"regexp"
	"strings"
)

// overviewFile is the file in the module's root whose doc comment sorts the public packages into kinds.
const overviewFile = "doc.go"

// The kinds of packages, as the overview's headings name them.
const (
	userAPI         = "User API"
	extensionPoints = "Extension points"
	implementation  = "Implementation"
)

// parseOverview returns the directories of the packages under each heading of the overview. A package is either a list
// item that starts with a link to it, or a word in an indented block.
func parseOverview(text []byte, modulePath string) map[string][]string {
	item := regexp.MustCompile(`^//   - \[` + regexp.QuoteMeta(modulePath) + `/(.+?)\]`)
	dirs := map[string][]string{}
	kind := ""
	for _, line := range lines(text) {
		if heading, ok := strings.CutPrefix(line, "// # "); ok {
			kind = heading
		}
		if block, ok := strings.CutPrefix(line, "//\t"); ok {
			dirs[kind] = append(dirs[kind], strings.Fields(block)...)
		}
		if match := item.FindStringSubmatch(line); match != nil {
			dirs[kind] = append(dirs[kind], match[1])
		}
	}
	return dirs
}
