package fdshare

import (
	"io"
	"net"
	"os"
	"testing"
)

func TestFetchNeedsTheWholeTicket(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	s, err := Serve(w)
	if err != nil {
		t.Fatal(err)
	}
	silent, err := net.DialUnix("unix", nil, s.Ticket.address())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	wrong := s.Ticket
	wrong[len(wrong)-1]++
	if _, err := Fetch(wrong); err == nil {
		t.Fatal("a wrong secret got the file")
	}
	fetched, err := Fetch(s.Ticket)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Fetch(s.Ticket); err == nil {
		t.Fatal("a closed server sent the file")
	}
	fetched.WriteString("sent")
	fetched.Close()
	if got, err := io.ReadAll(r); err != nil || string(got) != "sent" {
		t.Errorf("read %q, %v; want what was written to the fetched file", got, err)
	}
}
