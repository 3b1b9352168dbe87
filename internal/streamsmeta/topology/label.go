package topology

// Label names an operator for people, by its DSL call and its name: "Filter at main.go:78 (KSTREAM-FILTER-0000000001)".
// It returns the name if the call is unknown.
func Label(name, call, pos string) string {
	if call == "" {
		return name
	}
	return call + " at " + pos + " (" + name + ")"
}
