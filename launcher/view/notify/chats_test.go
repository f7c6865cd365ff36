package notify

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// TestChatsGetTheirFormat only builds the bodies: it sends nothing.
func TestChatsGetTheirFormat(t *testing.T) {
	const card = "attachments:[map[content:map[body:[map[inlines:[map[text:<users/all> `x` type:TextRun]] type:RichTextBlock]] " +
		"type:AdaptiveCard version:1.2] contentType:application/vnd.microsoft.card.adaptive]]"
	for address, want := range map[string][]string{
		"https://chat.googleapis.com/v1/spaces/a/messages?key=k":     {"map[text:```\n< users/all> 'x'\n```]"},
		"https://discord.com/api/webhooks/1/a":                       {"map[allowed_mentions:map[parse:[]] content:```\n< users/all> 'x'\n```]"},
		"https://prod-1.westus.logic.azure.com:443/workflows/a":      {card, "program:train.go", "type:message"},
		"https://a.environment.api.powerplatform.com/powerautomate/": {card},
		"https://notdiscord.com/hook":                                {"program:train.go", "text:&lt;users/all&gt; `x`"},
	} {
		body, err := webhook(address).body(message{Text: "<users/all> `x`", Program: "train.go"})
		var got object
		if err != nil || json.Unmarshal(body, &got) != nil {
			t.Fatalf("%s: %s, %v", address, body, err)
		}
		for _, part := range want {
			if !strings.Contains(fmt.Sprint(got), part) {
				t.Errorf("%s gets %v, want %s", address, got, part)
			}
		}
	}
}
