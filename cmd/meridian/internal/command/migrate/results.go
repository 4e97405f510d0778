package migrate

import "meridian/cluster/migrate"

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{
		"key census":                  migrate.Census{},
		"key retire":                  retirement{},
		"migrate plan":                planView{},
		"migrate run, migrate status": migrateView{},
		"migrate verify":              migrate.Verification{},
		"migrate report":              migrate.Report{},
		"migrate rollback":            rollbackView{},
	}
}
