// Package systemd embeds the systemd unit that `meridian init` and `meridian join` install.
package systemd

import _ "embed"

// Unit is the content of meridian@.service. When you remove or change a setting, add the old line to
// has_local_changes in deploy/packaging/postinstall, or the package mistakes the old unit for an edited one.
//
//go:embed meridian@.service
var Unit []byte
