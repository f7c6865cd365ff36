package notify

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
)

type object = map[string]any

var (
	// markup escapes what Slack and similar services read as links and mentions.
	markup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	// inCode removes what would end a code block, or be a mention inside one.
	inCode = strings.NewReplacer("`", "'", "<", "< ")
)

// body returns the JSON for this webhook. Chat services that can't show gorun's own JSON are recognized by
// their hosts. Each gets the text in a form that it does not interpret.
func (w webhook) body(m letter) ([]byte, error) {
	u, err := url.Parse(string(w))
	if err != nil {
		return nil, w.check()
	}
	at := func(domain string) bool { return strings.HasSuffix("."+strings.ToLower(u.Hostname()), "."+domain) }
	_, text := m.headline()
	code := fmt.Sprintf("```\n%.1900s\n```", inCode.Replace(text)) // Discord allows 2,000 characters
	own, err := json.Marshal(m.saying(markup.Replace(text)))
	switch {
	case at("chat.googleapis.com"): // it refuses unknown fields
		return json.Marshal(object{"text": code})
	case (at("discord.com") || at("discordapp.com")) && !strings.HasSuffix(u.Path, "/slack"):
		return json.Marshal(object{"content": code, "allowed_mentions": object{"parse": []string{}}})
	case err == nil && (at("logic.azure.com") || at("api.powerplatform.com")):
		return withCard(own, text)
	}
	return own, err
}

// withCard adds the Adaptive Card that a Teams workflow shows. Other workflows still find gorun's fields.
func withCard(own []byte, text string) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(own, &fields); err != nil {
		return nil, err
	}
	plain := object{"type": "RichTextBlock", "inlines": []object{{"type": "TextRun", "text": text}}} // a TextBlock would be Markdown
	card := object{"type": "AdaptiveCard", "version": "1.2", "body": []object{plain}}
	all := object{"type": "message", "attachments": []object{{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}}}
	for name, value := range fields {
		all[name] = value
	}
	return json.Marshal(all)
}
