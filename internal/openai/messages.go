package openai

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/serving/chat"
)

// messages reads a conversation.
func messages(o *object) []chat.Message {
	const want = "a list of objects with role and content"
	var list []json.RawMessage
	o.take("messages", &list, want)
	if len(list) == 0 {
		o.refuse("messages", "there are none: want "+want)
	}
	var all []chat.Message
	for i := 0; i < len(list) && o.err == nil; i++ {
		m, err := message(read(fmt.Sprintf("messages[%d]", i), list[i]))
		all, o.err = append(all, m), err
	}
	return all
}

// idleInMessages are what clients send back with an answer that they have got.
var idleInMessages = idle{"tool_calls": {"[]"}, "annotations": nil, "refusal": {`""`}, "prompt_cache_breakpoint": nil}

func message(o *object) (m chat.Message, err error) {
	o.take("role", &m.Role, "a text")
	switch m.Role {
	case "developer": // which templates don't know
		m.Role = "system"
	case "system", "user", "assistant":
	default:
		o.refuse("role", "%.40q is not supported: want system, developer, user or assistant", m.Role)
	}
	o.take("name", &m.Name, "a text")
	var raw json.RawMessage
	switch {
	case o.take("content", &raw, ""):
		m.Content = content(o, raw)
	case o.fields["tool_calls"] == nil: // else that is what to name
		o.refuse("content", "it is missing")
	}
	return m, o.end(idleInMessages)
}

// content reads a text, or parts that are texts, and joins those by newlines.
func content(o *object, raw json.RawMessage) (text string) {
	if json.Unmarshal(raw, &text) == nil {
		return text
	}
	var parts []json.RawMessage
	if json.Unmarshal(raw, &parts) != nil {
		o.refuse("content", "want a text, or a list of parts")
	}
	var texts []string
	for i := 0; i < len(parts) && o.err == nil; i++ {
		part := read(o.path(fmt.Sprintf("content[%d]", i)), parts[i])
		var kind string
		part.take("type", &kind, "a text")
		if kind != "text" {
			part.refuse("type", "%.40q is not supported: the model reads only text", kind)
		}
		if !part.take("text", &text, "a text") {
			part.refuse("text", "it is missing")
		}
		texts, o.err = append(texts, text), cmp.Or(o.err, part.end(idle{"cache_control": nil, "prompt_cache_breakpoint": nil}))
	}
	return strings.Join(texts, "\n")
}
