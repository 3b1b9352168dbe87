package connect

import (
	"encoding/csv"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// headerRule is one rule of response.http.headers.config.
type headerRule struct {
	name, value string
	replace     bool
	date        bool          // the value is a date, computed for each response
	dateOffset  time.Duration // how far the date is after the response time
}

// parseHeaderRules reads rules such as: add X-Frame-Options: DENY, "set Cache-Control: no-cache, no-store".
func parseHeaderRules(text string) ([]headerRule, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	const want = `want rules such as: add X-Frame-Options: DENY, "set Cache-Control: no-cache, no-store", setDate Expires: 60000`
	reader := csv.NewReader(strings.NewReader(text))
	reader.TrimLeadingSpace, reader.LazyQuotes = true, true
	items, err := reader.Read()
	if err != nil {
		return nil, fmt.Errorf("response.http.headers.config: %w; %s", err, want)
	}
	form := regexp.MustCompile(`^(?i:(set|add)(date)?)\s+([\w-]+)\s*:\s*(.+)$`)
	var rules []headerRule
	for _, item := range items {
		parts := form.FindStringSubmatch(strings.TrimSpace(item))
		if parts == nil {
			return nil, fmt.Errorf("response.http.headers.config: %q: %s", item, want)
		}
		rule := headerRule{name: parts[3], value: parts[4], replace: strings.EqualFold(parts[1], "set"), date: parts[2] != ""}
		if rule.date {
			ms, err := strconv.ParseInt(rule.value, 10, 64)
			if err != nil {
				return nil, fmt.Errorf("response.http.headers.config: %q: %s", item, want)
			}
			rule.dateOffset = time.Duration(ms) * time.Millisecond
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

func applyHeaderRules(rules []headerRule, header http.Header) {
	for _, rule := range rules {
		if rule.date {
			rule.value = time.Now().Add(rule.dateOffset).UTC().Format(http.TimeFormat)
		}
		if rule.replace {
			header.Del(rule.name)
		}
		header.Add(rule.name, rule.value)
	}
}
