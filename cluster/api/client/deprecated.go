package client

// ExplainOwn is the former name of [Client.ExplainMeridian].
//
// Deprecated: Use [Client.ExplainMeridian].
func (c *Client) ExplainOwn(action string, params map[string]string) (string, error) {
	return c.ExplainMeridian(action, params)
}
