package journal

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// EventLine formats an event as a line of text.
func EventLine(e control.Event) string {
	switch e.Event {
	case control.EventGeneration:
		return fmt.Sprintf("generation %d with %s: %s", e.Generation, words.Plural(e.Size, "rank"), e.Detail)
	case control.EventHostLost:
		return fmt.Sprintf("host %s was lost: %s", e.Host, e.Detail)
	case control.EventSaved:
		return fmt.Sprintf("checkpoint of step %d saved: %s", e.Step, e.Detail)
	case control.EventSaveFailed:
		return fmt.Sprintf("step %d was not saved: %s", e.Step, e.Detail)
	case control.EventResize:
		return "asked to resize " + e.Detail // the detail starts with "(user@host):"
	case control.EventStop:
		return "asked to stop: " + e.Detail
	case control.EventEnd:
		if e.Status != nil {
			return fmt.Sprintf("ended with status %d: %s", *e.Status, e.Detail)
		}
	case control.EventStarted:
		return "started: " + e.Detail
	}
	return e.Detail
}
