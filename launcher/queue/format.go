package queue

import (
	"fmt"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// String describes what the job is waiting for, and why.
func (t Turn) String() string {
	s := "waits for " + words.Plural(t.Slots, "slot") + ": "
	on := ""
	if len(t.On) > 0 {
		on = " on hosts that have the label " + strings.Join(t.On, " and ")
	}
	switch {
	case t.Most == 0 && on != "":
		return s + "no available host has the label " + strings.Join(t.On, " and ") + ": it starts once such a host joins"
	case t.Slots > t.Most:
		return s + fmt.Sprintf("there are %d%s: it starts once more hosts join", t.Most, on)
	}
	s += fmt.Sprintf("%d of %d%s are free", t.Free, t.Most, on)
	if t.Free >= t.Slots && !t.Now {
		s += ", but reserved for other jobs"
	}
	if t.Of > 1 {
		s += fmt.Sprintf("; %s of %d in the queue", ordinal(t.Place), t.Of)
	}
	return s
}

// Late returns the error message for a queued job that did not start within its --wait limit. The string argument
// describes what the job is still waiting for, in the form of Turn.String.
func Late(bound time.Duration, stands string) string {
	return fmt.Sprintf("the job did not start within the --wait limit of %s: it %s", words.Lasted(bound), stands)
}

// ordinal formats n as first, second, third, 4th, 21st and so on.
func ordinal(n int) string {
	if n >= 1 && n <= 3 {
		return []string{"first", "second", "third"}[n-1]
	}
	end := "th"
	if n/10%10 != 1 && n%10 >= 1 && n%10 <= 3 {
		end = []string{"st", "nd", "rd"}[n%10-1]
	}
	return fmt.Sprint(n, end)
}
