package view

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	// mask is the text that is shown in place of a secret in a recorded command line.
	mask = "***"
	// Limits on the recorded program arguments, which can be megabytes long.
	maxSettings     = 200
	maxSettingBytes = 500
)

var (
	// secretName matches --api-key and HF_TOKEN, but not --max-tokens or --key-dim.
	secretName = regexp.MustCompile(`(?i)(secret|passw(or)?d|passphrase|credential)|` +
		`(token|apikey|(api|access|private|auth|license|wandb)[-_.]key|(^|[-_.])(pass|pwd|auth))$`)
	// notSecret matches names that refer to the tokens of a language model.
	notSecret = regexp.MustCompile(`(?i)(^|[-_.])(bos|eos|pad|unk|sep|cls|mask|stop|start|end|per)[-_.]?token$`)
	// userInfo matches the user name and password in a URL.
	userInfo = regexp.MustCompile(`(://)[^/@\s]+@`)
	// signedQuery matches secret query parameters in a URL.
	signedQuery = regexp.MustCompile(`(?i)([?&][\w.-]*(token|key|sig|signature|secret|password|credential)=)[^&\s]+`)
	// scriptWord matches a word of a shell command, with its quotes.
	scriptWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s;])+`)
	// afterHost matches the secret part of a webhook URL.
	afterHost = regexp.MustCompile(`(https?://[^/?#\s]+)[/?#][^\s'"]+`)
)

// Masked returns a copy of args in which values that look like secrets are masked.
func Masked(args []string) []string {
	masked := slices.Clone(args)
	for i, arg := range args {
		name, value, joined := strings.Cut(arg, "=")
		switch {
		case i > 0 && isFlag(args[i-1]) && !strings.Contains(args[i-1], "=") && !isFlag(arg):
			masked[i] = maskedValue(args[i-1], arg)
		case joined && !strings.Contains(name, "://"):
			masked[i] = name + "=" + maskedValue(name, value)
		default:
			masked[i] = maskedValue("", arg)
		}
		if strings.Contains(masked[i], " ") {
			masked[i] = maskedScript(masked[i])
		}
	}
	return masked
}

// maskedScript masks the secrets in an argument that is itself a command line, as with sh -c.
func maskedScript(script string) string {
	previous := ""
	return scriptWord.ReplaceAllStringFunc(script, func(word string) string {
		flag := previous
		previous = word
		if isFlag(flag) && !strings.Contains(flag, "=") && !isFlag(word) {
			return maskedValue(flag, word)
		}
		return maskedValue("", word)
	})
}

// maskedValue returns the value of a flag or variable with any secrets masked.
func maskedValue(name, value string) string {
	name = strings.TrimLeft(name, "-")
	if isSecret(name) {
		return mask
	}
	if inner, _, ok := strings.Cut(value, "="); ok && !strings.ContainsAny(inner, ":/ ") { // --env NAME=VALUE
		if name = inner; isSecret(name) {
			return name + "=" + mask
		}
	}
	if !strings.Contains(value, "://") {
		return value
	}
	value = signedQuery.ReplaceAllString(userInfo.ReplaceAllString(value, "${1}"+mask+"@"), "${1}"+mask)
	if name = strings.ToLower(name); strings.HasSuffix(name, "notify") || strings.Contains(name, "webhook") {
		return afterHost.ReplaceAllString(value, "${1}/"+mask)
	}
	return value
}

func isSecret(name string) bool { return secretName.MatchString(name) && !notSecret.MatchString(name) }

// isFlag distinguishes a flag such as -lr from a negative number such as -0.5.
func isFlag(arg string) bool {
	if len(arg) < 2 || arg[0] != '-' || arg == "--" {
		return false
	}
	_, err := strconv.ParseFloat(arg, 64)
	return err != nil && (arg[1] < '0' || arg[1] > '9')
}

// SettingsOf parses a program's arguments by the common conventions: --name value, --name=value or name=value. A
// flag without a value is "true". Positional arguments are named arg1, arg2 and so on. The values of a repeated
// flag are joined by commas. Secrets are masked.
func SettingsOf(args []string) (all []Setting) {
	args = Masked(args)
	for i, others := 0, 0; i < len(args) && len(all) < maxSettings; i++ {
		name, value, joined := strings.Cut(args[i], "=")
		switch flag := isFlag(args[i]); {
		case args[i] == "--":
			continue
		case joined && strings.Trim(name, "-") != "" && !strings.ContainsAny(name, ":/ "):
		case flag && i+1 < len(args) && !isFlag(args[i+1]) && args[i+1] != "--":
			i++
			value = args[i]
		case flag:
			value = "true"
		default:
			others++
			name, value = "arg"+strconv.Itoa(others), args[i]
		}
		name = clipped(strings.TrimLeft(name, "-"))
		if at := slices.IndexFunc(all, func(s Setting) bool { return s.Name == name }); at >= 0 {
			all[at].Value = clipped(all[at].Value + "," + value)
		} else {
			all = append(all, Setting{Name: name, Value: clipped(value)})
		}
	}
	return all
}

func clipped(s string) string {
	if len(s) > maxSettingBytes {
		return strings.ToValidUTF8(s[:maxSettingBytes], "") + "…"
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}
