package tcp

import (
	"bytes"
	"errors"
	"testing"

	"github.com/gorun-ml/gorun/collective/transport"
)

// halves returns the sending and receiving ends of one direction.
func halves(t testing.TB, secret string, most uint64) (out, in *sealed) {
	t.Helper()
	var ends [2]*sealed
	for i := range ends {
		h, err := newCipherState([]byte(secret))
		if err != nil {
			t.Fatal(err)
		}
		h.most = most
		ends[i] = newSealed(h, h)
	}
	return ends[0], ends[1]
}

// record encrypts p as a single record.
func record(t testing.TB, s *sealed, p []byte) []byte {
	t.Helper()
	s.sendBuf = s.sendBuf[:0]
	if err := s.seal(p); err != nil {
		t.Fatal(err)
	}
	return bytes.Clone(s.sendBuf)
}

// opened decrypts a record.
func opened(s *sealed, record []byte) ([]byte, error) {
	nonce, err := s.in.next()
	if err != nil {
		return nil, err
	}
	return s.in.aead.Open(nil, nonce, record[recordHead:], record[:recordHead])
}

// Both sides rotate keys after the same record, and no two ciphertexts are equal.
func TestKeysAreRenewed(t *testing.T) {
	out, in := halves(t, "secret", 3)
	seen := map[string]bool{}
	keys := map[string]bool{}
	p := []byte("always the same")
	for i := range 20 {
		keys[string(out.out.secret)] = true
		r := record(t, out, p)
		if seen[string(r)] {
			t.Fatalf("record %d looks like one before", i)
		}
		seen[string(r)] = true
		if got, err := opened(in, r); err != nil || !bytes.Equal(got, p) {
			t.Fatalf("record %d: %q, %v", i, got, err)
		}
	}
	if len(keys) != 7 { // 20 records, 3 per key
		t.Errorf("%d keys were used for 20 records, want 7", len(keys))
	}
}

// Repeated, dropped, reordered and truncated records are rejected, as are records from another lane or direction.
func TestRecordsHaveTheirPlace(t *testing.T) {
	for name, second := range map[string]func(a, b, c []byte) []byte{
		"repeated": func(a, _, _ []byte) []byte { return a },
		"left out": func(_, _, c []byte) []byte { return c },
		"cut":      func(_, b, _ []byte) []byte { return b[:len(b)-1] },
		"length":   func(_, b, _ []byte) []byte { b[0]++; return b },
		"other":    func(_, _, _ []byte) []byte { o, _ := halves(t, "another", 9); return record(t, o, []byte("b")) },
	} {
		out, in := halves(t, "secret", 9)
		a, b, c := record(t, out, []byte("a")), record(t, out, []byte("b")), record(t, out, []byte("c"))
		if _, err := opened(in, a); err != nil {
			t.Fatal(err)
		}
		if got, err := opened(in, second(a, b, c)); err == nil {
			t.Errorf("%s: %q is accepted", name, got)
		}
	}
}

// Each connection between two ranks has a separate key for each direction.
func TestLanesHaveTheirOwnKeys(t *testing.T) {
	_, meshes := flowing(t, secretly(testConfig()))
	secrets := map[string]bool{}
	for _, m := range meshes {
		for number := range 2 {
			conn, err := m.Conn(1-m.(*Mesh).self, number)
			if err != nil {
				t.Fatal(err)
			}
			secrets[string(conn.(*lane).sealed.out.secret)] = true
		}
	}
	if len(secrets) != 4 {
		t.Errorf("two lanes in two directions have %d keys, want 4", len(secrets))
	}
}

// FuzzRecord checks that reading arbitrary bytes as records never panics, never grows the buffer, and accepts only
// what the other end encrypted.
func FuzzRecord(f *testing.F) {
	out, _ := halves(f, "secret", 9)
	p := noise(1, 100)
	whole := record(f, out, p)
	f.Add(whole)
	f.Add(whole[:50])
	f.Add([]byte{0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0x80})
	f.Add([]byte{0, 0, 1, 0, 0xff, 0xff, 0xfe, 0xff})
	f.Fuzz(func(t *testing.T, data []byte) {
		_, s := halves(t, "secret", 9)
		for len(data) > 0 {
			room := s.room(true, 1<<30, 0)
			if len(room) == 0 || len(room) > len(s.recvBuf) {
				t.Fatalf("room for %d bytes", len(room))
			}
			n := copy(room, data)
			s.to += n
			data = data[n:]
			n, err := s.whole()
			if err != nil {
				if !errors.Is(err, transport.ErrCorrupt) {
					t.Errorf("damage is told as %v", err)
				}
				return
			}
			if n > recordBytes {
				t.Fatalf("a record of %d bytes", n)
			}
			if n < 0 {
				continue
			}
			got, err := opened(s, s.recvBuf[s.from:s.from+recordHead+n+tagBytes])
			if err == nil && !bytes.Equal(got, p) {
				t.Errorf("%x is accepted", got)
			}
			return
		}
	})
}
