package dlqheaders

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// Class returns the Go type of an error's root cause, such as "*json.SyntaxError". If the root cause is a plain text
// error, it returns the innermost more specific type, if there is one. For an error with several causes, it follows
// the last.
func Class(err error) string {
	class := ""
	for ; err != nil; err = cause(err) {
		name := fmt.Sprintf("%T", err)
		if class == "" || !plainClass(name) {
			class = name
		}
	}
	return class
}

// plainClass reports whether a class is one of Go's types for errors that are only text.
func plainClass(class string) bool {
	switch class {
	case "*errors.errorString", "*errors.joinError", "*fmt.wrapError", "*fmt.wrapErrors":
		return true
	}
	return false
}

// Type returns the class for display, or "" if it is uninformative. That includes the unexported types of other
// packages named errors, such as *errors.fundamental.
func (e Error) Type() string {
	name, ok := strings.CutPrefix(e.Class, "*errors.")
	if plainClass(e.Class) || ok && name != "" && name[0] >= 'a' {
		return ""
	}
	return e.Class
}

// Title returns one line that names a failure: the first line of its message, or else its type.
func (e Error) Title() string {
	line, _, _ := strings.Cut(strings.TrimSpace(e.Message), "\n")
	return cmp.Or(strings.TrimSpace(line), e.Type(), "no reason given")
}

// cause returns the error that err wraps, or nil.
func cause(err error) error {
	if many, ok := err.(interface{ Unwrap() []error }); ok {
		causes := many.Unwrap()
		if len(causes) == 0 {
			return nil
		}
		return causes[len(causes)-1]
	}
	return errors.Unwrap(err)
}

// Fingerprint returns a short hash that identifies a kind of failure. It covers the class, the message without
// numbers and quoted strings, and the top stack frame.
func Fingerprint(e Error) string {
	sum := sha256.Sum256([]byte(e.Class + "\n" + normalize(e.Message) + "\n" + topFrame(e.Stack)))
	return hex.EncodeToString(sum[:8])
}

// normalize masks the variable parts of a message: quoted strings, and words that contain a digit.
func normalize(message string) string {
	var b strings.Builder
	for i := 0; i < len(message); {
		end := i + 1
		switch c := message[i]; {
		case c == '"' || c == '`' || c == '\'':
			closing := strings.IndexByte(message[end:], c)
			if closing < 0 {
				b.WriteByte(c)
				break
			}
			end += closing + 1
			b.WriteString(`""`)
		case wordByte(c):
			for end < len(message) && (wordByte(message[end]) || message[end] == '\'') { // the apostrophe in "can't" is not a quote
				end++
			}
			if word := message[i:end]; strings.ContainsAny(word, "0123456789") {
				b.WriteByte('0')
			} else {
				b.WriteString(word)
			}
		default:
			b.WriteByte(c)
		}
		i = end
	}
	return b.String()
}

func wordByte(c byte) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= 0x80
}

// topFrame returns the function that failed: the one that panicked in a Go stack trace, or the first in a Java one.
func topFrame(stack string) string {
	if _, after, ok := strings.Cut(stack, "\npanic("); ok { // the frames above belong to the recovery handler
		if _, frames, ok := strings.Cut(after, "\n\t"); ok {
			stack = frames[strings.IndexByte(frames, '\n')+1:]
		}
	}
	for line := range strings.Lines(stack) {
		line = strings.TrimRight(line, "\r\n")
		if frame, ok := strings.CutPrefix(strings.TrimSpace(line), "at "); ok {
			name, _, _ := strings.Cut(frame, "(")
			return name
		}
		if strings.HasPrefix(line, "goroutine ") || strings.HasPrefix(line, "\t") || strings.HasPrefix(line, "runtime.") {
			continue
		}
		if i := strings.LastIndexByte(line, '('); i > 0 {
			return line[:i]
		}
	}
	return ""
}
