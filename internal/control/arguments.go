package control

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	argumentsPrefix = "?" // distinguishes "no arguments" from "arguments unknown"
	hiddenPrefix    = "#"
	longestShown    = 12 // maximum bytes of a value that is stored verbatim
	longestName     = 40 // maximum bytes of a name that is stored verbatim
)

// EncodeArguments encodes a program's named arguments for storage in checkpoints. Because checkpoints are often
// shared, only short numbers, booleans and durations are stored verbatim. Any other value is replaced by 24 bits of
// its hash, which is enough to detect a change without revealing the value.
func EncodeArguments(arguments map[string]string) string {
	values := url.Values{}
	for name, value := range arguments {
		_, notNumber := strconv.ParseFloat(value, 64)
		_, notDuration := time.ParseDuration(value)
		if len(value) > longestShown || notNumber != nil && notDuration != nil && value != "true" && value != "false" {
			value = hide(value)
		}
		if len(name) > longestName {
			name = hide(name)
		}
		values.Set(name, value)
	}
	return argumentsPrefix + values.Encode()
}

func hide(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%s%x", hiddenPrefix, sum[:3])
}

// ParseArguments parses the output of EncodeArguments. For any other input, ok is false.
func ParseArguments(text string) (arguments url.Values, ok bool) {
	query, ok := strings.CutPrefix(text, argumentsPrefix)
	arguments, err := url.ParseQuery(query)
	return arguments, ok && err == nil
}

// IsHidden reports whether a value from ParseArguments is a hash that EncodeArguments stored in place of the real
// value.
func IsHidden(value string) bool { return strings.HasPrefix(value, hiddenPrefix) }
