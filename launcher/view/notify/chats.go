package notify

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
)

type object = map[string]any

var (
	// markup escapes the characters that Slack and similar services interpret as links and mentions.
	markup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	// inCode neutralizes characters that would close a code block or form a mention inside one.
	inCode = strings.NewReplacer("`", "'", "<", "< ")
)

// body returns the JSON payload for this webhook. Chat services that cannot display gorun's own JSON are recognized
// by host name. Each receives the text in a form that it does not interpret as markup.
func (w webhook) body(m payload) ([]byte, error) {
	u, err := url.Parse(string(w))
	if err != nil {
		return nil, w.check()
	}
	at := func(domain string) bool { return strings.HasSuffix("."+strings.ToLower(u.Hostname()), "."+domain) }
	_, text := m.headline()
	code := fmt.Sprintf("```\n%.1900s\n```", inCode.Replace(text)) // Discord allows 2,000 characters
	own, err := json.Marshal(m.withText(markup.Replace(text)))
	switch {
	case at("chat.googleapis.com"): // Google Chat rejects unknown fields
		return json.Marshal(object{"text": code})
	case (at("discord.com") || at("discordapp.com")) && !strings.HasSuffix(u.Path, "/slack"):
		return json.Marshal(object{"content": code, "allowed_mentions": object{"parse": []string{}}})
	case err == nil && (at("logic.azure.com") || at("api.powerplatform.com")):
		return withCard(own, text)
	}
	return own, err
}

// withCard extends gorun's JSON payload, own, with an Adaptive Card that a Microsoft Teams workflow displays as
// text. gorun's fields are kept for other workflows.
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
