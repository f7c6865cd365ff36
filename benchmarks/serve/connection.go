package main

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// A target is a server address and a request. The request is encoded in advance, so that the client does not take
// CPU time from the server.
type target struct {
	address string
	request []byte
}

// A connection is a persistent HTTP connection to the server, on which a client sends the same request repeatedly.
type connection struct {
	net.Conn
	from    *bufio.Reader
	request []byte
}

// responseTimeout is the time limit for a response.
const responseTimeout = time.Minute

func parseTarget(text string) (target, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" || u.Port() == "" || u.Path == "" {
		return target{}, fmt.Errorf("-url %s: want http://HOST:PORT/PATH", text)
	}
	body := row()
	head := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", u.Path, u.Host, len(body))
	return target{address: u.Host, request: append([]byte(head), body...)}, nil
}

// row returns a request body with one image. A fifth of its pixels are nonzero, as in handwritten digits.
func row() []byte {
	r := rand.New(rand.NewPCG(1, 2))
	pixels := make([]string, pixels)
	for i := range pixels {
		pixels[i] = "0"
		if r.IntN(5) == 0 {
			pixels[i] = strconv.FormatFloat(float64(1+r.IntN(255))/255, 'g', 6, 32)
		}
	}
	return []byte(`{"instances":[[` + strings.Join(pixels, ",") + `]]}`)
}

func (t target) connect() (*connection, error) {
	c, err := net.Dial("tcp", t.address)
	if err != nil {
		return nil, err
	}
	return &connection{c, bufio.NewReader(c), t.request}, nil
}

// send sends the request. It returns the body of a successful response, and whether the server is closing the
// connection.
func (c *connection) send() (answer []byte, last bool, err error) {
	if err := c.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, false, err
	}
	if _, err := c.Write(c.request); err != nil {
		return nil, false, err
	}
	response, err := http.ReadResponse(c.from, nil)
	if err != nil {
		return nil, false, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.200s", response.Status, body)
	}
	return body, response.Close, err
}

// status returns the HTTP status of a GET request.
func (t target) status(path string) (int, error) {
	response, err := http.Get("http://" + t.address + path)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}

func (t target) once() ([]byte, error) {
	c, err := t.connect()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	answer, _, err := c.send()
	return answer, err
}
