package job

import (
	"os"
	"strings"
	"testing"
)

// The launcher recognizes a rank that only lost a peer by the text of its exception. If the backend rewords one of
// these messages, the launcher blames that rank instead of the one that failed first.
func TestBackendMessagesMeanALostPeer(t *testing.T) {
	for _, c := range []struct{ file, text string }{
		{"collective/transport/errors.go", "connection lost"},
		{"python/gorun/_backend/member.py", "is exiting with"},
		{"python/gorun/_backend/member.py", "aborted the process group"},
		{"python/gorun/_backend/messages.py", "has waited"},
		{"python/gorun/_backend/work.py", "did not complete within"},
		{"python/group/call.go", "did not complete within"},
		{"python/group/group.go", "not all ranks joined"},
		{"python/group/message.go", "did not accept a message"},
	} {
		source, err := os.ReadFile("../../" + c.file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(source), c.text) {
			t.Errorf("%s has no message %q: update this table and the pattern in gang.go", c.file, c.text)
		}
		if !(Tail{Raised: "RuntimeError: gorun: rank 1 " + c.text}).LostPeer() {
			t.Errorf("%q is not recognized as the loss of a peer", c.text)
		}
	}
}
