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
	argumentsPrefix = "?" // tells a program without arguments from one whose arguments are unknown
	hiddenPrefix    = "#"
	longestShown    = 12 // bytes of a value that is stored as it is
	longestName     = 40 // bytes of a name that is stored as it is
)

// EncodeArguments returns a program's arguments, given by name, in the form that checkpoints store.
// Checkpoints get shared, so only short numbers, booleans and durations are stored as they are. Any
// other value is replaced by 24 bits of its digest, which show a change but not the value.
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

// ParseArguments reads what EncodeArguments returned. ok is false for anything else.
func ParseArguments(text string) (arguments url.Values, ok bool) {
	query, ok := strings.CutPrefix(text, argumentsPrefix)
	arguments, err := url.ParseQuery(query)
	return arguments, ok && err == nil
}

// IsHidden reports whether a parsed argument is a digest.
func IsHidden(value string) bool { return strings.HasPrefix(value, hiddenPrefix) }
