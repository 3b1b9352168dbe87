package arch

// rowPackages returns the import table entries of the data model and of typed rows.
func rowPackages() map[string]Package {
	return map[string]Package{
		"schema/data": {Pure: true},
		"schema/rows": {MayImport: []string{"internal/rowcodec"}},
		"internal/rowcodec": {MayImport: []string{
			"internal/connectjson", "internal/retype", "internal/rowcodec/gotype", "internal/schemaformat", "internal/toast", "schema/data",
		}},
		"internal/rowcodec/gotype": {},
		"internal/retype":          {MayImport: []string{"internal/connectjson", "schema/data"}, Pure: true},
		"internal/connectjson":     {MayImport: []string{"schema/data"}, Pure: true},
		"internal/toast":           {MayImport: []string{"internal/connectjson", "schema/data"}, Pure: true},
	}
}
