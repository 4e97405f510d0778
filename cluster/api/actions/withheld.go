package actions

import "slices"

// Withheld lists the permissions that a caller lacks to see some part of a response, each once.
type Withheld []string

// WithheldField documents the field that WriteWithheld writes.
var WithheldField = ResponseField{
	Path: "Withheld.Permission[]",
	Type: "string",
	Note: "permissions that the caller lacks, so that part of the response is omitted",
}

// Add adds a permission, unless the list already has it.
func (w *Withheld) Add(permission string) {
	if !slices.Contains(*w, permission) {
		*w = append(*w, permission)
	}
}

// WriteWithheld writes the list Withheld.
func (c *Call) WriteWithheld(w Withheld) { c.WriteStrings("Withheld", "Permission", w) }
