package server

import (
	"fmt"
	"net/http"
)

// Clients and proxies drop an answer whose header is too large, so it has few warnings, and short ones.
const mostWarnings, warningBytes = 5, 400

// warn puts warnings into an answer's header, the only place that a CSV answer has for them. Each is a
// quoted string in ASCII.
func warn(h http.Header, warnings []string) {
	const name = "X-Gorun-Warning"
	for _, text := range warnings[:min(len(warnings), mostWarnings)] {
		quoted := fmt.Sprintf("%+.*q", warningBytes, text)
		for runes := warningBytes; len(quoted) > warningBytes; runes /= 2 {
			quoted = fmt.Sprintf("%+.*q", runes/2, text)
		}
		h.Add(name, quoted)
	}
	if more := len(warnings) - mostWarnings; more > 0 {
		h.Add(name, fmt.Sprintf(`"and %d more"`, more))
	}
}
