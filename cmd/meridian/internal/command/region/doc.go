// Package region implements the commands for a region as a whole: `meridian status` (health, see package
// regionstatus), `meridian cluster` (members, certificates and feature level) and `meridian region` (pairs and trust
// between regions).
package region
