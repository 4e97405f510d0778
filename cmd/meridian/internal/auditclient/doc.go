// Package auditclient searches a region's audit log through the API, for `meridian audit` and the console.
package auditclient
