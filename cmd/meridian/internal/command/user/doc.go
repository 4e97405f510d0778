// Package user has the verbs that say who may call a region, and do what: `meridian user`, `ak`, `policy` and `explain`.
//
// They speak RAM's API, in which every step is a call of its own. A grant is what the flags of `user create` allow; it
// becomes the user's own policy, which has its name and goes with it. An env file is a new access key with all that a
// program needs to use it. Only main imports this package.
package user
