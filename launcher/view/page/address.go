package page

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Address validates the value of --listen and returns the address on which to serve the dashboard. token is whether
// the dashboard requires a token. A bare port means loopback or, with a token, all addresses of the host. Any
// address other than loopback requires a token.
func Address(typed string, token bool) (string, error) {
	if !strings.Contains(typed, ":") {
		typed = ":" + typed
	}
	host, port, err := net.SplitHostPort(typed)
	if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil {
		return "", errors.New("want [IP]:PORT with a port up to 65535, such as :9400")
	}
	if strings.EqualFold(host, "localhost") || host == "" && !token {
		host = "127.0.0.1"
	}
	ip, err := netip.ParseAddr(host)
	switch {
	case host != "" && err != nil:
		return "", fmt.Errorf("%q is not an IP address: use :%s, or put an address of this host before the port", host, port)
	case !ip.IsLoopback() && !token:
		return "", fmt.Errorf("this would expose the job's command line and logs: add --token-file FILE, or use :%s for this host only", port)
	}
	return net.JoinHostPort(host, port), nil
}

// Free returns nil if address can currently be listened on, and otherwise an error that explains why not.
func Free(address string) error {
	l, err := listen(address)
	if err != nil {
		return err
	}
	return l.Close()
}

func listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	host, port, _ := net.SplitHostPort(address)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		err = fmt.Errorf("port %s is in use by another job or program: choose another one", port)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		err = fmt.Errorf("this host has no address %s: use :%s", host, port)
	case errors.Is(err, syscall.EACCES):
		err = fmt.Errorf("port %s requires root: choose one above 1023", port)
	}
	return l, err
}

// URL returns the URL at which a browser can open a dashboard that listens on address. If address has no specific
// IP, the URL uses host or, if that is empty, this host's name.
func URL(address, host string) string {
	ip, port, _ := net.SplitHostPort(address)
	if parsed, err := netip.ParseAddr(ip); err != nil || parsed.IsUnspecified() {
		own, _ := os.Hostname()
		ip = cmp.Or(host, own, "localhost")
	}
	return "http://" + net.JoinHostPort(ip, port) + "/"
}

// isLocal reports whether a request's Host header is localhost or an IP address, which no other website can have.
// This prevents DNS rebinding, in which a site points its own name at 127.0.0.1 to read the page through the user's
// browser. The port is ignored, because tunnels may change it.
func isLocal(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]")
	}
	_, err = netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost")
}
