package storequery

import (
	"strconv"
	"testing"
)

func TestAMemberAdvertisesOnlyAnAddress(t *testing.T) {
	for url, want := range map[string]bool{
		"http://a.test:7070": true, "https://a.test": true, "http://[::1]:1": true,
		"": false, "a.test:1": false, "ftp://a.test": false, "http://:1": false, "http://%zz": false, "http://user@a.test": false,
		"http://a.test/connectors/c/restart?": false, "http://a.test?": false, "http://a.test#": false,
	} {
		if got, ok := advertised([]byte(`{"process":"p","url":` + strconv.Quote(url) + `}`)); ok != want || ok && got != url {
			t.Errorf("%s: got %q, %v", url, got, ok)
		}
	}
	if _, ok := advertised([]byte{0, 1}); ok {
		t.Error("the user data of another client was taken for an address")
	}
}
