package server

import (
	"fmt"
	"net/http"
)

// Clients and proxies reject a response whose header is too large, so warnings are limited in number and length.
const maxWarnings, warningBytes = 5, 400

// warn adds warnings to the response header, since a CSV response has no other place for them. Each warning is a
// quoted ASCII string.
func warn(h http.Header, warnings []string) {
	const name = "X-Gorun-Warning"
	for _, text := range warnings[:min(len(warnings), maxWarnings)] {
		quoted := fmt.Sprintf("%+.*q", warningBytes, text)
		for runes := warningBytes; len(quoted) > warningBytes; runes /= 2 {
			quoted = fmt.Sprintf("%+.*q", runes/2, text)
		}
		h.Add(name, quoted)
	}
	if more := len(warnings) - maxWarnings; more > 0 {
		h.Add(name, fmt.Sprintf(`"and %d more"`, more))
	}
}
