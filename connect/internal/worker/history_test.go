package worker

import "testing"

func TestAMarkDependsOnAllKeysButSecretsAndTheTaskCount(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, a, b string
		same      bool
	}{
		{"table.name.format", "a", "b", false},
		{"value.converter.decimal.format", "BASE64", "NUMERIC", false},
		{"connection.url", "postgres://me:one@db/a", "postgres://me:one@db/b", false},
		{"http.api.url", "https://a/hook", "https://b/hook", false},
		{"tasks.max", "1", "2", true},
		{"connection.password", "one", "two", true},
		{"connection.url", "postgres://me:one@db/a", "postgres://me:two@db/a", true},
		{"connection.url", "postgres://db/a?key=one", "postgres://db/a?key=two", true},
		{"http.api.url", "https://a/hook/one", "https://a/hook/two", true},
		{"headers", "Authorization:one", "Authorization:two", true},
	} {
		if same := pipelineID(map[string]string{c.key: c.a}) == pipelineID(map[string]string{c.key: c.b}); same != c.same {
			t.Errorf("%+v: got %t", c, same)
		}
	}
}
