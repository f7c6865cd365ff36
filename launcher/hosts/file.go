package hosts

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// ParseFile parses a hostfile with one host per line. A line may use the Horovod and Open MPI format (h1 slots=4
// max_slots=8), the MPICH format (h1:4 binding=user:0,1), or just a name. name is the file name for error messages.
func ParseFile(name string, file []byte) ([]Host, error) {
	var hosts slotCount
	first := make(map[string]int) // identity → line
	for n, line := range lines(bom.Decode(file)) {
		line, _, _ = strings.Cut(line, "#")
		s := scanner{line: line}
		if s.done() {
			continue
		}
		h, err := s.host()
		if err != nil {
			return nil, fmt.Errorf("%s:%d:%d: %w", name, n, s.start+1, err)
		}
		id := identity(h.Name)
		if before, found := first[id]; found && (h.Slots == 0 || !differInCase(hosts.find(h.Name).Name, h.Name)) {
			return nil, fmt.Errorf("%s:%d:%d: %s is already listed on line %d: list a host once, with all its slots", name, n, s.first+1, h.Name, before)
		}
		if err := hosts.add(h.Name, h.Slots); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", name, n, err)
		}
		first[id] = n
	}
	if len(hosts.hosts) == 0 {
		return nil, fmt.Errorf("%s: no hosts in the file: want one per line, such as h1 slots=4", name)
	}
	return hosts.hosts, nil
}

// lines iterates over the lines of text, numbered from 1. It strips Windows line endings.
func lines(text []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		n := 0
		for line := range bytes.SplitSeq(text, []byte("\n")) {
			n++
			if !yield(n, string(bytes.TrimSuffix(line, []byte("\r")))) {
				return
			}
		}
	}
}

// scanner reads one line of a hostfile.
type scanner struct {
	line  string
	at    int
	first int // offset of the host name
	start int // offset of the current word, for error messages
}

const blanks = " \t\f\v"

// done skips blanks and reports whether the end of the line was reached.
func (s *scanner) done() bool {
	rest := strings.TrimLeft(s.line[s.at:], blanks)
	s.at = len(s.line) - len(rest)
	return rest == ""
}

// word reads up to the next blank or character in stop.
func (s *scanner) word(stop string) string {
	end := strings.IndexAny(s.line[s.at:], blanks+stop)
	if end < 0 {
		end = len(s.line) - s.at
	}
	word := s.line[s.at : s.at+end]
	s.at += end
	return word
}

func (s *scanner) equals() bool {
	if s.done() || s.line[s.at] != '=' {
		return false
	}
	s.at++
	return true
}

// host reads a host and its attributes. After an error, s.start is the error's offset.
func (s *scanner) host() (Host, error) {
	s.first, s.start = s.at, s.at
	entry := s.word("=")
	if s.equals() {
		return Host{}, fmt.Errorf("%s: the line must start with a host name", show(strings.TrimRight(s.line[s.start:], blanks)))
	}
	name, slots, _, err := parseEntry(entry)
	if err != nil {
		return Host{}, fmt.Errorf("%s: %w", show(entry), err)
	}
	a := attributes{slots: slots}
	for !s.done() {
		s.start = s.at
		key := s.word("=")
		if !s.equals() {
			return Host{}, fmt.Errorf("%s: want KEY=VALUE, such as slots=4", show(key))
		}
		s.done()
		value := s.word("")
		if err := a.set(key, value); err != nil {
			return Host{}, fmt.Errorf("%s: %w", show(key+"="+value), err)
		}
	}
	s.start = s.first
	switch {
	case a.maxSlots > 0 && a.slots > a.maxSlots:
		return Host{}, fmt.Errorf("%s: %d slots, but max_slots is %d", show(entry), a.slots, a.maxSlots)
	case a.user != "" && strings.Contains(name, "@"):
		return Host{}, fmt.Errorf("%s: two users for one host", show(entry))
	case a.user != "":
		name = a.user + "@" + name
	}
	if a.slots == 0 {
		a.slots = a.maxSlots // as in Open MPI
	}
	return Host{Name: name, Slots: a.slots}, nil
}

// attributes holds the KEY=VALUE pairs that follow a host name.
type attributes struct {
	slots, maxSlots int
	user            string
}

// set applies one attribute. MPICH's binding (CPU binding) and ifhn (interface host name) are accepted but ignored.
func (a *attributes) set(key, value string) error {
	if strings.Contains(value, "=") {
		return errors.New("want one value")
	}
	var err error
	switch strings.ReplaceAll(key, "-", "_") {
	case "slots", "cpu", "count":
		if a.slots > 0 {
			return errors.New("slots are given twice")
		}
		a.slots, err = parseSlots(value)
	case "max_slots", "slots_max", "max_cpu", "cpu_max", "max_count", "count_max":
		if a.maxSlots > 0 {
			return errors.New("max_slots is given twice")
		}
		a.maxSlots, err = parseSlots(value)
	case "user", "username", "user_name":
		if a.user != "" {
			return errors.New("a user is given twice")
		}
		a.user, err = value, checkWord(value, "user name")
	case "binding", "ifhn":
		if value == "" {
			err = errors.New("a value is missing")
		}
	case "":
		err = errors.New("a key is missing")
	default:
		err = errors.New("unknown key: want slots, max_slots, user, binding or ifhn")
	}
	return err
}
