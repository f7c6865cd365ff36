package openai

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/serving/chat"
)

// messages parses the "messages" field of a chat request. Any error is recorded in o.
func messages(o *object) []chat.Message {
	const want = "a list of objects with role and content"
	var list []json.RawMessage
	o.take("messages", &list, want)
	if len(list) == 0 {
		o.refuse("messages", "missing or empty: want "+want)
	}
	var all []chat.Message
	for i := 0; i < len(list) && o.err == nil; i++ {
		m, err := message(read(fmt.Sprintf("messages[%d]", i), list[i]))
		all, o.err = append(all, m), err
	}
	return all
}

// ignoredInMessages lists the fields of a chat message that are accepted but ignored, because clients echo them
// back from earlier responses.
var ignoredInMessages = ignorable{"tool_calls": {"[]"}, "annotations": nil, "refusal": {`""`}, "prompt_cache_breakpoint": nil}

func message(o *object) (m chat.Message, err error) {
	o.take("role", &m.Role, "a string")
	switch m.Role {
	case "developer": // chat templates don't know this role
		m.Role = "system"
	case "system", "user", "assistant":
	default:
		o.refuse("role", "%.40q is not supported: want system, developer, user or assistant", m.Role)
	}
	o.take("name", &m.Name, "a string")
	var raw json.RawMessage
	switch {
	case o.take("content", &raw, ""):
		m.Content = content(o, raw)
	case o.fields["tool_calls"] == nil: // otherwise tool_calls is the field to report
		o.refuse("content", "is missing")
	}
	return m, o.end(ignoredInMessages)
}

// content parses the content of a chat message, which is a string or a list of text parts. It joins the parts with
// newlines.
func content(o *object, raw json.RawMessage) (text string) {
	if json.Unmarshal(raw, &text) == nil {
		return text
	}
	var parts []json.RawMessage
	if json.Unmarshal(raw, &parts) != nil {
		o.refuse("content", "want a string, or a list of parts")
	}
	var texts []string
	for i := 0; i < len(parts) && o.err == nil; i++ {
		part := read(o.path(fmt.Sprintf("content[%d]", i)), parts[i])
		var kind string
		part.take("type", &kind, "a string")
		if kind != "text" {
			part.refuse("type", "%.40q is not supported: the model reads only text", kind)
		}
		if !part.take("text", &text, "a string") {
			part.refuse("text", "is missing")
		}
		texts, o.err = append(texts, text), cmp.Or(o.err, part.end(ignorable{"cache_control": nil, "prompt_cache_breakpoint": nil}))
	}
	return strings.Join(texts, "\n")
}
