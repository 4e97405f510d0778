package client

import "context"

// ExplainOwn is the former name of [Client.ExplainMeridian].
//
// Deprecated: Use [Client.ExplainMeridian].
func (c *Client) ExplainOwn(action string, params map[string]string) (string, error) {
	return c.ExplainMeridian(action, params)
}

// Do is like [Client.Call], but returns only the request id, which is set for an error response too.
//
// Deprecated: Use [Client.Call], or a typed method such as [Client.Encrypt].
func (c *Client) Do(
	ctx context.Context, action string, params map[string]string, out any,
) (requestID string, err error) {
	resp, err := c.Call(ctx, action, params, out)
	return resp.RequestID, err
}

// CallOwn is the former name of [Client.CallMeridian].
//
// Deprecated: Use [Client.CallMeridian].
func (c *Client) CallOwn(ctx context.Context, action string, params map[string]string, out any) (Response, error) {
	return c.CallMeridian(ctx, action, params, out)
}

// WrongProtocol is the former name of [IsTLSMismatch].
//
// Deprecated: Use [IsTLSMismatch].
func WrongProtocol(err error) bool {
	return IsTLSMismatch(err)
}

// ErrBrokenOff is the former name of [ErrDownloadInterrupted].
//
// Deprecated: Use [ErrDownloadInterrupted].
var ErrBrokenOff = ErrDownloadInterrupted
