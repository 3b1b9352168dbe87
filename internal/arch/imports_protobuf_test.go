package arch

// protobufPackages returns the import table entries of Protobuf's format, serde and converter.
func protobufPackages() map[string]Package {
	const format = "internal/schemaformat/protobuf"
	return map[string]Package{
		format: {MayImport: []string{"internal/schemaformat"}},
		format + "/protodata": {MayImport: []string{
			"internal/connectjson", "internal/retype", "internal/toast", "internal/schemaclient", "internal/schemaformat", format, "schema/data",
		}},
		"connect/convert/protobuf": {MayImport: []string{
			"connect/convert/internal/registered", "connect/plugin", "internal/schemaclient", format + "/...",
		}},
		"schema/protobuf": {MayImport: []string{
			"internal/rowcodec", "internal/schemaclient", "internal/schemaformat", format + "/...", "schema", "schema/data", "schema/rows",
		}},
	}
}
