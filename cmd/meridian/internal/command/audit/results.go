package audit

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{
		"audit search":     searchView{},
		"audit checkpoint": checkpointsView{},
		"audit verify":     verifyView{},
	}
}
