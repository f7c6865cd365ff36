package hosts

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

const (
	maxName  = 253 // bytes per name; maxLabel is bytes per dot-separated label (RFC 1035)
	maxLabel = 63
)

// parseName parses [user@]name, where name is a host name, an IPv4 address or an IPv6 address in brackets. The
// result has no brackets, and addresses are in canonical form.
//
// Names become arguments of ssh and srun, so only an allowlist of characters is accepted. It excludes a leading
// "-", which would be read as an option, and all shell metacharacters.
func parseName(s string) (string, error) {
	user, host, found := strings.Cut(s, "@")
	if !found {
		return parseHost(s)
	}
	if err := checkWord(user, "user name"); err != nil {
		return "", err
	}
	name, err := parseHost(host)
	if err != nil {
		return "", err
	}
	return user + "@" + name, nil
}

// ParseAddress parses a host name or address, as in a host list, with an optional port. An IPv6 address without a
// port needs no brackets. port is 0 if none is given.
func ParseAddress(s string) (host string, port int, err error) {
	s = strings.TrimSpace(s)
	if addr, err := netip.ParseAddr(s); err == nil && addr.Is6() {
		s = "[" + s + "]"
	}
	colon := strings.LastIndexByte(s, ':')
	if colon > strings.LastIndexByte(s, ']') {
		port, err = parseSlots(s[colon+1:])
		if err != nil || port > 65535 {
			return "", 0, fmt.Errorf("port %s: want a number from 1 to 65535", show(s[colon+1:]))
		}
		s = s[:colon]
	}
	host, err = parseName(s)
	if err != nil {
		return "", 0, err
	}
	return host[strings.LastIndexByte(host, '@')+1:], port, nil // drop the user, since there is no login
}

func parseHost(s string) (string, error) {
	if strings.HasPrefix(s, "[") {
		return parseIPv6(s)
	}
	if err := checkWord(s, "host name"); err != nil {
		return "", err
	}
	s = strings.TrimSuffix(s, ".") // a trailing dot only marks a fully qualified name
	labels := strings.Split(s, ".")
	for _, l := range labels {
		if l == "" || len(l) > maxLabel || l[0] == '-' || l[len(l)-1] == '-' {
			return "", fmt.Errorf("%s is not a valid label of a host name", strconv.Quote(cut(l)))
		}
	}
	// ssh treats a number as an address, so 4 would mean the host 0.0.0.4.
	if strings.Trim(labels[len(labels)-1], "0123456789") == "" {
		if _, err := netip.ParseAddr(s); err != nil {
			return "", errors.New("is a number, want a host name or an IPv4 address")
		}
	}
	return s, nil
}

func parseIPv6(s string) (string, error) {
	inner, closed := strings.CutSuffix(s[1:], "]")
	if !closed || strings.ContainsAny(inner, "[]") {
		return "", errors.New("want an IPv6 address between one [ and one ]")
	}
	addr, err := netip.ParseAddr(inner)
	if err != nil || !addr.Is6() {
		return "", errors.New("want an IPv6 address between the brackets")
	}
	if zone := addr.Zone(); zone != "" {
		if err := checkWord(zone, "zone"); err != nil {
			return "", err
		}
	}
	return addr.String(), nil
}

// checkWord checks the length and characters of a user name, host name or zone.
func checkWord(s, what string) error {
	switch {
	case s == "":
		return fmt.Errorf("a %s is missing", what)
	case s[0] == '-':
		return fmt.Errorf(`a %s must not begin with "-"`, what)
	case len(s) > maxName:
		return fmt.Errorf("a %s has at most %d characters", what, maxName)
	}
	for _, r := range s {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if !letter && !strings.ContainsRune("-._", r) {
			return fmt.Errorf("%s is not allowed in a %s", strconv.Quote(string(r)), what)
		}
	}
	return nil
}

// identity returns a key that is equal for all spellings of a host. It ignores the user and letter case.
func identity(name string) string {
	_, host, found := strings.Cut(name, "@")
	if !found {
		host = name
	}
	return strings.ToLower(host)
}

// differInCase reports whether two names differ only in letter case. The parsers allow a host to be listed twice
// under such names, which they take as intentional. An exact duplicate is probably a mistake.
func differInCase(a, b string) bool { return a != b && strings.EqualFold(a, b) }

// show formats s for an error message: truncated, on one line and safe for a terminal.
func show(s string) string {
	s = cut(s)
	plain := s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) || r == '\ufffd' })
	if plain {
		return s
	}
	return strconv.Quote(s)
}

func cut(s string) string {
	const most = 80
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}
