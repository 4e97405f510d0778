// Package signin gets a person's ID token from an OpenID provider, and keeps sessions on disk between commands.
//
// [Settings] is the file that an administrator hands out. [BrowserToken] and [DeviceToken] run the two flows of OAuth
// 2.0 for native programs, both with PKCE. They check that the token is meant for this login, and leave its signature
// to the region. No token is stored, and no error quotes one.
//
// A [Dir] holds a person's [Login] to each deployment, and the sessions of workloads. Each file is readable only by its
// owner, and is replaced by a rename, so that readers need no lock.
package signin
