package transform

import (
	"fmt"
	"regexp"
	"strings"
)

// compile compiles a Java regular expression that must match the entire input. Go's regexp has no look-around or
// backreferences, which guarantees matching in linear time.
func compile(expression string) (*regexp.Regexp, error) {
	regex, err := regexp.Compile(`^(?:` + expression + `)$`)
	if err != nil {
		return nil, fmt.Errorf("want a regular expression without look-around or backreferences: %w", err)
	}
	return regex, nil
}

// expand substitutes capture groups into a Java replacement string: $1, ${name}, and \$ for a dollar sign.
func expand(replacement string, regex *regexp.Regexp, groups []string) (string, error) {
	var out strings.Builder
	for i := 0; i < len(replacement); i++ {
		switch b := replacement[i]; {
		case b == '\\' && i+1 < len(replacement):
			i++
			out.WriteByte(replacement[i])
		case b != '$':
			out.WriteByte(b)
		case strings.HasPrefix(replacement[i+1:], "{"):
			name, rest, ok := strings.Cut(replacement[i+2:], "}")
			at := regex.SubexpIndex(name)
			if !ok || at < 0 {
				return "", fmt.Errorf("replacement %.80q refers to an unknown capture group", replacement)
			}
			out.WriteString(groups[at])
			i = len(replacement) - len(rest) - 1
		default: // use the longest run of digits that is a valid group number
			group, digits := 0, 0
			for i+1+digits < len(replacement) && replacement[i+1+digits] >= '0' && replacement[i+1+digits] <= '9' {
				next := group*10 + int(replacement[i+1+digits]-'0')
				if next >= len(groups) {
					break
				}
				group = next
				digits++
			}
			if digits == 0 {
				return "", fmt.Errorf("replacement %.80q refers to an unknown capture group; write \\$ for a dollar sign", replacement)
			}
			out.WriteString(groups[group])
			i += digits
		}
	}
	return out.String(), nil
}
