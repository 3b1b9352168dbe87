package arch

// jsonSchemaPackages returns the import table entries of the JSON Schema format and of the serdes for structs.
func jsonSchemaPackages() map[string]Package {
	const format = "internal/schemaformat/jsonschema"
	serde := []string{"schema", "schema/data", "schema/rows", "internal/rowcodec", "internal/schemaclient", "internal/schemaformat"}
	return map[string]Package{
		format: {MayImport: []string{
			"internal/schemaformat", "internal/connectjson", "internal/retype", "internal/toast", "schema/data",
		}},
		"schema/avro":                {MayImport: append([]string{"internal/schemaformat/avro/...", "internal/connectjson", "internal/retype"}, serde...)},
		"schema/jsonschema":          {MayImport: append([]string{format}, serde...)},
		"connect/convert/jsonschema": {MayImport: []string{format, "connect/plugin", "connect/convert/internal/registered", "internal/schemaclient"}},
	}
}
