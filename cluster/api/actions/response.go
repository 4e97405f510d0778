package actions

import "encoding/json"

// WriteNodeIDs writes a list of node IDs.
func (c *Call) WriteNodeIDs(name string, ids []string) { c.WriteStrings(name, "NodeId", ids) }

// WriteList writes a list of objects, and calls writeFields for each. outer and inner name the list and its elements.
func WriteList[T any](c *Call, outer, inner string, items []T, writeFields func(T)) {
	c.Response.List(outer, inner)
	for _, item := range items {
		c.Response.Item()
		writeFields(item)
		c.Response.EndItem()
	}
	c.Response.EndList()
}

// WriteStrings writes a list of strings.
func (c *Call) WriteStrings(outer, inner string, texts []string) {
	c.Response.List(outer, inner)
	for _, text := range texts {
		c.Response.ItemText(text)
	}
	c.Response.EndList()
}

// WriteJSON writes a string field that holds a value as JSON.
func (c *Call) WriteJSON(field string, value any) error {
	text, err := json.Marshal(value)
	c.Response.Text(field, string(text))
	return err
}
