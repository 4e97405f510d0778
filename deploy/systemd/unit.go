// Package systemd embeds the systemd unit that `meridian init` and `meridian join` install.
package systemd

import _ "embed"

// Unit is the content of meridian@.service.
//
//go:embed meridian@.service
var Unit []byte
