package group

import (
	"strings"
	"testing"
)

func TestOpenFrom(t *testing.T) {
	const good = `{"key": "k", "towards": "127.0.0.1:1", "seconds": 5}`
	for _, c := range []struct{ text, name, value, want string }{
		{good, "", "", ""},
		{good, "GORUN_TRANSPORT", "tcp", ""},
		{good, "GORUN_ENCRYPT", "perhaps", `GORUN_ENCRYPT="perhaps": want true or false`},
		{good, "GORUN_ENCRYPT", "true", "start the program directly with gorun --encrypt"},
		{good, "GORUN_BIND", "nowhere", "nowhere"},
		{`{"key": "k"}`, "", "", "a positive timeout"},
		{`{`, "", "", "JSON"},
	} {
		g, err := OpenFrom([]byte(c.text), func(name string) (string, bool) {
			if name != c.name {
				return "", false
			}
			return c.value, true
		})
		if err == nil {
			err = g.Close()
		}
		if got := err; got == nil != (c.want == "") || got != nil && !strings.Contains(got.Error(), c.want) {
			t.Errorf("%s with %s=%s: %v, want %q", c.text, c.name, c.value, got, c.want)
		}
	}
}
