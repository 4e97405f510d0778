package api

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/api/actions/admin"
	"meridian/cluster/api/actions/crypt"
	"meridian/cluster/api/actions/key"
	"meridian/cluster/api/actions/ram"
	"meridian/cluster/api/actions/replicas"
)

// actionTable holds every action that a Server serves. To add an action, follow the steps in actions/doc.go.
var actionTable = actions.NewTable(key.Actions(), crypt.Actions(), replicas.Actions(), ram.Actions(), admin.Actions())

// Actions returns the table of the actions that a Server serves.
func Actions() *actions.Table { return actionTable }
