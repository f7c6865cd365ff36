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

// Address checks what the user has typed, and returns where to listen. A port alone means loopback
// or, with a token, every address of the host. Any address but loopback needs a token.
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
		return "", fmt.Errorf("%q is no IP address: type :%s, or an address of this host before it", host, port)
	case !ip.IsLoopback() && !token:
		return "", fmt.Errorf("others could read the job's command line and logs there: add --token-file FILE, or type :%s for this host only", port)
	}
	return net.JoinHostPort(host, port), nil
}

// Free says why an address can't be listened on at the moment; nil if it can.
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
		err = fmt.Errorf("this host has no address %s: type :%s", host, port)
	case errors.Is(err, syscall.EACCES):
		err = fmt.Errorf("port %s is for root: choose one above 1023", port)
	}
	return l, err
}

// URL is what people open of a page that listens on an address of a host; "" is this host.
func URL(address, host string) string {
	ip, port, _ := net.SplitHostPort(address)
	if parsed, err := netip.ParseAddr(ip); err != nil || parsed.IsUnspecified() {
		own, _ := os.Hostname()
		ip = cmp.Or(host, own, "localhost")
	}
	return "http://" + net.JoinHostPort(ip, port) + "/"
}

// isLocal says whether a request's Host is one that no other site can have. A site that points its own
// name at 127.0.0.1 could otherwise read the page through the user's browser. Tunnels may change the port.
func isLocal(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]")
	}
	_, err = netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost")
}
