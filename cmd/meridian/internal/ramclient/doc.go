// Package ramclient fetches users, access keys, policies and the explanations of denied requests, for the commands
// that manage access and for the console. The types that end in Response are objects of the RAM API, and their View
// methods convert them to the form that people see.
package ramclient
