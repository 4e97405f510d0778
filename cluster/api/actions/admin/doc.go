// Package admin implements the actions that operate a region: membership and certificates, backups, feature levels,
// trust between regions, the transport key, the audit log, and the account's status.
package admin
