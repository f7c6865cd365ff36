package infercmd

import (
	"strings"
	"testing"
)

func TestPortFromEnvironment(t *testing.T) {
	for _, c := range []struct {
		environment map[string]string
		port        int
		refused     string
	}{
		{nil, 8080, ""},
		{map[string]string{"PORT": "9000"}, 9000, ""},
		{map[string]string{"PORT": "9000", "AIP_HTTP_PORT": "7080"}, 7080, ""},
		{map[string]string{"PORT": "http"}, 8080, `PORT is "http": want a port number`},
		{map[string]string{"AIP_HTTP_PORT": "70000"}, 8080, `AIP_HTTP_PORT is "70000"`},
	} {
		o := serveFlags{port: 8080}
		err := o.portFrom(func(name string) (string, bool) {
			value, ok := c.environment[name]
			return value, ok
		})
		if o.port != c.port || (err == nil) != (c.refused == "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%v: port %d, %v; want %d, %q", c.environment, o.port, err, c.port, c.refused)
		}
	}
}
