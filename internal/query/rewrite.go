package query

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/query/cell"
	"github.com/weirstream/weir/internal/query/exact"
	"github.com/weirstream/weir/internal/query/sqlite"
)

// SQLite has neither times nor decimals. Two changes of a statement's tokens make up for that where the types of the columns cannot.

// comparesAsTime follows each expression that may be a time. A column has its collation, but SQLite would compare max(timestamp) with ago('1h') as
// text, in which the two are written differently. For other text the collation changes nothing.
const comparesAsTime = " COLLATE " + sqlite.TextOrTimeCollation + " "

// timeFunctions return times, and passingFunctions one of their arguments.
const (
	timeFunctions    = "ago date_trunc strptime to_time date datetime"
	passingFunctions = "min max coalesce ifnull"
)

func isOneOf(word, list string) bool { return slices.Contains(strings.Fields(list), word) }

// isTimeLiteral reports whether a token is a string with a time.
func (s *statement) isTimeLiteral(i int) bool {
	text := []byte(strings.Trim(strings.ToUpper(s.word(i)), "'"))
	_, _, isTime := cell.ParseTime(text)
	return isTime && cell.LooksLikeTime(text) && s.word(i-1) != "as"
}

// rewrite returns the text that SQLite runs. hasDecimals says whether a table has numbers that are exact by their schema.
func (s *statement) rewrite(numbers *exact.Numbers, hasDecimals bool) (string, error) {
	var out strings.Builder
	var calls []string // for each open parenthesis, the word before it
	copied := 0
	for i, t := range s.tokens {
		text, err := exactLiteral(t.text, numbers, hasDecimals)
		if err != nil {
			return "", err
		}
		mayBeTime := s.isTimeLiteral(i) || isOneOf(s.word(i), "current_date current_timestamp")
		if t.text == "(" {
			calls = append(calls, s.word(i-1))
		} else if n := len(calls) - 1; t.text == ")" && n >= 0 {
			mayBeTime, calls = s.mayReturnTime(calls[n], i), calls[:n]
		}
		if mayBeTime {
			text += comparesAsTime
		}
		out.WriteString(s.text[copied:t.start] + text)
		copied = t.start + len(t.text)
	}
	return out.String(), nil
}

// mayReturnTime takes the word before a parenthesis, and the token that closes it.
func (s *statement) mayReturnTime(name string, end int) bool {
	goesOn, isTable := isOneOf(s.word(end+1), "over filter"), s.word(end+1) == "as" && isOneOf(s.word(end+2), "( not materialized")
	// The user's own collation might lose against this one.
	return !goesOn && !isTable && (isOneOf(name, timeFunctions) || isOneOf(name, passingFunctions) && !s.mentions("collate"))
}

var plainNumber = regexp.MustCompile(`^\d*\.?\d+$`)

// exactLiteral replaces a number of more than 15 digits by the float that the same number in a record becomes.
func exactLiteral(text string, numbers *exact.Numbers, hasDecimals bool) (string, error) {
	if len(text) <= cell.ExactDigits || !plainNumber.MatchString(text) || !hasDecimals && cell.NumberKind([]byte(text)) == cell.Float {
		return text, nil
	}
	n, err := numbers.Parse([]byte(text))
	switch nearest, _ := strconv.ParseFloat(text, 64); {
	case err != nil:
		return "", err
	case n.IsInt && int64(nearest) != n.Int:
		return strconv.FormatInt(n.Int, 10), nil
	case !n.IsInt && n.Float != nearest:
		return strconv.FormatFloat(n.Float, 'e', -1, 64), nil
	}
	return text, nil
}
