package view

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	// mask stands for a secret.
	mask = "***"
	// What a run keeps of a program's arguments, which may have megabytes.
	maxSettings     = 200
	maxSettingBytes = 500
)

var (
	// secretName finds --api-key and HF_TOKEN, and neither --max-tokens nor --key-dim.
	secretName = regexp.MustCompile(`(?i)(secret|passw(or)?d|passphrase|credential)|(token|apikey|(api|access|private|auth|license|wandb)[-_.]key|(^|[-_.])(pass|pwd|auth))$`)
	// notSecret finds the tokens of language models.
	notSecret = regexp.MustCompile(`(?i)(^|[-_.])(bos|eos|pad|unk|sep|cls|mask|stop|start|end|per)[-_.]?token$`)
	// userInfo finds what stands before the host of a URL.
	userInfo = regexp.MustCompile(`(://)[^/@\s]+@`)
	// signedQuery finds the secrets among the parameters of a URL.
	signedQuery = regexp.MustCompile(`(?i)([?&][\w.-]*(token|key|sig|signature|secret|password|credential)=)[^&\s]+`)
	// afterHost finds the part of a webhook's URL that is its secret.
	afterHost = regexp.MustCompile(`(https?://[^/?#\s]+)[/?#][^\s'"]+`)
)

// Masked is a command line without the values that look like secrets.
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
	}
	return masked
}

// maskedValue is the value of a flag or a variable as others may read it.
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

// isFlag tells -lr from -0.5.
func isFlag(arg string) bool {
	if len(arg) < 2 || arg[0] != '-' || arg == "--" {
		return false
	}
	_, err := strconv.ParseFloat(arg, 64)
	return err != nil && (arg[1] < '0' || arg[1] > '9')
}

// SettingsOf reads a program's arguments as most programs do: --name value, --name=value or name=value.
// A flag without a value is "true", other arguments are arg1, arg2 and so on. The values of a repeated flag
// are joined by commas. Secrets are masked.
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
