// Package fdshare passes an open file to other processes on the same Linux host, over an abstract Unix socket.
package fdshare

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// timeout bounds an exchange with a process that is suspended.
const timeout = 30 * time.Second

// A Ticket entitles its holder to a file. Its first half names the socket, which all users can see and connect to.
// Its second half is secret.
type Ticket [32]byte

func (t Ticket) address() *net.UnixAddr {
	return &net.UnixAddr{Net: "unix", Name: fmt.Sprintf("@gorun/fd/%x", t[:len(t)/2])}
}

// A Server hands out one file.
type Server struct {
	Ticket   Ticket
	file     *os.File
	listener *net.UnixListener
	closed   chan struct{}
	serving  sync.WaitGroup
}

// Serve offers file until Close. It takes ownership of the file, even if it fails.
func Serve(file *os.File) (*Server, error) {
	s := &Server{file: file, closed: make(chan struct{})}
	rand.Read(s.Ticket[:])
	var err error
	if s.listener, err = net.ListenUnix("unix", s.Ticket.address()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	s.serving.Go(s.accept)
	return s, nil
}

// maxClients is the number of clients that are served at once. Others wait in the listener's backlog.
const maxClients = 64

func (s *Server) accept() {
	clients := make(chan struct{}, maxClients)
	for {
		clients <- struct{}{}
		conn, err := s.listener.AcceptUnix()
		if err != nil {
			return
		}
		answered := make(chan struct{})
		s.serving.Go(func() {
			defer close(answered)
			s.answer(conn)
		})
		s.serving.Go(func() {
			select {
			case <-answered:
			case <-s.closed:
			}
			conn.Close()
			<-clients
		})
	}
}

// answer sends the file to a client that presents the ticket. It is the client that reports errors.
func (s *Server) answer(conn *net.UnixConn) {
	_ = conn.SetDeadline(time.Now().Add(timeout))
	var presented Ticket
	_, err := io.ReadFull(conn, presented[:])
	if err == nil && subtle.ConstantTimeCompare(presented[:], s.Ticket[:]) == 1 {
		_ = send(conn, s.file)
	}
}

// Close ends the offer and closes the file. Copies that were fetched stay open.
func (s *Server) Close() error {
	err := s.listener.Close()
	close(s.closed)
	s.serving.Wait()
	return errors.Join(err, s.file.Close())
}

// Fetch returns a copy of the file that t stands for. The server must be in the same network namespace.
func Fetch(t Ticket) (*os.File, error) {
	conn, err := net.DialUnix("unix", nil, t.address())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(t[:]); err != nil {
		return nil, err
	}
	return receive(conn)
}
