package query

import (
	"slices"
	"strings"
	"testing"
)

func TestSplitEndsStatementsAsPostgres(t *testing.T) {
	t.Parallel()
	for script, want := range map[string][]string{ // the last one is the rest
		"a; b -- c;\n; /* d; */":         {"a", "b -- c;\n", ""},
		`a ';' ";" e'\';'; b ';`:         {`a ';' ";" e'\';'`, "b ';"},
		"/* a /* b; */ c; */ d; /*/ e;":  {"d", "/*/ e;"},
		"a $$;$$ $x$;$$;$x$ b$c$; $y$;":  {"a $$;$$ $x$;$$;$x$ b$c$", "$y$;"},
		"a $1; b /* c /* d */ ; still c": {"a $1", "b /* c /* d */ ; still c"},
	} {
		if statements, rest := Split(script); !slices.Equal(append(statements, rest), want) {
			t.Errorf("%q: got %q and %q, want %q", script, statements, rest, want)
		}
	}
	if _, err := oneStatement("select 1; /* select 2"); err == nil || !strings.Contains(err.Error(), "comment does not end") {
		t.Errorf("an open comment: got %v", err)
	}
}
