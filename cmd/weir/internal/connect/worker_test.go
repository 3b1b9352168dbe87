package connect

import "testing"

func TestHostFlagAddsToTheProperty(t *testing.T) {
	t.Parallel()
	properties := map[string]string{"rest.hosts": "a, b"}
	addHosts(properties, nil)
	addHosts(properties, []string{"c"})
	if got := properties["rest.hosts"]; got != "a,b,c" {
		t.Errorf("rest.hosts=%s", got)
	}
}
