// Package systemd has the unit that init and join install.
package systemd

import _ "embed"

// Unit is meridian@.service.
//
//go:embed meridian@.service
var Unit []byte
