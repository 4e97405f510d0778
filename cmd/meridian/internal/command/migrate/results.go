package migrate

import (
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/report"
)

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{
		"key census":                  report.Census{},
		"key retire":                  retirement{},
		"migrate plan":                planView{},
		"migrate run, migrate status": migrateView{},
		"migrate verify":              remote.Verification{},
		"migrate report":              report.Report{},
		"migrate rollback":            rollbackView{},
	}
}
