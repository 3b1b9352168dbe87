package statements

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// constants are statements on constants alone, which PostgreSQL must evaluate. The grammar takes its literals from short lists, and these
// are put together from pieces.
var constants = map[string]func(*generator) string{
	"similar": func(g *generator) string {
		return fmt.Sprintf("select s, s similar to %s from %s", quote(g.pieces(similarPieces, 5)), subjects)
	},
	"regexp": func(g *generator) string {
		return fmt.Sprintf("select s, s %s %s from %s", pick(g.Rand, list(`~ ¦ ~*`)), quote(g.pieces(regexpPieces, 4)), subjects)
	},
	"interval": func(g *generator) string {
		var text strings.Builder
		for range 1 + g.IntN(3) {
			if g.oneIn(4) {
				text.WriteString(pick(g.Rand, spanClocks))
			} else {
				text.WriteString(pick(g.Rand, spanNumbers) + pick(g.Rand, []string{"", " ", " "}) + pick(g.Rand, spanUnits))
			}
			text.WriteString(pick(g.Rand, []string{"", " ", " ", " ", " ", " ", " ", " ", " ", " ", " ", " ago"}))
		}
		return "select interval " + quote(text.String())
	},
	"numeric": func(g *generator) string {
		if g.hasPowers && g.oneIn(2) {
			return fmt.Sprintf("select power(%s::numeric, %d)::text", g.number(), g.IntN(60)-20)
		}
		template := pick(g.Rand, list(`exp(A) ¦ ln(A) ¦ log(A) ¦ sqrt(A) ¦ log(A, B) ¦ power(A, trunc(B) % 9 + 0.5) ¦ power(A, B % 9 + 0.0001)`))
		return "select " + strings.NewReplacer("A", g.number()+"::numeric", "B", g.number()+"::numeric").Replace(template) + "::text"
	},
	"float": func(g *generator) string {
		template := pick(g.Rand, list(`exp(A) ¦ ln(A) ¦ log(A) ¦ sqrt(A) ¦ cbrt(A) ¦ power(A, B) ¦ power(1 + A / 1e9, round(B * 1e7)) ¦ power(-A, round(B))
			sin(A) ¦ cos(A) ¦ tan(A) ¦ asin(A) ¦ acos(A) ¦ acos(-A) ¦ atan(A) ¦ atan2(A, -B) ¦ sin(pi() * round(A)) ¦ cos(radians(90 * round(A))) ¦ tan(pi() / 2 * A)`))
		return "select " + strings.NewReplacer("A", g.number()+"::float8", "B", g.number()+"::float8").Replace(template)
	},
}

const subjects = `(values (''), ('a'), ('b'), ('ab'), ('aa'), ('A'), ('"a"'), ('a"'), ('%'), ('_'), (']'), ('['), ('a%'), ('^'), ('-'), ('\'), ('1'),
	('.'), ('a{02}'), (E'a\nb'), ('ª'), ('本'), ('É')) v(s)`

var (
	similarPieces = list(`a ¦ a ¦ b ¦ % ¦ % ¦ _ ¦ \" ¦ \" ¦ " ¦ | ¦ * ¦ ? ¦ (a|b) ¦ ( ¦ ) ¦ [ ¦ ] ¦ [^ ¦ [a%] ¦ []_] ¦ [[] ¦ [[:alpha:]_] ¦ [\"] ¦ \ ¦ \% ¦ . ¦ ^ ¦ $ ¦ {2}`)
	regexpPieces  = list(`a ¦ a ¦ b ¦ . ¦ ^ ¦ $ ¦ \A ¦ * ¦ + ¦ ? ¦ | ¦ (a|b) ¦ (?:a) ¦ (?i) ¦ (?im) ¦ (?i:a) ¦ {2} ¦ {02} ¦ {0,01} ¦ {1,} ¦ {,2} ¦ {1 ¦ {256} ¦ { ¦ \w ¦ \W ¦ \S
		\D ¦ \. ¦ \\ ¦ [ ¦ ] ¦ [^ ¦ - ¦ [a-c] ¦ []a] ¦ [^]] ¦ [\w-] ¦ [\w-a] ¦ [a-c-e] ¦ [--a] ¦ [%--] ¦ [\D] ¦ [[:lower:]] ¦ [^[:upper:]] ¦ [[:^alpha:]] ¦ [:digit:]`)
	spanNumbers = list(`1 ¦ 2 ¦ -3 ¦ +4 ¦ 30 ¦ 1.5 ¦ -1.5 ¦ -0.25 ¦ 2.5 ¦ 0.1 ¦ 1.55 ¦ .5 ¦ -.5 ¦ 1. ¦ 1.0 ¦ 0.0000015 ¦ 0.0625 ¦ 0.125 ¦ 99999.000001`)
	spanUnits   = append(list(`us ¦ ms ¦ s ¦ seconds ¦ m ¦ min ¦ h ¦ Hours ¦ d ¦ day ¦ days ¦ w ¦ weeks ¦ mon ¦ months ¦ y ¦ years ¦ decade ¦ century`), "")
	spanClocks  = list(`01:00:00 ¦ -01:30 ¦ +2:3:4 ¦ 100:00 ¦ -00:00:01.5 ¦ 00:00:00.0000025 ¦ 00:00:59.9999995`)
)

