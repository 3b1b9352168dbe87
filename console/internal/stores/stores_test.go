package stores

import "testing"

func TestOnlyConfiguredAddressesAreAllowed(t *testing.T) {
	o := Options{Hosts: []string{"a.test:7070", "B.test", "https://c.test/", "::1", ""}}
	for url, want := range map[string]bool{
		"http://a.test:7070": true, "https://a.test:7070": true, "http://b.test:1": true, "https://c.test:1": true, "http://[::1]:1": true,
		"http://a.test:7071": false, "http://a.test": false, "http://c.test:1": false, "http://b.test.d.test": false,
		"http://b.test@d.test": false, "http://d.test@b.test": false, "http://b.test/path": false, "http://b.test?": false,
		"http://b.test#": false, "b.test": false, "http://": false, "http://:1": false, "http://%zz": false,
	} {
		if o.allows(url) != want {
			t.Errorf("%s: want %v", url, want)
		}
	}
}
