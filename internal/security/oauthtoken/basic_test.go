package oauthtoken

import (
	"net/http"
	"testing"
)

func TestSecretIsEncodedOnlyAfterARefusal(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		secret, accepted string
		refusal, want    int // want counts the requests of two logins
	}{
		{"a+b", "a+b", http.StatusUnauthorized, 2},
		{"a+b", "a%2Bb", http.StatusUnauthorized, 3},
		{"a+b", "a%2Bb", http.StatusServiceUnavailable, 2},
		{"a+b", "other", http.StatusBadRequest, 4},
		{"ab", "other", http.StatusUnauthorized, 2},
	} {
		var b Basic
		requests := 0
		for range 2 {
			b.Send("id", c.secret, func(authorization string) int {
				if requests++; authorization == basic("id", c.accepted, false) {
					return http.StatusOK
				}
				return c.refusal
			})
		}
		if requests != c.want {
			t.Errorf("%+v: %d requests", c, requests)
		}
	}
}

func TestFixedFormIsTheOnlyOneTried(t *testing.T) {
	t.Parallel()
	b, requests := Basic{Fixed: true}, 0
	b.Send("id", "a+b", func(string) int { requests++; return http.StatusUnauthorized })
	if requests != 1 {
		t.Errorf("%d requests", requests)
	}
}