func (g *generator) pieces(from []string, most int) string {
	var text strings.Builder
	for range 1 + g.IntN(most) {
		text.WriteString(pick(g.Rand, from))
	}
	return text.String()
}

// number returns a positive one, often a round one or one near 1.
func (g *generator) number() string {
	switch g.IntN(5) {
	case 0:
		return strconv.FormatFloat(math.Pow10(g.IntN(13)-6), 'f', -1, 64)
	case 1:
		return strconv.Itoa(1 + g.IntN(20))
	case 2:
		return strconv.FormatFloat(1+(g.Float64()-0.5)*math.Pow10(-g.IntN(13)), 'f', 15, 64)
	}
	return strconv.FormatFloat(0.01+g.Float64()*math.Pow10(g.IntN(4)), 'f', 2+g.IntN(6), 64)
}

func TestConstantsEqualPostgres(t *testing.T) {
	p := newPair(t, "constants")
	for name, write := range constants {
		t.Run(name, func(t *testing.T) {
			g := &generator{Rand: rand.New(rand.NewPCG(*firstSeed, 0)), hasPowers: p.hasPowers()}
			counts := map[outcome]int{}
			for i := 0; i < *statements && counts[differs]+counts[answered] < *maxFaults; i++ {
				sql := write(g)
				result, detail := p.compare(statement{sql: sql, isEager: true})
				if counts[result]++; result == differs || result == answered {
					t.Errorf("%s\n%s: %s", sql, result, detail)
				} else if result == refused && counts[refused] <= 3 {
					t.Logf("%s\n%s: %s", sql, result, detail)
				}
			}
			if t.Log(counts); counts[refused] > counts[equal]/4 {
				t.Error("more than a fifth of the valid statements are refused")
			}
		})
	}
}

// changedSinceUnicode14 matches the characters whose class or case depends on the version of the server's C library.
var changedSinceUnicode14 = regexp.MustCompile(
	`[ƛɤʕ\x{363}-\x{36f}\x{c04}\x{f82}\x{f83}\x{10fc}\x{1dd3}-\x{1de6}\x{a7d3}\x{a7d5}\x{a7f2}-\x{a7f4}\x{ab69}\x{11080}\x{11081}]`)

// TestCharactersEqualPostgres compares the classes and the cases of each character that the server knows.
func TestCharactersEqualPostgres(t *testing.T) {
	p := newPair(t, "characters")
	const from = " from generate_series(1, 131071) n, lateral (select chr(case when n between 55296 and 63743 then 1 else n end) as c) x order by n"
	known, err := askPostgres(t.Context(), p.conn, "select c, c ~ '[[:print:][:cntrl:]]'"+from)
	must(t, err)
	for _, e := range list(`c ~ '[[:alpha:]]' ¦ c ~ '[[:lower:]]' ¦ c ~ '[[:upper:]]' ¦ c ~ '\w' ¦ c ~ '\s' ¦ c ~ '\d' ¦ lower(c) ¦ upper(c) ¦ initcap(c || 'a')`) {
		want, err := askPostgres(t.Context(), p.conn, "select "+e+from)
		must(t, err)
		got, _, err := askWeir(t.Context(), p.options, "select "+e+from, want.types)
		must(t, err)
		var differing []rune
		for i, row := range known.rows {
			if row[1] == "true" && !slices.Equal(got[i], want.rows[i]) && !changedSinceUnicode14.MatchString(row[0]) {
				differing = append(differing, []rune(row[0])...)
			}
		}
		if len(differing) > 0 {
			t.Errorf("%s differs for %d characters: %U", e, len(differing), differing[:min(len(differing), 100)])
		}
	}
}
