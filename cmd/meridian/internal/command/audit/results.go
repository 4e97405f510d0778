package audit

// Results maps command names to the types that they print under --output json. The JSON schema is generated from it.
func Results() map[string]any {
	return map[string]any{
		"audit search":     searchView{},
		"audit checkpoint": checkpointsView{},
		"audit verify":     verifyView{},
	}
}
